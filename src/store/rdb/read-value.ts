/**
 * Converts a value of any RDB type to an encoded entry (store/entry-codec.ts). The store then builds the value with its
 * own functions and never adopts untrusted bytes. Counts are not trusted either: memory is only allocated for elements
 * that are actually present.
 */
import type { ByteWriter } from '../byte-writer.ts'
import { TYPE_HASH, TYPE_JSON, TYPE_LIST, TYPE_SET, TYPE_SORTED_SET, TYPE_STRING } from '../entry.ts'
import { HASH_ENCODING } from '../hashes/hash.ts'
import { type PackedFormat, PackedReader } from './packed-encodings.ts'
import { corrupt, RdbError, type RdbReader, VALKEY_VERSION } from './rdb-bytes.ts'
import { readStream } from './rdb-streams.ts'
import {
  JSON_MODULE_ID,
  MODULE_ITEM,
  moduleNameOf,
  RDB,
  UNSUPPORTED_REDIS_TYPES,
  UNSUPPORTED_VALKEY_TYPES,
} from './rdb-types.ts'

/** Minimum per-element overhead in the store. */
const ELEMENT_BYTES = 16
const PLAIN_NODE = 1
const SPECIAL_SCORES: Readonly<Record<number, number>> = { 253: Number.NaN, 254: 1 / 0, 255: -1 / 0 }

/** Writes the elements, and returns their number. */
type Elements = (input: RdbReader, out: ByteWriter) => number
type CollectionSpec = readonly [type: number, form: number | undefined, elements: Elements]

const COLLECTIONS: Readonly<Record<number, CollectionSpec>> = {
  [RDB.list]: [TYPE_LIST, undefined, counted(copyString)],
  [RDB.listZiplist]: [TYPE_LIST, undefined, packed('ziplist', copyElement)],
  [RDB.listOfZiplists]: [TYPE_LIST, undefined, nodes(packed('ziplist', copyElement))],
  [RDB.listOfListpacks]: [TYPE_LIST, undefined, nodes(plainOr(packed('listpack', copyElement)))],
  [RDB.set]: [TYPE_SET, 0, counted(copyString)],
  [RDB.intset]: [TYPE_SET, 0, packed('intset', copyElement)],
  [RDB.setListpack]: [TYPE_SET, 0, packed('listpack', copyElement)],
  [RDB.sortedSetOfTexts]: [TYPE_SORTED_SET, 0, counted(numbered(copyString, readTextScore))],
  [RDB.sortedSet]: [TYPE_SORTED_SET, 0, counted(numbered(copyString, readScore))],
  [RDB.sortedSetZiplist]: [TYPE_SORTED_SET, 0, packed('ziplist', numbered(copyElement, nextScore))],
  [RDB.sortedSetListpack]: [TYPE_SORTED_SET, 0, packed('listpack', numbered(copyElement, nextScore))],
  [RDB.hash]: [TYPE_HASH, HASH_ENCODING.packed, counted(copyStrings)],
  [RDB.hashZipmap]: [TYPE_HASH, HASH_ENCODING.packed, packed('zipmap', copyElements)],
  [RDB.hashZiplist]: [TYPE_HASH, HASH_ENCODING.packed, packed('ziplist', copyElements)],
  [RDB.hashListpack]: [TYPE_HASH, HASH_ENCODING.packed, packed('listpack', copyElements)],
  [RDB.valkeyExpiringHash]: [
    TYPE_HASH,
    HASH_ENCODING.expiring,
    counted(numbered(copyStrings, readFieldExpiry)),
  ],
  [RDB.expiringHash]: [TYPE_HASH, HASH_ENCODING.expiring, readExpiringFields],
  [RDB.expiringHashListpack]: [TYPE_HASH, HASH_ENCODING.expiring, readExpiringListpack],
}

const SINGLE_STRINGS: readonly number[] = [
  RDB.string,
  RDB.hashListpack,
  RDB.setListpack,
  RDB.sortedSetListpack,
  RDB.intset,
]

const STREAMS: readonly number[] = [
  RDB.stream,
  RDB.streamWithCounters,
  RDB.streamWithActiveTimes,
  RDB.streamWithProducers,
  RDB.streamWithNacks,
]

/**
 * Writes an entry without expiry to `out`, which must be empty. Throws RdbError, with the fault 'foreign' for an
 * unsupported RDB type. `isForDigest` omits details that can differ between equal streams. For an unsupported module
 * type, skips the value and returns a description of it.
 */
export function readValue(
  input: RdbReader,
  type: number,
  version: number,
  out: ByteWriter,
  isForDigest = false,
): string | undefined {
  const isKnown =
    type < RDB.valkeyExpiringHash || version >= VALKEY_VERSION === (type === RDB.valkeyExpiringHash)
  const spec = COLLECTIONS[type]
  if (isKnown && spec !== undefined) readCollection(input, spec, out)
  else if (isKnown && STREAMS.includes(type)) readStream(input, type, out, isForDigest)
  else if (type === RDB.module) return readModule(input, out)
  else if (type === RDB.string) {
    begin(out, TYPE_STRING, 0)
    copyString(input, out)
  } else throw unsupportedTypeError(type, version)
  return undefined
}

function unsupportedTypeError(type: number, version: number): RdbError {
  const names = version >= VALKEY_VERSION ? UNSUPPORTED_VALKEY_TYPES : UNSUPPORTED_REDIS_TYPES
  return new RdbError(
    'foreign',
    `the mesh does not support ${names[type] ?? `values of the RDB type ${type}`}`,
  )
}

