/**
 * Chooses primaries so that consecutive ranges keep the same primary for as long as it owns them (a run). CLUSTER NODES
 * then lists a few long ranges instead of hundreds of short ones. No data moves as a result.
 *
 * Each member has a home range: a contiguous block the size of its share, laid out in id order. A slot costs the
 * distance to its primary's home range plus a per-member price, and each change of primary between ranges has a fixed
 * cost. The Viterbi algorithm finds the cheapest sequence of primaries. Prices are raised iteratively for overloaded
 * members. The remaining imbalance is corrected by moving the boundary between two runs into the run of the more loaded
 * member.
 *
 * If every member owns every slot (such as three nodes with three copies), each gets exactly its home range. Only basic
 * arithmetic is used, which rounds identically on every machine.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { sharesByWeight } from './fair-share.ts'
import type { RingRanges } from './ring-ranges.ts'
import type { Topology } from './topology.ts'

/** Cost of changing the primary, equal to eight slots that are half the ring away from the home range. */
const SWITCH_COST = 4 * SLOT_COUNT
const ROUNDS_MAX = 12
/** Rounds with full price steps; later steps get smaller. */
const FULL_ROUNDS = 8
/** Price increase per round for a member that has twice its share, in slots of distance. */
const PRICE_STEP = SLOT_COUNT / 20
/** Load tolerance for the pricing phase and the boundary phase, as a fraction of the share. */
const PRICE_TOLERANCE = 0.1
const BOUNDARY_TOLERANCE = 0.01
const SWEEPS_MAX = 12
/** Runs are split if a load still deviates from its share by more than this. */
const SPLIT_TOLERANCE = 0.015
const NO_INDEX = 0xff
const NO_MEMBER = -1

export class Runs {
  /** For each range, the index of the primary among its owners (in selection order). */
  readonly choices: Uint8Array
  /** Actual and target number of primary slots per member. */
  readonly loads: Float64Array
  readonly shares: Float64Array
  readonly #count: number
  readonly #copies: number
  readonly #owners: Uint16Array
  readonly #slotCounts: Uint8Array
  /** For each owner of each range, its index among the previous range's owners, or NO_INDEX. */
  readonly #previousIndexes: Uint8Array
  /** For each owner of each range, the distance in slots to its home range. Infinite if another owner takes priority. */
  readonly #distances: Float64Array
  /** Viterbi back pointers: the index of the previous primary in the cheapest sequence that leads to each owner. */
  readonly #backPointers: Uint8Array

