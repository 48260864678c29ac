/**
 * The set type, which has three encodings:
 *
 *   integers   only integers: a sorted array in the cell (FLAG_INTEGERS)     reported as `intset`
 *   packed     a few short members, packed in the cell                       reported as `hashtable`
 *   table      an element table                                              reported as `hashtable`
 *
 * As in Redis, conversions only go down this list. Mutating functions take (space, ref) and return the entry's new ref.
 * The caller stamps the new version and removes empty sets.
 */
import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import { createFromDraft, draftElements } from '../collections/draft.ts'
import { convertToTable, countElements, eachElement, holdsIntegers } from '../collections/elements.ts'
import { type LargeTable, tableOf } from '../collections/large-table.ts'
import { packedFind, packedPut, packedSize } from '../collections/packed.ts'
import type { ValueType } from '../collections/value-type.ts'
import { FLAG_INTEGERS, TYPE_SET } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { Integer64 } from '../strings/integer64.ts'
import * as I from './integer-set.ts'

/** Redis 7.0 has no packed sets, so this limit is our own. Up to this size, a linear scan is cheaper than a table. */
const PACKED_COUNT_MAX = 128
const PACKED_MEMBER_BYTES_MAX = 64
/** Keeping a larger array sorted costs more than a table, so set-max-intset-entries is capped at this value. */
const INTEGER_COUNT_MAX = 1 << 16
/** Members fetched at a time by a walk that may end early. */
const WALK_BATCH_SIZE = 4096
const FORM_INTEGERS = 0
const FORM_PLAIN = 1

/** A packed integer: its length, and up to 20 characters. */
const PACKED_INTEGER_BYTES_MAX = 21

const parsed = new Integer64()

export function setHas(
  space: Keyspace,
  ref: number,
  member: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (space.entries.isLarge(ref)) return tableOf(space, ref).find(member, start, end) !== 0
  const buffer = space.entries.valueBuffer(ref)
  const from = space.entries.valueStart(ref)
  const length = space.entries.valueLength(ref)
  if (!holdsIntegers(space, ref)) return packedFind(buffer, from, length, 1, member, start, end) !== -1
  return parsed.parse(member, start, end) && I.integerSearch(buffer, from, length, parsed) >= 0
}

/** Adds a member and returns the new ref, or 0 if it already exists. `member` must not point into this entry. */
export function setAdd(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  const entries = space.entries
  if (space.entries.isLarge(ref)) return addToTable(space, ref, member, start, end)
  if (holdsIntegers(space, ref)) {
    if (parsed.parse(member, start, end)) return addInteger(space, ref)
    ref = convertFromIntset(space, ref)
  } else if (entries.valueLength(ref) === 0 && parsed.parse(member, start, end)) {
    entries.setFlags(ref, FLAG_INTEGERS)
    return addInteger(space, ref)
  }
  return addPlain(space, ref, member, start, end)
}

/** Like `eachElement`, but ends when `visit` returns true. */
export function setSome(
  space: Keyspace,
  ref: number,
  visit: (bytes: Buffer, start: number, end: number) => boolean,
): void {
  if (!space.entries.isLarge(ref)) {
    let isDone = false
    eachElement(space, ref, (bytes, start, end) => {
      if (!isDone) isDone = visit(bytes, start, end)
    })
    return
  }
  const table = tableOf(space, ref)
  const elements: number[] = []
  let fromHash = 0
  do {
    elements.length = 0
    fromHash = table.walk(fromHash, WALK_BATCH_SIZE, elements)
    for (const element of elements) {
      const start = table.nameStart(element)
      if (visit(table.nameBuffer(element), start, start + table.nameLength(element))) return
    }
  } while (fromHash !== 0)
}

/** Fills an empty set entry with the members of `large`. The entry takes `large` over, or frees it. */
export function setFill(space: Keyspace, ref: number, large: LargeTable): number {
  const table = large.table
  const count = table.count
  let areIntegers = count <= integersMax(space)
  let areShort = count <= PACKED_COUNT_MAX
  if (areIntegers || areShort) {
    table.each((element) => {
      const start = table.nameStart(element)
      const end = start + table.nameLength(element)
      if (end - start > PACKED_MEMBER_BYTES_MAX) areShort = false
      if (areIntegers && !parsed.parse(table.nameBuffer(element), start, end)) areIntegers = false
    })
  }
  if (!areIntegers && !areShort) return space.convertToObject(ref, large)
  const add = areIntegers ? setAdd : addPlain
  table.each((element) => {
    const start = table.nameStart(element)
    ref = add(space, ref, table.nameBuffer(element), start, start + table.nameLength(element))
  })
  large.release()
  return ref
}

