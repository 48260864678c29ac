/**
 * Complete slots [Data]: the slots of which this node has a complete copy: it has recovered the slot and lost nothing since.
 * A slot this node has just gained is missing until it is recovered. So are all slots after this node was out of the mesh.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export class CompleteSlots {
  /** Owned slots without a complete copy here. */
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

  /** Notes whether this node owns the slot. True: it has just become an owner. */
  own(slot: number, isOwned: boolean): boolean {
    const isNew = isOwned && this.#isOwned[slot] === 0
    if (isNew || !isOwned) this.forget(slot)
    if (isOwned !== (this.#isOwned[slot] === 1)) {
      if (this.isMissing(slot)) this.missing--
      this.#isOwned[slot] = isOwned ? 1 : 0
      this.ownedCount += isOwned ? 1 : -1
      if (isOwned) this.missing++
    }
    if (this.missing > this.ownedCount) assertionFailed('Only owned slots are missing.', { slot })
    return isNew
  }

  /** At the last recovery, did a quorum hold exactly the entries of this node? Then none of them had been deleted. */
  isShared(slot: number): boolean {
    return this.#isShared[slot] === 1
  }

  noteShared(slot: number, isShared: boolean): void {
    this.#isShared[slot] = isShared ? 1 : 0
  }

  forget(slot: number): void {
    if (this.#isComplete[slot] === 0) return
    this.#isComplete[slot] = 0
    if (this.#isOwned[slot] === 1) this.missing++
  }

  /** This node owns all slots and has complete copies. Returns how many of them it did not have. */
  learnAll(): number {
    const count = SLOT_COUNT - this.ownedCount + this.missing
    this.#isOwned.fill(1)
    this.#isComplete.fill(1)
    this.ownedCount = SLOT_COUNT
    this.missing = 0
    return count
  }

  /** This node now has a complete copy. False: it had one already. */
  learn(slot: number): boolean {
    if (this.#isComplete[slot] === 1) return false
    if (this.#isOwned[slot] === 1) this.missing--
    if (this.missing < 0) assertionFailed('Each missing slot is counted.', { slot })
    this.#isComplete[slot] = 1
    return true
  }
}
