/**
 * Strategies [Table]: one row per strategy: its name, its options, and its function under Pekko's and atomr's rules.
 * Parsing, deciding and explaining use this table, so a new strategy is one file and one row.
 */
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { downEveryone, downEveryoneAtomr } from './down-all.ts'
import { keepMajority, keepMajorityAtomr } from './keep-majority.ts'
import { keepOldest, keepOldestAtomr } from './keep-oldest.ts'
import { keepReferee, keepRefereeAtomr } from './keep-referee.ts'
import { leaseMajority, leaseMajorityAtomr } from './lease-majority.ts'
import { leaveAsItIs } from './none.ts'
import type { Partition } from './partition.ts'
import { roleWeightedQuorum, roleWeightedQuorumAtomr } from './role-weighted-quorum.ts'
import type { SplitBrainSettings, StrategyName } from './settings.ts'
import { staticQuorum, staticQuorumAtomr } from './static-quorum.ts'

/** The names that operators write; config.ts defines their values. */
export type OptionName =
  | 'role'
  | 'quorum-size'
  | 'down-if-alone'
  | 'referee'
  | 'down-all-if-less-than'
  | 'role-weights'
  | 'min-weight'
  | 'acquire-lease-delay-for-minority'
  | 'release-after'
  | 'lease-ttl'
  | 'lease-timeout'
  | 'lease-acquired'

export interface StrategyRow {
  readonly name: StrategyName
  readonly summary: string
  readonly options: readonly OptionName[]
  /** The strategy cannot decide without these. */
  readonly required: readonly OptionName[]
  decide(partition: Partition, settings: SplitBrainSettings): Outcome
  decideAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome
}

export const STRATEGIES: readonly StrategyRow[] = [
  {
    name: 'keep-majority',
    summary: 'The side with more members survives; a tie goes to the side of the lowest address.',
    options: ['role'],
    required: [],
    decide: keepMajority,
    decideAtomr: keepMajorityAtomr,
  },
  {
    name: 'keep-oldest',
    summary: 'The side of the oldest member survives, unless the oldest is alone there.',
    options: ['role', 'down-if-alone'],
    required: [],
    decide: keepOldest,
    decideAtomr: keepOldestAtomr,
  },
  {
    name: 'keep-referee',
    summary: 'The side that reaches one named member survives, if it is large enough.',
    options: ['role', 'referee', 'down-all-if-less-than'],
    required: ['referee'],
    decide: keepReferee,
    decideAtomr: keepRefereeAtomr,
  },
  {
    name: 'static-quorum',
    summary: 'A side of at least quorum-size members survives; never grow beyond 2 x quorum-size - 1.',
    options: ['role', 'quorum-size'],
    required: ['quorum-size'],
    decide: staticQuorum,
    decideAtomr: staticQuorumAtomr,
  },
  {
    name: 'lease-majority',
    summary: 'The side that gets an external lease survives; the smaller side asks later.',
    options: [
      'role',
      'acquire-lease-delay-for-minority',
      'release-after',
      'lease-ttl',
      'lease-timeout',
      'lease-acquired',
    ],
    required: [],
    decide: leaseMajority,
    decideAtomr: leaseMajorityAtomr,
  },
  {
    name: 'role-weighted-quorum',
    summary: 'A side whose members have at least min-weight by their roles survives.',
    options: ['role', 'role-weights', 'min-weight'],
    required: ['role-weights', 'min-weight'],
    decide: roleWeightedQuorum,
    decideAtomr: roleWeightedQuorumAtomr,
  },
  {
    name: 'down-all',
    summary: 'On any split all members go down.',
    options: [],
    required: [],
    decide: downEveryone,
    decideAtomr: downEveryoneAtomr,
  },
  {
    name: 'none',
    summary: 'Nothing is decided here; both sides survive.',
    options: [],
    required: [],
    decide: leaveAsItIs,
    decideAtomr: leaveAsItIs,
  },
]

export const STRATEGY_NAMES: readonly StrategyName[] = STRATEGIES.map((row) => row.name)

const BY_NAME: ReadonlyMap<string, StrategyRow> = new Map(STRATEGIES.map((row) => [row.name, row]))

export function findStrategy(name: string): StrategyRow | undefined {
  return BY_NAME.get(name)
}
