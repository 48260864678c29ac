/**
 * Clock [Adapter]: the monotonic clock of this process, in milliseconds. It never goes back, and its full seconds match those
 * of the wall clock.
 *
 * Periodic work is due at multiples of its interval (rounds.ts), so all members of a mesh send their heartbeats at the same
 * moment. An idle node then reads incoming heartbeats in the same wake-up in which it sends its own. Correctness does not
 * depend on this: where wall clocks differ, a node only wakes up more often.
 */
import { performance } from 'node:perf_hooks'

const MINUTE_MS = 60_000
const startMs = Math.round(performance.timeOrigin) % MINUTE_MS

export function monotonicMs(): number {
  return startMs + performance.now()
}
