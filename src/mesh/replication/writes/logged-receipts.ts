/**
 * Gives the resolver (routing/forwarding/resolver.ts) access to the receipts in the log.
 */

import type { Primary } from '../../../raft/primary/primary.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import type { RoleTracker } from '../roles/role-tracker.ts'
import type { ShardHost } from '../shard-host.ts'
import { receiptsOf } from '../store/batch-layout.ts'
import { spanOf } from '../store/payload-span.ts'
import type { ReceiptWriter } from './receipts.ts'

/** A committed position in the log of a shard. */
export interface LogMark {
  /** Empty if the shard is not known. */
  shardId: string
  slots: SlotSet
  index: number
}

/** The encoded receipts of consecutive log entries. Undefined stands for an entry that is no longer available. */
export type EntryReceipts = Iterable<
  { readonly bytes: Buffer; readonly start: number; readonly end: number } | undefined
>

export class LoggedReceipts {
  readonly #host: ShardHost
  readonly #roles: RoleTracker

  constructor(host: ShardHost, roles: RoleTracker) {
    this.#host = host
    this.#roles = roles
  }

  /** The receipts of the batch that the current request has written to. Null while no effects are recorded. */
  get writer(): ReceiptWriter | null {
    return this.#host.isUnlogged ? null : this.#host.writer.receipts
  }

  /** The commit positions of the shards that this node leads. */
  get ownMarks(): LogMark[] {
    return this.#host.shards.led.map(({ descriptor: { id, slots }, state }) => ({
      shardId: id,
      slots,
      index: state.commit.index,
    }))
  }

  /** Sets `mark` to the latest position that this node knows to be committed in the shard of this slot. */
  markCommit(mark: LogMark, slot: number): void {
    const { id, noticedCommitIndex, shard, slots } = this.#roles.routeAt(slot)
    mark.shardId = id
    mark.slots = slots
    mark.index = Math.max(noticedCommitIndex, shard?.state.commit.index ?? 0)
  }

  /** On the primary: whether the log of a successor may soon begin after the index, because of trimming or a sync. */
  isOutdated(shardId: string, index: number): boolean {
    const shard = this.#host.table.shardWithId(shardId)
    if (!shard?.primary) return false
    const { host, log } = shard.state
    for (const { syncBaseIndex } of shard.primary.followers) if (syncBaseIndex > index) return true
    return log.bytesAfter(index) > host.limits.logBytes / 4
  }

  /** The encoded receipts of the entries after the index, or undefined if this node does not have all of them. */
  after(shardId: string, index: number): EntryReceipts | undefined {
    const { isUnlogged, table } = this.#host
    // A split or merge begins a new log. A forced election may have dropped entries that were committed.
    const shard = table.shardWithId(shardId)
    if (isUnlogged || !shard?.primary) return undefined
    const { log } = shard.state
    if (index < log.baseIndex || index > log.lastIndex) return undefined
    return receiptsIn(shard, shard.primary, index + 1, log.lastIndex)
  }
}

/** The caller reads in steps. Meanwhile the log may be trimmed, or replaced if the primary is deposed. */
function* receiptsIn(shard: Shard, primary: Primary, firstIndex: number, lastIndex: number): EntryReceipts {
  for (let index = firstIndex; index <= lastIndex; index++) {
    const { log } = shard.state
    if (shard.primary !== primary || index <= log.baseIndex) {
      yield undefined
      return
    }
    const batch = log.lastingBatchAt(index)
    if (batch !== null) yield receiptsOf(spanOf(batch))
  }
}
