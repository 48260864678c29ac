/**
 * Lists and summarizes the keys in a range of points (src/raft/store.ts).
 *
 * The hash in a point is the one by which the keyspace orders its index, so a range within a slot costs only as much as the
 * keys in it, even if one hash tag has millions. This requires that all copies use the same hash secret (`adoptSecret`).
 */

import type { Range } from '../../../raft/slot-set.ts'
import { POINTS_PER_SLOT, type Summary, slotAt } from '../../../raft/store.ts'
import { hashOf } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'

const REFS_PER_STEP = 256

export function pointOfName(
  { groups, secret }: Keyspace,
  name: Uint8Array,
  start: number,
  end: number,
): number {
  return groups.slotOf(name, start, end) * POINTS_PER_SLOT + (hashOf(secret, name, start, end) >>> 0)
}

export function refsIn(space: Keyspace, { start, end }: Range): number[] {
  const refs: number[] = []
  const { index } = space
  for (
    let slot = index.nextOccupied(slotAt(start));
    slot * POINTS_PER_SLOT < end;
    slot = index.nextOccupied(slot + 1)
  ) {
    const first = slot * POINTS_PER_SLOT
    if (start <= first && first + POINTS_PER_SLOT <= end)
      index.each(slot, (_hash, ref) => void refs.push(ref))
    else addPartOfSlot(space, slot, Math.max(start - first, 0), end - first, refs)
  }
  return refs
}

function addPartOfSlot(
  { entries, index, secret }: Keyspace,
  slot: number,
  fromHash: number,
  endHash: number,
  refs: number[],
): void {
  const firstAt = refs.length
  let next = fromHash
  do next = index.walk(slot, next, REFS_PER_STEP, refs)
  while (next !== 0 && next < endHash)
  // The last step may have gone beyond the range.
  while (refs.length > firstAt) {
    const ref = refs.at(-1)!
    const keyStart = entries.keyStart(ref)
    if (hashOf(secret, entries.keyBuffer(ref), keyStart, keyStart + entries.keyLength(ref)) >>> 0 < endHash)
      return
    refs.pop()
  }
}

/** Whole slots cost nothing per key, because the keyspace maintains their digests. */
export function summarizeRange(space: Keyspace, range: Range): Summary {
  const { digest, entries, index } = space
  const isAligned = range.start % POINTS_PER_SLOT === 0 && range.end % POINTS_PER_SLOT === 0
  let [high, low, keyCount] = [0, 0, 0]
  if (isAligned) {
    for (let slot = slotAt(range.start), end = slotAt(range.end); slot < end; slot++) {
      high = (high + digest.sums[2 * slot]!) | 0
      low = (low + digest.sums[2 * slot + 1]!) | 0
      keyCount += index.countOf(slot)
    }
  } else {
    for (const ref of refsIn(space, range)) {
      const version = entries.versionOf(ref)
      const mixed = mix(version ^ mix(Math.floor(version / 2 ** 32) ^ mix(entries.termOf(ref))))
      high = (high + mixed) | 0
      low = (low + mix(mixed ^ version)) | 0
      keyCount++
    }
  }
  return { digest: (high >>> 0) * 2 ** 20 + (low >>> 12), keyCount }
}

/** The finalizer of MurmurHash3. */
function mix(word: number): number {
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35)
  return word ^ (word >>> 16)
}
