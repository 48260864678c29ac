/**
 * Computes the difference between two placements: slot ranges with their old and new owners, which members gain a copy,
 * where they can fetch it, and which may drop theirs. Rank-only changes are included too: they move no data, but may
 * change the primary. Members are identified by id, because their numbers differ between placements.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { type Placement, rangeEnd } from './placement.ts'

export interface PlanRange {
  readonly start: number
  /** The last slot of the range. */
  readonly end: number
  /** Owners in rank order. New owners can copy from the previous ones, in this order of preference. */
  readonly before: readonly string[]
  readonly after: readonly string[]
  /** Members that own the slots now and did not before. */
  readonly gained: readonly string[]
  /** Members that owned the slots before and do not now. */
  readonly lost: readonly string[]
  readonly hasNewPrimary: boolean
}

export interface Plan {
  /** Ascending, without slots that keep the same owners in the same order. */
  readonly ranges: readonly PlanRange[]
  /** (slot, owner) pairs that need a copy. */
  readonly copiesGained: number
  readonly copiesLost: number
  readonly primariesChanged: number
}

export function planOf(before: Placement, after: Placement): Plan {
  const numbers = Int32Array.from(before.members, (id) => after.numberOf(id))
  const ranges: PlanRange[] = []
  let copiesGained = 0
  let copiesLost = 0
  let primariesChanged = 0
  for (let start = 0, endBefore = 0; start < SLOT_COUNT;) {
    if (endBefore === start) endBefore = rangeEnd(before, start)
    const slot = rangeEnd(after, start, endBefore) - 1
    if (!isUnchanged(before, after, slot, numbers)) {
      const range = rangeOf(before, after, start, slot)
      ranges.push(range)
      const slotCount = slot - start + 1
      copiesGained += slotCount * range.gained.length
      copiesLost += slotCount * range.lost.length
      if (range.hasNewPrimary) primariesChanged += slotCount
    }
    start = slot + 1
  }
  return { ranges, copiesGained, copiesLost, primariesChanged }
}

function rangeOf(before: Placement, after: Placement, start: number, end: number): PlanRange {
  const ownersBefore = Array.from(before.ownersOf(start), (member) => before.members[member]!)
  const ownersAfter = Array.from(after.ownersOf(start), (member) => after.members[member]!)
  return {
    start,
    end,
    before: ownersBefore,
    after: ownersAfter,
    gained: ownersAfter.filter((id) => !ownersBefore.includes(id)),
    lost: ownersBefore.filter((id) => !ownersAfter.includes(id)),
    hasNewPrimary: ownersBefore[0] !== ownersAfter[0],
  }
}

function isUnchanged(before: Placement, after: Placement, slot: number, numbers: Int32Array): boolean {
  const { copies } = after
  if (before.copies !== copies) return false
  for (let rank = 0; rank < copies; rank++) {
    if (numbers[before.owners[slot * copies + rank]!] !== after.owners[slot * copies + rank]) return false
  }
  return true
}
