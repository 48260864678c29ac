/**
 * Measures event loop lag and throttles background work accordingly, such as repair and rebalancing. A
 * late cycle indicates that the event loop or the machine stalled. The lag estimate jumps to the worst value and halves
 * with each on-time cycle.
 *
 * Up to 5 ms of lag, background work gets its full budget. Above that, the budget is scaled by 5 ms / lag, but never
 * below 1/16, so that all work eventually completes.
 *
 * This is the single source of throttling for background work. Each lag sample is also passed to gossip, which makes
 * its own decisions about suspecting peers.
 */

/** Normal lag for a busy but healthy event loop: serving every connection once, or a minor garbage collection. */
const NORMAL_LAG_MS = 5
/** Longer lags (a frozen process) are clamped to this, so that they do not throttle later work for long. */
const LAG_MS_MAX = 1000
const SHARE_MIN = 1 / 16

export class Pressure {
  readonly counters = { lateCycles: 0, throttledCycles: 0 }
  /** The worst lag since startup, unclamped. */
  lagMsMax = 0
  /** Called with every lag sample, however small. */
  onLag: ((lagMs: number) => void) | null = null
  #lagMs = 0
  #dueMs = Number.POSITIVE_INFINITY

  /** Current event loop lag in milliseconds, as a decaying maximum. */
  get lagMs(): number {
    return this.#lagMs
  }

  /** Whether background work must be throttled. */
  get isHigh(): boolean {
    return this.#lagMs > NORMAL_LAG_MS
  }

  /** The fraction of a budget (time, bytes or keys) that background work may use now. */
  get share(): number {
    return this.isHigh ? Math.max(SHARE_MIN, NORMAL_LAG_MS / this.#lagMs) : 1
  }

  /** Call at the start of each cycle. */
  onCycle(nowMs: number): void {
    const lagMs = Math.max(0, nowMs - this.#dueMs)
    if (lagMs > this.lagMsMax) this.lagMsMax = lagMs
    if (lagMs > NORMAL_LAG_MS) this.counters.lateCycles++
    this.#lagMs = Math.max(Math.min(lagMs, LAG_MS_MAX), this.#lagMs / 2)
    if (this.isHigh) this.counters.throttledCycles++
    this.onLag?.(lagMs)
  }

  /** Sets when the next cycle is due. The duration of the current cycle does not count as lag. */
  expectCycle(dueMs: number): void {
    this.#dueMs = dueMs
  }

  /** Moves the next cycle's due time earlier. A cycle that is already late stays late. */
  expectEarlierCycle(dueMs: number): void {
    this.#dueMs = Math.min(this.#dueMs, dueMs)
  }
}
