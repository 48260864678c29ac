/**
 * Pausable clock [Machine]: the clock for requests that clients wait for. It stands still while no peer could have replied.
 *
 * Redis lets clients wait while it is busy, without an error. So time in which a peer is busy counts for
 * no deadline. Neither does a pause of this process, because replies from that time have yet to be read.
 * A peer limits its busy time itself: after that limit the peer falls silent, and its link is closed.
 */

/** A tick that is later than this was delayed by a pause of this process. */
const GAP_MS = 250
/** After such a pause, this process needs a moment to read the replies that have arrived. */
export const READING_MS = 250

export class PausableClock {
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  readonly #monotonicMs: () => number
  /** For how long the clock has stood still in total. */
  #heldMs = 0
  /** The time the clock shows while it stands still. */
  #shownMs: number | undefined
  #standsUntilMs = 0
  #tickedMs: number
  #lastShownMs: number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
    this.#tickedMs = monotonicMs()
    this.#lastShownMs = this.#tickedMs
  }

  nowMs(): number {
    return this.#shownMs ?? this.#monotonicMs() - this.#heldMs
  }

  onTick(nowMs: number, isAnyBusy: boolean): void {
    const hasStood = nowMs - Math.max(this.#tickedMs, this.tickDueMs) > GAP_MS
    this.#tickedMs = nowMs
    if (hasStood) {
      this.#shownMs ??= Math.min(this.nowMs(), this.#lastShownMs + GAP_MS)
      this.#standsUntilMs = nowMs + READING_MS
    } else if (isAnyBusy) {
      this.#shownMs ??= this.nowMs()
    } else if (this.#shownMs !== undefined && nowMs >= this.#standsUntilMs) {
      this.#heldMs = nowMs - this.#shownMs
      this.#shownMs = undefined
    }
    this.#lastShownMs = this.nowMs()
  }
}
