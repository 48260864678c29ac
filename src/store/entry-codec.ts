/**
 * Serializes whole entries for replication, repair, and cross-database COPY and RENAME. The body starts with its type,
 * which selects the decoder from the table below.
 *
 *   u8 type | f64 expiry | value as written by its type's `write`
 */

import { ByteReader, ByteWriter } from './byte-writer.ts'
import { LargeTable } from './collections/large-table.ts'
import type { ValueType } from './collections/value-type.ts'
import { hashValueType } from './hashes/hash.ts'
import { jsonValueType } from './json/document.ts'
import type { Keyspace } from './keyspace.ts'
import { listValueType } from './lists/list.ts'
import { setValueType } from './sets/set.ts'
import { sortedSetValueType } from './sorted-sets/sorted-set.ts'
import { streamValueType } from './streams/stream-codec.ts'
import { stringValueType, writeString } from './strings/string.ts'

const ALL: readonly ValueType[] = [
  stringValueType,
  listValueType,
  setValueType,
  sortedSetValueType,
  hashValueType,
  streamValueType,
  jsonValueType,
]

const byNumber: (ValueType | undefined)[] = []
for (const valueType of ALL) byNumber[valueType.type] = valueType

/** Returns the `ValueType` of a stored entry. */
export function valueTypeOf(space: Keyspace, ref: number): ValueType {
  return byNumber[space.entries.typeOf(ref)]!
}

const scratch = new ByteWriter()

/** Copies value and expiry to a key that has no entry; returns its ref. The caller assigns the new version. */
export function copyEntry(
  space: Keyspace,
  ref: number,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
): number {
  const { entries } = space
  let created: number
  if (entries.isLarge(ref)) {
    const source = entries.objectOf(ref)
    const isPlainTable = source instanceof LargeTable && source.expiries === null
    if (!isPlainTable) return copyBySerializing(space, ref, database, key, start, end)
    const copy = new LargeTable(space)
    copy.table.copyFrom(source.table)
    created = space.convertToObject(space.create(database, entries.typeOf(ref), key, start, end, 0), copy)
  } else {
    const length = entries.valueLength(ref)
    created = space.create(database, entries.typeOf(ref), key, start, end, length)
    const valueStart = entries.valueStart(ref)
    writeString(space, created, 0, entries.valueBuffer(ref), valueStart, valueStart + length)
  }
  entries.setFlags(created, entries.flagsOf(ref))
  space.setExpiryUnstamped(created, entries.expiryOf(ref))
  return created
}

function copyBySerializing(
  space: Keyspace,
  ref: number,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
): number {
  writeEntry(space, ref, scratch)
  const created = readEntry(
    space,
    database,
    key,
    start,
    end,
    new ByteReader(scratch.bytes, 0, scratch.length),
  )
  scratch.clear()
  if (created === 0) throw new Error('copy: a copied entry could not be read')
  return created
}

export function writeEntry(space: Keyspace, ref: number, out: ByteWriter): void {
  const valueType = valueTypeOf(space, ref)
  // Growing step by step would take twice the memory for a large collection.
  if (space.entries.isLarge(ref)) out.reserve(space.entries.bytesOf(ref))
  out.u8(valueType.type)
  out.f64(space.entries.expiryOf(ref))
  valueType.write(space, ref, out)
}

/**
 * Creates an entry for a key that must not exist. Returns its ref, or 0 for malformed input. The caller must call
 * `changed`.
 */
export function readEntry(
  space: Keyspace,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  input: ByteReader,
): number {
  const valueType = byNumber[input.u8()]
  const expiryMs = input.f64()
  if (valueType === undefined || input.isBroken) return 0
  const ref = valueType.read(space, database, key, start, end, input)
  if (ref !== 0 && expiryMs !== 0) space.setExpiryUnstamped(ref, expiryMs)
  return ref
}
