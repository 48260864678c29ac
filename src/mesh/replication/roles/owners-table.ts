/**
 * The owners of each slot, in rank order. Owner lists are interned (a few dozen cover all 16384 slots), so they can be
 * compared by identity, and a result computed for one slot can be reused for others with the same list.
 */

import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { rangeEnd } from '../../placement/placement.ts'

/** Marks an empty cell in an owners table. */
export const NO_MEMBER = 0xffff

/** `owners[slot * copies + rank]` is an index into `members`. */
export interface OwnersTable {
  readonly members: readonly string[]
  /** Number of owners of each slot. */
  readonly copies: number
  readonly owners: Uint16Array
  /** If there are several shards: the exclusive ends of their ranges, in ascending order. No range of `OwnerLists` spans two. */
  readonly rangeEnds?: ArrayLike<number>
}

export const NO_TABLE: OwnersTable = { members: [], copies: 0, owners: new Uint16Array(0) }

export class OwnerLists {
  /** The distinct owner lists, ordered by their first slot. */
  readonly all: (readonly string[])[] = []
  /** By slot: index of its list in `all`. */
  readonly listIndexes = new Uint16Array(SLOT_COUNT)
  /** Exclusive end of each range of adjacent slots that share a list. */
  readonly #ends: number[] = []
  /** Parallel to `all`. */
  readonly #slotCounts: number[] = []

  constructor(table: OwnersTable) {
    const known = new Map<string, number>()
    for (let start = 0, end = 0; start < SLOT_COUNT; start = end) {
      end = table.rangeEnds?.[this.#ends.length] ?? rangeEnd(table, start)
      const list = this.#internList(table, start, known)
      this.listIndexes.fill(list, start, end)
      this.#slotCounts[list] = (this.#slotCounts[list] ?? 0) + end - start
      this.#ends.push(end)
    }
  }

  /** Visits the ranges of adjacent slots with the same list, in order. `end` is the first slot after the range. */
  forEachRange(visit: (start: number, end: number, list: number) => void): void {
    let start = 0
    for (const end of this.#ends) {
      visit(start, end, this.listIndexes[start]!)
      start = end
    }
  }

  of(slot: number): readonly string[] {
    return this.all[this.listIndexes[slot]!]!
  }

  /**
   * Whether the owners that count store more than half of all copies. Any two such sets of owners overlap, as majorities of the
   * nodes do. But owners that are a majority for every slot are always such a set, however few nodes they are.
   */
  hasMostCopies(counts: (id: string) => boolean): boolean {
    let margin = 0
    for (const [list, owners] of this.all.entries())
      for (const id of owners) margin += (counts(id) ? 1 : -1) * this.#slotCounts[list]!
    return margin > 0
  }

  #internList({ copies, members, owners }: OwnersTable, slot: number, known: Map<string, number>): number {
    // This runs for thousands of ranges, so it avoids `subarray` and `join`.
    let name = ''
    for (let rank = 0; rank < copies; rank++) name += String.fromCharCode(owners[slot * copies + rank]!)
    let index = known.get(name)
    if (index === undefined) {
      index = this.all.length
      known.set(name, index)
      const memberIndexes = owners.subarray(slot * copies, (slot + 1) * copies)
      this.all.push([...memberIndexes].filter((owner) => owner !== NO_MEMBER).map((owner) => members[owner]!))
    }
    return index
  }
}
