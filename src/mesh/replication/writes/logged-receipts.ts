/**
 * Gives the resolver (routing/forwarding/resolver.ts) access to the receipts in the log.
 */

import type { Primary } from '../../../raft/primary/primary.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { LogMark, ReceiptBatches, ReceiptLog } from '../ports.ts'
import type { RoleTracker } from '../roles/role-tracker.ts'
import type { ShardHost } from '../shard-host.ts'
import { receiptsOf } from '../store/batch-layout.ts'
import { spanOf } from '../store/span.ts'
import type { ReceiptWriter } from './receipts.ts'

export class LoggedReceipts implements ReceiptLog {
  readonly #host: ShardHost
  readonly #roles: RoleTracker

  constructor(host: ShardHost, roles: RoleTracker) {
    this.#host = host
    this.#roles = roles
  }

  get writer(): ReceiptWriter | null {
    return this.#host.isUnlogged ? null : this.#host.writer.receipts
  }

  get ownMarks(): LogMark[] {
    return this.#host.shards.led.map(({ descriptor: { id, slots }, state }) => ({
      shardId: id,
      slots,
      index: state.commit.index,
    }))
  }

  markCommit(mark: LogMark, slot: number): void {
    const { id, noticedCommitIndex, shard, slots } = this.#roles.routeAt(slot)
    mark.shardId = id
    mark.slots = slots
    mark.index = Math.max(noticedCommitIndex, shard?.state.commit.index ?? 0)
  }

  isOutdated(shardId: string, index: number): boolean {
    const shard = this.#host.table.shardWithId(shardId)
    if (!shard?.primary) return false
    const { host, log } = shard.state
    for (const { syncBaseIndex } of shard.primary.followers) if (syncBaseIndex > index) return true
    return log.bytesAfter(index) > host.limits.logBytes / 4
  }

  after(shardId: string, index: number): ReceiptBatches | undefined {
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
function* receiptsIn(shard: Shard, primary: Primary, firstIndex: number, lastIndex: number): ReceiptBatches {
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
