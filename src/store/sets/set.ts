/**
 * The set type, which has three encodings:
 *
 *   integers   only integers: a sorted array in the cell (FLAG_INTEGERS)     reported as `intset`
 *   packed     a few short members, packed in the cell                       reported as `listpack`
 *   table      an element table                                              reported as `hashtable`
 *
 * As in Redis, conversions only go down this list. Mutating functions take (space, ref) and return the entry's new ref.
 * The caller stamps the new version and removes empty sets.
 */
import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import { createFromDraft, draftElements } from '../collections/draft.ts'
import type { ElementTable } from '../collections/element-table.ts'
import { convertToTable, countElements, eachElement, holdsIntegers } from '../collections/elements.ts'
import { type LargeTable, tableOf } from '../collections/large-table.ts'
import { packedFind, packedPut, packedSize } from '../collections/packed.ts'
import type { ValueType } from '../collections/value-type.ts'
import { FLAG_INTEGERS, TYPE_SET } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { INTEGER64_TEXT_MAX, Integer64 } from '../strings/integer64.ts'
import * as I from './integer-set.ts'

/** Above this size a table is faster, whatever the configured limits allow. */
const PACKED_BYTES_MAX = 1 << 20
/** Keeping a larger array sorted costs more than a table, so set-max-intset-entries is capped at this value. */
const INTEGER_COUNT_MAX = 1 << 16
/** Members fetched at a time by a walk that may end early. */
const WALK_BATCH_SIZE = 4096
const FORM_INTEGERS = 0
const FORM_PLAIN = 1
const FORM_TABLE = 2
const ENCODING_OF_FORM = ['intset', 'listpack', 'hashtable']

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

/**
 * Chooses the encoding for a request that adds `count` members, of which `member` is the first. As in Redis, duplicates
 * count too. Only a set that was prepared in this way starts as an intset.
 */
export function setReserve(
  space: Keyspace,
  ref: number,
  count: number,
  member: Uint8Array,
  start: number,
  end: number,
): number {
  const entries = space.entries
  if (entries.isLarge(ref)) return ref
  if (entries.valueLength(ref) === 0 && count <= integersMax(space) && parsed.parse(member, start, end))
    entries.setFlags(ref, FLAG_INTEGERS)
  const countMax = holdsIntegers(space, ref) ? integersMax(space) : space.limits.setListpackEntries
  return count > countMax ? convertToTable(space, ref) : ref
}

