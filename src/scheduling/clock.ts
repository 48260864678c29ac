/**
 * Clock [Data]: time and timers. All parts of a node are given this one clock when they are made and read no other, so that
 * simulations can run nodes in a time of their own. Its functions may be called without their object.
 */
export interface Clock {
  /** Never goes back; its zero has no meaning. For durations and deadlines. */
  monotonicMs(): number
  /** Wall-clock time, which may jump: for expiries, versions and displays. */
  wallMs(): number
  /** Calls `run` once, after this call has returned. Timers cannot be cancelled: the caller ignores those it no longer needs. */
  after(delayMs: number, run: () => void): void
}

export interface MeshClock extends Clock {
  /** The time for the deadlines of clients. It pauses while a peer is busy (pausable-clock.ts). */
  pausableMs(): number
}
