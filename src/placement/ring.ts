/**
 * Ring [Rule]: computes which members own which slots: a pure function of the set of members, the same on every node.
 *
 * A slot belongs to the members whose points come next on the circle, other data centres and zones first. This alone is
 * uneven by 1 / sqrt(points). So a member beyond its fair share is treated as farther away, everywhere by the same
 * factor, until the copies of all are within bounds. Then runs.ts chooses the primaries among the owners of each slot.
 *
 * How many points: with c copies a member has c * points places that come and go independently. More of them make the
 * ring itself more even, and a join then moves less beyond what the new member must get: at 50 members 1.17 times the
 * minimum on average for 384 such places, 1.07 for 672. But CLUSTER SLOTS grows as well: up to points * members ranges.
 * The choice of a slot's primary moves no copy. So adjacent slots can share their primary, and CLUSTER NODES stays short.
 */
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { balance } from './balance.ts'
import { type Circle, circleOf } from './circle.ts'
import { evenOutPrimaries } from './even-out.ts'
import { fairShares } from './fair-share.ts'
import { Placement, type PlacementMember } from './placement.ts'
import { rankByPriority } from './priority.ts'
import { Runs } from './runs.ts'
import { Spread } from './spread.ts'
import { type Stretches, stretchesOf, undividedStretches } from './stretches.ts'
import { Successors } from './successors.ts'
import { togetherPlacement } from './together.ts'
import { type Topology, topologyOf } from './topology.ts'

export interface RingOptions {
  /** Owners of every slot. */
  readonly replicationFactor: number
  /** Points of a member of weight 1. The same on every node. */
  readonly virtualNodes?: number
  /** How far a member's number of copies may be from its fair share, as a fraction of it. The same on every node. */
  readonly loadBound?: number
  /** All slots have the same owners (together.ts). The members must then be given by age, the oldest first. */
  readonly isTogether?: boolean
  /** The patterns of `key-groups`. They change no owner, only the fingerprint. */
  readonly keyGroups?: readonly string[]
}

export const REPLICATION_MAX = 7
const PLACES_PER_MEMBER = 672
const LOAD_BOUND = 0.05
const PRIMARY_BOUND = 0.02
/** Fraction of a bound that is aimed at: the rest is room for whole pieces. */
const AIM = 0.92

export function defaultVirtualNodes(replicationFactor: number): number {
  return Math.floor(PLACES_PER_MEMBER / replicationFactor)
}

export function placementOf(members: readonly PlacementMember[], options: RingOptions): Placement {
  const plain = plainPlacementOf(members, options)
  return plain.isEmpty ? plain : new Placement(plain.members, plain.copies, plain.owners, options.keyGroups)
}

function plainPlacementOf(members: readonly PlacementMember[], options: RingOptions): Placement {
  const { replicationFactor, loadBound = LOAD_BOUND } = options
  const virtualNodes = options.virtualNodes ?? defaultVirtualNodes(replicationFactor)
  if (!(replicationFactor >= 1 && replicationFactor <= REPLICATION_MAX && replicationFactor % 1 === 0)) {
    throw new Error(`a replication factor is a whole number from 1 to ${REPLICATION_MAX}`)
  }
  if (!(virtualNodes >= 1)) throw new Error('a member has at least one point')
  if (options.isTogether === true) return togetherPlacement(members, replicationFactor)
  const topology = topologyOf(members)
  const copies = Math.min(replicationFactor, topology.ids.length)
  if (copies === 0) return new Placement([], 0, new Uint16Array(0))
  if (topology.ids.length === 1) return new Placement(topology.ids, 1, new Uint16Array(SLOT_COUNT))
  // If every member owns every slot, there is nothing to choose on the circle.
  if (copies === topology.ids.length) return rankedInRuns(undividedStretches(copies), topology)
  const circle = circleOf(topology, copies, virtualNodes)
  const spread = balancedSpread(circle, topology, copies, copies === 1 ? PRIMARY_BOUND : loadBound)
  return rankedInRuns(stretchesOf(circle, spread.owners, copies), topology)
}

function rankedInRuns(stretches: Stretches, topology: Topology): Placement {
  const { copies } = stretches
  const { choices, loads, shares, worstExcess } = new Runs(stretches, topology)
  const { table } = new Successors(stretches, choices, loads)
  if (worstExcess > PRIMARY_BOUND) evenOutPrimaries(table, copies, loads, shares, PRIMARY_BOUND)
  rankByPriority(table, copies, topology.priorities)
  return new Placement(topology.ids, copies, table)
}

function balancedSpread(circle: Circle, topology: Topology, copies: number, loadBound: number): Spread {
  const spread = new Spread(circle, topology, copies)
  const shares = fairShares(topology, copies)
  // Distances are nearly exponential. So when the factor of a member grows by 1 %, its load falls by about
  // (1 - p)(1 + p/2 + p^2/3) %, where p is the fraction of all slots that the member owns.
  const slopes = shares.map((share) => Math.max(0.04, (1 - share) * (1 + share / 2 + (share * share) / 3)))
  balance({
    shares: shares.map((share) => share * SLOT_COUNT),
    loads: spread.loads,
    weigh: (factors) => spread.choose(factors),
    slopes,
    aim: AIM * loadBound,
    bound: loadBound,
  })
  return spread
}
