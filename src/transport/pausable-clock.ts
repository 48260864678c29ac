/**
 * The clock for deadlines of requests that clients are waiting on. It pauses whenever a peer could not have replied.
 *
 * A busy Redis makes clients wait rather than fail, so time during which a peer is busy does not count toward
 * deadlines. Nor does a pause of this process, since replies that arrived meanwhile have yet to be read. A peer bounds
 * its own busy time: beyond that limit it stops sending busy notices and its link is closed.
 */

/** A tick that is later than this was delayed by a pause of this process. */
const GAP_MS = 250
/** Grace period after such a pause, for reading the replies that have arrived. */
export const READING_MS = 250

export class PausableClock {
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  readonly #monotonicMs: () => number
  /** Total time the clock has been paused. */
  #heldMs = 0
  /** The clock's reading while it is paused. */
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
