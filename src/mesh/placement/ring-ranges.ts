/**
 * Merges adjacent chunks of the hash ring (a few slots each) that have the same owners into ranges, which reduces the
 * work of choosing primaries.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { HashRing } from './hash-ring.ts'

/** Maximum slots per range. A primary is chosen for the range as a whole. */
const RANGE_SLOTS_MAX = 16

export interface RingRanges {
  /** Like chunks, ranges are numbered from the last slot to the first. */
  readonly count: number
  readonly firstSlots: Uint16Array
  readonly slotCounts: Uint8Array
  readonly copies: number
  /** The owners of range i start at i * copies. */
  readonly owners: Uint16Array
}

/** With as many members as copies, every member owns every slot. */
export function fullyReplicatedRanges(copies: number): RingRanges {
  const count = SLOT_COUNT / RANGE_SLOTS_MAX
  const firstSlots = Uint16Array.from({ length: count }, (_, at) => (count - 1 - at) * RANGE_SLOTS_MAX)
  const slotCounts = new Uint8Array(count).fill(RANGE_SLOTS_MAX)
  const owners = Uint16Array.from({ length: count * copies }, (_, at) => at % copies)
  return { count, firstSlots, slotCounts, copies, owners }
}

/** `owners` lists the owners of each chunk. */
export function mergeChunks(ring: HashRing, owners: Uint16Array, copies: number): RingRanges {
  const firstSlots = new Uint16Array(ring.chunkCount)
  const slotCounts = new Uint8Array(ring.chunkCount)
  const merged = new Uint16Array(owners.length)
  let last = -1
  for (let chunk = 0; chunk < ring.chunkCount; chunk++) {
    const start = chunk * copies
    const slotCount = ring.slotCounts[chunk]!
    const isFull = last < 0 || slotCounts[last]! + slotCount > RANGE_SLOTS_MAX
    if (isFull || !haveSameOwners(merged, last * copies, owners, start, copies)) {
      last++
      for (let copy = 0; copy < copies; copy++) merged[last * copies + copy] = owners[start + copy]!
    }
    firstSlots[last] = ring.firstSlots[chunk]!
    slotCounts[last]! += slotCount
  }
  return { count: last + 1, firstSlots, slotCounts, copies, owners: merged }
}

function haveSameOwners(
  a: Uint16Array,
  from: number,
  b: Uint16Array,
  start: number,
  copies: number,
): boolean {
  for (let copy = 0; copy < copies; copy++) {
    let at = from
    while (at < from + copies && a[at] !== b[start + copy]) at++
    if (at === from + copies) return false
  }
  return true
}
