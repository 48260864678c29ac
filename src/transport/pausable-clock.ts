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
const RESUME_GRACE_MS = 250

export class PausableClock {
  readonly #monotonicMs: () => number
  /** Total time the clock has been paused. */
  #totalPausedMs = 0
  /** The clock's reading while it is paused. */
  #frozenAtMs: number | undefined
  #pausedUntilMs = 0
  #lastReadingMs: number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
    this.#lastReadingMs = monotonicMs()
  }

  nowMs(): number {
    return this.#frozenAtMs ?? this.#monotonicMs() - this.#totalPausedMs
  }

  /** `lateMs` is the time since this tick was due. */
  onTick(nowMs: number, lateMs: number, isAnyBusy: boolean): void {
    if (lateMs > GAP_MS) {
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
