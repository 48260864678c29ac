/**
 * Merges a member's appends, or its acks, while they wait in the queue of its link (writes/outbox.ts).
 *
 * PROBLEM. The replica that the quorum does not need gets its appends every few milliseconds. With a frame and an ack for each entry,
 * it would work as hard as the replica that is waited for.
 *
 * RULES.
 *   1. Only the last frame in the queue is changed, so nothing overtakes anything.
 *   2. An append that continues the one in that frame adds its entries, and replaces everything else but the previous position.
 *   3. An acceptance replaces the one in that frame, because acks are cumulative.
 *
 * To Raft, both look as if the earlier ack had been lost.
 *
 * EXAMPLE. Appends 7 and 9 carry the entries 41 and 42 for C. C receives one append with the number 9 and both entries, and
 * acknowledges only that.
 */

import type { ShardId } from '../../../raft/descriptor.ts'
import type { Body, ShardMessage } from '../../../raft/messages.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'
import type { Link } from '../../../transport/link.ts'
import { NO_FIELDS } from '../../../transport/link-ports.ts'
import { verbs } from '../../../transport/verbs.ts'
import { APPEND_BYTES, PREVIOUS_OFFSET } from './append-codec.ts'
import { ENVELOPE_BYTES } from './envelope.ts'
import { HEADER_BYTES } from './message-codec.ts'

const BODY_START = ENVELOPE_BYTES + HEADER_BYTES

export class OpenFrame {
  /** The link's number for the frame. */
  #serial = 0
  #shardId: ShardId = ''
  #term = 0
  #type: Body['type'] = 'outdated'
  #lastIndex = 0
  #isAwaited = false

  /** Queues an append or an acceptance without a configuration, which `out` holds in encoded form. */
  queue(link: Link, { body, header }: ShardMessage, isAwaited: boolean, out: ByteWriter): void {
    const { bytes, length } = out
    const isAppend = body.type === 'append'
    const isContinuation =
      body.type === this.#type &&
      header.shardId === this.#shardId &&
      header.term === this.#term &&
      (isAwaited || !this.#isAwaited) &&
      (!isAppend || body.previous.index === this.#lastIndex)
    const headBytes = isAppend ? BODY_START + PREVIOUS_OFFSET : length
    const tailStart = isAppend ? BODY_START + APPEND_BYTES : length
    if (!isContinuation || !link.tryAmend(this.#serial, bytes, headBytes, tailStart, length))
      this.#serial = link.forceSend(verbs.shard, NO_FIELDS, bytes, length)
    this.#shardId = header.shardId
    this.#term = header.term
    this.#type = body.type
    this.#isAwaited = isAwaited
    if (isAppend) this.#lastIndex = body.previous.index + body.entries.length
  }
}
