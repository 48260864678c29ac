/**
 * A token bucket for work whose cost is known only afterward. Work may therefore overdraw the balance, and no more begins until
 * it is back at zero.
 */
export class TokenBucket {
  /** 0: no limit. */
  tokensPerSecond = 0
  /** How long the balance has been overdrawn, since the last `takeWaitedMs`. */
  waitedMs = 0
  readonly #burstMs: number
  #balance = 0
  #lastMs = Number.NEGATIVE_INFINITY

  /** An idle bucket saves up the tokens of at most `burstMs`. */
  constructor(burstMs: number) {
    this.#burstMs = burstMs
  }

  /** Adds the tokens accrued since the last call. Returns true if work may begin. */
  refill(nowMs: number): boolean {
    if (this.tokensPerSecond === 0) return true
    const burst = (this.tokensPerSecond * this.#burstMs) / 1000
    const earned = ((nowMs - this.#lastMs) * this.tokensPerSecond) / 1000
    if (this.#balance < 0) this.waitedMs += (1000 * Math.min(earned, -this.#balance)) / this.tokensPerSecond
    this.#balance = Math.min(burst, this.#balance + earned)
    this.#lastMs = nowMs
    return this.#balance >= 0
  }

  takeWaitedMs(): number {
    const { waitedMs } = this
    this.waitedMs = 0
    return waitedMs
  }

  spend(tokens: number): void {
    if (this.tokensPerSecond !== 0) this.#balance -= tokens
  }
}
