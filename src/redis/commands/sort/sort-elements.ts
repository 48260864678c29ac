/**
 * Working storage for SORT: the elements copied into one buffer, their weights, and the resulting order. Elements are
 * indexed in load order; a rank is a position in the sorted result.
 *
 * Ordering matches Redis. Numeric ties are broken by the elements' bytes. A missing weight is 0 in a numeric sort and
 * sorts first in an alphabetic one. Strings compare only up to the first NUL byte unless the result is stored.
 */
import { copyBytes } from '../../../../resp/index.ts'
import { eachElement } from '../../../store/collections/elements.ts'
import { TYPE_LIST, TYPE_SET } from '../../../store/entry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { ListCursor, listLength } from '../../../store/lists/list.ts'
import { reusable } from '../../../store/reusable.ts'
import { countMembers } from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { readFloat, readInteger } from '../arguments.ts'
import { mergeSort } from './merge-sort.ts'

const RETAINED_BYTES_MAX = 1 << 20
const INITIAL_CAPACITY = 64
const MISSING = -1

const cursor = reusable(new ListCursor())
const walk = reusable(new SortedSetWalk())

export class SortElements {
  count = 0
  /** The bytes of the elements, and of their weights if those were looked up. */
  bytes: Buffer = Buffer.allocUnsafeSlow(4096)
  #used = 0
  /** Per element: start and end of its bytes, then start and end of its weight's text. */
  #bounds = new Float64Array(INITIAL_CAPACITY * 4)
  /** The first `count` entries are the element indexes in result order. The next `count` are scratch space for sorting. */
  #order = new Uint32Array(INITIAL_CAPACITY * 2)
  #hasWeights = false

