/**
 * Assigns slots to members by consistent hashing. The result is a pure function of the member set, so it is the same on
 * every node.
 *
 * A slot belongs to the members whose points (virtual nodes) follow it on the ring, preferring distinct data centers
 * and zones. This alone leaves an imbalance of about 1 / sqrt(points). To correct it, all distances to an overloaded
 * member are scaled up by one factor, until every member's load is within bounds. runs.ts then picks each slot's
 * primary from its owners.
 *
 * Choosing the number of points: with c copies, a member owns c * points arcs, which it gains and loses independently.
 * More arcs make the ring more even, so a join moves less excess data: with 50 members, on average 1.17 times the
 * minimum for 384 arcs and 1.07 times for 672. The cost is a larger CLUSTER SLOTS reply, of up to points * members
 * ranges. Choosing a primary moves no data, so adjacent slots can share one, which keeps CLUSTER NODES short.
 */
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { type Circle, circleOf } from './circle.ts'
import { fairShares } from './fair-share.ts'
import { Placement, type PlacementMember } from './placement.ts'
import { Runs } from './runs.ts'
import { Spread } from './spread.ts'
import { type Stretches, stretchesOf, undividedStretches } from './stretches.ts'
import { togetherPlacement } from './together.ts'
import { type Topology, topologyOf } from './topology.ts'

export interface RingOptions {
  /** Number of owners per slot. */
  readonly replicationFactor: number
  /** Ring points for a member of weight 1. Must be the same on every node. */
  readonly virtualNodes?: number
  /** If true, all slots have the same owners (together.ts), and the members must be ordered oldest first. */
  readonly isTogether?: boolean
  /** The `key-groups` patterns. They only affect the fingerprint. */
  readonly keyGroups?: readonly string[]
  /** The epoch number (epoch.ts). It only affects the fingerprint. */
  readonly epoch?: number
}

export const REPLICATION_MAX = 7
const PLACES_PER_MEMBER = 672
/** How far a member's number of copies may be from its fair share, as a fraction of it. */
const LOAD_BOUND = 0.05
const PRIMARY_BOUND = 0.02
/** Balancing targets this fraction of the bound, leaving slack because chunks are assigned whole. */
const AIM = 0.92

/**
 * The count is constant for replication factors of three or more, so changing the factor by one only adds or removes
 * one owner per slot. Different points would also replace owners: data would move needlessly, and in-flight writes
 * would fail to reach a quorum.
 */
