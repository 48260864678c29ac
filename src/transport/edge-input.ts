/**
 * Limits the total size of partial frames buffered from edge nodes. They are too numerous to allow each a maximum-size
 * frame.
 */
import type { EdgePolicy } from './link-ports.ts'

export class EdgeInput {
  bytes = 0
  /** Links closed for exceeding the limit. */
  closedCount = 0
  readonly #bytesByLink = new Map<EdgeLink, number>()
  readonly #policy: EdgePolicy

  constructor(policy: EdgePolicy) {
    this.#policy = policy
  }

  /** Above the limit, the link with the most bytes is closed, so that a sender that stalls cannot keep the others out. */
  update(link: EdgeLink, pendingBytes: number): void {
    this.remove(link)
    if (pendingBytes === 0) return
    this.#bytesByLink.set(link, pendingBytes)
    this.bytes += pendingBytes
    const bytesMax = this.#policy.inputBytesMax()
    if (this.bytes <= bytesMax) return
    const [largest] = this.#bytesByLink.entries().reduce((a, b) => (b[1] > a[1] ? b : a))
    this.closedCount++
    largest.onInputOverflow()
    // During a long script a link only stops reading, and keeps its buffer until the script ends.
    if (this.bytes > bytesMax && largest !== link) link.onInputOverflow()
  }

  remove(link: EdgeLink): void {
    this.bytes -= this.#bytesByLink.get(link) ?? 0
    this.#bytesByLink.delete(link)
  }
}

interface EdgeLink {
  /** Closes the link, which then calls `remove`. */
  onInputOverflow(): void
}
