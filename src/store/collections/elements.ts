/**
 * Operations shared by hashes and sets. Elements are looked up by name (field or member) and stored in one of three
 * encodings:
 *
 *   integers   a sorted array in the entry's cell, for sets only (integer-set.ts)
 *   packed     a packed list in the entry's cell (packed.ts); in hashes, each name is followed by its value
 *   table      an element table (element-table.ts), which is never converted back
 *
 * hash.ts and set.ts add elements and choose the encoding.
 */
import { FLAG_INTEGERS, TYPE_HASH } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { integerAt, integerCount, integerRemove, integerSearch } from '../sets/integer-set.ts'
import { Integer64 } from '../strings/integer64.ts'
import type { ElementTable } from './element-table.ts'
import { LargeTable, largeTableOf, tableOf } from './large-table.ts'
import { packedBody, packedCount, packedFind, packedLength, packedNext, packedShift } from './packed.ts'

/**
 * Called with a buffer and the bounds of name and value in it; the values of sets are empty. The bytes are valid during the
 * visit only.
 */
export type ElementVisitor = (
  bytes: Buffer,
  start: number,
  end: number,
  valueStart: number,
  valueEnd: number,
) => void

const wanted = new Integer64()
const seen = new Integer64()
const text = Buffer.alloc(32)

export function holdsIntegers(space: Keyspace, ref: number): boolean {
  return (space.entries.flagsOf(ref) & FLAG_INTEGERS) !== 0
}

function hasValues(space: Keyspace, ref: number): boolean {
  return space.entries.typeOf(ref) === TYPE_HASH
}

export function countElements(space: Keyspace, ref: number): number {
  const entries = space.entries
  if (entries.isLarge(ref)) return tableOf(space, ref).count
  const count = holdsIntegers(space, ref) ? integerCount : packedCount
  const all = count(entries.valueBuffer(ref), entries.valueStart(ref), entries.valueLength(ref))
  return hasValues(space, ref) ? all >>> 1 : all
}

export function hasNoElements(space: Keyspace, ref: number): boolean {
  if (space.entries.isLarge(ref)) return tableOf(space, ref).count === 0
  return space.entries.valueLength(ref) <= (holdsIntegers(space, ref) ? 1 : 0)
}

/** Removes an element and returns the entry's ref, or 0 if the element was not found. The collection may be left empty. */
export function removeElement(
  space: Keyspace,
  ref: number,
  name: Uint8Array,
  start: number,
  end: number,
): number {
  const entries = space.entries
  if (entries.isLarge(ref)) {
    const large = largeTableOf(space, ref)
    const element = large.table.find(name, start, end)
    if (element === 0) return 0
    large.remove(element)
    return ref
  }
  const buffer = entries.valueBuffer(ref)
  const from = entries.valueStart(ref)
  const length = entries.valueLength(ref)
  if (holdsIntegers(space, ref)) {
    const index = wanted.parse(name, start, end) ? integerSearch(buffer, from, length, wanted) : -1
    return index < 0 ? 0 : space.resizeValue(ref, integerRemove(buffer, from, length, index), 0)
  }
  const isPair = hasValues(space, ref)
  const at = packedFind(buffer, from, length, isPair ? 2 : 1, name, start, end)
  if (at === -1) return 0
  const next = packedNext(buffer, from + at)
  const removed = (isPair ? packedNext(buffer, next) : next) - from - at
  packedShift(buffer, from + at, from + length, -removed)
  return space.resizeValue(ref, length - removed, 0)
}

/** The visitor must not change the collection. */
export function eachElement(space: Keyspace, ref: number, visit: ElementVisitor): void {
  const entries = space.entries
  if (entries.isLarge(ref)) {
    const table = tableOf(space, ref)
    table.each((element) => visitInTable(table, element, visit))
    return
  }
  const buffer = entries.valueBuffer(ref)
  let at = entries.valueStart(ref)
  const end = at + entries.valueLength(ref)
  if (holdsIntegers(space, ref)) {
    const count = integerCount(buffer, at, end - at)
    for (let index = 0; index < count; index++) visitInteger(buffer, at, index, visit)
    return
  }
  const isPair = hasValues(space, ref)
  while (at < end) at = visitPacked(buffer, at, isPair, visit)
}

/** Visits one element of a large collection, given by its ref in the element table. */
export function visitElement(space: Keyspace, ref: number, element: number, visit: ElementVisitor): void {
  visitInTable(tableOf(space, ref), element, visit)
}

function visitInTable(table: ElementTable, element: number, visit: ElementVisitor): void {
  const start = table.nameStart(element)
  const middle = start + table.nameLength(element)
  visit(table.nameBuffer(element), start, middle, middle, middle + table.valueLength(element))
}

/** Visits the elements of a small collection at the given ascending indexes. */
export function eachElementAt(
  space: Keyspace,
  ref: number,
  indexes: readonly number[],
  visit: ElementVisitor,
): void {
  const buffer = space.entries.valueBuffer(ref)
  let at = space.entries.valueStart(ref)
  const isPair = hasValues(space, ref)
  const areIntegers = holdsIntegers(space, ref)
  let number = 0
  for (const index of indexes) {
    if (areIntegers) {
      visitInteger(buffer, at, index, visit)
      continue
    }
    for (; number < index; number++) {
      at = packedNext(buffer, at)
      if (isPair) at = packedNext(buffer, at)
    }
    visitPacked(buffer, at, isPair, visit)
  }
}

/** Moves all elements to an element table; returns the (new) ref. */
export function convertToTable(space: Keyspace, ref: number): number {
  const large = new LargeTable(space)
  eachElement(space, ref, (bytes, start, end, valueStart, valueEnd) => {
    large.table.insert(bytes, start, end, bytes, valueStart, valueEnd, 0)
  })
  space.entries.setFlags(ref, 0)
  return space.convertToObject(ref, large)
}

function visitInteger(buffer: Buffer, start: number, index: number, visit: ElementVisitor): void {
  integerAt(buffer, start, index, seen)
  const length = seen.format(text, 0)
  visit(text, 0, length, length, length)
}

/** Returns the offset of the next element. */
function visitPacked(buffer: Buffer, at: number, isPair: boolean, visit: ElementVisitor): number {
  const start = packedBody(buffer, at)
  const end = start + packedLength(buffer, at)
  const valueStart = isPair ? packedBody(buffer, end) : end
  const valueEnd = isPair ? valueStart + packedLength(buffer, end) : end
  visit(buffer, start, end, valueStart, valueEnd)
  return valueEnd
}
