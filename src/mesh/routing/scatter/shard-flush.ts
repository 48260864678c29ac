/**
 * Implements FLUSHDB and FLUSHALL in sharded mode: each shard logs a flush of its own slots.
 *
 * As in Redis Cluster, the flush is not atomic across shards. But it removes the keys of each slot at exactly one point in time,
 * so a shard that was split meanwhile is flushed through its children. One that was merged with a shard that has already been
 * flushed cannot be, and the client gets an error.
 */

import { SlotSet } from '../../../raft/slot-set.ts'
import { WRITE } from '../../../redis/commands/command.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { errorAmong, OK } from '../forwarding/merge-replies.ts'
import { errorReply, UNREACHABLE } from '../forwarding/refusals.ts'
import type { Caller, SubRequestDeps, SubRequestReceiver } from '../forwarding/sub-request-sender.ts'
import { requestInShard } from '../internal-commands/shard-requests.ts'

const MERGED = errorReply('TRYAGAIN shards were merged during the flush: send it again')

export function isFlushCommand({ crossNode, flags, name }: CommandSpec): boolean {
  return crossNode === 'all-nodes' && (flags & WRITE) !== 0 && name !== 'swapdb'
}

export class ShardFlush implements SubRequestReceiver {
  readonly #deps: SubRequestDeps
  readonly #caller: Caller
  readonly #raw: Buffer
  readonly #done: (reply: Buffer) => void
  /** The slots of each sub-request. */
  readonly #parts: SlotSet[] = []
  readonly #replies: Buffer[] = []
  #pendingCount = 1

  /** `raw` is copied. `done` may be called synchronously. */
  constructor(deps: SubRequestDeps, caller: Caller, raw: Buffer, done: (reply: Buffer) => void) {
    this.#deps = deps
    this.#caller = { database: caller.database, clientFlags: caller.clientFlags }
    this.#raw = Buffer.from(raw)
    this.#done = done
    this.#flush(SlotSet.of({ start: 0, end: SLOT_COUNT }), NO_TRIES)
  }

  fillReply(_index: number, reply: Buffer): void {
    this.#replies.push(reply)
    this.#onPartEnded()
  }

  reroute(index: number, tries: Tries): void {
    this.#flush(this.#parts[index]!, tries)
  }

  /** Replaces one pending part by a sub-request for each shard of its slots. */
  #flush(slots: SlotSet, tries: Tries): void {
    const { roles, sender } = this.#deps
    const shards = roles.shards.filter((shard) => shard.slots.overlaps(slots))
    this.#pendingCount += shards.length
    for (const shard of shards) {
      const index = this.#parts.push(shard.slots) - 1
      const slot = shard.slots.first
      const primaryId = roles.primaryId(slot)
      if (!shard.slots.isSubsetOf(slots)) this.fillReply(index, MERGED)
      else if (primaryId === undefined) this.fillReply(index, UNREACHABLE)
      else {
        const raw = requestInShard(shard, this.#raw)
        const flags = { isWrite: true, isOneSlot: true, isFullyLogged: true }
        sender.send(primaryId, { ...this.#caller, ...flags, raw, slot }, this, index, tries)
      }
    }
    this.#onPartEnded()
  }

  #onPartEnded(): void {
    if (--this.#pendingCount > 0) return
    this.#deps.onDatabasesChanged()
    this.#done(errorAmong(this.#replies, true) ?? OK)
  }
}
