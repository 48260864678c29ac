/**
 * Delays the return from a relayed link to a direct path that keeps failing. Each failure interrupts requests, whereas
 * staying on the relay only adds latency.
 */

const HOLD_MS_MIN = 2000
export const HOLD_MS_MAX = 60_000
/** A direct link that lasts this long after a return clears the penalty. */
const STABLE_MS = 60_000

export class FlapDamping {
  #holdMs = 0
  #returnedMs: number | undefined
  #mayReturnAtMs = Number.NEGATIVE_INFINITY

  mayReturn(nowMs: number): boolean {
    return nowMs >= this.#mayReturnAtMs
  }

  /** A direct link has followed a relayed one. */
  onReturned(nowMs: number): void {
    this.#returnedMs = nowMs
  }

  onDirectLinkLost(nowMs: number): void {
    if (this.#returnedMs === undefined) return
    const wasStable = nowMs - this.#returnedMs >= STABLE_MS
    this.#returnedMs = undefined
    this.#holdMs = wasStable ? 0 : Math.min(HOLD_MS_MAX, Math.max(HOLD_MS_MIN, 2 * this.#holdMs))
    this.#mayReturnAtMs = nowMs + this.#holdMs
  }
}
