/**
 * A table of numeric rows sorted by stream ID, used for the pending entries of groups and consumers. Rows are stored in
 * arena blocks, so millions of them put no load on the garbage collector. Lookups binary-search the blocks, then the
 * rows in a block. The table has a built-in cursor, positioned by `seek`, `find`, `next` and `insert`.
 *
 *   row   f64 both high parts of the ID | f64 milliseconds | f64 sequence | f64 column ...
 */
import { SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { StreamId } from './stream-id.ts'
import type { StreamMemory } from './stream-nodes.ts'

const ID_WIDTH = 3
const HIGH_BITS = 15
const BLOCK_ROWS = 128
/** Most consumers have few pending entries, so a block starts small and doubles. */
const FIRST_ROWS = 4

const probed = new StreamId()

export class IdTable {
  size = 0
  readonly #memory: StreamMemory
  readonly #width: number
  // The cell and the number of rows of each block. No block is empty.
  readonly #refs: number[] = []
  readonly #counts: number[] = []
  #block = 0
  #row = 0

  constructor(memory: StreamMemory, columnCount: number) {
    this.#memory = memory
    this.#width = ID_WIDTH + columnCount
  }

  get blockCount(): number {
    return this.#refs.length
  }

  /** Moves to the first row with an ID >= `id`. Returns false if there is none. */
  seek(id: StreamId): boolean {
    const counts = this.#counts
    const block = this.#blockFor(id)
    this.#block = block
    this.#row = 0
    if (block === counts.length) return false
    for (let end = counts[block]! - 1; this.#row < end;) {
      const middle = (this.#row + end) >>> 1
      if (this.#idAt(block, middle, probed).compare(id) < 0) this.#row = middle + 1
      else end = middle
    }
    return true
  }

  find(id: StreamId): boolean {
    return this.seek(id) && this.readId(probed).compare(id) === 0
  }

  next(): boolean {
    if (++this.#row < this.#counts[this.#block]!) return true
    this.#row = 0
    return ++this.#block < this.#counts.length
  }

  readId(into: StreamId): StreamId {
    return this.#idAt(this.#block, this.#row, into)
  }

  /** The table must not be empty. */
  readLastId(into: StreamId): StreamId {
    return this.#idAt(this.#counts.length - 1, this.#counts.at(-1)! - 1, into)
  }

  get(column: number): number {
    return this.#numbers(this.#block)[this.#offset(this.#block, this.#row) + ID_WIDTH + column]!
  }

  set(column: number, value: number): void {
    this.#numbers(this.#block)[this.#offset(this.#block, this.#row) + ID_WIDTH + column] = value
  }

  /** Moves to the row for `id`, inserting it if necessary. Returns true for a new row, whose columns are uninitialized. */
  insert(id: StreamId): boolean {
    if (this.find(id)) return false
    this.#chooseBlock()
    const block = this.#block
    const count = this.#counts[block]!
    this.#reserve(block, count + 1)
    const numbers = this.#numbers(block)
    const at = this.#offset(block, this.#row)
    if (this.#row < count) numbers.copyWithin(at + this.#width, at, this.#offset(block, count))
    numbers[at] = (id.msHigh << HIGH_BITS) | id.sequenceHigh
    numbers[at + 1] = id.msLow
    numbers[at + 2] = id.sequenceLow
    this.#counts[block] = count + 1
    this.size++
    return true
  }

  /** Removes the current row. Afterwards no row is current. */
  remove(): void {
    const block = this.#block
    const at = this.#offset(block, this.#row)
    this.#numbers(block).copyWithin(at, at + this.#width, this.#offset(block, this.#counts[block]!))
    this.size--
    if (--this.#counts[block]! === 0) this.#removeBlock(block)
    else if (!this.#tryMerge(block)) this.#tryMerge(block - 1)
  }

  /** Frees the last block with its rows. */
  dropBlock(): void {
    this.size -= this.#counts.at(-1)!
    this.#removeBlock(this.#refs.length - 1)
  }

  /** Moves the block if defragmentation is emptying its page. */
  vacate(block: number): void {
    const { arena } = this.#memory
    if (arena.needsRelocation(this.#refs[block]!)) this.#refs[block] = arena.move(this.#refs[block]!)
  }

  /**
   * Returns the first block whose last ID is >= `id`. Checks the common cases first: past the end, or the current
   * block.
   */
  #blockFor(id: StreamId): number {
    let end = this.#counts.length
    if (this.#endsBelow(end - 1, id)) return end
    const current = this.#block
    if (current < end && !this.#endsBelow(current, id) && this.#endsBelow(current - 1, id)) return current
    let block = 0
    while (block < end) {
      const middle = (block + end) >>> 1
      if (this.#endsBelow(middle, id)) block = middle + 1
      else end = middle
    }
    return block
  }

  #endsBelow(block: number, id: StreamId): boolean {
    return block < 0 || this.#idAt(block, this.#counts[block]! - 1, probed).compare(id) < 0
  }

  /** Moves the insertion point into a block that is not full. In-order inserts fill blocks completely. */
  #chooseBlock(): void {
    const counts = this.#counts
    const block = this.#block
    if (this.#row === 0 && block > 0 && counts[block - 1]! < BLOCK_ROWS) this.#row = counts[--this.#block]!
    else if (block === counts.length) this.#addBlock(block, block === 0 ? FIRST_ROWS : BLOCK_ROWS)
    else if (counts[block] === BLOCK_ROWS) {
      const half = BLOCK_ROWS / 2
      this.#addBlock(block + 1, half)
      this.#moveRows(block, half, block + 1)
      if (this.#row <= half) return
      this.#block++
      this.#row -= half
    }
  }

  /** Merges the block with the next one if together they fill at most half a block. */
  #tryMerge(block: number): boolean {
    const counts = this.#counts
    if (block < 0 || block + 1 >= counts.length) return false
    const count = counts[block]! + counts[block + 1]!
    if (count > BLOCK_ROWS / 2) return false
    this.#reserve(block, count)
    this.#moveRows(block + 1, 0, block)
    this.#removeBlock(block + 1)
    return true
  }

  /** Moves a block's rows, starting at `row`, to the end of `target`. */
  #moveRows(block: number, row: number, target: number): void {
    const counts = this.#counts
    this.#numbers(target).set(this.#rowsFrom(block, row), this.#offset(target, counts[target]!))
    counts[target]! += counts[block]! - row
    counts[block] = row
  }

  #reserve(block: number, rowCount: number): void {
    const old = this.#refs[block]!
    if (rowCount * this.#width * 8 <= this.#memory.arena.capacityOf(old)) return
    const rows = this.#rowsFrom(block, 0)
    this.#refs[block] = this.#allocate(Math.min(BLOCK_ROWS, rowCount * 2))
    this.#numbers(block).set(rows, this.#offset(block, 0))
    this.#free(old)
  }

  #addBlock(block: number, rowCount: number): void {
    this.#refs.splice(block, 0, this.#allocate(rowCount))
    this.#counts.splice(block, 0, 0)
  }

  #removeBlock(block: number): void {
    this.#free(this.#refs[block]!)
    this.#refs.splice(block, 1)
    this.#counts.splice(block, 1)
  }

  #allocate(rowCount: number): number {
    const ref = this.#memory.arena.allocate(rowCount * this.#width * 8)
    this.#memory.arenaBytes += this.#memory.arena.capacityOf(ref)
    return ref
  }

  #free(ref: number): void {
    this.#memory.arenaBytes -= this.#memory.arena.capacityOf(ref)
    this.#memory.arena.free(ref)
  }

  #rowsFrom(block: number, row: number): Float64Array {
    return this.#numbers(block).subarray(this.#offset(block, row), this.#offset(block, this.#counts[block]!))
  }

  #idAt(block: number, row: number, into: StreamId): StreamId {
    const numbers = this.#numbers(block)
    const at = this.#offset(block, row)
    const highs = numbers[at]!
    return into.set(highs >> HIGH_BITS, numbers[at + 1]!, highs & ((1 << HIGH_BITS) - 1), numbers[at + 2]!)
  }

  #numbers(block: number): Float64Array {
    return this.#memory.arena.f64[this.#refs[block]! >>> SEGMENT_SHIFT]!
  }

  #offset(block: number, row: number): number {
    return ((this.#refs[block]! & SEGMENT_MASK) << 1) + row * this.#width
  }
}
