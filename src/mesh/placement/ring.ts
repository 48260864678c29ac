/**
 * Assigns slots to members by consistent hashing. The result is a pure function of the member set, so it is the same on
 * every node.
 *
 * A slot belongs to the members whose points (virtual nodes) follow it on the ring, preferring distinct failure
 * domains. This alone leaves an imbalance of about 1 / sqrt(points). To correct it, all distances to an overloaded
 * member are scaled up by one factor, until every member's load is within bounds. runs.ts then picks each slot's
 * primary from its owners. With replica groups (replica-groups.ts), owner-sets.ts does that instead.
 *
 * Choosing the number of points: with c copies, a member owns c * points arcs, which it gains and loses independently.
 * More arcs make the ring more even, so a join moves less excess data: with 50 members, on average 1.17 times the
 * minimum for 384 arcs and 1.07 times for 672. The cost is a larger CLUSTER SLOTS reply, of up to points * members
 * ranges. Choosing a primary moves no data, so adjacent slots can share one, which keeps CLUSTER NODES short.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { fairShares } from './fair-share.ts'
import { buildHashRing, type HashRing } from './hash-ring.ts'
import { groupsMissingOneHost, withBorrowedOwners } from './missing-host.ts'
import { OwnerSelector } from './owner-selector.ts'
import { rankOwnerSets } from './owner-sets.ts'
import { Placement, type PlacementMember } from './placement.ts'
import { groupAverager, packGroupsOnOneHost } from './replica-groups.ts'
import { fullyReplicatedRanges, mergeChunks, type RingRanges } from './ring-ranges.ts'
import { Runs } from './runs.ts'
import { singlePrimaryPlacement } from './single-primary.ts'
import { type Topology, topologyOf } from './topology.ts'

export interface RingOptions {
  /** Number of owners per slot. */
  readonly replicationFactor: number
  /** Ring points for a member of weight 1. Must be the same on every node. */
  readonly virtualNodes?: number
  /** If true, all slots have the same owners (single-primary.ts), and the members must be ordered oldest first. */
  readonly isSinglePrimary?: boolean
  /**
   * Patterns that map related keys to one slot. They only affect the fingerprint, the hash by which nodes compare
   * placements.
   */
  readonly keyGroups?: readonly string[]
  /** The counter of placement mode switches (epoch.ts). It only affects the fingerprint. */
  readonly epoch?: number
}

export const REPLICATION_MAX = 7
const ARCS_PER_MEMBER = 672
/** How far a member's number of copies may be from its fair share, as a fraction of it. */
const LOAD_BOUND = 0.05
/** For the average of a replica group, whose members differ a little more. */
const GROUP_LOAD_BOUND = 0.03
const PRIMARY_BOUND = 0.02
/** Balancing targets this fraction of the bound, leaving slack because slots are assigned in whole chunks. */
const TARGET_FRACTION = 0.92

/**
 * The count is constant for replication factors of three or more, so changing the factor by one only adds or removes
 * one owner per slot. Different points would also replace owners: data would move needlessly, and in-flight writes
 * would fail to reach a quorum.
 */
export function defaultVirtualNodes(replicationFactor: number): number {
  return Math.floor(ARCS_PER_MEMBER / Math.min(replicationFactor, 3))
}

export function placementOf(members: readonly PlacementMember[], options: RingOptions): Placement {
  return withRules(plainPlacementOf(members, options), options)
}

/** Returns a placement with the same owners, whose fingerprint also covers the key groups and epoch. */
export function withRules(plain: Placement, options: RingOptions): Placement {
  const rules = [...(options.keyGroups ?? []), ...(options.epoch ? [`{${options.epoch}}`] : [])].join(' ')
  return plain.isEmpty ? plain : new Placement(plain.members, plain.copies, plain.owners, rules)
}

