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
import { type Circle, circleOf } from './circle.ts'
import { fairShares } from './fair-share.ts'
import { Placement, type PlacementMember } from './placement.ts'
import { Runs } from './runs.ts'
import { Spread } from './spread.ts'
import { type Stretches, stretchesOf, undividedStretches } from './stretches.ts'
import { togetherPlacement } from './together.ts'
import { type Topology, topologyOf } from './topology.ts'

export interface RingOptions {
  /** Owners of every slot. */
  readonly replicationFactor: number
  /** Points of a member of weight 1. The same on every node. */
  readonly virtualNodes?: number
  /** All slots have the same owners (together.ts). The members must then be given by age, the oldest first. */
  readonly isTogether?: boolean
  /** The patterns of `key-groups`. They change no owner, only the fingerprint. */
  readonly keyGroups?: readonly string[]
  /** The number of the epoch (epoch.ts). It too changes only the fingerprint. */
  readonly epoch?: number
}

export const REPLICATION_MAX = 7
const PLACES_PER_MEMBER = 672
/** How far a member's number of copies may be from its fair share, as a fraction of it. */
const LOAD_BOUND = 0.05
const PRIMARY_BOUND = 0.02
/** Fraction of a bound that is aimed at: the rest is room for whole pieces. */
const AIM = 0.92

/**
 * From three copies on the points stay the same, so a step of the replication factor adds or removes one owner of a slot. Other points
 * would also replace owners: copies would move for nothing, and writes in flight would find no quorum.
 */
export function defaultVirtualNodes(replicationFactor: number): number {
  return Math.floor(PLACES_PER_MEMBER / Math.min(replicationFactor, 3))
}

export function placementOf(members: readonly PlacementMember[], options: RingOptions): Placement {
  return withRules(plainPlacementOf(members, options), options)
}

/** The same owners, with the fingerprint for these options. */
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
  // If every member owns every slot, there is nothing to choose on the circle.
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

const COMMON_ROUNDS = 16
/** After this many rounds, the best round counts. */
const ROUNDS_MAX = 64
/** Rounds with full steps; later steps get smaller and smaller. */
const FULL_ROUNDS = 8
const STEP = 0.7
const LAST_STEP = 0.25
const FACTOR_CHANGE_MAX = 1.25
const FACTOR_MAX = 64
/** Loads are whole slots: a difference of one is always accepted. */
const SLACK_SLOTS = 1

interface Scales {
  /** By member: slots it should have. */
  readonly shares: Float64Array
  /** By member: slots it has; `weigh` computes them for the factors given. */
  readonly loads: Float64Array
  weigh(factors: Float64Array): void
  /** By member: by what fraction its load falls when its factor grows by a small fraction. */
  readonly slopes: Float64Array
  /** The aim, and what is good enough to stop: fractions of the share above or below it. */
  readonly aim: number
  readonly bound: number
}

/**
 * Finds the factors at which every member has its fair share of slots, or nearly.
 *
 * A member with too many slots gets a larger factor and seems farther away; a member with too few gets a smaller one. A
 * member within the bound drifts back to 1, the pure ring. The factors hold for the whole circle and are computed from
 * 1 every time. So the result depends on the members alone, and changes little when they change little; a load limit on
 * each arc would cascade instead. Steps shrink. In the end only members still beyond the bound are adjusted, so that
 * the jitter of the others (a piece changes hands as a whole) cannot keep pushing them out again. It uses only
 * multiplications and divisions, which every machine rounds alike.
 *
 * Returns once `loads` holds the best distribution found.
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

/** The factor of a member above the aim grows beyond 1, that of one below it shrinks under 1, all others tend to 1. */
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
 * Corrects the last few primaries, slot by slot. A stretch of the circle changes its primary as a whole at one factor, so a
 * member can stay a little beyond the bound on either side. Here another owner with room becomes primary of single slots. Copies
 * do not move. Members within bounds change only to help others. Changes the ranks in the table and the loads with them.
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
 * The order of a slot's owners after its primary: which one takes over when the primary fails. The slots of each primary are
 * divided among all their other owners, so that a failure does not load one member with everything, but in as few ranges as that
 * allows. From the third rank on, owners follow in the order of ids, starting after the primary, the same for adjacent slots.
 */
class Successors {
  /** Owners in rank order, slot by slot. */
  readonly table: Uint16Array
  readonly #owners: Uint16Array
  readonly #copies: number
  /** By member: slots it is the primary of. */
  readonly #loads: Float64Array
  /** By primary and successor: slots assigned so far. */
  readonly #given = new Map<number, number>()
  #primary = -1
  #successor = -1
  /** Further consecutive slots that the successor may get. */
  #room = 0

  /** `choices`: by stretch, index of the primary among its owners. */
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

  /** Keeps the last successor until it has an even part of the primary's slots; then takes the one with the fewest. */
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

  /** Writes one row of the table, by insertion: there are few owners. */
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
 * Orders a slot's owners when some should be its primary before others (replica-priority in Redis). No copies move. Owners of
 * equal priority keep the order of the ring, so those with the lowest value share the slots. `priorities`: by member number, the
 * lowest first. Changes the ranks in the table.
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
