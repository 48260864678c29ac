/**
 * Builds the consistent-hash ring: places each member's points (virtual nodes) on the ring of slots, and finds the
 * candidate owners near each slot.
 *
 * The ring is split at every point into ranges, and those into chunks of a few slots. The builder walks the ring
 * backward with a move-to-front list of members: passing a point moves its member to the front. The list is therefore
 * always sorted by the distance to each member's next point, and each chunk takes its candidates from the front.
 * Candidates are capped per host, zone and data center, so that owners can be spread across them.
 *
 *       ...ccc.bbbbb.a.cccccc.aa...     the point that ends a range belongs to the nearest member;
 *             c     b a      c  a       the following members hold the other copies
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { hashText } from '../../store/xxhash.ts'
import { evenLevel, type Topology } from './topology.ts'

/** Maximum slots per chunk. All slots in a chunk have the same owners. */
const CHUNK_SLOTS_MAX = 4
/** Extra candidates per chunk, which substitute for members that already have their share. */
const SPARE_CANDIDATES = 5
/** Candidates per copy unless the topology is flat. */
const CANDIDATES_PER_COPY = 4
/** The order of a group's members changes after this many slots. */
const ROTATION_SLOTS = Math.max(1, SLOT_COUNT / 512)
/** Hash values per slot. */
const SLOT_SPAN = 2 ** 32 / SLOT_COUNT
/** Limit on the total number of points. Beyond it, each member's count is scaled down. */
const POINTS_MAX = 2 ** 20

export interface HashRing {
  readonly chunkCount: number
  /** First slot and slot count of each chunk. */
  readonly firstSlots: Uint16Array
  readonly slotCounts: Uint8Array
  /** Candidates per chunk. Those of chunk i start at i * candidateCount, nearest first. */
  readonly candidateCount: number
  readonly candidates: Uint16Array
  /** Clockwise distance in slots from the middle of the chunk to the candidate's next point. */
  readonly distances: Float64Array
}

interface Points {
  readonly members: Uint16Array
  /** In slots, ascending. */
  readonly positions: Float64Array
}

export function buildHashRing(topology: Topology, copies: number, virtualNodes: number): HashRing {
  const points = pointsOf(topology, virtualNodes)
  return new RingBuilder(topology, copies, points).walk()
}

/** A member's points are hashes of its group or id and the point's index, so they stay in place when members join or leave. */
function pointsOf({ groups, ids, weights }: Topology, virtualNodes: number): Points {
  let weightTotal = 0
  for (const weight of weights) weightTotal += weight
  const perWeight = Math.min(virtualNodes, (POINTS_MAX - ids.length) / weightTotal)
  const counts = Array.from(weights, (weight) => Math.max(1, Math.floor(weight * perWeight + 0.5)))
  const total = counts.reduce((sum, count) => sum + count, 0)
  const owners = new Uint16Array(total)
  // Pack the hash and point index into one float64 for a fast numeric sort. Equal hashes are ordered by member.
  const keys = new Float64Array(total)
  let point = 0
  for (const [member, name] of (groups ?? ids).entries()) {
    for (let index = 0; index < counts[member]!; index++) {
      owners[point] = member
      keys[point] = hashText(name, index) * POINTS_MAX * 2 + point
      point++
    }
  }
  keys.sort()
  const members = new Uint16Array(total)
  const positions = new Float64Array(total)
  for (let at = 0; at < total; at++) {
    const number = keys[at]! % (POINTS_MAX * 2)
    members[at] = owners[number]!
    positions[at] = (keys[at]! - number) / (POINTS_MAX * 2) / SLOT_SPAN
  }
  return { members, positions }
}

/** Builds the ring in one walk from the last slot to the first. */
class RingBuilder {
  readonly #topology: Topology
  readonly #points: Points
  /** Linked list of members, ordered by distance to their next point. The extra last entry is the list head. */
  readonly #next: Int32Array
  readonly #previous: Int32Array
  /** Position of each member's next point. */
  readonly #nextPositions: Float64Array
  readonly #hostLimits: Uint16Array
  readonly #zoneLimits: Uint16Array
  readonly #dcLimit: number
  readonly #hostFill: Uint16Array
  readonly #zoneFill: Uint16Array
  readonly #dcFill: Uint16Array
  readonly #candidateCount: number
  readonly #firstSlots: Uint16Array
  readonly #slotCounts: Uint8Array
  readonly #candidates: Uint16Array
  readonly #distances: Float64Array
  #chunkCount = 0

