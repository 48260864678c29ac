/**
 * Picks a random hash slot weighted by its number of entries, so a random entry from that slot is a uniform sample however skewed
 * the key distribution is. The owner decides what it counts as an entry: a key, or a part of the slot's table (candidates.ts).
 *
 * A draw selects an entry position, and finds its slot in the prefix sums of the slot counts. A full cache draws two or three times
 * per write, so the search starts from a guide table (Chen and Asau's indexed search) and takes about two steps.
 *
 * The sums are rebuilt after a number of draws that grows with the total. A draw is rejected if the slot has since shrunk
 * below the position, so removals do not bias stale sums. New entries are counted at the next rebuild.
 */
import { SLOT_COUNT } from '../index/hash-slot.ts'

const DRAWS_PER_REBUILD_MIN = 64
const DRAWS_PER_REBUILD_MAX = 65_536
/** The prefix sums are rebuilt after one draw per this many entries. */
const ENTRIES_PER_DRAW = 16
const GUIDE_SIZE = SLOT_COUNT

export class SlotSampler {
  readonly #countOf: (slot: number) => number
  /** Both tables are empty until the first draw: most nodes never evict. */
  #sums = new Uint32Array(0)
  /** Divides the positions into equal ranges, and holds the slot of the first position of each. */
  #guide = new Uint16Array(0)
  #drawsLeft = 0

  constructor(countOf: (slot: number) => number) {
    this.#countOf = countOf
  }

  /** Forces a rebuild of the prefix sums. Call when the set of eligible slots changes. */
  invalidate(): void {
    this.#drawsLeft = 0
  }

  /** A slot with entries, or -1 if there is none. */
  draw(random32: () => number): number {
    for (;;) {
      if (this.#drawsLeft === 0 && !this.#rebuild()) return -1
      this.#drawsLeft--
      const sums = this.#sums
      const fraction = (random32() >>> 0) / 2 ** 32
      const position = fraction * sums[SLOT_COUNT - 1]!
      let slot = this.#guide[Math.floor(fraction * GUIDE_SIZE)]!
      while (sums[slot]! <= position) slot++
      const below = slot === 0 ? 0 : sums[slot - 1]!
      if (position - below < this.#countOf(slot)) return slot
    }
  }

  /** Returns false if there are no entries. */
  #rebuild(): boolean {
    if (this.#sums.length === 0) {
      this.#sums = new Uint32Array(SLOT_COUNT)
      this.#guide = new Uint16Array(GUIDE_SIZE)
    }
    let total = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      total += this.#countOf(slot)
      this.#sums[slot] = total
    }
    if (total === 0) return false
    for (let range = 0, slot = 0; range < GUIDE_SIZE; range++) {
      const firstPosition = (range / GUIDE_SIZE) * total
      while (this.#sums[slot]! <= firstPosition) slot++
      this.#guide[range] = slot
    }
    this.#drawsLeft = Math.max(
      DRAWS_PER_REBUILD_MIN,
      Math.min(DRAWS_PER_REBUILD_MAX, Math.ceil(total / ENTRIES_PER_DRAW)),
    )
    return true
  }
}
