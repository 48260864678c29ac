/**
 * Lease [Data]: a register outside the mesh that has at most one holder at a time.
 *
 * If both sides of a split could survive, a register that both can reach decides. Each grant has a higher epoch than all
 * earlier ones. The epoch is a fencing token: it marks every act under the lease, so that a late act of a former holder can
 * be detected. Replies come after the call, at most once, and perhaps never; every error is reported as `not held`.
 */

export interface LeaseAnswer {
  readonly isHeld: boolean
  /** The epoch of the grant; without meaning if not held. */
  readonly epoch: number
}

export interface LeasePort {
  /**
   * Grants the lease for at least `ttlMs` from now on, unless another holder has it. The current holder gets it again, with
   * the same epoch.
   */
  acquire(holderId: string, ttlMs: number, callback: (answer: LeaseAnswer) => void): void
  /** Starts the full TTL again. */
  renew(epoch: number, callback: (answer: LeaseAnswer) => void): void
  /** If this fails, the lease ends after its TTL. */
  release(epoch: number): void
}
