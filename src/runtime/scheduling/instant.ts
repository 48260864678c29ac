/**
 * A reading of both clocks. Neither suffices to limit an age: the monotonic clock stops in a suspended virtual machine,
 * and the wall clock can be set back.
 */
import { CLOCK_RATE_MIN, type Clock } from './clock.ts'

export interface Instant {
  monotonicMs: number
  wallMs: number
}

export function instantOf(clock: Clock): Instant {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() }
}

export function elapsedMs(since: Instant, now: Instant): number {
  return Math.max(now.monotonicMs - since.monotonicMs, now.wallMs - since.wallMs)
}

/** Whether less than `durationMs` has passed on every node's clock. */
export function isWithin(durationMs: number, since: Instant, now: Instant): boolean {
  return elapsedMs(since, now) < durationMs * CLOCK_RATE_MIN
}
