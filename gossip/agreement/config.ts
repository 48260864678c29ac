/**
 * Tuning parameters for membership agreement. Defaults follow Pekko's reference configuration where it has an
 * equivalent, and assume one tick per second.
 */
import { CROSS_DC_DEFAULTS } from '../datacenter.ts'
import type { RuleSet } from './lifecycle.ts'
import type { RolesFor } from './mesh-state.ts'
import type { MembersPool } from './roster.ts'

export interface AgreementConfig {
  readonly ruleSet: RuleSet
  readonly rolesFor?: RolesFor | undefined
  /**
   * Number of reachable members each member monitors. More means better failure detection but more reachability
   * updates.
   */
  readonly monitoredCount: number
  readonly crossDcMonitoredCount: number
  /** Fraction of gossip sent to other data centers. */
  readonly crossDcProbability: number
  /** How often a peer that is not known to have seen this version is preferred. */
  readonly differentViewProbability: number
  /** Interval and fan-out of the fast gossip rounds that run until all members have seen a new version. */
  readonly spreadIntervalMs: number
  readonly spreadFanOut: number
  /**
   * Time without convergence after which joining members become "weakly up" (usable, but without a vote). Infinity
   * disables this.
   */
  readonly weaklyUpAfterMs: number
  /** Minimum number of members before any is promoted to `up` (Pekko's min-nr-of-members). */
  readonly membersCountMin: number
  /** Must exceed any real mesh size. Admissions and merges beyond it are refused and counted. */
  readonly membersCountMax: number
  /** Maximum number of live non-members tracked. Further ones are dropped and counted. */
  readonly candidatesCountMax: number
  /** Lets many nodes in one process share identical member lists. */
  readonly pool: MembersPool | undefined
}

export const AGREEMENT_DEFAULTS: AgreementConfig = {
  ruleSet: 'pekko',
  monitoredCount: 9,
  crossDcMonitoredCount: CROSS_DC_DEFAULTS.monitoredCount,
  crossDcProbability: CROSS_DC_DEFAULTS.gossipProbability,
  differentViewProbability: 0.8,
  spreadIntervalMs: 200,
  spreadFanOut: 3,
  weaklyUpAfterMs: 7000,
  membersCountMin: 1,
  membersCountMax: 16_384,
  candidatesCountMax: 16_384,
  pool: undefined,
}
