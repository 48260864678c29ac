/**
 * The hash type. Small hashes are packed in the entry's cell (field, value, field, value ...) and reported as
 * `listpack`. Large ones use an element table, are reported as `hashtable`, and are never converted back.
 *
 * Mutating functions take (space, ref) and return the entry's new ref. The caller stamps the new version and removes
 * empty hashes.
 */

import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import { createFromDraft, draftElements } from '../collections/draft.ts'
import {
  convertToTable,
  countElements,
  type ElementVisitor,
  eachElement,
  visitElement,
} from '../collections/elements.ts'
import { largeTableOf, tableOf } from '../collections/large-table.ts'
import {
  packedBody,
  packedFind,
  packedLength,
  packedNext,
  packedPut,
  packedShift,
  packedSize,
} from '../collections/packed.ts'
import type { ValueType } from '../collections/value-type.ts'
import { TYPE_HASH } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import type { Span } from '../span.ts'
import { allowFieldExpiry, hasFieldExpiry, isFieldExpiry } from './field-expiry.ts'

/** Above this size a table is faster, whatever the configured limits allow. */
const PACKED_BYTES_MAX = 1 << 20
/** First byte of a serialized hash. In the `expiring` encoding, each field is preceded by its expiry (f64). */
export const HASH_ENCODING = { packed: 0, table: 1, expiring: 2 } as const

/** Points `into` at the field's value; false if there is no such field. */
export function hashGet(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  start: number,
  end: number,
  into: Span,
): boolean {
  if (space.entries.isLarge(ref)) {
    const table = tableOf(space, ref)
    const element = table.find(field, start, end)
    if (element === 0) return false
    const from = table.valueStart(element)
    into.set(table.nameBuffer(element), from, from + table.valueLength(element))
    return true
  }
  const buffer = space.entries.valueBuffer(ref)
  const from = space.entries.valueStart(ref)
  const at = packedFind(buffer, from, space.entries.valueLength(ref), 2, field, start, end)
  if (at === -1) return false
  const value = packedNext(buffer, from + at)
  const body = packedBody(buffer, value)
  into.set(buffer, body, body + packedLength(buffer, value))
  return true
}

/** Out parameter of `hashPut`. */
export interface PutOutcome {
  isNew: boolean
  /** The field's element in the table, or 0 if it was written to a packed hash and so has no expiry. */
  element: number
}

/**
 * Sets a field, preserving its expiry. `field` and `value` must not point into this entry. `spareBytes` is extra
 * capacity to reserve for subsequent fields.
 */
export function hashPut(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  fieldStart: number,
  fieldEnd: number,
  value: Uint8Array,
  valueStart: number,
  valueEnd: number,
  outcome: PutOutcome,
  spareBytes = 0,
): number {
  const entries = space.entries
  outcome.element = 0
  if (!space.entries.isLarge(ref)) {
    const bytesMax = space.limits.hashListpackValueBytes
    const fieldLength = fieldEnd - fieldStart
    const valueLength = valueEnd - valueStart
    const isShort = fieldLength <= bytesMax && valueLength <= bytesMax
    if (isShort && entries.valueLength(ref) + fieldLength + valueLength <= PACKED_BYTES_MAX) {
      const put = putPacked(
        space,
        ref,
        field,
        fieldStart,
        fieldEnd,
        value,
        valueStart,
        valueEnd,
        outcome,
        spareBytes,
      )
      return exceedsPackedLimit(space, put) ? convertToTable(space, put) : put
    }
    ref = convertToTable(space, ref)
  }
  const { expiries, table } = largeTableOf(space, ref)
  const element = table.find(field, fieldStart, fieldEnd)
  outcome.isNew = element === 0
  outcome.element =
    element === 0
      ? table.insert(field, fieldStart, fieldEnd, value, valueStart, valueEnd, 0)
      : table.setValue(element, value, valueStart, valueEnd)
  if (element === 0) expiries?.onInserted(outcome.element)
  return ref
}

