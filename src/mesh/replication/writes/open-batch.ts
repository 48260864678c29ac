/**
 * What the requests since the last entry of a shard have produced (store/batch-layout.ts).
 */

import type { Shard } from '../../../raft/shard.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import { PendingMessages, type PendingMessagesDeps } from './pending-messages.ts'
import { ReceiptWriter } from './receipts.ts'

export class OpenBatch {
  readonly shard: Shard
  readonly effects = new ByteWriter()
  readonly receipts = new ReceiptWriter()
  readonly messages: PendingMessages
  /** The batch becomes an entry even if it is empty. */
  isRequired = false

  constructor(shard: Shard, deps: PendingMessagesDeps) {
    this.shard = shard
    this.messages = new PendingMessages(deps, shard)
  }

  get bytes(): number {
    return this.effects.length + this.messages.out.length + (this.isRequired ? 1 : 0)
  }

  /** The index of the shard's last entry, counting this batch unless it is empty. */
  get lastIndex(): number {
    return this.shard.state.log.lastIndex + (this.bytes > 0 ? 1 : 0)
  }
}
