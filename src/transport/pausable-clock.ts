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
export const RESUME_GRACE_MS = 250

export class PausableClock {
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  readonly #monotonicMs: () => number
  /** Total time the clock has been paused. */
  #totalPausedMs = 0
  /** The clock's reading while it is paused. */
  #frozenAtMs: number | undefined
  #pausedUntilMs = 0
  #tickedMs: number
  #lastReadingMs: number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
    this.#tickedMs = monotonicMs()
    this.#lastReadingMs = this.#tickedMs
  }

  nowMs(): number {
    return this.#frozenAtMs ?? this.#monotonicMs() - this.#totalPausedMs
  }

  onTick(nowMs: number, isAnyBusy: boolean): void {
    const wasProcessPaused = nowMs - Math.max(this.#tickedMs, this.tickDueMs) > GAP_MS
    this.#tickedMs = nowMs
    if (wasProcessPaused) {
      this.#frozenAtMs ??= Math.min(this.nowMs(), this.#lastReadingMs + GAP_MS)
      this.#pausedUntilMs = nowMs + RESUME_GRACE_MS
    } else if (isAnyBusy) {
      this.#frozenAtMs ??= this.nowMs()
    } else if (this.#frozenAtMs !== undefined && nowMs >= this.#pausedUntilMs) {
      this.#totalPausedMs = nowMs - this.#frozenAtMs
      this.#frozenAtMs = undefined
    }
    this.#lastReadingMs = this.nowMs()
  }
}
