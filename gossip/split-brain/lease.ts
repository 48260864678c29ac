/**
 * Interface to an external lease that has at most one holder at a time.
 *
 * The lease breaks the tie when both sides of a partition could survive. Each grant has a higher epoch than all earlier
 * ones. The epoch is a fencing token attached to every action taken under the lease, so late actions by a previous
 * holder can be detected. Callbacks run asynchronously, at most once, and possibly never. Every error is reported as
 * "not held".
 */

export interface LeaseResult {
  readonly isHeld: boolean
  /** The epoch of the grant. Meaningless if the lease is not held. */
  readonly epoch: number
  /** Set if a renewal failed without being refused, as on a network error. The grant is still valid until its TTL. */
  readonly isUnknown?: boolean
}

export interface LeasePort {
  /**
   * Grants the lease for at least `ttlMs` from now on, unless another holder has it. The current holder gets it again, with
   * the same epoch.
   */
  acquire(holderId: string, ttlMs: number, callback: (result: LeaseResult) => void): void
  /** Resets the TTL. */
  renew(epoch: number, callback: (result: LeaseResult) => void): void
  /** If this fails, the lease ends after its TTL. */
  release(epoch: number): void
}
