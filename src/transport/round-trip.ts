/**
 * Estimates the round-trip time of a link from its pings, as TCP does (RFC 6298). Pings queue behind other frames, so
 * the estimate includes event loop lag on both sides and any wait for a WAL sync. All values are 0 before the first
 * sample.
 */

const SMOOTHED_WEIGHT = 1 / 8
const VARIATION_WEIGHT = 1 / 4
/** K in RFC 6298. */
const VARIATION_FACTOR = 4
const RECENT_COUNT = 5
/** See `timeoutMs`. */
const MEDIAN_FACTOR = 3
/** Bounds the timeouts that are derived from the estimate. */
export const ROUND_TRIP_MS_MAX = 2000

export class RoundTrip {
  smoothedMs = 0
  variationMs = 0
  latestMs = 0
  sampleCount = 0
  readonly #recentMs: number[] = []
  #medianMs = 0

  get medianMs(): number {
    return this.#medianMs
  }

  /** Whether there are enough samples for the median to ignore the slow ones of a process that has just started. */
  get isSettled(): boolean {
    return this.sampleCount >= RECENT_COUNT
  }

  /**
   * What a timeout adds for each round trip that it covers. TCP's formula is capped at a multiple of the recent median,
   * because a single garbage collection would otherwise delay failovers for several seconds.
   */
  get timeoutMs(): number {
    const tcpTimeoutMs = this.smoothedMs + VARIATION_FACTOR * this.variationMs
    return Math.min(ROUND_TRIP_MS_MAX, tcpTimeoutMs, MEDIAN_FACTOR * this.#medianMs)
  }

  add(elapsedMs: number): void {
    const sampleMs = Math.min(ROUND_TRIP_MS_MAX, elapsedMs)
    this.latestMs = sampleMs
    this.#recentMs[this.sampleCount % RECENT_COUNT] = sampleMs
    this.#medianMs = this.#recentMs.toSorted((a, b) => a - b)[this.#recentMs.length >> 1]!
    if (this.sampleCount++ === 0) {
      this.smoothedMs = sampleMs
      this.variationMs = sampleMs / 2
      return
    }
    this.variationMs += (Math.abs(this.smoothedMs - sampleMs) - this.variationMs) * VARIATION_WEIGHT
    this.smoothedMs += (sampleMs - this.smoothedMs) * SMOOTHED_WEIGHT
  }
}
