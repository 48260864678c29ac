/**
 * Gives the resolver (routing/forwarding/resolver.ts) access to the receipts in the log.
 */

import type { ReceiptBatches } from '../routing/forwarding/receipt-searches.ts'
import type { ReceiptWriter } from '../routing/forwarding/receipts.ts'
import type { LogMark, ReceiptLog } from '../routing/forwarding/resolver.ts'
import type { Primary } from '../shard/primary/primary.ts'
import type { Shard } from '../shard/shard.ts'
import type { PrimaryNotices } from './primary-notices.ts'
import type { ShardHost } from './shard-host.ts'
import { receiptsOf } from './store/batch-layout.ts'
import { spanOf } from './store/span.ts'

export class LoggedReceipts implements ReceiptLog {
  readonly #host: ShardHost
  readonly #notices: PrimaryNotices

  constructor(host: ShardHost, notices: PrimaryNotices) {
    this.#host = host
    this.#notices = notices
  }

  get writer(): ReceiptWriter | null {
    return this.#host.isUnlogged ? null : this.#host.writer.receipts
  }

  markCommit(mark: LogMark): void {
    const { shard } = this.#host
    const notice = shard?.hasWorkingPrimary ? undefined : (this.#notices.latest ?? this.#notices.ended)
    mark.epoch = notice?.epoch ?? shard?.descriptor.epoch ?? 0
    // The notices to voters carry no commit index.
    const ownIndex = shard?.descriptor.epoch === mark.epoch ? shard.state.commit.index : 0
    mark.index = Math.max(notice?.commitIndex ?? 0, ownIndex)
  }

  isOutdated({ index }: Pick<LogMark, 'index'>): boolean {
    const { limits, shard } = this.#host
    if (!shard?.primary) return false
    for (const { syncBaseIndex } of shard.primary.followers) if (syncBaseIndex > index) return true
    return shard.state.log.bytesAfter(index) > limits.logBytes / 4
  }

  after({ epoch, index }: LogMark): ReceiptBatches | undefined {
    const { isUnlogged, shard } = this.#host
    // A forced election begins a new epoch, and may have dropped entries that were committed.
    if (isUnlogged || shard?.descriptor.epoch !== epoch || shard.primary === null) return undefined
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
    const entry = log.entryAt(index)
    if (entry.kind === 'batch') yield receiptsOf(spanOf(entry.bytes))
  }
}
