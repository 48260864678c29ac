/**
 * The off-heap dictionary behind large hashes, sets and sorted sets. Elements are cells in the node's arena, indexed by
 * one table in the node's hash index:
 *
 *   f64 score | u32 name length | u32 value length | name bytes | value bytes
 *
 * Elements too large for a cell store their name and value out of line. Iteration is in hash order, which keeps scan
 * cursors stable. The table's index regions are accounted for by the index's arena.
 */
import { compareBytes, copyBytes } from '../../../resp/index.ts'
import type { HashIndex } from '../index/hash-index.ts'
import { type Arena, CELL_BYTES_MAX, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'

const OUT_OF_LINE = 0xffffffff
const HEAD_BYTES = 16
/** Elements that one call of `vacate` checks. */
const VACATE_BATCH_SIZE = 64
/** A cell up to this size is kept even if a new value needs little of it. */
const NO_SHRINK_BYTES_MAX = 128

/** Hashes and compares element names, using precomputed results where available (look-ahead.ts). */
export interface NameLookup {
  isInCell(ref: number, headBytes: number, name: Uint8Array, start: number, end: number): boolean
  hashOfName(name: Uint8Array, start: number, end: number): number
}

export class ElementTable {
  readonly #arena: Arena
  readonly #index: HashIndex
  readonly #names: NameLookup
  /** The number of this table in the hash index. */
  readonly table: number
  readonly #outOfLine = new Map<number, Buffer>()
  /** Bytes in buffers outside the arena. */
  outOfLineBytes = 0
  /** Bytes of the elements' cells in the arena. */
  cellBytes = 0
  // The result of the last lookup, which saves hashing the name again to remove or move that element.
  #foundRef = 0
  #foundHash = 0

  constructor(arena: Arena, index: HashIndex, names: NameLookup) {
    this.#arena = arena
    this.#index = index
    this.#names = names
    this.table = index.createTable()
  }

  get count(): number {
    return this.#index.countOf(this.table)
  }

  /** Prepares an empty table for `count` elements, which avoids rehashing while they are added. */
  reserve(count: number): void {
    this.#index.reserve(this.table, count)
  }

  /** Ref of the element with this name, or 0. */
  find(name: Uint8Array, start: number, end: number): number {
    return this.#find(this.#names.hashOfName(name, start, end), name, start, end)
  }

  /** Adds an element without a value and returns its ref, or 0 if the name exists. Hashes the name only once. */
  add(name: Uint8Array, start: number, end: number, score: number): number {
    const hash = this.#names.hashOfName(name, start, end)
    if (this.#find(hash, name, start, end) !== 0) return 0
    const ref = this.#allocate(name, start, end, name, end, end, score)
    this.#index.insert(this.table, hash, ref)
    return ref
  }

  /** Visits the elements whose names are also in all `others`. The tables share a hash function, so no name is hashed. */
  eachShared(others: readonly ElementTable[], visit: (ref: number) => void): void {
    this.#index.each(this.table, (hash, ref) => {
      const name = this.nameBuffer(ref)
      const start = this.nameStart(ref)
      const end = start + this.nameLength(ref)
      for (const other of others) if (other.#find(hash | 0, name, start, end) === 0) return
      visit(ref)
    })
  }

  #find(hash: number, name: Uint8Array, start: number, end: number): number {
    let ref = this.#index.seek(this.table, hash)
    while (ref !== 0 && !this.#hasName(ref, name, start, end)) ref = this.#index.seekNext()
    this.#foundRef = ref
    this.#foundHash = hash
    return ref
  }

  /** Positions the index at an element whose cell is about to be moved or freed. */
  #locate(ref: number): void {
    this.#index.locate(this.table, ref === this.#foundRef ? this.#foundHash : this.#hashOf(ref), ref)
    this.#foundRef = 0
  }

  #hashOf(ref: number): number {
    const start = this.nameStart(ref)
    return this.#names.hashOfName(this.nameBuffer(ref), start, start + this.nameLength(ref))
  }

  /** Adds an element that is not there yet (`find` returned 0). Name and value are copied. */
  insert(
    name: Uint8Array,
    start: number,
    end: number,
    value: Uint8Array,
    valueStart: number,
    valueEnd: number,
    score: number,
  ): number {
    const ref = this.#allocate(name, start, end, value, valueStart, valueEnd, score)
    this.#index.insert(this.table, this.#names.hashOfName(name, start, end), ref)
    return ref
  }

  /** Fills this empty table with copies of another's elements, without hashing or comparing their names. */
  copyFrom(source: ElementTable): void {
    this.reserve(source.count)
    this.#index.each(source.table, (hash, ref) => {
      const copy = this.#arena.copy(ref)
      this.#index.insert(this.table, hash, copy)
      if (this.#isOutOfLine(ref)) this.#outOfLine.set(copy, Buffer.from(source.nameBuffer(ref)))
    })
    this.cellBytes = source.cellBytes
    this.outOfLineBytes = source.outOfLineBytes
  }

  /** Replaces the value; returns the (possibly new) ref. */
  setValue(ref: number, value: Uint8Array, valueStart: number, valueEnd: number): number {
    const length = valueEnd - valueStart
    const nameLength = this.nameLength(ref)
    const needed = HEAD_BYTES + nameLength + length
    const capacity = this.#arena.capacityOf(ref)
    if (
      !this.#isOutOfLine(ref) &&
      needed <= capacity &&
      (needed * 2 >= capacity || capacity <= NO_SHRINK_BYTES_MAX)
    ) {
      copyBytes(value, valueStart, valueEnd, this.#bytes(ref), this.nameStart(ref) + nameLength)
      this.#words(ref)[this.#word(ref) + 3] = length
      return ref
    }
    const name = this.nameBuffer(ref)
    const start = this.nameStart(ref)
    const moved = this.#allocate(
      name,
      start,
      start + nameLength,
      value,
      valueStart,
      valueEnd,
      this.scoreOf(ref),
    )
    this.#locate(ref)
    this.#index.moveFound(moved)
    this.#free(ref)
    return moved
  }

  remove(ref: number): void {
    this.#locate(ref)
    this.#index.removeFound()
    this.#free(ref)
  }

  scoreOf(ref: number): number {
    return this.#arena.f64[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 1]!
  }
  setScore(ref: number, score: number): void {
    this.#arena.f64[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 1] = score
  }
  nameBuffer(ref: number): Buffer {
    return this.#isOutOfLine(ref) ? this.#outOfLine.get(ref)! : this.#bytes(ref)
  }
  nameStart(ref: number): number {
    return this.#isOutOfLine(ref) ? 0 : ((ref & SEGMENT_MASK) << 4) + HEAD_BYTES
  }
  nameLength(ref: number): number {
    return this.#words(ref)[this.#word(ref) + 2]!
  }
  /** The value is in the same buffer as the name. */
  valueStart(ref: number): number {
    return this.nameStart(ref) + this.nameLength(ref)
  }
  valueLength(ref: number): number {
    const length = this.#words(ref)[this.#word(ref) + 3]!
    return length === OUT_OF_LINE ? this.#outOfLine.get(ref)!.length - this.nameLength(ref) : length
  }

  each(visit: (ref: number) => void): void {
    this.#index.each(this.table, (_hash, ref) => visit(ref))
  }
  /** See HashIndex.walk: appends refs, returns the hash to continue from or 0. */
  walk(fromHash: number, count: number, into: number[]): number {
    return this.#index.walk(this.table, fromHash, count, into)
  }
  sample(random: number): number {
    return this.#index.sample(this.table, random)
  }

  /** Frees up to `countMax` elements and returns true if none are left. The table must not be used afterward. */
  release(countMax = Number.POSITIVE_INFINITY): boolean {
    const arena = this.#arena
    if (this.outOfLineBytes > 0) this.#index.drain(this.table, countMax, (ref) => this.#free(ref))
    else {
      const { usedBytes } = arena
      this.#index.drain(this.table, countMax, (ref) => arena.free(ref))
      this.cellBytes -= usedBytes - arena.usedBytes
    }
    if (this.count > 0) return false
    this.#index.dropTable(this.table)
    return true
  }

  /**
   * Moves a batch of elements out of pages being defragmented. Cursors are hashes. Not for elements that are also
   * referenced elsewhere, as in sorted sets.
   */
  vacate(fromHash: number): number {
    const refs: number[] = []
    const next = this.#index.walk(this.table, fromHash, VACATE_BATCH_SIZE, refs)
    for (const ref of refs) this.vacateElement(ref)
    return next
  }

  /** Moves the element if its page is being evacuated, and returns its current ref. */
  vacateElement(ref: number): number {
    if (!this.#arena.needsRelocation(ref)) return ref
    this.#locate(ref)
    const buffer = this.#isOutOfLine(ref) ? this.#outOfLine.get(ref) : undefined
    const moved = this.#arena.move(ref)
    this.#index.moveFound(moved)
    if (buffer !== undefined) {
      this.#outOfLine.delete(ref)
      this.#outOfLine.set(moved, buffer)
    }
    return moved
  }

  #allocate(
    name: Uint8Array,
    start: number,
    end: number,
    value: Uint8Array,
    valueStart: number,
    valueEnd: number,
    score: number,
  ): number {
    const nameLength = end - start
    const valueLength = valueEnd - valueStart
    const needed = HEAD_BYTES + nameLength + valueLength
    const isOutOfLine = needed > CELL_BYTES_MAX
    const ref = this.#arena.allocate(isOutOfLine ? HEAD_BYTES : needed)
    this.cellBytes += this.#arena.capacityOf(ref)
    this.#arena.f64[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 1] = score
    const words = this.#words(ref)
    const word = this.#word(ref)
    words[word + 2] = nameLength
    words[word + 3] = isOutOfLine ? OUT_OF_LINE : valueLength
    if (isOutOfLine) {
      const buffer = Buffer.allocUnsafeSlow(nameLength + valueLength)
      buffer.set(name.subarray(start, end), 0)
      buffer.set(value.subarray(valueStart, valueEnd), nameLength)
      this.#outOfLine.set(ref, buffer)
      this.outOfLineBytes += buffer.length
      return ref
    }
    const bytes = this.#bytes(ref)
    const to = ((ref & SEGMENT_MASK) << 4) + HEAD_BYTES
    copyBytes(name, start, end, bytes, to)
    if (valueLength > 0) copyBytes(value, valueStart, valueEnd, bytes, to + nameLength)
    return ref
  }

  #free(ref: number): void {
    const buffer = this.#isOutOfLine(ref) ? this.#outOfLine.get(ref) : undefined
    if (buffer !== undefined) {
      this.outOfLineBytes -= buffer.length
      this.#outOfLine.delete(ref)
    }
    this.cellBytes -= this.#arena.capacityOf(ref)
    this.#arena.free(ref)
  }

  #isOutOfLine(ref: number): boolean {
    return this.#words(ref)[this.#word(ref) + 3] === OUT_OF_LINE
  }

  #hasName(ref: number, name: Uint8Array, start: number, end: number): boolean {
    const length = end - start
    if (this.nameLength(ref) !== length) return false
    if (this.#isOutOfLine(ref))
      return compareBytes(this.#outOfLine.get(ref)!, 0, length, name, start, end) === 0
    return this.#names.isInCell(ref, HEAD_BYTES, name, start, end)
  }

  #bytes(ref: number): Buffer {
    return this.#arena.bytes[ref >>> SEGMENT_SHIFT]!
  }
  #words(ref: number): Uint32Array {
    return this.#arena.u32[ref >>> SEGMENT_SHIFT]!
  }
  #word(ref: number): number {
    return (ref & SEGMENT_MASK) << 2
  }
}
