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
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { sharesByWeight } from './fair-share.ts'
import type { Stretches } from './stretches.ts'
import type { Topology } from './topology.ts'

/** Cost of changing the primary, equal to eight slots that are half the ring away from the home range. */
const TOLL = 4 * SLOT_COUNT
const ROUNDS_MAX = 12
/** Rounds with full price steps; later steps get smaller. */
const FULL_ROUNDS = 8
/** Price increase per round for a member that has twice its share, in slots of distance. */
const PRICE_STEP = SLOT_COUNT / 20
/** Load tolerance for the pricing phase and the boundary phase, as a fraction of the share. */
const PRICE_BOUND = 0.1
const BORDER_BOUND = 0.01
const SWEEPS_MAX = 12
/** Runs are split if a load still deviates from its share by more than this. */
const CUT_BOUND = 0.015
const NOWHERE = 0xff
const NOBODY = -1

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
  readonly #placesBefore: Uint8Array
  /** For each owner of each range, the distance in slots to its home range. Infinite if another owner takes priority. */
  readonly #ways: Float64Array
  /** Viterbi back pointers: the index of the previous primary in the cheapest sequence that leads to each owner. */
  readonly #forerunners: Uint8Array

  constructor({ copies, count, firstSlots, owners, slotCounts }: Stretches, topology: Topology) {
    this.#count = count
    this.#copies = copies
    this.#owners = owners
    this.#slotCounts = slotCounts
    this.choices = new Uint8Array(this.#count)
    this.loads = new Float64Array(topology.ids.length)
    this.#placesBefore = new Uint8Array(this.#count * copies).fill(NOWHERE)
    this.#ways = new Float64Array(this.#count * copies)
    this.#forerunners = new Uint8Array(this.#count * copies)
    const atMost = this.#excludeByPriority(topology.priorities)
    this.shares = sharesByWeight(topology.weights, new Float64Array(atMost.length), atMost, SLOT_COUNT)
    this.#measure(firstSlots)
    this.#settle()
    this.#moveBorders()
    if (this.worstExcess > CUT_BOUND) this.#cutRuns()
  }

  /** Rules out owners that lose on priority. Returns the maximum number of primary slots for each member. */
  #excludeByPriority(priorities: Float64Array): Float64Array {
    const atMost = new Float64Array(priorities.length)
    const areEqual = priorities.every((priority) => priority === priorities[0])
    for (let stretch = 0; stretch < this.#count; stretch++) {
      const start = stretch * this.#copies
      const end = start + this.#copies
      let lowest = areEqual ? priorities[0]! : Infinity
      for (let at = start; at < end && !areEqual; at++)
        lowest = Math.min(lowest, priorities[this.#owners[at]!]!)
      for (let at = start; at < end; at++) {
        const owner = this.#owners[at]!
        if (priorities[owner] === lowest) atMost[owner]! += this.#slotCounts[stretch]!
        else this.#ways[at] = Infinity
      }
    }
    return atMost
  }

  #measure(firstSlots: Uint16Array): void {
    const middles = new Float64Array(this.shares.length)
    let reached = 0
    for (const [member, share] of this.shares.entries()) {
      middles[member] = reached + share / 2
      reached += share
    }
    for (let stretch = 0; stretch < this.#count; stretch++) {
      const middle = firstSlots[stretch]! + this.#slotCounts[stretch]! / 2
      for (let at = stretch * this.#copies; at < (stretch + 1) * this.#copies; at++) {
        const owner = this.#owners[at]!
        const apart = Math.abs(middle - middles[owner]!)
        const way = Math.min(apart, SLOT_COUNT - apart) - this.shares[owner]! / 2
        this.#ways[at]! += Math.max(0, way)
        if (stretch > 0) this.#placesBefore[at] = this.#placeOf(stretch - 1, owner)
      }
    }
  }

  #placeOf(stretch: number, owner: number): number {
    const start = stretch * this.#copies
    for (let copy = 0; copy < this.#copies; copy++) if (this.#owners[start + copy] === owner) return copy
    return NOWHERE
  }

  /** Adjusts the prices iteratively and keeps the best result. */
  #settle(): void {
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
      if (excess <= PRICE_BOUND) return
      const step = PRICE_STEP * Math.min(1, FULL_ROUNDS / round)
      for (let member = 0; member < prices.length; member++) {
        prices[member]! += step * Math.max(-1, Math.min(1, this.#excessOf(member)))
      }
    }
    this.#choose(best)
  }

  #choose(prices: Float64Array): void {
    let last = this.#walk(prices)
    this.loads.fill(0)
    for (let stretch = this.#count - 1; stretch >= 0; stretch--) {
      const at = stretch * this.#copies + last
      this.choices[stretch] = last
      this.loads[this.#owners[at]!]! += this.#slotCounts[stretch]!
      last = this.#forerunners[at]!
    }
  }

  /** Viterbi forward pass. Returns the index of the last range's owner in the cheapest sequence. */
  #walk(prices: Float64Array): number {
    const copies = this.#copies
    let costs = new Float64Array(copies)
    let costsBefore = new Float64Array(copies)
    let cheapest = 0
    for (let stretch = 0; stretch < this.#count; stretch++) {
      const start = stretch * copies
      const slotCount = this.#slotCounts[stretch]!
      const before = cheapest
      const changed = stretch === 0 ? 0 : costsBefore[before]! + TOLL
      cheapest = 0
      for (let copy = 0; copy < copies; copy++) {
        const at = start + copy
        const place = this.#placesBefore[at]!
        const hasStayed = place !== NOWHERE && costsBefore[place]! <= changed
        this.#forerunners[at] = hasStayed ? place : before
        const soFar = hasStayed ? costsBefore[place]! : changed
        costs[copy] = soFar + slotCount * (this.#ways[at]! + prices[this.#owners[at]!]!)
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
  #cutRuns(): void {
    let taker = NOBODY
    for (let stretch = 0; stretch < this.#count; stretch++) {
      const giver = this.#primaryOf(stretch)
      const slotCount = this.#slotCounts[stretch]!
      if (this.#surplusOf(giver) < slotCount) continue
      if (this.#placeFor(taker, stretch) === NOWHERE) taker = this.#neediestOf(stretch)
      const place = this.#placeFor(taker, stretch)
      if (place !== NOWHERE) this.#promote(stretch, place)
    }
  }

  /**
   * Returns the owner farthest below its share. An owner within tolerance only qualifies if the primary is over
   * tolerance.
   */
  #neediestOf(stretch: number): number {
    const giver = this.#primaryOf(stretch)
    let neediest = NOBODY
    let least = this.#excessOf(giver) > CUT_BOUND ? 0 : -CUT_BOUND
    for (let at = stretch * this.#copies; at < (stretch + 1) * this.#copies; at++) {
      const owner = this.#owners[at]!
      const excess = this.#excessOf(owner)
      if (excess >= least || this.#placeFor(owner, stretch) === NOWHERE) continue
      neediest = owner
      least = excess
    }
    return neediest
  }

  /**
   * Returns the member's index among the range's owners if it is eligible as primary and has capacity, or else
   * NO_INDEX.
   */
  #placeFor(member: number, stretch: number): number {
    if (member === NOBODY || this.#surplusOf(member) > -this.#slotCounts[stretch]!) return NOWHERE
    return this.#placeOfCandidate(stretch, member)
  }

  #placeOfCandidate(stretch: number, member: number): number {
    const place = this.#placeOf(stretch, member)
    return place === NOWHERE || this.#ways[stretch * this.#copies + place] === Infinity ? NOWHERE : place
  }

  #promote(stretch: number, place: number): void {
    const slotCount = this.#slotCounts[stretch]!
    this.loads[this.#primaryOf(stretch)]! -= slotCount
    this.choices[stretch] = place
    this.loads[this.#primaryOf(stretch)]! += slotCount
  }

  #surplusOf(member: number): number {
    return this.loads[member]! - this.shares[member]!
  }

  #moveBorders(): void {
    for (let sweep = 0; sweep < SWEEPS_MAX && this.worstExcess > BORDER_BOUND; sweep++) {
      let hasMoved = false
      let before = this.#primaryOf(0)
      for (let stretch = 1; stretch < this.#count; stretch++) {
        const primary = this.#primaryOf(stretch)
        if (primary === before) continue
        // A boundary moves forward one range per iteration, but backward as far as possible in one go.
        if (this.#hand(before, stretch)) {
          hasMoved = true
          continue
        }
        for (let at = stretch - 1; at >= 0 && this.#hand(primary, at); at--) hasMoved = true
        before = primary
      }
      if (!hasMoved) return
    }
  }

  /** Reassigns the range to an adjacent range's primary, if that member is an eligible owner and the balance improves. */
  #hand(taker: number, stretch: number): boolean {
    const giver = this.#primaryOf(stretch)
    if (taker === giver) return false
    if (this.#surplusOf(giver) - this.#surplusOf(taker) < 2 * this.#slotCounts[stretch]!) return false
    const place = this.#placeOfCandidate(stretch, taker)
    if (place === NOWHERE) return false
    this.#promote(stretch, place)
    return true
  }

  #primaryOf(stretch: number): number {
    return this.#owners[stretch * this.#copies + this.choices[stretch]!]!
  }
}
