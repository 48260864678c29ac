/**
 * Passes each pub/sub message to the log of the right shard (pending-messages.ts).
 */

import type { ByteWriter } from '../../../store/byte-writer.ts'
import type { OpenBatch } from './open-batch.ts'
import type { PendingMessagesDeps } from './pending-messages.ts'
import type { ReceiptWriter } from './receipts.ts'

/** Once the waiting receipts reach this size, they are logged in an entry of their own. */
export const WAITING_RECEIPT_BYTES_MAX = 64 * 1024

export interface BatchSource {
  readonly batches: readonly OpenBatch[]
  readonly hasTouched: boolean
  readonly requestBatch: OpenBatch | undefined
  readonly soleBatch: OpenBatch | undefined
  touch(batch: OpenBatch): void
}

export class LoggedMessages {
  /** Gets encoded messages that are due, their position if they are in the log, and when they were published. */
  onReady: PendingMessagesDeps['onReady'] = () => {}
  readonly #writer: BatchSource
  readonly #wake: () => void
  /** The batch behind whose messages the unlogged ones wait. It changes only when none does, which keeps them in order. */
  #last: OpenBatch | undefined

  constructor(writer: BatchSource, wake: () => void) {
    this.#writer = writer
    this.#wake = wake
  }

  /** Whether some messages wait for a commit. */
  get hasPending(): boolean {
    return this.#writer.batches.some(({ messages }) => messages.hasPending)
  }

  /** Whether the open batch can take a message of this size. */
  hasRoomFor(bytes: number): boolean {
    return this.#writer.requestBatch?.messages.hasRoomFor(bytes) !== false
  }

  /** Returns where to encode a message of this size, or null if it is due now. `isLogged` means that it belongs in the log. */
  writerFor(isLogged: boolean, bytes: number): ByteWriter | null {
    const own = isLogged ? this.#writer.requestBatch : undefined
    const batch = own ?? this.#writer.soleBatch ?? this.#last
    const out = batch?.messages.writerFor(own !== undefined, bytes) ?? null
    if (batch === undefined || out !== batch.messages.out) return out
    // The message is part of an entry now, even an unlogged one, so its reply waits for the commit.
    this.#writer.touch(batch)
    this.#wake()
    if (this.#last?.messages.hasPending !== true) this.#last = batch
    return out
  }

  /**
   * Returns where to record the receipt of a plain PUBLISH that has just run, or null if it gets none here. The receipt only has to
   * precede the client's next write (routing/forwarding/resolver.ts), so it waits for the next entry, and the reply waits for neither.
   */
  receiptWriter(): ReceiptWriter | null {
    const batch = this.#writer.soleBatch
    // A message that has joined the open batch gets its receipt like any write.
    if (batch === undefined || this.#writer.hasTouched) return null
    if (batch.receipts.out.length >= WAITING_RECEIPT_BYTES_MAX) {
      if (!batch.messages.mayAppend) return null
      batch.isRequired = true
      this.#wake()
    }
    return batch.receipts
  }

  /** Drops the logged messages of the running request. */
  discardRequest(): void {
    this.#writer.requestBatch?.messages.discardRequest()
  }

  /** The shard of this batch has been retired. */
  forget(batch: OpenBatch): void {
    if (this.#last === batch) this.#last = undefined
  }
}