/** Adds a member and returns the new ref, or 0 if it already exists. `member` must not point into this entry. */
export function setAdd(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  if (space.entries.isLarge(ref)) return addToTable(space, ref, member, start, end)
  if (holdsIntegers(space, ref)) {
    if (parsed.parse(member, start, end)) return addInteger(space, ref)
    ref = convertFromIntset(space, ref)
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
  const fitsIntset = count <= integersMax(space)
  let areIntegers = true
  let packedBytes = 0
  let areShort = count <= space.limits.setListpackEntries
  if (fitsIntset || areShort) {
    table.each((element) => {
      const start = table.nameStart(element)
      const end = start + table.nameLength(element)
      packedBytes += packedSize(end - start)
      if (end - start > space.limits.setListpackValueBytes) areShort = false
      if (areIntegers && !parsed.parse(table.nameBuffer(element), start, end)) areIntegers = false
    })
  }
  const fitsCell = areIntegers ? fitsIntset : areShort && packedBytes <= PACKED_BYTES_MAX
  if (!fitsCell) return space.convertToObject(ref, large)
  ref = areIntegers ? fillIntegers(space, ref, table) : fillPacked(space, ref, table, packedBytes)
  large.release()
  return ref
}

function fillIntegers(space: Keyspace, ref: number, table: ElementTable): number {
  space.entries.setFlags(ref, FLAG_INTEGERS)
  table.each((element) => {
    ref = setAdd(space, ref, table.nameBuffer(element), table.nameStart(element), table.valueStart(element))
  })
  return ref
}

/** The members of a table are distinct, so they are appended without a search. */
function fillPacked(space: Keyspace, ref: number, table: ElementTable, packedBytes: number): number {
  const filled = space.resizeValue(ref, packedBytes, 0)
  const buffer = space.entries.valueBuffer(filled)
  let at = space.entries.valueStart(filled)
  table.each((element) => {
    at = packedPut(buffer, at, table.nameBuffer(element), table.nameStart(element), table.valueStart(element))
  })
  return filled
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
    ? convertToTable(space, ref)
    : ref
}

function addPlain(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  const entries = space.entries
  if (space.entries.isLarge(ref)) return addToTable(space, ref, member, start, end)
  const length = entries.valueLength(ref)
  if (packedFind(entries.valueBuffer(ref), entries.valueStart(ref), length, 1, member, start, end) !== -1)
    return 0
  // A member takes at least one byte, so the length check avoids counting for most sets.
  const countMax = space.limits.setListpackEntries
  const isFull = length >= countMax && countElements(space, ref) >= countMax
  if (isFull || length + end - start > PACKED_BYTES_MAX || end - start > space.limits.setListpackValueBytes) {
    return addToTable(space, convertToTable(space, ref), member, start, end)
  }
  ref = space.resizeValue(ref, length + packedSize(end - start), length >>> 3)
  packedPut(entries.valueBuffer(ref), entries.valueStart(ref) + length, member, start, end)
  return ref
}

function addToTable(space: Keyspace, ref: number, member: Uint8Array, start: number, end: number): number {
  return tableOf(space, ref).add(member, start, end, 0) === 0 ? 0 : ref
}

/** Converts an intset to the packed or table encoding. */
function convertFromIntset(space: Keyspace, ref: number): number {
  const count = countElements(space, ref)
  if (count >= space.limits.setListpackEntries) return convertToTable(space, ref)
  const packed = Buffer.allocUnsafe(count * packedSize(INTEGER64_TEXT_MAX))
  let length = 0
  let longest = 0
  eachElement(space, ref, (bytes, start, end) => {
    length = packedPut(packed, length, bytes, start, end)
    longest = Math.max(longest, end - start)
  })
  if (longest > space.limits.setListpackValueBytes) return convertToTable(space, ref)
  space.entries.setFlags(ref, 0)
  ref = space.resizeValue(ref, length, length >>> 3)
  space.entries.valueBuffer(ref).set(packed.subarray(0, length), space.entries.valueStart(ref))
  return ref
}

function formOf(space: Keyspace, ref: number): number {
  if (space.entries.isLarge(ref)) return FORM_TABLE
  return holdsIntegers(space, ref) ? FORM_INTEGERS : FORM_PLAIN
}

function write(space: Keyspace, ref: number, out: ByteWriter): void {
  out.u8(formOf(space, ref))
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
  if (!input.hasSized(count) || count === 0 || form > FORM_TABLE) return 0
  const isIntset = form === FORM_INTEGERS && count <= integersMax(space) && isIntegerNext(input)
  const isPacked = !isIntset && form !== FORM_TABLE && count <= space.limits.setListpackEntries
  const length = isPacked ? draftElements(input, count, 1, space.limits.setListpackValueBytes) : 0
  if (length > 0) return createFromDraft(space, database, TYPE_SET, key, start, end, length)
  let ref = space.create(database, TYPE_SET, key, start, end, 0)
  if (isIntset) space.entries.setFlags(ref, FLAG_INTEGERS)
  else if (!isPacked) {
    ref = convertToTable(space, ref)
    tableOf(space, ref).reserve(count)
  }
  for (let i = 0; i < count; i++) {
    input.sized()
    const added = setAdd(space, ref, input.bytes, input.start, input.stop)
    if (added !== 0) ref = added
  }
  return ref
}

export const setValueType: ValueType = {
  type: TYPE_SET,
  write,
  read,
  length: countElements,
  encoding: (space, ref) => ENCODING_OF_FORM[formOf(space, ref)]!,
}
