/**
 * Parses stream ids, id ranges, counters and names as Redis does. Validators that take a `Call` write the error reply
 * themselves and return false.
 */
import type { Args } from '../../../../resp/index.ts'
import { NAME_BYTES_MAX } from '../../../store/streams/consumer-group.ts'
import {
  HIGH_MAX,
  HIGHEST_ID,
  LOW_DIGITS,
  LOW_OF_MAX,
  LOWEST_ID,
  type StreamId,
} from '../../../store/streams/stream-id.ts'
import { readBigInteger } from '../arguments.ts'
import { type Call, refuse } from '../call.ts'
import { printable } from '../printable.ts'

export const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument'
const ID_BYTES_MAX = 127
const DIGITS_MAX = 20
const DASH = 45
const STAR = 42
const PARENTHESIS = 40

/** The syntax of an id: `5-1` (whole), `5` (ms) or `5-*` (star). In the last two, the sequence is parsed as 0. */
export type IdForm = 'whole' | 'ms' | 'star' | 'invalid'

/** Out parameter of `parseNumber`. */
const parsed = { high: 0, low: 0 }

/** Parses argument i as an id, ignoring its first `skipped` bytes. */
export function parseId(args: Args, i: number, into: StreamId, skipped = 0): IdForm {
  const { bytes } = args
  const start = args.starts[i]! + skipped
  const limit = args.ends[i]!
  if (limit - start > ID_BYTES_MAX) return 'invalid'
  // Redis reads a C string, which ends at a zero byte.
  let dash = start
  while (dash < limit && bytes[dash] !== DASH && bytes[dash] !== 0) dash++
  let end = dash
  while (end < limit && bytes[end] !== 0) end++
  if (!parseNumber(bytes, start, dash)) return 'invalid'
  into.set(parsed.high, parsed.low, 0, 0)
  let form: IdForm = 'whole'
  if (dash === end) form = 'ms'
  else if (end === dash + 2 && bytes[dash + 1] === STAR) form = 'star'
  else if (parseNumber(bytes, dash + 1, end)) into.set(into.msHigh, into.msLow, parsed.high, parsed.low)
  else return 'invalid'
  return into.isValid ? form : 'invalid'
}

function parseNumber(bytes: Buffer, start: number, end: number): boolean {
  let high = 0
  let low = 0
  for (let at = start; at < end; at++) {
    const digit = bytes[at]! - 48
    if (digit < 0 || digit > 9 || end - at > DIGITS_MAX) return parseUnusualNumber(bytes, start, end)
    if (end - at > LOW_DIGITS) high = high * 10 + digit
    else low = low * 10 + digit
  }
  parsed.high = high
  parsed.low = low
  return start < end
}

/** Redis refuses a plain negative integer, and leaves the rest to strtoull, which accepts spaces and signs. */
function parseUnusualNumber(bytes: Buffer, start: number, end: number): boolean {
  const parts = /^[ \t-\r]*([+-]?)(\d+)$/.exec(bytes.toString('latin1', start, end))
  if (parts === null || readBigInteger(bytes, start, end) !== undefined) return false
  const size = BigInt(parts[2]!)
  const value = BigInt.asUintN(64, parts[1] === '-' ? -size : size)
  parsed.high = Number(value / 10n ** BigInt(LOW_DIGITS)) | 0
  parsed.low = Number(value % 10n ** BigInt(LOW_DIGITS))
  return size < 2n ** 64n
}

export function isId(args: Args, i: number, into: StreamId): boolean {
  const form = parseId(args, i, into)
  return form === 'whole' || form === 'ms'
}

export function readId(call: Call, i: number, into: StreamId): boolean {
  return isId(call.args, i, into) || refuse(call, INVALID_ID)
}

/** Validates all arguments starting at `from` as ids, so that a command can fail before changing anything. */
export function checkIds(call: Call, from: number, scratch: StreamId): boolean {
  for (let i = from; i < call.args.count; i++) if (!readId(call, i, scratch)) return false
  return true
}

/** If argument i is `-` or `+`, stores the lowest or highest id in `into` and returns true. */
export function parseMinOrMaxId(args: Args, i: number, into: StreamId): boolean {
  if (args.is(i, '-')) into.copy(LOWEST_ID)
  else if (args.is(i, '+')) into.copy(HIGHEST_ID)
  else return false
  return true
}

/** Parses a range bound into an inclusive id. A `(` prefix makes the given id exclusive. */
export function readBound(call: Call, i: number, side: 'start' | 'end', into: StreamId): boolean {
  const { args } = call
  if (parseMinOrMaxId(args, i, into)) return true
  const isExcluded = args.length(i) > 1 && args.bytes[args.starts[i]!] === PARENTHESIS
  const form = parseId(args, i, into, isExcluded ? 1 : 0)
  if (form === 'invalid' || form === 'star') return refuse(call, INVALID_ID)
  if (form === 'ms' && side === 'end') into.set(into.msHigh, into.msLow, HIGH_MAX, LOW_OF_MAX)
  if (!isExcluded || (side === 'start' ? into.increment() : into.decrement())) return true
  return refuse(call, `ERR invalid ${side} ID for the interval`)
}

/** Parses a client-supplied counter, clamped to MAX_SAFE_INTEGER. Returns NaN if it is not an integer. */
export function counterAt(call: Call, i: number): number {
  return Math.min(call.integer(i), Number.MAX_SAFE_INTEGER)
}

/** Reads a group or consumer name. An overlong name is truncated to one byte over the limit, so it matches nothing. */
export function nameAt({ bytes, ends, starts }: Args, i: number): string {
  return bytes.toString('latin1', starts[i]!, Math.min(ends[i]!, starts[i]! + NAME_BYTES_MAX + 1))
}

/** Checks the length of a new group or consumer name. */
export function checkName(call: Call, i: number): boolean {
  if (call.args.length(i) <= NAME_BYTES_MAX) return true
  return refuse(call, `ERR the name of a group or consumer must not be longer than ${NAME_BYTES_MAX} bytes`)
}

/** Quotes argument i for an error message, truncated at the first NUL byte. */
export function quoted(args: Args, i: number): string {
  return `'${printable(args, i, NAME_BYTES_MAX + 1)}'`
}
