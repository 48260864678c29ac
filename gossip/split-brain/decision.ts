/**
 * Types for a split-brain strategy's outcome and the decision derived from it.
 *
 * An outcome identifies a group of members, and only decide.ts resolves groups to ids, so a strategy cannot down
 * arbitrary members. Groups are relative to the deciding node: `down-reachable` means that its own side goes down.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */

export type DowningAction =
  | 'stay'
  | 'down-unreachable'
  | 'down-reachable'
  | 'down-all'
  /** Used by atomr, where each node on the losing side downs itself. */
  | 'down-self'
  /** Downs the members that only part of the mesh can reach, then applies the strategy to the remainder. */
  | 'down-indirectly-connected'
  /** Used if the lease for `down-indirectly-connected` is denied. */
  | 'down-reachable-and-indirectly-connected'

/** Only the holder of the lease may take the action. */
export interface LeaseTerms {
  /** Delay before requesting the lease: the smaller side lets the larger one go first. */
  readonly delayMs: number
  readonly whenDenied: DowningAction
}

export interface Outcome {
  readonly action: DowningAction
  readonly reason: string
  readonly lease?: LeaseTerms
}

export interface Decision {
  readonly action: DowningAction
  /** The members to down, this node last. */
  readonly ids: readonly string[]
  readonly reason: string
  /** Set if the decision still needs the lease: never act on such a decision directly. */
  readonly lease?: { readonly delayMs: number; readonly denied: Decision }
  /** The fencing token of the lease under which this decision was made: a lower one is outdated. */
  readonly epoch?: number
}

export const NO_PARTITION: Decision = { action: 'stay', ids: [], reason: 'no member is unreachable' }

// Outcome constructors

export const stay = (reason: string): Outcome => ({ action: 'stay', reason })
export const downUnreachable = (reason: string): Outcome => ({ action: 'down-unreachable', reason })
export const downReachable = (reason: string): Outcome => ({ action: 'down-reachable', reason })
export const downAll = (reason: string): Outcome => ({ action: 'down-all', reason })
export const downSelf = (reason: string): Outcome => ({ action: 'down-self', reason })
export const downIndirectlyConnected = (): Outcome => ({
  action: 'down-indirectly-connected',
  reason: 'some members are reachable from only part of the mesh',
})
