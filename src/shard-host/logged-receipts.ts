/**
 * Gives the resolver (routing/forwarding/resolver.ts) access to the receipts in the log.
 */
import type { ReceiptWriter } from '../routing/forwarding/receipts.ts'
import type { LogMark, ReceiptLog } from '../routing/forwarding/resolver.ts'
import type { PrimaryNotices } from './primary-notices.ts'
import type { ShardHost } from './shard-host.ts'
import { receiptsOf } from './store/batch-layout.ts'
import { type Span, spanOf } from './store/span.ts'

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
    const notice = shard?.hasWorkingPrimary ? undefined : this.#notices.latest
    mark.epoch = notice?.epoch ?? shard?.descriptor.epoch ?? 0
    // The notices to voters carry no commit index.
    const ownIndex = shard?.descriptor.epoch === mark.epoch ? shard.state.commit.index : 0
    mark.index = Math.max(notice?.commitIndex ?? 0, ownIndex)
  }

  after({ epoch, index }: LogMark): Span[] | undefined {
    const { isUnlogged, shard } = this.#host
    // A forced election begins a new epoch, and may have dropped entries that were committed.
    if (isUnlogged || shard?.descriptor.epoch !== epoch) return undefined
    const { log } = shard.state
    if (index < log.baseIndex || index > log.lastIndex) return undefined
    const entries = log.slice(index + 1, Number.POSITIVE_INFINITY)
    return entries.flatMap((entry) => (entry.kind === 'batch' ? receiptsOf(spanOf(entry.bytes)) : []))
  }
}
