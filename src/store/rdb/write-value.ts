/**
 * Encodes an entry, uncompressed, as the oldest RDB type that can represent it. Redis 5 to 8 and Valkey read these
 * types. They have no common type for expiring hash fields, so that one depends on the target server.
 */
import type { ByteWriter } from '../byte-writer.ts'
import {
  TYPE_HASH,
  TYPE_JSON,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
  TYPE_STRING,
} from '../entry.ts'
import { writeEntry } from '../entry-codec.ts'
import type { Keyspace } from '../keyspace.ts'
import { streamOf } from '../streams/stream.ts'
import { type EncodedEntry, EntryElements } from './entry-elements.ts'
import { OLDEST_VERSION, writeFooter, writeLength, writeString, writeTime } from './rdb-bytes.ts'
import { writeStream } from './rdb-streams.ts'
import { JSON_MODULE_ID, MODULE_ITEM, RDB, VERSION_OF_TYPE } from './rdb-types.ts'

const TYPES: Readonly<Record<number, number>> = {
  [TYPE_STRING]: RDB.string,
  [TYPE_LIST]: RDB.list,
  [TYPE_SET]: RDB.set,
  [TYPE_SORTED_SET]: RDB.sortedSet,
  [TYPE_HASH]: RDB.hash,
  [TYPE_JSON]: RDB.module,
}

/** An RDB value is longer than its entry by at most a header, and two bytes for each element of 16 KiB or more. */
const HEADER_GROWTH_BYTES = 64
const GROWTH_SHARE = 2 / 16_384

/** The reply to DUMP. `out` must be empty. */
export function writePayload(space: Keyspace, ref: number, out: ByteWriter): void {
  writeTypeAndValue(space, ref, out)
  writeFooter(out, VERSION_OF_TYPE[out.bytes[0]!] ?? OLDEST_VERSION)
}

/** Appends an entry's RDB type and value. Converts in place, because a small node lacks the memory for a second copy. */
export function writeTypeAndValue(space: Keyspace, ref: number, out: ByteWriter): void {
  const entryBytes = space.entries.bytesOf(ref)
  // The gap keeps the output from overtaking the input.
  const gapBytes = HEADER_GROWTH_BYTES + Math.ceil(entryBytes * GROWTH_SHARE)
  out.reserve(gapBytes + entryBytes)
  if (space.entries.typeOf(ref) === TYPE_STREAM) return writeStream(streamOf(space, ref), out)
  const start = out.length
  out.length += gapBytes
  writeEntry(space, ref, out)
  const entry = { bytes: out.bytes, start: start + gapBytes, length: out.length }
  out.length = start
  writeValue(entry, out, false)
}

/** Writes the type and value of any entry except a stream. */
export function writeValue(from: EncodedEntry, out: ByteWriter, isForValkey: boolean): void {
  const elements = new EntryElements(from)
  const firstMs = elements.isExpiring ? firstExpiryOf(new EntryElements(from)) : 0
  const expiringType = isForValkey ? RDB.valkeyExpiringHash : RDB.expiringHash
  const type = firstMs === 0 ? TYPES[elements.type]! : expiringType
  out.u8(type)
  if (type === RDB.expiringHash) writeTime(out, firstMs)
  if (type === RDB.module) {
    writeLength(out, JSON_MODULE_ID)
    writeLength(out, MODULE_ITEM.string)
  } else if (type !== RDB.string) writeLength(out, elements.count)
  while (elements.next()) {
    const { bytes, number } = elements
    if (type === RDB.expiringHash) writeLength(out, number === 0 ? 0 : number - firstMs + 1)
    writeString(out, bytes, elements.start, elements.stop)
    if (elements.type === TYPE_HASH) writeString(out, bytes, elements.valueStart, elements.valueStop)
    if (type === RDB.sortedSet) out.f64(number)
    else if (type === RDB.valkeyExpiringHash) writeTime(out, number || -1)
  }
  if (type === RDB.module) writeLength(out, MODULE_ITEM.end)
}

function firstExpiryOf(fields: EntryElements): number {
  let firstMs = 0
  while (fields.next())
    if (fields.number !== 0 && (firstMs === 0 || fields.number < firstMs)) firstMs = fields.number
  return firstMs
}
