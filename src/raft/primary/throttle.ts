/**
 * Limits how much one member may slow the writers of a shard that could commit without it.
 *
 * Pausing writers lets a sync end under any load. But a member on a starved machine would then set the pace for a healthy
 * majority. Writers therefore keep at least half of the time. A member that needs more falls behind the log, and tries again
 * later.
 */
import { TIMINGS } from '../../runtime/scheduling/timings.ts'

export class Throttle {
  /** The member may not pause writers for now. */
  isSuspended = false
  /** The time for which writers were paused, less the time for which they ran. */
  #debtMs = 0
  #sampledMs = Number.POSITIVE_INFINITY
  #suspendedUntilMs = 0

  sample(nowMs: number, isPausingWriters: boolean, debtMsMax: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#sampledMs)
    this.#sampledMs = nowMs
    this.#debtMs = Math.max(0, this.#debtMs + (isPausingWriters ? elapsedMs : -elapsedMs))
    if (this.#debtMs > debtMsMax) {
      this.#debtMs = 0
      this.#suspendedUntilMs = nowMs + TIMINGS.throttlePenaltyMs
    }
    this.isSuspended = nowMs < this.#suspendedUntilMs
  }
}