  constructor({ copies, count, firstSlots, owners, slotCounts }: RingRanges, topology: Topology) {
    this.#count = count
    this.#copies = copies
    this.#owners = owners
    this.#slotCounts = slotCounts
    this.choices = new Uint8Array(this.#count)
    this.loads = new Float64Array(topology.ids.length)
    this.#previousIndexes = new Uint8Array(this.#count * copies).fill(NO_INDEX)
    this.#distances = new Float64Array(this.#count * copies)
    this.#backPointers = new Uint8Array(this.#count * copies)
    const maxSlots = this.#excludeByPriority(topology.priorities)
    this.shares = sharesByWeight(topology.weights, new Float64Array(maxSlots.length), maxSlots, SLOT_COUNT)
    this.#computeDistances(firstSlots)
    this.#tunePrices()
    this.#moveBoundaries()
    if (this.worstExcess > SPLIT_TOLERANCE) this.#splitRuns()
  }

  /** Rules out owners that lose on priority. Returns the maximum number of primary slots for each member. */
  #excludeByPriority(priorities: Float64Array): Float64Array {
    const maxSlots = new Float64Array(priorities.length)
    const areEqual = priorities.every((priority) => priority === priorities[0])
    for (let range = 0; range < this.#count; range++) {
      const start = range * this.#copies
      const end = start + this.#copies
      let lowest = areEqual ? priorities[0]! : Infinity
      for (let at = start; at < end && !areEqual; at++)
        lowest = Math.min(lowest, priorities[this.#owners[at]!]!)
      for (let at = start; at < end; at++) {
        const owner = this.#owners[at]!
        if (priorities[owner] === lowest) maxSlots[owner]! += this.#slotCounts[range]!
        else this.#distances[at] = Infinity
      }
    }
    return maxSlots
  }

  #computeDistances(firstSlots: Uint16Array): void {
    const middles = new Float64Array(this.shares.length)
    let reached = 0
    for (const [member, share] of this.shares.entries()) {
      middles[member] = reached + share / 2
      reached += share
    }
    for (let range = 0; range < this.#count; range++) {
      const middle = firstSlots[range]! + this.#slotCounts[range]! / 2
      for (let at = range * this.#copies; at < (range + 1) * this.#copies; at++) {
        const owner = this.#owners[at]!
        const gap = Math.abs(middle - middles[owner]!)
        const distance = Math.min(gap, SLOT_COUNT - gap) - this.shares[owner]! / 2
        this.#distances[at]! += Math.max(0, distance)
        if (range > 0) this.#previousIndexes[at] = this.#indexOf(range - 1, owner)
      }
    }
  }

  #indexOf(range: number, owner: number): number {
    const start = range * this.#copies
    for (let copy = 0; copy < this.#copies; copy++) if (this.#owners[start + copy] === owner) return copy
    return NO_INDEX
  }

  /** Adjusts the prices iteratively and keeps the best result. */
  #tunePrices(): void {
    const prices = new Float64Array(this.loads.length)
    const best = new Float64Array(prices)
    let bestExcess = Infinity
    for (let round = 1; round <= ROUNDS_MAX; round++) {
      this.#choose(prices)
      const excess = this.worstExcess
      if (excess < bestExcess) {
        bestExcess = excess
        best.set(prices)
      }
      if (excess <= PRICE_TOLERANCE) return
      const step = PRICE_STEP * Math.min(1, FULL_ROUNDS / round)
      for (let member = 0; member < prices.length; member++) {
        prices[member]! += step * Math.max(-1, Math.min(1, this.#excessOf(member)))
      }
    }
    this.#choose(best)
  }

  #choose(prices: Float64Array): void {
    let last = this.#forwardPass(prices)
    this.loads.fill(0)
    for (let range = this.#count - 1; range >= 0; range--) {
      const at = range * this.#copies + last
      this.choices[range] = last
      this.loads[this.#owners[at]!]! += this.#slotCounts[range]!
      last = this.#backPointers[at]!
    }
  }

  /** Viterbi forward pass. Returns the index of the last range's owner in the cheapest sequence. */
  #forwardPass(prices: Float64Array): number {
    const copies = this.#copies
    let costs = new Float64Array(copies)
    let costsBefore = new Float64Array(copies)
    let cheapest = 0
    for (let range = 0; range < this.#count; range++) {
      const start = range * copies
      const slotCount = this.#slotCounts[range]!
      const before = cheapest
      const costIfSwitched = range === 0 ? 0 : costsBefore[before]! + SWITCH_COST
      cheapest = 0
      for (let copy = 0; copy < copies; copy++) {
        const at = start + copy
        const index = this.#previousIndexes[at]!
        const hasStayed = index !== NO_INDEX && costsBefore[index]! <= costIfSwitched
        this.#backPointers[at] = hasStayed ? index : before
        const soFar = hasStayed ? costsBefore[index]! : costIfSwitched
        costs[copy] = soFar + slotCount * (this.#distances[at]! + prices[this.#owners[at]!]!)
        if (costs[copy]! < costs[cheapest]!) cheapest = copy
      }
      const spare = costsBefore
      costsBefore = costs
      costs = spare
    }
    return cheapest
  }

  /** How far the member is above its share, as a fraction of it. */
  #excessOf(member: number): number {
    return this.#surplusOf(member) / Math.max(1, this.shares[member]!)
  }

  /** The largest difference between a load and its share, as a fraction of the share. */
  get worstExcess(): number {
    let worst = 0
    for (let member = 0; member < this.loads.length; member++) {
      worst = Math.max(worst, Math.abs(this.#excessOf(member)))
    }
    return worst
  }

  /**
   * Fallback when no boundary can move: overloaded members give up parts of their runs, to the same recipient for as
   * long as it has capacity.
   */
  #splitRuns(): void {
    let recipient = NO_MEMBER
    for (let range = 0; range < this.#count; range++) {
      const donor = this.#primaryOf(range)
      const slotCount = this.#slotCounts[range]!
      if (this.#surplusOf(donor) < slotCount) continue
      if (this.#indexIfHasCapacity(recipient, range) === NO_INDEX) recipient = this.#leastLoadedOwner(range)
      const index = this.#indexIfHasCapacity(recipient, range)
      if (index !== NO_INDEX) this.#promote(range, index)
    }
  }

  /**
   * Returns the owner farthest below its share. An owner within tolerance only qualifies if the primary is over
   * tolerance.
   */
  #leastLoadedOwner(range: number): number {
    const donor = this.#primaryOf(range)
    let leastLoaded = NO_MEMBER
    let minExcess = this.#excessOf(donor) > SPLIT_TOLERANCE ? 0 : -SPLIT_TOLERANCE
    for (let at = range * this.#copies; at < (range + 1) * this.#copies; at++) {
      const owner = this.#owners[at]!
      const excess = this.#excessOf(owner)
      if (excess >= minExcess || this.#indexIfHasCapacity(owner, range) === NO_INDEX) continue
      leastLoaded = owner
      minExcess = excess
    }
    return leastLoaded
  }

  /**
   * Returns the member's index among the range's owners if it is eligible as primary and has capacity, or else
   * NO_INDEX.
   */
  #indexIfHasCapacity(member: number, range: number): number {
    if (member === NO_MEMBER || this.#surplusOf(member) > -this.#slotCounts[range]!) return NO_INDEX
    return this.#indexIfEligible(range, member)
  }

  #indexIfEligible(range: number, member: number): number {
    const index = this.#indexOf(range, member)
    return index === NO_INDEX || this.#distances[range * this.#copies + index] === Infinity ? NO_INDEX : index
  }

  #promote(range: number, index: number): void {
    const slotCount = this.#slotCounts[range]!
    this.loads[this.#primaryOf(range)]! -= slotCount
    this.choices[range] = index
    this.loads[this.#primaryOf(range)]! += slotCount
  }

  #surplusOf(member: number): number {
    return this.loads[member]! - this.shares[member]!
  }

  #moveBoundaries(): void {
    for (let sweep = 0; sweep < SWEEPS_MAX && this.worstExcess > BOUNDARY_TOLERANCE; sweep++) {
      let hasMoved = false
      let before = this.#primaryOf(0)
      for (let range = 1; range < this.#count; range++) {
        const primary = this.#primaryOf(range)
        if (primary === before) continue
        // A boundary moves forward one range per iteration, but backward as far as possible in one go.
        if (this.#tryReassign(before, range)) {
          hasMoved = true
          continue
        }
        for (let at = range - 1; at >= 0 && this.#tryReassign(primary, at); at--) hasMoved = true
        before = primary
      }
      if (!hasMoved) return
    }
  }

  /** Reassigns the range to an adjacent range's primary, if that member is an eligible owner and the balance improves. */
  #tryReassign(recipient: number, range: number): boolean {
    const donor = this.#primaryOf(range)
    if (recipient === donor) return false
    if (this.#surplusOf(donor) - this.#surplusOf(recipient) < 2 * this.#slotCounts[range]!) return false
    const index = this.#indexIfEligible(range, recipient)
    if (index === NO_INDEX) return false
    this.#promote(range, index)
    return true
  }

  #primaryOf(range: number): number {
    return this.#owners[range * this.#copies + this.choices[range]!]!
  }
}
