/**
 * Spaces out attempts that keep failing, by doubling the pause after each.
 */

export class Backoff {
  readonly #firstMs: number
  readonly #maxMs: number
  /** The length of the next pause. */
  pauseMs: number
  #dueMs = 0

  constructor(firstMs: number, maxMs: number) {
    this.#firstMs = this.pauseMs = firstMs
    this.#maxMs = maxMs
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#dueMs
  }

  pause(nowMs: number): void {
    this.#dueMs = nowMs + this.pauseMs
    this.lengthen()
  }

  lengthen(): void {
    this.pauseMs = Math.min(2 * this.pauseMs, this.#maxMs)
  }

  reset(): void {
    this.pauseMs = this.#firstMs
    this.#dueMs = 0
  }
}
