/**
 * Selects the owners of each chunk of the hash ring (a few consecutive slots) from its candidates. Each copy goes to
 * the data center with the fewest copies of that chunk, then to the zone and the host with the fewest, then to the
 * nearest member. Distances are scaled by a per-member factor, so a member with a factor above 1 appears farther away
 * and owns less.
 */
import type { HashRing } from './hash-ring.ts'
import { crowdingScore, evenLevel, type Topology, zonesOfDc } from './topology.ts'

export class OwnerSelector {
  /** The owners of chunk i start at i * copies, in selection order. */
  readonly owners: Uint16Array
  /** Number of slots that each member owns. */
  readonly loads: Float64Array
  readonly #ring: HashRing
  readonly #topology: Topology
  readonly #copies: number
  /** The lowest achievable score for each copy. A nearby candidate with this score ends the search early. */
  readonly #scoreFloors: Int32Array
  /** Scaled distances of the owners chosen so far, by rank. */
  readonly #scaledDistances: Float64Array
  readonly #isTaken: Uint8Array
  readonly #hostCopies: Uint8Array
  readonly #zoneCopies: Uint8Array
  readonly #dcCopies: Uint8Array

  constructor(ring: HashRing, topology: Topology, copies: number) {
    this.#ring = ring
    this.#topology = topology
    this.#copies = copies
    this.owners = new Uint16Array(ring.chunkCount * copies)
    this.loads = new Float64Array(topology.ids.length)
    this.#scoreFloors = Int32Array.from({ length: copies }, (_, copy) => scoreFloor(topology, copy))
    this.#scaledDistances = new Float64Array(copies)
    this.#isTaken = new Uint8Array(ring.candidateCount)
    this.#hostCopies = new Uint8Array(topology.hostSizes.length)
    this.#zoneCopies = new Uint8Array(topology.zoneSizes.length)
    this.#dcCopies = new Uint8Array(topology.dcSizes.length)
  }

  choose(factors: Float64Array): void {
    let factorMin = Infinity
    for (const factor of factors) factorMin = Math.min(factorMin, factor)
    const { isFlat } = this.#topology
    this.loads.fill(0)
    for (let chunk = 0; chunk < this.#ring.chunkCount; chunk++) {
      if (isFlat) this.#chooseNearest(chunk, factors, factorMin)
      else this.#chooseFor(chunk, factors, factorMin)
    }
  }

  /** Fast path of `#chooseFor` for a flat topology: selects the nearest members in one pass. */
  #chooseNearest(chunk: number, factors: Float64Array, factorMin: number): void {
    const { candidates, distances, candidateCount, slotCounts } = this.#ring
    const owners = this.owners
    const scaled = this.#scaledDistances
    const copies = this.#copies
    const base = chunk * candidateCount
    const start = chunk * copies
    let count = 0
    for (let at = base; at < base + candidateCount; at++) {
      const distance = distances[at]!
      const isFull = count === copies
      if (isFull && distance * factorMin >= scaled[copies - 1]!) break
      const member = candidates[at]!
      const candidateScaled = distance * factors[member]!
      if (isFull && candidateScaled >= scaled[copies - 1]!) continue
      let rank = isFull ? copies - 1 : count++
      for (; rank > 0 && scaled[rank - 1]! > candidateScaled; rank--) {
        scaled[rank] = scaled[rank - 1]!
        owners[start + rank] = owners[start + rank - 1]!
      }
      scaled[rank] = candidateScaled
      owners[start + rank] = member
    }
    for (let at = start; at < start + copies; at++) this.loads[owners[at]!]! += slotCounts[chunk]!
  }

  #chooseFor(chunk: number, factors: Float64Array, factorMin: number): void {
    const { candidates, candidateCount, slotCounts } = this.#ring
    const { hostOf, zoneOf, dcOf } = this.#topology
    const base = chunk * candidateCount
    this.#isTaken.fill(0)
    for (let copy = 0; copy < this.#copies; copy++) {
      const chosen = this.#nearest(base, factors, factorMin, this.#scoreFloors[copy]!)
      const member = candidates[base + chosen]!
      this.#isTaken[chosen] = 1
      this.#hostCopies[hostOf[member]!]!++
      this.#zoneCopies[zoneOf[member]!]!++
      this.#dcCopies[dcOf[member]!]!++
      this.owners[chunk * this.#copies + copy] = member
      this.loads[member]! += slotCounts[chunk]!
    }
    for (let copy = 0; copy < this.#copies; copy++) {
      const member = this.owners[chunk * this.#copies + copy]!
      this.#hostCopies[hostOf[member]!] = 0
      this.#zoneCopies[zoneOf[member]!] = 0
      this.#dcCopies[dcOf[member]!] = 0
    }
  }

  #nearest(base: number, factors: Float64Array, factorMin: number, scoreFloor: number): number {
    const { candidates, distances, candidateCount } = this.#ring
    const { hostOf, zoneOf, dcOf } = this.#topology
    let best = -1
    let bestScore = 0
    let bestScaled = 0
    for (let at = 0; at < candidateCount; at++) {
      if (this.#isTaken[at] === 1) continue
      const distance = distances[base + at]!
      if (best >= 0 && bestScore === scoreFloor && distance * factorMin >= bestScaled) break
      const member = candidates[base + at]!
      const score = crowdingScore(
        this.#dcCopies[dcOf[member]!]!,
        this.#zoneCopies[zoneOf[member]!]!,
        this.#hostCopies[hostOf[member]!]!,
      )
      const scaled = distance * factors[member]!
      if (best >= 0 && (score > bestScore || (score === bestScore && scaled >= bestScaled))) continue
      best = at
      bestScore = score
      bestScaled = scaled
    }
    return best
  }
}

/** Returns a lower bound on the score of any remaining candidate once `copy` copies have been placed. */
function scoreFloor(topology: Topology, copy: number): number {
  const dcCopies = evenLevel(topology.dcSizes, copy + 1) - 1
  let zoneCopies = Infinity
  for (const [dc, size] of topology.dcSizes.entries()) {
    if (size <= dcCopies) continue
    const sizes = zonesOfDc(topology, dc).map((zone) => topology.zoneSizes[zone]!)
    zoneCopies = Math.min(zoneCopies, evenLevel(sizes, dcCopies + 1) - 1)
  }
  return crowdingScore(dcCopies, zoneCopies, 0)
}
