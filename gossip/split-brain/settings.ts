/**
 * Split-brain resolver settings, as one flat record for all strategies. Start from `PEKKO_DEFAULTS` or
 * `ATOMR_DEFAULTS`, and set the fields of the chosen strategy.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */

export type StrategyName =
  | 'keep-majority'
  | 'keep-oldest'
  | 'keep-referee'
  | 'static-quorum'
  | 'lease-majority'
  | 'role-weighted-quorum'
  | 'down-all'
  | 'none'

/** The rules to follow: Pekko's, or atomr's exactly as shipped. */
export type RuleSet = 'pekko' | 'atomr'

export interface SplitBrainSettings {
  readonly strategy: StrategyName
  readonly compat: RuleSet
  /** How long membership and reachability must be unchanged before a decision. If undefined, derived from the mesh size. */
  readonly stableAfterMs: number | undefined
  /**
   * How long beyond `stableAfterMs` a partition may be unstable before all members go down. 0 means no limit, and
   * 'derived' means 3/4 of `stableAfterMs`, but at least 4 s.
   */
  readonly downAllWhenUnstableMs: number | 'derived'
  /** keep-majority: a majority whose members reach each other is never downed (connected-majority.ts). */
  readonly protectsMajority: boolean
  /** If set, only members with this role are counted. Pekko's rules only. */
  readonly role: string | undefined
  /** static-quorum: the minimum number of members of a surviving side. */
  readonly quorumSize: number
  /** keep-oldest: an oldest member that is cut off from all others goes down. */
  readonly downIfAlone: boolean
  /** keep-referee: the address of the member whose side survives. */
  readonly referee: string
  /** keep-referee: a referee's side smaller than this goes down as well. */
  readonly downAllIfLessThan: number
  /** role-weighted-quorum: the weight of each role. A member has the highest weight among its roles, or 0. */
  readonly roleWeights: ReadonlyMap<string, number>
  /** role-weighted-quorum: the minimum weight of a surviving side. */
  readonly minWeight: number
  /** lease-majority: how long the smaller side waits before it requests the lease. */
  readonly minorityDelayMs: number
  /** lease-majority: how long the lease is kept after the last downed member was removed. */
  readonly releaseAfterMs: number
  /** lease-majority: the TTL without renewal; must be longer than any side needs for its decision. */
  readonly leaseTtlMs: number
  /** lease-majority: a lease not granted within this time counts as denied. */
  readonly leaseReplyMsMax: number
  /** lease-majority under atomr's rules: a fixed result for ties. If undefined, the lease is actually requested. */
  readonly isLeaseAcquired: boolean | undefined
}

/** Pekko's reference values where they exist. */
export const PEKKO_DEFAULTS: SplitBrainSettings = {
  strategy: 'keep-majority',
  compat: 'pekko',
  stableAfterMs: undefined,
  downAllWhenUnstableMs: 'derived',
  protectsMajority: false,
  role: undefined,
  quorumSize: 0,
  downIfAlone: true,
  referee: '',
  downAllIfLessThan: 1,
  roleWeights: new Map(),
  minWeight: 0,
  minorityDelayMs: 2000,
  releaseAfterMs: 40_000,
  leaseTtlMs: 120_000,
  leaseReplyMsMax: 5000,
  isLeaseAcquired: undefined,
}

/** atomr's defaults: 20 s for any mesh size, no instability limit and a quorum of one. */
export const ATOMR_DEFAULTS: SplitBrainSettings = {
  ...PEKKO_DEFAULTS,
  compat: 'atomr',
  stableAfterMs: 20_000,
  downAllWhenUnstableMs: 0,
  quorumSize: 1,
  downIfAlone: false,
}
