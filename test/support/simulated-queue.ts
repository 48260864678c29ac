/*
 * The simulation's event queue, ordered by time and then by insertion order.
 *
 * It is a 4-ary heap over typed arrays: half as deep as a binary heap, with the keys of four siblings in one cache
 * line. The event objects themselves never move.
 */
const INITIAL_CAPACITY = 1024

export class SimulatedQueue<Item> {
  private times = new Float64Array(INITIAL_CAPACITY)
  private sequences = new Float64Array(INITIAL_CAPACITY)
  private cells = new Int32Array(INITIAL_CAPACITY)
  private readonly items: (Item | undefined)[] = []
  private readonly freeCells: number[] = []
  private lastSequence = 0
  private count = 0

  get size(): number {
    return this.count
  }

  /** Infinity if the queue is empty. */
  get nextMs(): number {
    return this.count === 0 ? Number.POSITIVE_INFINITY : this.times[0]!
  }

  /** Yields the queued items in no particular order. */
  *[Symbol.iterator](): Generator<Item> {
    for (const item of this.items) if (item !== undefined) yield item
  }

  push(timeMs: number, item: Item): void {
    if (this.count === this.times.length) this.grow()
    const cell = this.freeCells.pop() ?? this.items.length
    this.items[cell] = item
    this.siftUp(this.count++, timeMs, ++this.lastSequence, cell)
  }

  /** The queue must not be empty. */
  pop(): Item {
    if (this.count === 0) throw new Error('nothing is left to happen')
    const cell = this.cells[0]!
    const item = this.items[cell]!
    this.items[cell] = undefined
    this.freeCells.push(cell)
    const last = --this.count
    if (last > 0) this.siftDown(this.times[last]!, this.sequences[last]!, this.cells[last]!)
    return item
  }

  private siftUp(from: number, timeMs: number, sequence: number, cell: number): void {
    const { times, sequences, cells } = this
    let at = from
    while (at > 0) {
      // A new event has the highest sequence number, so it stays behind others with the same time.
      const parent = (at - 1) >> 2
      if (times[parent]! <= timeMs) break
      times[at] = times[parent]!
      sequences[at] = sequences[parent]!
      cells[at] = cells[parent]!
      at = parent
    }
    times[at] = timeMs
    sequences[at] = sequence
    cells[at] = cell
  }

  private siftDown(timeMs: number, sequence: number, cell: number): void {
    const { times, sequences, cells, count } = this
    let at = 0
    for (;;) {
      let child = at * 4 + 1
      if (child >= count) break
      const end = Math.min(child + 4, count)
      let least = child
      for (child++; child < end; child++) {
        const time = times[child]!
        const leastTime = times[least]!
        if (time < leastTime || (time === leastTime && sequences[child]! < sequences[least]!)) least = child
      }
      const leastTime = times[least]!
      if (leastTime > timeMs || (leastTime === timeMs && sequences[least]! > sequence)) break
      times[at] = leastTime
      sequences[at] = sequences[least]!
      cells[at] = cells[least]!
      at = least
    }
    times[at] = timeMs
    sequences[at] = sequence
    cells[at] = cell
  }

  private grow(): void {
    const capacity = this.times.length * 2
    const times = new Float64Array(capacity)
    times.set(this.times)
    this.times = times
    const sequences = new Float64Array(capacity)
    sequences.set(this.sequences)
    this.sequences = sequences
    const cells = new Int32Array(capacity)
    cells.set(this.cells)
    this.cells = cells
  }
}
