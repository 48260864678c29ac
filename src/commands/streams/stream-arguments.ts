/**
 * Stream arguments [Rule]: reads ids, ranges of ids, counters and names as Redis does. Functions that take the call reply
 * with the error themselves, and then return false.
 */
import type { Args } from '../../../resp/index.ts'
import { NAME_BYTES_MAX } from '../../store/streams/consumer-group.ts'
import {
  HIGH_MAX,
  HIGHEST_ID,
  LOW_DIGITS,
  LOW_OF_MAX,
  LOWEST_ID,
  type StreamId,
} from '../../store/streams/stream-id.ts'
import { readBigInteger } from '../arguments.ts'
import { type Call, refuse } from '../call.ts'

export const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument'
const ID_BYTES_MAX = 127
const DIGITS_MAX = 20
const DASH = 45
const STAR = 42
const PARENTHESIS = 40

/** What an id says about its sequence: `5-1`, `5` or `5-*`. In the last two forms the sequence is read as 0. */
export type IdForm = 'whole' | 'ms' | 'star' | 'invalid'

/** The number that `parseNumber` read last. */
const parsed = { high: 0, low: 0 }

/** Reads argument i without its first `skipped` bytes. */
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

/** Checks that all arguments from `from` on are ids, before the first of them changes anything. */
export function checkIds(call: Call, from: number, scratch: StreamId): boolean {
  for (let i = from; i < call.args.count; i++) if (!readId(call, i, scratch)) return false
  return true
}

/** Is argument i `-` or `+`, the lowest or the highest id? */
export function isExtreme(args: Args, i: number, into: StreamId): boolean {
  if (args.is(i, '-')) into.copy(LOWEST_ID)
  else if (args.is(i, '+')) into.copy(HIGHEST_ID)
  else return false
  return true
}

/** Reads one side of a range as the outermost id that belongs to the range. `(` before an id excludes it. */
export function readBound(call: Call, i: number, side: 'start' | 'end', into: StreamId): boolean {
  const { args } = call
  if (isExtreme(args, i, into)) return true
  const isExcluded = args.length(i) > 1 && args.bytes[args.starts[i]!] === PARENTHESIS
  const form = parseId(args, i, into, isExcluded ? 1 : 0)
  if (form === 'invalid' || form === 'star') return refuse(call, INVALID_ID)
  if (form === 'ms' && side === 'end') into.set(into.msHigh, into.msLow, HIGH_MAX, LOW_OF_MAX)
  if (!isExcluded || (side === 'start' ? into.increment() : into.decrement())) return true
  return refuse(call, `ERR invalid ${side} ID for the interval`)
}

/** A counter that a client sets; NaN if it is no integer. Counters stop where doubles are no longer exact. */
export function counterAt(call: Call, i: number): number {
  return Math.min(call.integer(i), Number.MAX_SAFE_INTEGER)
}

/** The name of a group or consumer. A name that is too long is cut, but stays too long to match any. */
export function nameAt({ bytes, ends, starts }: Args, i: number): string {
  return bytes.toString('latin1', starts[i]!, Math.min(ends[i]!, starts[i]! + NAME_BYTES_MAX + 1))
}

/** May a group or consumer of this name be created? */
export function checkName(call: Call, i: number): boolean {
  if (call.args.length(i) <= NAME_BYTES_MAX) return true
  return refuse(call, `ERR the name of a group or consumer must not be longer than ${NAME_BYTES_MAX} bytes`)
}

/** Argument i as errors quote it: up to its first zero byte. */
export function quoted(args: Args, i: number): string {
  return `'${nameAt(args, i).split('\0', 1)[0]}'`
}