  /** Copies the elements of a list, set or sorted set, in reverse if `isReverse`. A `ref` of 0 loads nothing. */
  load(space: Keyspace, ref: number, isReverse: boolean): void {
    this.count = 0
    this.#used = 0
    this.#hasWeights = false
    if (ref !== 0) {
      const type = space.entries.typeOf(ref)
      if (type === TYPE_LIST) this.#loadList(space, ref, isReverse)
      else if (type === TYPE_SET) eachElement(space, ref, (bytes, start, end) => this.#add(bytes, start, end))
      else this.#loadSortedSet(space, ref, isReverse)
    }
    if (this.#order.length < this.count * 2) this.#order = new Uint32Array(this.count * 2)
    for (let i = 0; i < this.count; i++) this.#order[i] = i
  }

  startOf(i: number): number {
    return this.#bounds[i * 4]!
  }
  endOf(i: number): number {
    return this.#bounds[i * 4 + 1]!
  }
  /** Returns the index of the element at `rank`. */
  at(rank: number): number {
    return this.#order[rank]!
  }

  /** Switches to external weights. Each element's weight is missing until `setWeight` is called for it. */
  expectWeights(): void {
    this.#hasWeights = true
    for (let i = 0; i < this.count; i++) this.#bounds[i * 4 + 2] = MISSING
  }

  setWeight(i: number, bytes: Buffer, start: number, end: number): void {
    const at = this.#copy(bytes, start, end)
    this.#bounds[i * 4 + 2] = at
    this.#bounds[i * 4 + 3] = at + end - start
  }

  orderByText(isDescending: boolean, usesAllBytes: boolean): void {
    const bounds = this.#bounds
    const column = this.#hasWeights ? 2 : 0
    const sign = isDescending ? -1 : 1
    const order = (a: number, b: number): number => {
      const startA = bounds[a * 4 + column]!
      const startB = bounds[b * 4 + column]!
      if (startA === MISSING || startB === MISSING) {
        return startA === startB ? 0 : startA === MISSING ? -sign : sign
      }
      const endA = bounds[a * 4 + column + 1]!
      const endB = bounds[b * 4 + column + 1]!
      return sign * this.#compare(startA, endA, startB, endB, usesAllBytes)
    }
    mergeSort(this.#order, this.count, order)
  }

  /** Returns false, leaving the elements unsorted, if a weight is not a number. */
  orderByNumber(isDescending: boolean): boolean {
    const bounds = this.#bounds
    const column = this.#hasWeights ? 2 : 0
    const weights = new Float64Array(this.count)
    for (let i = 0; i < this.count; i++) {
      const start = bounds[i * 4 + column]!
      if (start === MISSING) continue
      const weight = readWeight(this.bytes, start, bounds[i * 4 + column + 1]!)
      if (weight !== weight) return false
      weights[i] = weight
    }
    const sign = isDescending ? -1 : 1
    mergeSort(this.#order, this.count, (a, b) => {
      const weightA = weights[a]!
      const weightB = weights[b]!
      if (weightA !== weightB) return weightA < weightB ? -sign : sign
      return (
        sign * this.#compare(bounds[a * 4]!, bounds[a * 4 + 1]!, bounds[b * 4]!, bounds[b * 4 + 1]!, true)
      )
    })
    return true
  }

  /** Also releases the buffers of an unusually large sort. */
  clear(): void {
    this.count = 0
    this.#used = 0
    if (this.#order.length > INITIAL_CAPACITY * 32) this.#order = new Uint32Array(INITIAL_CAPACITY * 2)
    if (this.bytes.length > RETAINED_BYTES_MAX) this.bytes = Buffer.allocUnsafeSlow(4096)
    if (this.#bounds.length > INITIAL_CAPACITY * 64) this.#bounds = new Float64Array(INITIAL_CAPACITY * 4)
  }

  #loadList(space: Keyspace, ref: number, isReverse: boolean): void {
    const count = listLength(space, ref)
    cursor.seek(space, ref, isReverse ? count - 1 : 0)
    do this.#add(cursor.buffer, cursor.start, cursor.end)
    while (isReverse ? cursor.previous() : cursor.next())
    cursor.release()
  }

  #loadSortedSet(space: Keyspace, ref: number, isReverse: boolean): void {
    const count = countMembers(space, ref)
    walk.open(space, ref, isReverse ? count - 1 : 0, count, isReverse)
    while (walk.next()) this.#add(walk.buffer, walk.start, walk.end)
  }

  #add(bytes: Buffer, start: number, end: number): void {
    const at = this.count * 4
    if (at === this.#bounds.length) {
      const bounds = new Float64Array(at * 2)
      bounds.set(this.#bounds)
      this.#bounds = bounds
    }
    const from = this.#copy(bytes, start, end)
    this.#bounds[at] = from
    this.#bounds[at + 1] = from + end - start
    this.count++
  }

  #copy(bytes: Buffer, start: number, end: number): number {
    const at = this.#used
    const needed = at + end - start
    if (needed > this.bytes.length) {
      const bigger = Buffer.allocUnsafeSlow(Math.max(needed, this.bytes.length * 2))
      this.bytes.copy(bigger, 0, 0, at)
      this.bytes = bigger
    }
    copyBytes(bytes, start, end, this.bytes, at)
    this.#used = needed
    return at
  }

  #compare(startA: number, endA: number, startB: number, endB: number, usesAllBytes: boolean): number {
    const bytes = this.bytes
    for (;;) {
      if (startA === endA || startB === endB) break
      const a = bytes[startA++]!
      const b = bytes[startB++]!
      if (a !== b) return a < b ? -1 : 1
      if (a === 0 && !usesAllBytes) return 0
    }
    if (usesAllBytes) return endA - startA - (endB - startB)
    const isAtEndA = startA === endA || bytes[startA] === 0
    const isAtEndB = startB === endB || bytes[startB] === 0
    return (isAtEndA ? 0 : 1) - (isAtEndB ? 0 : 1)
  }
}

const SPACE = 32
const TAB = 9
const CARRIAGE_RETURN = 13
/** Below this a double loses precision, and strtod reports an underflow. */
const NORMAL_MIN = 2 ** -1022

/**
 * Parses a weight as SORT does with strtod: leading whitespace is allowed, an empty string is 0, and parsing stops at a
 * NUL byte. Returns NaN if the text is not a number or is out of range for a double.
 */
function readWeight(bytes: Buffer, start: number, end: number): number {
  const plain = readInteger(bytes, start, end)
  if (plain === plain) return plain
  for (let at = start; at < end; at++) if (bytes[at] === 0) end = at
  const first = start
  while (start < end && isSpace(bytes[start]!)) start++
  if (start === end) return first === end ? 0 : Number.NaN
  const value = readFloat(bytes, start, end)
  const isUnderflow = Math.abs(value) < NORMAL_MIN && /[1-9a-f]/i.test(mantissa(bytes, start, end))
  return isUnderflow ? Number.NaN : value
}

function isSpace(byte: number): boolean {
  return byte === SPACE || (byte >= TAB && byte <= CARRIAGE_RETURN)
}

function mantissa(bytes: Buffer, start: number, end: number): string {
  const text = bytes.toString('latin1', start, end)
  return /^[+-]?0x/i.test(text) ? text.replace(/p.*$/i, '').replace('x', '') : text.replace(/e.*$/i, '')
}
