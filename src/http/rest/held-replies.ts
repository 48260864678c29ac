/**
 * Held replies [Machine]: counts the replies that REST requests hold until their last reply arrives. Before a blocking command that
 * may be for ever. Above the limit the request that holds the most is ended, so that small requests notice nothing.
 */
export interface ReplyHolder {
  onTooMuchHeld(): void
}

export class HeldReplies {
  readonly #bytesMax: number
  readonly #bytesOf = new Map<ReplyHolder, number>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** `bytes`: all that the holder has now. */
  hold(holder: ReplyHolder, bytes: number): void {
    this.release(holder)
    this.#bytesOf.set(holder, bytes)
    this.#bytes += bytes
    if (this.#bytes <= this.#bytesMax) return
    // The largest has at least as many bytes as were just added.
    const [largest] = [...this.#bytesOf].reduce((a, b) => (b[1] > a[1] ? b : a))
    this.release(largest)
    largest.onTooMuchHeld()
  }

  release(holder: ReplyHolder): void {
    this.#bytes -= this.#bytesOf.get(holder) ?? 0
    this.#bytesOf.delete(holder)
  }
}
