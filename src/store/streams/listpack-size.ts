/**
 * Computes the size that stream entries would have in a Redis listpack. Redis closes a node based on that size, and
 * approximate trimming removes whole nodes. Our encoding is smaller, but using the same accounting gives the same node
 * boundaries, so `MAXLEN ~` keeps the same entries as Redis.
 */
import { type Args, compareBytes } from '../../../resp/index.ts'
import { HIGH_MAX, LOW_OF_MAX, type StreamId } from './stream-id.ts'

/** The header and the end mark of a listpack, and the end mark of its master entry. */
const FRAME_BYTES = 9
const FLAGS_BYTES = 2
/** The digits of 2^63. */
const INT64_LIMIT = Buffer.from('9223372036854775808', 'latin1')

export function listpackIntegerBytes(value: number): number {
  if (value >= 0 && value < 128) return 2
  const size = value < 0 ? -value - 1 : value
  if (size < 2 ** 12) return 3
  if (size < 2 ** 15) return 4
  if (size < 2 ** 23) return 5
  return size < 2 ** 31 ? 6 : 10
}

/** Size of an empty node for the fields starting at argument `from`, excluding its two entry counters. */
export function listpackHeadBytes(args: Args, from: number): number {
  let bytes = FRAME_BYTES + listpackIntegerBytes((args.count - from) >> 1)
  for (let i = from; i < args.count; i += 2)
    bytes += listpackElementBytes(args.bytes, args.starts[i]!, args.ends[i]!)
  return bytes
}

/** Size of an entry, excluding its ID. `sharesFields` means it has the same field names as the node's first entry. */
export function listpackEntryBytes(args: Args, from: number, sharesFields: boolean): number {
  const pairs = (args.count - from) >> 1
  const step = sharesFields ? 2 : 1
  let bytes = FLAGS_BYTES
  if (sharesFields) bytes += listpackIntegerBytes(pairs + 3)
  else bytes += listpackIntegerBytes(pairs) + listpackIntegerBytes(2 * pairs + 4)
  for (let i = from + step - 1; i < args.count; i += step)
    bytes += listpackElementBytes(args.bytes, args.starts[i]!, args.ends[i]!)
  return bytes
}

export function listpackIdBytes(id: StreamId, first: StreamId): number {
  return (
    differenceBytes(id.msHigh - first.msHigh, id.msLow - first.msLow) +
    differenceBytes(id.sequenceHigh - first.sequenceHigh, id.sequenceLow - first.sequenceLow)
  )
}

/** A difference near 2^64 wraps around, and becomes small. */
function differenceBytes(high: number, low: number): number {
  if (high === 0) return listpackIntegerBytes(low)
  if (Math.abs(high) === HIGH_MAX) return listpackIntegerBytes(low - Math.sign(high) * (LOW_OF_MAX + 1))
  return listpackIntegerBytes(high * 1e15 + low)
}

export function listpackElementBytes(bytes: Buffer, start: number, end: number): number {
  const asInteger = integerElementBytes(bytes, start, end)
  if (asInteger !== 0) return asInteger
  const length = end - start
  const size = length + (length < 64 ? 1 : length < 4096 ? 2 : 5)
  return size + (size < 128 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5)
}

/** Returns 0 if the bytes are not the canonical text of a 64-bit integer. */
function integerElementBytes(bytes: Buffer, start: number, end: number): number {
  const isNegative = start < end && bytes[start] === 45
  const first = isNegative ? start + 1 : start
  const digits = end - first
  if (digits === 0 || digits > INT64_LIMIT.length || (bytes[first] === 48 && end - start > 1)) return 0
  let value = 0
  for (let at = first; at < end; at++) {
    const digit = bytes[at]! - 48
    if (digit < 0 || digit > 9) return 0
    value = value * 10 + digit
  }
  if (
    value > 9e18 &&
    compareBytes(INT64_LIMIT, 0, INT64_LIMIT.length, bytes, first, end) < (isNegative ? 0 : 1)
  )
    return 0
  return listpackIntegerBytes(isNegative ? -value : value)
}
