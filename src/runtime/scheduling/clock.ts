/**
 * The interface for time and timers. Every component of a node uses this injected clock and no other, so that
 * simulations can run nodes in virtual time. Its functions may be called unbound.
 */
export interface Clock {
  /** Monotonic time with an arbitrary origin, for durations and deadlines. */
  monotonicMs(): number
  /** Wall-clock time, which may jump: for expiries, versions and displays. */
  wallMs(): number
  /** Calls `run` once, never synchronously. Timers cannot be canceled, so callers ignore those they no longer need. */
  after(delayMs: number, run: () => void): void
}

export interface MeshClock extends Clock {
  /** The clock for client deadlines. It pauses while a peer is busy (pausable-clock.ts). */
  pausableMs(): number
}

/** The lowest rate of one monotonic clock relative to another: each may run 2 % too fast or too slow. */
export const CLOCK_RATE_MIN = 0.96