function plainPlacementOf(members: readonly PlacementMember[], options: RingOptions): Placement {
  const { replicationFactor } = options
  const virtualNodes = options.virtualNodes ?? defaultVirtualNodes(replicationFactor)
  if (!(replicationFactor >= 1 && replicationFactor <= REPLICATION_MAX && replicationFactor % 1 === 0)) {
    throw new Error(`a replication factor must be an integer from 1 to ${REPLICATION_MAX}`)
  }
  if (!(virtualNodes >= 1)) throw new Error('a member must have at least one point')
  if (options.isSinglePrimary === true) return singlePrimaryPlacement(members, replicationFactor)
  const topology = topologyOf(packGroupsOnOneHost(members, replicationFactor))
  const copies = Math.min(replicationFactor, topology.ids.length)
  if (copies === 0) return new Placement([], 0, new Uint16Array(0))
  if (topology.ids.length === 1) return new Placement(topology.ids, 1, new Uint16Array(SLOT_COUNT))
  if (topology.groups !== undefined) return groupedPlacement(topology, copies, virtualNodes)
  // If every member owns every slot, no ring is needed.
  if (copies === topology.ids.length) return rankedInRuns(fullyReplicatedRanges(copies), topology)
  const ring = buildHashRing(topology, copies, virtualNodes)
  const selector = selectBalancedOwners(ring, topology, copies, copies === 1 ? PRIMARY_BOUND : LOAD_BOUND)
  return rankedInRuns(mergeChunks(ring, selector.owners, copies), topology)
}

function groupedPlacement(topology: Topology, copies: number, virtualNodes: number): Placement {
  const shortGroups = groupsMissingOneHost(topology, copies)
  const ringCopies = shortGroups === undefined ? copies : copies - 1
  const ring = buildHashRing(topology, ringCopies, virtualNodes)
  const selected = selectBalancedOwners(ring, topology, ringCopies, GROUP_LOAD_BOUND).owners
  const owners = shortGroups === undefined ? selected : withBorrowedOwners(ring, selected, shortGroups)
  return new Placement(topology.ids, copies, rankOwnerSets(ring, owners, copies, topology))
}

function rankedInRuns(ranges: RingRanges, topology: Topology): Placement {
  const { copies } = ranges
  const { choices, loads, shares, worstExcess } = new Runs(ranges, topology)
  const { table } = new Successors(ranges, choices, loads)
  if (worstExcess > PRIMARY_BOUND) evenOutPrimaries(table, copies, loads, shares, PRIMARY_BOUND)
  rankByPriority(table, copies, topology.priorities)
  return new Placement(topology.ids, copies, table)
}

function selectBalancedOwners(
  ring: HashRing,
  topology: Topology,
  copies: number,
  loadBound: number,
): OwnerSelector {
  const selector = new OwnerSelector(ring, topology, copies)
  const average = groupAverager(topology)
  const shares = average(fairShares(topology, copies))
  // Distances are roughly exponentially distributed. When a member's factor grows by 1%, its load therefore falls by
  // about (1 - p)(1 + p/2 + p^2/3)%, where p is the fraction of all slots that it owns.
  const slopes = shares.map((share) => Math.max(0.04, (1 - share) * (1 + share / 2 + (share * share) / 3)))
  balance({
    shares: shares.map((share) => share * SLOT_COUNT),
    loads: selector.loads,
    computeLoads: (factors) => {
      selector.choose(factors)
      selector.loads.set(average(selector.loads))
    },
    slopes,
    target: TARGET_FRACTION * loadBound,
    bound: loadBound,
  })
  return selector
}

const GLOBAL_ROUNDS = 16
/** After this many rounds, the best result so far is used. */
const ROUNDS_MAX = 64
/** Number of rounds at the full step size, after which it decays. */
const FULL_ROUNDS = 8
const STEP = 0.7
const LAST_STEP = 0.25
const FACTOR_CHANGE_MAX = 1.25
const FACTOR_MAX = 64
/** Loads are whole slots: a difference of one is always accepted. */
const SLACK_SLOTS = 1

interface BalanceModel {
  /** Target slot count per member. */
  readonly shares: Float64Array
  /** Current slot count per member, as set by `computeLoads`. */
  readonly loads: Float64Array
  computeLoads(factors: Float64Array): void
  /** Per member, the relative drop in load for a small relative increase in its factor. */
  readonly slopes: Float64Array
  /** The target deviation, and the deviation that is good enough to stop, both as fractions of the share. */
  readonly target: number
  readonly bound: number
}

/**
 * Finds distance factors that give every member approximately its fair share of slots.
 *
 * An overloaded member gets a larger factor and appears farther away, an underloaded one gets a smaller factor, and a
 * member within the bound drifts back to 1 (the unmodified ring). Factors apply to the whole ring and always start from
 * 1, so the result depends only on the members, and a small membership change has a small effect. Per-arc load limits
 * would cascade instead.
 *
 * The step size decays. The final rounds only adjust members that are still out of bounds, so that jitter from the
 * others (chunks move whole) cannot keep pushing them out again. Only basic arithmetic is used, which rounds
 * identically on every machine.
 *
 * On return, `loads` holds the best distribution found.
 */