/** Skips a value of a common type without decoding its strings. Returns false if the type requires `readValue`. */
export function skipValue(input: RdbReader, type: number): boolean {
  if (SINGLE_STRINGS.includes(type)) input.skipString()
  else if (type === RDB.set || type === RDB.listOfListpacks) {
    for (let left = input.length(); left > 0; left--) {
      if (type === RDB.listOfListpacks) input.length()
      input.skipString()
    }
  } else return false
  return true
}

function begin(out: ByteWriter, type: number, form: number | undefined): void {
  out.u8(type)
  out.f64(0)
  if (form !== undefined) out.u8(form)
}

function readCollection(input: RdbReader, [type, form, elements]: CollectionSpec, out: ByteWriter): void {
  begin(out, type, form)
  const countAt = out.length
  out.u32(0)
  const count = elements(input, out)
  if (type !== TYPE_LIST) input.assertFits(out.length + count * ELEMENT_BYTES)
  out.view.setUint32(countAt, count, true)
}

function counted(copy: (input: RdbReader, out: ByteWriter) => void): Elements {
  return (input, out) => {
    const count = input.length()
    for (let i = 0; i < count; i++) copy(input, out)
    return count
  }
}

function packed(format: PackedFormat, copy: (reader: PackedReader, out: ByteWriter) => void): Elements {
  return (input, out) => {
    input.string()
    const reader = new PackedReader(format, input.text, input.start, input.stop)
    let count = 0
    for (; reader.next(); count++) {
      copy(reader, out)
      input.assertFits(out.length)
    }
    return count
  }
}

function nodes(elements: Elements): Elements {
  return (input, out) => {
    let count = 0
    for (let left = input.length(); left > 0; left--) count += elements(input, out)
    return count
  }
}

/** A large list element is stored in its own plain quicklist node. */
function plainOr(elements: Elements): Elements {
  return (input, out) => {
    if (input.length() !== PLAIN_NODE) return elements(input, out)
    copyString(input, out)
    return 1
  }
}

/** A score or expiry follows its element in RDB, but precedes it in our encoding. */
function numbered<From>(
  copy: (from: From, out: ByteWriter) => void,
  read: (from: From) => number,
): (from: From, out: ByteWriter) => void {
  return (from, out) => {
    const at = out.length
    out.f64(0)
    copy(from, out)
    out.view.setFloat64(at, read(from), true)
  }
}

function copyString(input: RdbReader, out: ByteWriter): void {
  input.string()
  input.assertFits(out.length + input.stop - input.start)
  out.sized(input.text, input.start, input.stop)
}

function copyStrings(input: RdbReader, out: ByteWriter): void {
  copyString(input, out)
  copyString(input, out)
}

function copyElement(reader: PackedReader, out: ByteWriter): void {
  reader.writeSized(out)
}

function copyElements(reader: PackedReader, out: ByteWriter): void {
  reader.writeSized(out)
  reader.expect().writeSized(out)
}

function readScore(input: RdbReader): number {
  return input.bytes.readDoubleLE(input.take(8))
}

function readTextScore(input: RdbReader): number {
  const length = input.u8()
  return SPECIAL_SCORES[length] ?? scoreOf(input.bytes, input.take(length), input.position)
}

function nextScore(reader: PackedReader): number {
  return reader.expect().integer === undefined
    ? scoreOf(reader.bytes, reader.start, reader.stop)
    : reader.number
}

function scoreOf(bytes: Buffer, start: number, end: number): number {
  if (end === start || end - start > 255) corrupt('a score')
  return Number(bytes.toString('latin1', start, end).replace('inf', 'Infinity'))
}

/** Valkey writes -1 for a field without expiry. */
function readFieldExpiry(input: RdbReader): number {
  const expiryMs = input.timeMs()
  return expiryMs === -1 ? 0 : Math.max(1, expiryMs)
}

/** The format is the earliest expiry, then each field preceded by its delta from that plus one (0 for no expiry). */
function readExpiringFields(input: RdbReader, out: ByteWriter): number {
  const firstMs = input.timeMs()
  return counted(() => {
    const delta = input.length()
    out.f64(delta === 0 ? 0 : Math.max(1, firstMs + delta - 1))
    copyStrings(input, out)
  })(input, out)
}

function readExpiringListpack(input: RdbReader, out: ByteWriter): number {
  input.timeMs()
  return packed('listpack', numbered(copyElements, nextExpiry))(input, out)
}

function nextExpiry(reader: PackedReader): number {
  return reader.expect().number
}

function readModule(input: RdbReader, out: ByteWriter): string | undefined {
  const id = input.bigLength()
  // Encoding 2 has additional items after the text.
  const isJson = id === JSON_MODULE_ID || id === JSON_MODULE_ID - 1n
  if (isJson) {
    if (input.length() !== MODULE_ITEM.string) corrupt('a JSON document')
    begin(out, TYPE_JSON, undefined)
    copyString(input, out)
  }
  skipModuleItems(input)
  return isJson ? undefined : `of the module type ${moduleNameOf(id)}`
}

export function skipModuleItems(input: RdbReader): void {
  for (let item = input.length(); item !== MODULE_ITEM.end; item = input.length()) {
    if (item === MODULE_ITEM.signed || item === MODULE_ITEM.unsigned) input.length()
    else if (item === MODULE_ITEM.float || item === MODULE_ITEM.double)
      input.take(item === MODULE_ITEM.float ? 4 : 8)
    else if (item === MODULE_ITEM.string) input.string()
    else corrupt('the value of a module')
  }
}