function putPacked(
  space: Keyspace,
  ref: number,
  field: Uint8Array,
  fieldStart: number,
  fieldEnd: number,
  value: Uint8Array,
  valueStart: number,
  valueEnd: number,
  outcome: PutOutcome,
  spareBytes: number,
): number {
  const entries = space.entries
  const length = entries.valueLength(ref)
  let from = entries.valueStart(ref)
  let at = packedFind(entries.valueBuffer(ref), from, length, 2, field, fieldStart, fieldEnd)
  outcome.isNew = at === -1
  const newSize = packedSize(valueEnd - valueStart)
  if (at === -1) {
    const fieldSize = packedSize(fieldEnd - fieldStart)
    ref = space.resizeValue(ref, length + fieldSize + newSize, Math.max(spareBytes, length >>> 3))
    const buffer = entries.valueBuffer(ref)
    const end = packedPut(buffer, entries.valueStart(ref) + length, field, fieldStart, fieldEnd)
    packedPut(buffer, end, value, valueStart, valueEnd)
    return ref
  }
  at = packedNext(entries.valueBuffer(ref), from + at) - from
  const sizeDelta = newSize - packedSize(packedLength(entries.valueBuffer(ref), from + at))
  if (sizeDelta < 0) packedShift(entries.valueBuffer(ref), from + at, from + length, sizeDelta)
  if (sizeDelta !== 0) {
    ref = space.resizeValue(ref, length + sizeDelta, 0)
    from = entries.valueStart(ref)
  }
  if (sizeDelta > 0) packedShift(entries.valueBuffer(ref), from + at, from + length, sizeDelta)
  packedPut(entries.valueBuffer(ref), from + at, value, valueStart, valueEnd)
  return ref
}

/** A pair takes at least two bytes, so the length check avoids counting for most hashes. */
function exceedsPackedLimit(space: Keyspace, ref: number): boolean {
  const entriesMax = space.limits.hashListpackEntries
  return space.entries.valueLength(ref) >>> 1 > entriesMax && countElements(space, ref) > entriesMax
}

function write(space: Keyspace, ref: number, out: ByteWriter): void {
  const isExpiring = hasFieldExpiry(space, ref)
  out.u8(
    isExpiring
      ? HASH_ENCODING.expiring
      : space.entries.isLarge(ref)
        ? HASH_ENCODING.table
        : HASH_ENCODING.packed,
  )
  out.u32(countElements(space, ref))
  const writePair: ElementVisitor = (bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
    out.sized(bytes, fieldStart, fieldEnd)
    out.sized(bytes, valueStart, valueEnd)
  }
  if (!isExpiring) return eachElement(space, ref, writePair)
  const table = tableOf(space, ref)
  table.each((element) => {
    out.f64(table.scoreOf(element))
    visitElement(space, ref, element, writePair)
  })
}

/** Checks that `count` valid fields follow, without consuming them. */
function hasFields(input: ByteReader, count: number, isExpiring: boolean): boolean {
  if (!isExpiring) return input.hasSized(count * 2)
  const { position } = input
  for (let i = 0; i < count; i++) {
    const expiryMs = input.f64()
    input.sized()
    input.sized()
    if (input.isBroken || !isFieldExpiry(expiryMs)) return false
  }
  input.position = position
  return true
}

const read: ValueType['read'] = (space, database, key, start, end, input) => {
  const encoding = input.u8()
  const count = input.u32()
  const isExpiring = encoding === HASH_ENCODING.expiring
  if (count === 0 || encoding > HASH_ENCODING.expiring || !hasFields(input, count, isExpiring)) return 0
  const isSmall = encoding === HASH_ENCODING.packed && count <= space.limits.hashListpackEntries
  const length = isSmall ? draftElements(input, count, 2, space.limits.hashListpackValueBytes) : 0
  if (length > 0) return createFromDraft(space, database, TYPE_HASH, key, start, end, length)
  let ref = space.create(database, TYPE_HASH, key, start, end, 0)
  // Filling the packed encoding up to its limit first would take quadratic time.
  if (!isSmall) {
    ref = isExpiring ? allowFieldExpiry(space, ref) : convertToTable(space, ref)
    tableOf(space, ref).reserve(count)
  }
  const outcome: PutOutcome = { isNew: false, element: 0 }
  const { bytes } = input
  for (let i = 0; i < count; i++) {
    const expiryMs = isExpiring ? input.f64() : 0
    input.sized()
    const fieldStart = input.start
    const fieldEnd = input.stop
    input.sized()
    ref = hashPut(space, ref, bytes, fieldStart, fieldEnd, bytes, input.start, input.stop, outcome)
    if (isExpiring) largeTableOf(space, ref).setExpiry(outcome.element, expiryMs)
  }
  return ref
}

export const hashValueType: ValueType = {
  type: TYPE_HASH,
  write,
  read,
  length: countElements,
  encoding: (space, ref) => (space.entries.isLarge(ref) ? 'hashtable' : 'listpack'),
}