function balance(model: BalanceModel): Float64Array {
  const { loads } = model
  const factors = new Float64Array(loads.length).fill(1)
  const best = new Float64Array(factors)
  let bestExcess = Infinity
  for (let round = 0; round < ROUNDS_MAX; round++) {
    model.computeLoads(factors)
    const excess = worstExcess(model)
    if (excess < bestExcess) {
      bestExcess = excess
      best.set(factors)
    }
    if (excess === 0 || (round >= GLOBAL_ROUNDS && excess <= model.bound)) break
    if (round < FULL_ROUNDS) adjust(model, factors, STEP)
    else if (round < GLOBAL_ROUNDS) adjust(model, factors, (STEP * FULL_ROUNDS) / round)
    else adjustOutliers(model, factors)
  }
  model.computeLoads(best)
  return best
}

function worstExcess({ shares, loads }: BalanceModel): number {
  let worst = 0
  for (let member = 0; member < loads.length; member++) {
    const offSlots = Math.abs(loads[member]! - shares[member]!)
    if (offSlots > SLACK_SLOTS) worst = Math.max(worst, offSlots / shares[member]!)
  }
  return worst
}

function adjust(model: BalanceModel, factors: Float64Array, step: number): void {
  for (let member = 0; member < factors.length; member++) {
    factors[member] = nextFactor(model, member, factors[member]!, step, model.target)
  }
}

function adjustOutliers(model: BalanceModel, factors: Float64Array): void {
  const target = (model.target + model.bound) / 2
  for (let member = 0; member < factors.length; member++) {
    const share = model.shares[member]!
    const isWithin = Math.abs(model.loads[member]! - share) <= Math.max(SLACK_SLOTS, share * model.bound)
    if (!isWithin) factors[member] = nextFactor(model, member, factors[member]!, LAST_STEP, target)
  }
}

/**
 * Raises the factor above 1 for a member over the target range, lowers it below 1 for one under it, and otherwise moves
 * it toward 1.
 */
function nextFactor(
  model: BalanceModel,
  member: number,
  factor: number,
  step: number,
  target: number,
): number {
  const excess = model.loads[member]! / model.shares[member]! - 1
  const stepHere = step / model.slopes[member]!
  const toUpperEdge = factor * changeBy(stepHere * (excess - target))
  const toLowerEdge = factor * changeBy(stepHere * (excess + target))
  // biome-ignore lint/complexity/useMathMinMax: Math.min would pass on the NaN that a share of 0 gives.
  const next = toUpperEdge > 1 ? toUpperEdge : toLowerEdge < 1 ? toLowerEdge : 1
  return Math.min(FACTOR_MAX, Math.max(1 / FACTOR_MAX, next))
}

function changeBy(fraction: number): number {
  return Math.min(FACTOR_CHANGE_MAX, Math.max(1 / FACTOR_CHANGE_MAX, 1 + fraction))
}

/**
 * Corrects any remaining primary imbalance slot by slot. Ranges change primary as a whole, so a member can end up
 * slightly out of bounds in either direction. This promotes an underloaded owner for individual slots, which moves no
 * data. Members within bounds only change to correct one that is not. Updates `table` and `loads` in place.
 */
function evenOutPrimaries(
  table: Uint16Array,
  copies: number,
  loads: Float64Array,
  shares: Float64Array,
  bound: number,
): void {
  const tolerances = shares.map((share) => Math.max(1, share * bound))
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const primary = table[slot * copies]!
    const excess = loads[primary]! - shares[primary]!
    if (excess <= 0) continue
    let chosenRank = 0
    let largestDeficit = 0
    for (let rank = 1; rank < copies; rank++) {
      const owner = table[slot * copies + rank]!
      const deficit = (shares[owner]! - loads[owner]!) / tolerances[owner]!
      if (deficit <= largestDeficit || (deficit <= 1 && excess <= tolerances[primary]!)) continue
      chosenRank = rank
      largestDeficit = deficit
    }
    if (chosenRank > 0) promote(table, slot * copies, chosenRank, loads)
  }
}

function promote(table: Uint16Array, start: number, rank: number, loads: Float64Array): void {
  const primary = table[start]!
  const owner = table[start + rank]!
  table[start] = owner
  table[start + rank] = primary
  loads[primary]!--
  loads[owner]!++
}

