/**
 * Tracks the slots for which this node has a complete copy, meaning it has recovered the slot and lost nothing since. A
 * newly gained slot is missing until recovered, as are all slots after the node rejoins the mesh.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export class CompleteSlots {
  /** Number of owned slots without a complete copy. */
  missing = 0
  ownedCount = 0
  readonly #isOwned = new Uint8Array(SLOT_COUNT)
  readonly #isComplete = new Uint8Array(SLOT_COUNT)
  readonly #isShared = new Uint8Array(SLOT_COUNT)

  isOwned(slot: number): boolean {
    return this.#isOwned[slot] === 1
  }

  isComplete(slot: number): boolean {
    return this.#isComplete[slot] === 1
  }

  areComplete(first: number, last: number): boolean {
    return !this.#isComplete.subarray(first, last + 1).includes(0)
  }

  /** Owned, but without a complete copy. */
  isMissing(slot: number): boolean {
    return this.#isOwned[slot] === 1 && this.#isComplete[slot] === 0
  }

  /** Records whether this node owns the slot. Returns true if it has just become an owner. */
  setOwned(slot: number, isOwned: boolean): boolean {
    const isNew = isOwned && this.#isOwned[slot] === 0
    if (isNew || !isOwned) this.markIncomplete(slot)
    if (isOwned !== (this.#isOwned[slot] === 1)) {
      if (this.isMissing(slot)) this.missing--
      this.#isOwned[slot] = isOwned ? 1 : 0
      this.ownedCount += isOwned ? 1 : -1
      if (isOwned) this.missing++
    }
    if (this.missing > this.ownedCount) assertionFailed('Only owned slots are missing.', { slot })
    return isNew
  }

  /**
   * Whether a quorum held exactly this node's entries at the last recovery, which proves that none of them had been
   * deleted.
   */
  isShared(slot: number): boolean {
    return this.#isShared[slot] === 1
  }

  noteShared(slot: number, isShared: boolean): void {
    this.#isShared[slot] = isShared ? 1 : 0
  }

  markIncomplete(slot: number): void {
    if (this.#isComplete[slot] === 0) return
    this.#isComplete[slot] = 0
    if (this.#isOwned[slot] === 1) this.missing++
  }

  /** Marks all slots as owned and complete. Returns how many were not before. */
  markAllComplete(): number {
    const count = SLOT_COUNT - this.ownedCount + this.missing
    this.#isOwned.fill(1)
    this.#isComplete.fill(1)
    this.ownedCount = SLOT_COUNT
    this.missing = 0
    return count
  }

  /** Marks the slot as complete. Returns false if it already was. */
  markComplete(slot: number): boolean {
    if (this.#isComplete[slot] === 1) return false
    if (this.#isOwned[slot] === 1) this.missing--
    if (this.missing < 0) assertionFailed('Each missing slot is counted.', { slot })
    this.#isComplete[slot] = 1
    return true
  }
}