export function defaultVirtualNodes(replicationFactor: number): number {
  return Math.floor(PLACES_PER_MEMBER / Math.min(replicationFactor, 3))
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
  if (options.isTogether === true) return togetherPlacement(members, replicationFactor)
  const topology = topologyOf(members)
  const copies = Math.min(replicationFactor, topology.ids.length)
  if (copies === 0) return new Placement([], 0, new Uint16Array(0))
  if (topology.ids.length === 1) return new Placement(topology.ids, 1, new Uint16Array(SLOT_COUNT))
  // If every member owns every slot, no ring is needed.
  if (copies === topology.ids.length) return rankedInRuns(undividedStretches(copies), topology)
  const circle = circleOf(topology, copies, virtualNodes)
  const spread = balancedSpread(circle, topology, copies, copies === 1 ? PRIMARY_BOUND : LOAD_BOUND)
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
  // Distances are roughly exponentially distributed. When a member's factor grows by 1%, its load therefore falls by
  // about (1 - p)(1 + p/2 + p^2/3)%, where p is the fraction of all slots that it owns.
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

const COMMON_ROUNDS = 16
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

interface Scales {
  /** Target slot count per member. */
  readonly shares: Float64Array
  /** Current slot count per member, as set by `computeLoads`. */
  readonly loads: Float64Array
  weigh(factors: Float64Array): void
  /** Per member, the relative drop in load for a small relative increase in its factor. */
  readonly slopes: Float64Array
  /** The target deviation, and the deviation that is good enough to stop, both as fractions of the share. */
  readonly aim: number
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
function balance(scales: Scales): Float64Array {
  const { loads } = scales
  const factors = new Float64Array(loads.length).fill(1)
  const best = new Float64Array(factors)
  let bestExcess = Infinity
  for (let round = 0; round < ROUNDS_MAX; round++) {
    scales.weigh(factors)
    const excess = worstExcess(scales)
    if (excess < bestExcess) {
      bestExcess = excess
      best.set(factors)
    }
    if (excess === 0 || (round >= COMMON_ROUNDS && excess <= scales.bound)) break
    if (round < FULL_ROUNDS) adjust(scales, factors, STEP)
    else if (round < COMMON_ROUNDS) adjust(scales, factors, (STEP * FULL_ROUNDS) / round)
    else touchUp(scales, factors)
  }
  scales.weigh(best)
  return best
}

function worstExcess({ shares, loads }: Scales): number {
  let worst = 0
  for (let member = 0; member < loads.length; member++) {
    const offSlots = Math.abs(loads[member]! - shares[member]!)
    if (offSlots > SLACK_SLOTS) worst = Math.max(worst, offSlots / shares[member]!)
  }
  return worst
}

function adjust(scales: Scales, factors: Float64Array, step: number): void {
  for (let member = 0; member < factors.length; member++) {
    factors[member] = nextFactor(scales, member, factors[member]!, step, scales.aim)
  }
}

function touchUp(scales: Scales, factors: Float64Array): void {
  const aim = (scales.aim + scales.bound) / 2
  for (let member = 0; member < factors.length; member++) {
    const share = scales.shares[member]!
    const isWithin = Math.abs(scales.loads[member]! - share) <= Math.max(SLACK_SLOTS, share * scales.bound)
    if (!isWithin) factors[member] = nextFactor(scales, member, factors[member]!, LAST_STEP, aim)
  }
}

/**
 * Raises the factor above 1 for a member over the target range, lowers it below 1 for one under it, and otherwise moves
 * it toward 1.
 */
function nextFactor(scales: Scales, member: number, factor: number, step: number, aim: number): number {
  const excess = scales.loads[member]! / scales.shares[member]! - 1
  const stepHere = step / scales.slopes[member]!
  const toUpperEdge = factor * changeBy(stepHere * (excess - aim))
  const toLowerEdge = factor * changeBy(stepHere * (excess + aim))
  const next = toUpperEdge > 1 ? toUpperEdge : toLowerEdge < 1 ? toLowerEdge : 1
  return Math.min(FACTOR_MAX, Math.max(1 / FACTOR_MAX, next))
}

function changeBy(part: number): number {
  return Math.min(FACTOR_CHANGE_MAX, Math.max(1 / FACTOR_CHANGE_MAX, 1 + part))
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
  const rooms = shares.map((share) => Math.max(1, share * bound))
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const primary = table[slot * copies]!
    const excess = loads[primary]! - shares[primary]!
    if (excess <= 0) continue
    let chosenRank = 0
    let mostNeeded = 0
    for (let rank = 1; rank < copies; rank++) {
      const owner = table[slot * copies + rank]!
      const needed = (shares[owner]! - loads[owner]!) / rooms[owner]!
      if (needed <= mostNeeded || (needed <= 1 && excess <= rooms[primary]!)) continue
      chosenRank = rank
      mostNeeded = needed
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
  readonly #given = new Map<number, number>()
  #primary = -1
  #successor = -1
  /** How many more consecutive slots the current successor may receive. */
  #room = 0

  /** `choices` holds, for each range, the index of the primary among its owners. */
  constructor(stretches: Stretches, choices: Uint8Array, loads: Float64Array) {
    const { copies, count, firstSlots, owners, slotCounts } = stretches
    const table = new Uint16Array(SLOT_COUNT * copies)
    this.table = table
    this.#owners = owners
    this.#copies = copies
    this.#loads = loads
    for (let stretch = 0; stretch < count; stretch++) {
      const start = stretch * copies
      const slotCount = slotCounts[stretch]!
      const row = firstSlots[stretch]! * copies
      const primary = owners[start + choices[stretch]!]!
      if (copies > 1) this.#follow(primary, start, slotCount)
      this.#rank(primary, start, row)
      const end = row + slotCount * copies
      for (let at = row + copies; at < end; at++) table[at] = table[at - copies]!
    }
  }

  /**
   * Keeps the current successor until it has an even share of the primary's slots, then switches to the one with the
   * fewest.
   */
  #follow(primary: number, start: number, slotCount: number): void {
    const goesOn = primary === this.#primary && this.#room > 0 && this.#isOwner(this.#successor, start)
    this.#primary = primary
    if (!goesOn) this.#choose(start)
    const pair = this.#pairOf(this.#successor)
    this.#given.set(pair, (this.#given.get(pair) ?? 0) + slotCount)
    this.#room -= slotCount
  }

  #isOwner(member: number, start: number): boolean {
    for (let at = start; at < start + this.#copies; at++) if (this.#owners[at] === member) return true
    return false
  }

  #choose(start: number): void {
    let least = Infinity
    for (let at = start; at < start + this.#copies; at++) {
      const owner = this.#owners[at]!
      if (owner === this.#primary) continue
      const given = this.#given.get(this.#pairOf(owner)) ?? 0
      if (given > least || (given === least && owner > this.#successor)) continue
      least = given
      this.#successor = owner
    }
    this.#room = this.#loads[this.#primary]! / (this.#loads.length - 1)
  }

  #pairOf(successor: number): number {
    return this.#primary * this.#loads.length + successor
  }

  /** Writes one table row. Uses insertion sort, since there are few owners. */
  #rank(primary: number, start: number, row: number): void {
    const { table } = this
    for (let count = 0; count < this.#copies; count++) {
      const owner = this.#owners[start + count]!
      const place = this.#placeOf(owner, primary)
      let at = row + count
      for (; at > row && this.#placeOf(table[at - 1]!, primary) > place; at--) table[at] = table[at - 1]!
      table[at] = owner
    }
  }

  #placeOf(owner: number, primary: number): number {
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
