/**
 * Estimates the size of a connection's requests that have been parsed but not answered. Until then, copies of them are
 * being forwarded, replicated or kept for later. Recording each request's size would slow down pipelines, so all
 * pending requests are assumed to be equally large.
 */
export class RequestsInProgress {
  bytes = 0
  #unparsedBytes = 0
  #transactionBytes = 0
  #pendingCount = 0

  onReceived(bytes: number): void {
    this.#unparsedBytes += bytes
  }

  /** `pendingCount` is the number of replies that the connection is waiting for. */
  update(unparsedBytes: number, transactionBytes: number, pendingCount: number): void {
    if (pendingCount < this.#pendingCount)
      this.bytes = Math.floor((this.bytes * pendingCount) / this.#pendingCount)
    // The requests of a transaction start when its queue is emptied.
    const startedBytes = this.#unparsedBytes - unparsedBytes + this.#transactionBytes - transactionBytes
    if (pendingCount > 0 && startedBytes > 0) this.bytes += startedBytes
    this.#unparsedBytes = unparsedBytes
    this.#transactionBytes = transactionBytes
    this.#pendingCount = pendingCount
  }
}