  constructor(topology: Topology, copies: number, points: Points) {
    const memberCount = topology.ids.length
    const wanted =
      topology.isFlat && topology.groups === undefined
        ? copies + SPARE_CANDIDATES
        : copies * CANDIDATES_PER_COPY + 4
    this.#topology = topology
    this.#points = points
    this.#next = Int32Array.from({ length: memberCount + 1 }, (_, at) => (at + 1) % (memberCount + 1))
    this.#previous = Int32Array.from({ length: memberCount + 1 }, (_, at) =>
      at === 0 ? memberCount : at - 1,
    )
    this.#nextPositions = new Float64Array(memberCount)
    this.#dcLimit = Math.floor(wanted / Math.min(topology.dcSizes.length, copies))
    const dcQuotas = topology.dcSizes.map((size) => ({
      copies: Math.min(size, evenLevel(topology.dcSizes, copies)),
      candidates: this.#dcLimit,
    }))
    const zoneQuotas = divideQuotas(dcQuotas, topology.zoneDcs, topology.zoneSizes)
    const hostQuotas = divideQuotas(zoneQuotas, topology.hostZones, topology.hostSizes)
    this.#zoneLimits = Uint16Array.from(zoneQuotas, ({ candidates }) => candidates)
    this.#hostLimits = Uint16Array.from(hostQuotas, ({ candidates }) => candidates)
    this.#hostFill = new Uint16Array(topology.hostSizes.length)
    this.#zoneFill = new Uint16Array(topology.zoneSizes.length)
    this.#dcFill = new Uint16Array(topology.dcSizes.length)
    this.#candidateCount = Math.min(wanted, this.#maxCandidates())
    const chunksMax = Math.min(
      SLOT_COUNT,
      points.positions.length + 1 + Math.ceil(SLOT_COUNT / CHUNK_SLOTS_MAX),
    )
    this.#firstSlots = new Uint16Array(chunksMax)
    this.#slotCounts = new Uint8Array(chunksMax)
    this.#candidates = new Uint16Array(chunksMax * this.#candidateCount)
    this.#distances = new Float64Array(chunksMax * this.#candidateCount)
  }

  /** The maximum number of candidates per chunk that the limits of the failure domains allow. */
  #maxCandidates(): number {
    const { hostZones, hostSizes, zoneDcs, dcSizes } = this.#topology
    const zoneFill = zoneDcs.map(() => 0)
    for (const [host, zone] of hostZones.entries())
      zoneFill[zone]! += Math.min(hostSizes[host]!, this.#hostLimits[host]!)
    const fill = dcSizes.map(() => 0)
    for (const [zone, dc] of zoneDcs.entries())
      fill[dc]! += Math.min(zoneFill[zone]!, this.#zoneLimits[zone]!)
    return fill.reduce((sum, count) => sum + Math.min(count, this.#dcLimit), 0)
  }

  walk(): HashRing {
    const { positions } = this.#points
    for (let point = positions.length - 1; point >= 0; point--) this.#visitPoint(point, SLOT_COUNT)
    let last = SLOT_COUNT - 1
    for (let point = positions.length - 1; point >= -1; point--) {
      const before = point < 0 ? -1 : Math.floor(positions[point]!)
      while (last > before) {
        const first = Math.max(before + 1, last - CHUNK_SLOTS_MAX + 1)
        this.#addChunk(first, last)
        last = first - 1
      }
      if (point >= 0) this.#visitPoint(point, 0)
    }
    return {
      chunkCount: this.#chunkCount,
      firstSlots: this.#firstSlots,
      slotCounts: this.#slotCounts,
      candidateCount: this.#candidateCount,
      candidates: this.#candidates,
      distances: this.#distances,
    }
  }

  #visitPoint(point: number, wrapOffset: number): void {
    const next = this.#next
    const previous = this.#previous
    const member = this.#points.members[point]!
    const head = next.length - 1
    this.#nextPositions[member] = this.#points.positions[point]! + wrapOffset
    next[previous[member]!] = next[member]!
    previous[next[member]!] = previous[member]!
    const first = next[head]!
    next[head] = member
    previous[member] = head
    next[member] = first
    previous[first] = member
  }

  #addChunk(first: number, last: number): void {
    const chunk = this.#chunkCount++
    this.#firstSlots[chunk] = first
    this.#slotCounts[chunk] = last - first + 1
    this.#hostFill.fill(0)
    this.#zoneFill.fill(0)
    this.#dcFill.fill(0)
    const middle = (first + last) / 2
    const end = (chunk + 1) * this.#candidateCount
    let member = this.#next[this.#next.length - 1]!
    for (let at = chunk * this.#candidateCount; at < end; member = this.#next[member]!) {
      const host = this.#topology.hostOf[member]!
      const zone = this.#topology.zoneOf[member]!
      const dc = this.#topology.dcOf[member]!
      if (this.#zoneFill[zone]! >= this.#zoneLimits[zone]! || this.#dcFill[dc]! >= this.#dcLimit) continue
      if (this.#hostFill[host]! >= this.#hostLimits[host]!) continue
      this.#hostFill[host]!++
      this.#zoneFill[zone]!++
      this.#dcFill[dc]!++
      this.#candidates[at] = member
      this.#distances[at] = this.#nextPositions[member]! - middle
      at++
    }
    if (this.#topology.groups !== undefined)
      this.#rotateTies(chunk * this.#candidateCount, end, Math.floor(first / ROTATION_SLOTS))
  }

  /** The members of a group are equally near. They take turns in filling up an incomplete group that precedes them. */
  #rotateTies(start: number, end: number, turn: number): void {
    const candidates = this.#candidates
    for (let from = start, to = start; from < end; from = to) {
      while (to < end && this.#distances[to] === this.#distances[from]) to++
      for (let step = turn % (to - from); step > 0; step--) {
        const head = candidates[from]!
        for (let at = from + 1; at < to; at++) candidates[at - 1] = candidates[at]!
        candidates[to - 1] = head
      }
    }
  }
}

/** The most copies of a chunk that a failure domain may hold, and the most candidates that it may supply. */
interface Quota {
  readonly copies: number
  readonly candidates: number
}

/**
 * Returns the quotas of the domains one level down, given the parent and member count of each. A parent at its own limit
 * then has enough candidates, in enough of its domains, for all the copies it may hold.
 */
function divideQuotas(
  quotas: readonly Quota[],
  parents: readonly number[],
  sizes: readonly number[],
): Quota[] {
  const childQuotas = quotas.map(({ candidates, copies }, parent) => {
    const childSizes = sizes.filter((_, child) => parents[child] === parent)
    const level = evenLevel(childSizes, copies)
    const evenly = Math.floor(candidates / Math.min(childSizes.length, copies))
    return { copies: level, candidates: Math.max(evenly, level) }
  })
  return parents.map((parent) => childQuotas[parent]!)
}
