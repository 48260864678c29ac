/**
 * An immutable set of hash slots, stored as sorted ranges that neither overlap nor touch.
 */

/** From `start` up to, but not including, `end`. */
export interface Range {
  readonly start: number
  readonly end: number
}

export class SlotSet {
  readonly ranges: readonly Range[]
  /** The number of slots. */
  readonly size: number

  private constructor(ranges: readonly Range[]) {
    this.ranges = ranges
    this.size = ranges.reduce((sum, { start, end }) => sum + end - start, 0)
  }

  static of(...ranges: readonly Range[]): SlotSet {
    const joined: Range[] = []
    for (const range of ranges.filter(({ start, end }) => start < end).sort((a, b) => a.start - b.start)) {
      const last = joined.at(-1)
      if (last === undefined || last.end < range.start) joined.push(range)
      else joined[joined.length - 1] = { start: last.start, end: Math.max(last.end, range.end) }
    }
    return new SlotSet(joined)
  }

  get isEmpty(): boolean {
    return this.ranges.length === 0
  }

  /** The lowest slot. The set must not be empty. */
  get first(): number {
    return this.ranges[0]!.start
  }

  *[Symbol.iterator](): Generator<number> {
    for (const { start, end } of this.ranges) for (let slot = start; slot < end; slot++) yield slot
  }

  /** Sets the elements of an array that is indexed by slot. */
  fill(array: { fill(value: number, start: number, end: number): unknown }, value: number): void {
    for (const { start, end } of this.ranges) array.fill(value, start, end)
  }

  has(slot: number): boolean {
    return this.#overlapsRange({ start: slot, end: slot + 1 })
  }

  overlaps(other: SlotSet): boolean {
    return this.ranges.some((range) => other.#overlapsRange(range))
  }

  union(other: SlotSet): SlotSet {
    return SlotSet.of(...this.ranges, ...other.ranges)
  }

  intersection(other: SlotSet): SlotSet {
    return this.without(this.without(other))
  }

  isSubsetOf(other: SlotSet): boolean {
    return this.without(other).isEmpty
  }

  without(other: SlotSet): SlotSet {
    const remaining: Range[] = []
    for (const { start, end } of this.ranges) {
      let from = start
      for (let at = other.#firstEndingAfter(start); (other.ranges[at]?.start ?? end) < end; at++) {
        const hole = other.ranges[at]!
        remaining.push({ start: from, end: hole.start })
        from = hole.end
      }
      remaining.push({ start: from, end })
    }
    return SlotSet.of(...remaining)
  }

  /** In the notation of CLUSTER NODES, such as `0-99,105`. */
  toString(): string {
    return this.ranges.map(({ start, end }) => (end === start + 1 ? start : `${start}-${end - 1}`)).join(',')
  }

  #overlapsRange({ start, end }: Range): boolean {
    return (this.ranges[this.#firstEndingAfter(start)]?.start ?? end) < end
  }

  /** Finds the index of a range by binary search. */
  #firstEndingAfter(slot: number): number {
    let [low, high] = [0, this.ranges.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.ranges[middle]!.end > slot) high = middle
      else low = middle + 1
    }
    return low
  }
}
