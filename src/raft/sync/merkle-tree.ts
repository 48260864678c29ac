/**
 * The shape of the Merkle tree over a shard's keys. It is never stored: a node is a range of points, whose digest the store
 * provides.
 */
import type { Range, SlotSet } from '../slot-set.ts'
import { POINTS_PER_SLOT, pointsOf, type Store } from '../store.ts'

/** Divides a range into whole slots first, whose digests the store maintains, and then a single slot by hash. */
export function childrenOf({ start, end }: Range, fanOut: number): Range[] {
  const unit = end - start > POINTS_PER_SLOT ? POINTS_PER_SLOT : 1
  const width = Math.ceil((end - start) / unit / fanOut) * unit
  const children: Range[] = []
  for (let from = start; from < end; from += width)
    children.push({ start: from, end: Math.min(from + width, end) })
  return children
}

export function isLeaf({ start, end }: Range, keyCount: number, keysPerLeaf: number): boolean {
  return keyCount <= keysPerLeaf || end - start === 1
}

/** The points of the slots that have no key. */
export function emptySlotsOf(store: Store, slots: SlotSet): Range[] {
  const empty: Range[] = []
  for (const { start, end } of pointsOf(slots)) {
    for (let from = start; from < end; from += POINTS_PER_SLOT) {
      const slot = { start: from, end: from + POINTS_PER_SLOT }
      if (store.summarize(slot).keyCount > 0) continue
      const isAdjacent = empty.at(-1)?.end === from
      empty.push(isAdjacent ? { start: empty.pop()!.start, end: slot.end } : slot)
    }
  }
  return empty
}
