/**
 * The string type, and helpers shared by string commands: in-place writes, growth and Redis encoding names. The bytes
 * follow the key in the cell, or are stored out of line if long. Integers are stored as decimal text, so GET on a
 * counter needs no conversion.
 */
import { copyBytes } from '../../../resp/index.ts'
import type { ByteWriter } from '../byte-writer.ts'
import type { ValueType } from '../collections/value-type.ts'
import { FLAG_RAW, TYPE_STRING } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'

/** Offsets into a string stay within int32, whatever proto-max-bulk-len says. */
export const STRING_BYTES_MAX = 2 ** 31 - 1

/** Set on strings that Redis never encodes as `int` even if they look like one: the results of INCRBYFLOAT. */
export const FLAG_TEXT = 1 << 3

/** The flags that a string may have, in its entry and in the output of `write`. */
export const STRING_FLAGS = FLAG_RAW | FLAG_TEXT
const EMBEDDED_BYTES_MAX = 44
const INTEGER_BYTES_MAX = 20
const INT64_MAX_DIGITS = '9223372036854775807'
const INT64_MIN_DIGITS = '9223372036854775808'
const MIB = 1 << 20

/** Copies bytes to `offset` in the value, which must already be long enough. */
export function writeString(
  space: Keyspace,
  ref: number,
  offset: number,
  bytes: Uint8Array,
  start: number,
  end: number,
): void {
  copyBytes(bytes, start, end, space.entries.valueBuffer(ref), space.entries.valueStart(ref) + offset)
}

/**
 * Zero-extends the value to at least `length` bytes, reserving spare capacity, and sets its encoding to `raw`. Returns
 * the entry's new ref.
 */
export function growString(space: Keyspace, ref: number, length: number): number {
  const entries = space.entries
  const oldLength = entries.valueLength(ref)
  if (length > oldLength) {
    const slack = length < MIB ? length >> 1 : length >> 3
    ref = space.resizeValue(ref, length, slack)
    const start = entries.valueStart(ref)
    entries.valueBuffer(ref).fill(0, start + oldLength, start + length)
  }
  entries.setFlags(ref, FLAG_RAW)
  return ref
}

/** True if the bytes are the canonical decimal text of an int64. */
function isInteger(bytes: Uint8Array, start: number, end: number): boolean {
  const isNegative = bytes[start] === 45
  const first = isNegative ? start + 1 : start
  const digits = end - first
  if (digits < 1 || digits > INT64_MAX_DIGITS.length) return false
  if (bytes[first] === 48) return digits === 1 && !isNegative
  for (let at = first; at < end; at++) if (bytes[at]! < 48 || bytes[at]! > 57) return false
  if (digits < INT64_MAX_DIGITS.length) return true
  const limit = isNegative ? INT64_MIN_DIGITS : INT64_MAX_DIGITS
  for (let i = 0; i < digits; i++) {
    const difference = bytes[first + i]! - limit.charCodeAt(i)
    if (difference !== 0) return difference < 0
  }
  return true
}

function encoding(space: Keyspace, ref: number): string {
  const entries = space.entries
  const flags = entries.flagsOf(ref)
  const length = entries.valueLength(ref)
  if ((flags & FLAG_RAW) !== 0 || length > EMBEDDED_BYTES_MAX) return 'raw'
  if ((flags & FLAG_TEXT) !== 0 || length > INTEGER_BYTES_MAX) return 'embstr'
  const start = entries.valueStart(ref)
  return isInteger(entries.valueBuffer(ref), start, start + length) ? 'int' : 'embstr'
}

/** u8 flags | u32 length | value bytes */
function write(space: Keyspace, ref: number, out: ByteWriter): void {
  const entries = space.entries
  const start = entries.valueStart(ref)
  out.u8(entries.flagsOf(ref) & STRING_FLAGS)
  out.sized(entries.valueBuffer(ref), start, start + entries.valueLength(ref))
}

const read: ValueType['read'] = (space, database, key, start, end, input) => {
  const flags = input.u8()
  input.sized()
  const length = input.stop - input.start
  if (input.isBroken || (flags & ~STRING_FLAGS) !== 0 || length > STRING_BYTES_MAX) return 0
  const ref = space.create(database, TYPE_STRING, key, start, end, length)
  writeString(space, ref, 0, input.bytes, input.start, input.stop)
  space.entries.setFlags(ref, flags)
  return ref
}

function length(space: Keyspace, ref: number): number {
  return space.entries.valueLength(ref)
}

export const stringValueType: ValueType = { type: TYPE_STRING, write, read, length, encoding }