function integersMax(space: Keyspace): number {
  return Math.min(space.limits.setIntsetEntries, INTEGER_COUNT_MAX)
}

/** Adds the value in `parsed` to an intset. */
function addInteger(space: Keyspace, ref: number): number {
  const entries = space.entries
  const length = entries.valueLength(ref)
  const index = -1 - I.integerSearch(entries.valueBuffer(ref), entries.valueStart(ref), length, parsed)
  if (index < 0) return 0
  const needed = I.integerLengthWith(entries.valueBuffer(ref), entries.valueStart(ref), length, parsed.width)
  ref = space.resizeValue(ref, needed, length >>> 3)
  I.integerInsert(entries.valueBuffer(ref), entries.valueStart(ref), length, index, parsed)
  return needed >>> 1 > integersMax(space) && countElements(space, ref) > integersMax(space)
    ? convertFromIntset(space, ref)
    : ref
}

function addPlain(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  const entries = space.entries
  if (space.entries.isLarge(ref)) return addToTable(space, ref, member, start, end)
  const length = entries.valueLength(ref)
  if (packedFind(entries.valueBuffer(ref), entries.valueStart(ref), length, 1, member, start, end) !== -1)
    return 0
  // A member takes at least one byte, so the length check avoids counting for most sets.
  const isFull = length >= PACKED_COUNT_MAX && countElements(space, ref) >= PACKED_COUNT_MAX
  if (isFull || end - start > PACKED_MEMBER_BYTES_MAX) {
    return addToTable(space, convertToTable(space, ref), member, start, end)
  }
  ref = space.resizeValue(ref, length + packedSize(end - start), length >>> 3)
  packedPut(entries.valueBuffer(ref), entries.valueStart(ref) + length, member, start, end)
  return ref
}

function addToTable(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  const table = tableOf(space, ref)
  if (table.find(member, start, end) !== 0) return 0
  table.insert(member, start, end, member, end, end, 0)
  return ref
}

/** Converts an intset to the packed or table encoding. */
function convertFromIntset(space: Keyspace, ref: number): number {
  if (countElements(space, ref) > PACKED_COUNT_MAX) return convertToTable(space, ref)
  const packed = Buffer.allocUnsafe(PACKED_COUNT_MAX * PACKED_INTEGER_BYTES_MAX)
  let length = 0
  eachElement(space, ref, (bytes, start, end) => {
    length = packedPut(packed, length, bytes, start, end)
  })
  space.entries.setFlags(ref, 0)
  ref = space.resizeValue(ref, length, length >>> 3)
  space.entries.valueBuffer(ref).set(packed.subarray(0, length), space.entries.valueStart(ref))
  return ref
}

function write(space: Keyspace, ref: number, out: ByteWriter): void {
  out.u8(holdsIntegers(space, ref) ? FORM_INTEGERS : FORM_PLAIN)
  out.u32(countElements(space, ref))
  eachElement(space, ref, (bytes, start, end) => out.sized(bytes, start, end))
}

/** Checks whether the next member is an integer, without consuming it. */
function isIntegerNext(input: ByteReader): boolean {
  const { position } = input
  input.sized()
  input.position = position
  return parsed.parse(input.bytes, input.start, input.stop)
}

const read: ValueType['read'] = (space, database, key, start, end, input) => {
  const form = input.u8()
  const count = input.u32()
  if (!input.hasSized(count) || count === 0 || form > FORM_PLAIN) return 0
  const isPacked = count <= PACKED_COUNT_MAX && (form === FORM_PLAIN || !isIntegerNext(input))
  const length = isPacked ? draftElements(input, count, 1, PACKED_MEMBER_BYTES_MAX) : 0
  if (length > 0) return createFromDraft(space, database, TYPE_SET, key, start, end, length)
  let ref = space.create(database, TYPE_SET, key, start, end, 0)
  const add = form === FORM_INTEGERS ? setAdd : addPlain
  for (let i = 0; i < count; i++) {
    input.sized()
    const added = add(space, ref, input.bytes, input.start, input.stop)
    if (added !== 0) ref = added
  }
  return ref
}

export const setValueType: ValueType = {
  type: TYPE_SET,
  write,
  read,
  length: countElements,
  encoding: (space, ref) => (holdsIntegers(space, ref) ? 'intset' : 'hashtable'),
}
