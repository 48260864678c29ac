/**
 * Tells the nodes that are not voters of a shard where to send its requests. Voters learn that from the primary's appends, but
 * other data nodes and edge nodes get none. Edge nodes also learn from the notices which shards there are.
 *
 * Only a primary sends notices, and a notice ends with its link. A node therefore never routes to a primary that it cannot reach.
 * A notice also has a recent commit index, from which the log must be searched for a request whose reply was lost
 * (routing/forwarding/resolver.ts).
 */

import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { Link } from '../../../transport/link.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { MeshContext } from '../../ownership/context.ts'
import type { Descriptor, ShardId } from '../../raft/descriptor.ts'
import { nodeOf } from '../../raft/member.ts'
import type { Shard } from '../../raft/shard.ts'
import type { SlotSet } from '../../raft/slot-set.ts'
import type { ShardMap } from '../shard-map.ts'
import { checked, count, list, record, text, u32 } from '../wire/codec.ts'
import * as layouts from '../wire/layouts.ts'

interface NoticeContent {
  readonly shardId: ShardId
  readonly slots: SlotSet
  readonly epoch: number
  readonly term: number
  readonly commitIndex: number
  readonly voterIds: readonly string[]
}

export interface PrimaryNotice extends NoticeContent {
  readonly primaryId: string
}

export interface PrimaryNoticesDeps extends Pick<MeshContext, 'handlers' | 'wake'> {
  readonly shards: ShardMap
  /** Whether a successor may soon lack the entries after this index. */
  isOutdated(shardId: ShardId, index: number): boolean
  onNotice(): void
}

/** A notice of this node, and what it was made from. */
interface OwnNotice extends NoticeContent {
  readonly descriptor: Descriptor
  readonly madeMs: number
}

interface Recipient {
  readonly link: Link
  /** What it was last told. Null if that may have been lost. */
  notices: readonly OwnNotice[] | null
}

const noticesLayout = list(
  record<NoticeContent>({
    shardId: layouts.shardId,
    slots: layouts.slots,
    epoch: count,
    term: u32,
    commitIndex: count,
    voterIds: checked(list(text), ({ length }) => length > 0 && length <= layouts.MEMBERS_MAX),
  }),
)

const COMMIT_INTERVAL_MS = 1000

export class PrimaryNotices {
  /** The notices of all linked primaries, ordered by epoch and term. Some may come from a primary that has been deposed. */
  received: readonly PrimaryNotice[] = []
  readonly #deps: PrimaryNoticesDeps
  readonly #recipients = new Map<string, Recipient>()
  #own: readonly OwnNotice[] = []
  #nowMs = 0

  constructor(deps: PrimaryNoticesDeps) {
    this.#deps = deps
    deps.handlers.bind('shard-primary', (from, { bytes, correlation, end, start }) => {
      const { id, isEdge } = from.peer
      const input = new ByteReader(bytes, start, end)
      const contents = noticesLayout.read(input)
      if (input.isBroken || !input.isAtEnd) return from.fail(correlation, 'malformed notices')
      from.reply(correlation, [])
      if (isEdge || from.fencing.isClosed) return
      this.#replace(id, contents)
      deps.onNotice()
    })
  }

  onLinkUp(link: Link): void {
    this.#recipients.set(link.peer.id, { link, notices: null })
    this.announce()
  }

  onLinkDown(nodeId: string): void {
    this.#recipients.delete(nodeId)
    this.#replace(nodeId, [])
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs
    this.announce()
  }

  announce(): void {
    const own = this.#deps.shards.all.flatMap((shard) =>
      shard.primary?.isClaiming ? this.#noticeOf(shard) : [],
    )
    if (own.length !== this.#own.length || own.some((notice, at) => notice !== this.#own[at])) this.#own = own
    for (const recipient of this.#recipients.values())
      if (recipient.notices !== this.#own) this.#send(recipient)
  }

  #replace(primaryId: string, contents: readonly NoticeContent[]): void {
    this.received = [
      ...this.received.filter((notice) => notice.primaryId !== primaryId),
      ...contents.map((content) => ({ ...content, primaryId })),
    ].sort((a, b) => a.epoch - b.epoch || a.term - b.term)
  }

  #noticeOf(shard: Shard): OwnNotice {
    const { descriptor, log, term } = shard.state
    const last = this.#own.find((notice) => notice.descriptor === descriptor)
    const isDue =
      last === undefined ||
      (last.commitIndex !== log.commitIndex &&
        (this.#nowMs - last.madeMs >= COMMIT_INTERVAL_MS ||
          this.#deps.isOutdated(descriptor.id, last.commitIndex)))
    if (!isDue) return last
    const { configuration, epoch, id, slots } = descriptor
    const voterIds = configuration.voters.map(nodeOf)
    const { commitIndex } = log
    return { shardId: id, slots, epoch, term, commitIndex, voterIds, descriptor, madeMs: this.#nowMs }
  }

  #send(recipient: Recipient): void {
    const { link, notices: sent } = recipient
    const own = this.#own
    recipient.notices = own
    // A voter needs no commit index. It gets the rest because it may have restarted, and not be a member yet.
    const isKnown = (notice: OwnNotice, at: number): boolean =>
      notice === sent![at] ||
      (notice.descriptor === sent![at]!.descriptor && notice.voterIds.includes(link.peer.id))
    if (sent?.length === own.length && own.every(isKnown)) return
    const out = new ByteWriter()
    noticesLayout.write(out, own)
    // A link loses nothing while it is up. On a slow one, a deadline would only repeat the notices and open the circuit breaker.
    link.request(verbs.shardPrimary, [], out.copy(), Number.POSITIVE_INFINITY, (outcome) => {
      if (outcome.kind === 'failed') recipient.notices = null
    })
    this.#deps.wake()
  }
}