/**
 * Ranks each slot's replicas, which determines who takes over when the primary fails. A primary's slots are divided
 * among all their other owners, in as few ranges as possible, so that a failure does not shift the entire load to one
 * member. From the third rank on, owners follow in id order starting after the primary, which keeps adjacent slots
 * identical.
 */
class Successors {
  /** Owners in rank order, slot by slot. */
  readonly table: Uint16Array
  readonly #owners: Uint16Array
  readonly #copies: number
  /** Number of slots for which each member is the primary. */
  readonly #loads: Float64Array
  /** Slots assigned so far to each (primary, successor) pair. */
  readonly #assigned = new Map<number, number>()
  #primary = -1
  #successor = -1
  /** How many more consecutive slots the current successor may receive. */
  #remainingQuota = 0

  /** `choices` holds, for each range, the index of the primary among its owners. */
  constructor(ranges: RingRanges, choices: Uint8Array, loads: Float64Array) {
    const { copies, count, firstSlots, owners, slotCounts } = ranges
    const table = new Uint16Array(SLOT_COUNT * copies)
    this.table = table
    this.#owners = owners
    this.#copies = copies
    this.#loads = loads
    for (let range = 0; range < count; range++) {
      const start = range * copies
      const slotCount = slotCounts[range]!
      const row = firstSlots[range]! * copies
      const primary = owners[start + choices[range]!]!
      if (copies > 1) this.#assignSuccessor(primary, start, slotCount)
      this.#rank(primary, start, row)
      const end = row + slotCount * copies
      for (let at = row + copies; at < end; at++) table[at] = table[at - copies]!
    }
  }

  /**
   * Keeps the current successor until it has an even share of the primary's slots, then switches to the one with the
   * fewest.
   */
  #assignSuccessor(primary: number, start: number, slotCount: number): void {
    const keepsSuccessor =
      primary === this.#primary && this.#remainingQuota > 0 && this.#isOwner(this.#successor, start)
    this.#primary = primary
    if (!keepsSuccessor) this.#choose(start)
    const pair = this.#pairOf(this.#successor)
    this.#assigned.set(pair, (this.#assigned.get(pair) ?? 0) + slotCount)
    this.#remainingQuota -= slotCount
  }

  #isOwner(member: number, start: number): boolean {
    for (let at = start; at < start + this.#copies; at++) if (this.#owners[at] === member) return true
    return false
  }

  #choose(start: number): void {
    let minAssigned = Infinity
    for (let at = start; at < start + this.#copies; at++) {
      const owner = this.#owners[at]!
      if (owner === this.#primary) continue
      const assigned = this.#assigned.get(this.#pairOf(owner)) ?? 0
      if (assigned > minAssigned || (assigned === minAssigned && owner > this.#successor)) continue
      minAssigned = assigned
      this.#successor = owner
    }
    this.#remainingQuota = this.#loads[this.#primary]! / (this.#loads.length - 1)
  }

  #pairOf(successor: number): number {
    return this.#primary * this.#loads.length + successor
  }

  /** Writes one table row. Uses insertion sort, since there are few owners. */
  #rank(primary: number, start: number, row: number): void {
    const { table } = this
    for (let count = 0; count < this.#copies; count++) {
      const owner = this.#owners[start + count]!
      const sortKey = this.#sortKeyOf(owner, primary)
      let at = row + count
      for (; at > row && this.#sortKeyOf(table[at - 1]!, primary) > sortKey; at--) table[at] = table[at - 1]!
      table[at] = owner
    }
  }

  #sortKeyOf(owner: number, primary: number): number {
    if (owner === primary) return -2
    if (owner === this.#successor) return -1
    return owner > primary ? owner : owner + this.#loads.length
  }
}

/**
 * Sorts each slot's owners in place by priority, lowest value first (replica-priority in Redis). No data moves. The
 * sort is stable, so owners tied for the lowest value share the slots. `priorities` is indexed by member number.
 */
function rankByPriority(table: Uint16Array, copies: number, priorities: Float64Array): void {
  if (priorities.every((priority) => priority === priorities[0])) return
  for (let start = 0; start < table.length; start += copies) {
    for (let at = start + 1; at < start + copies; at++) {
      const owner = table[at]!
      let rank = at
      for (; rank > start && priorities[table[rank - 1]!]! > priorities[owner]!; rank--)
        table[rank] = table[rank - 1]!
      table[rank] = owner
    }
  }
}
