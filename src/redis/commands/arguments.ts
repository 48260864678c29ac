/**
 * Parses numeric arguments exactly as Redis does, without allocating strings on the common paths, and defines the
 * shared error messages. Invalid integers and floats parse as NaN.
 */
import { Integer64 } from '../../store/strings/integer64.ts'

export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range'
export const NOT_A_FLOAT = 'ERR value is not a valid float'
export const SYNTAX_ERROR = 'ERR syntax error'
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value'
export const NO_SUCH_KEY = 'ERR no such key'
export const OUT_OF_RANGE = 'ERR value is out of range'
export const MUST_BE_POSITIVE = 'ERR value is out of range, must be positive'
export const OUT_OF_MEMORY = "OOM command not allowed when used memory > 'maxmemory'."
export const INT64_MAX = 2n ** 63n - 1n
export const INT64_MIN = -(2n ** 63n)

export function arityError(commandName: string): string {
  return `ERR wrong number of arguments for '${commandName}' command`
}

const parsed = new Integer64()

/**
 * Parses a signed 64-bit integer like Redis' string2ll (no spaces, plus sign or leading zeros). Beyond 2^53 the result
 * is the nearest double, which is enough for ranges, counts and times. INCR uses readBigInteger.
 */
export function readInteger(bytes: Uint8Array, start: number, end: number): number {
  const length = end - start
  if (length === 0 || length > 20) return Number.NaN
  let at = start
  const isNegative = bytes[at] === 45
  if (isNegative) at++
  const first = bytes[at]!
  if (at === end || first < 48 || first > 57) return Number.NaN
  if (first === 48) return end - at === 1 && !isNegative ? 0 : Number.NaN
  let value = 0
  for (; at < end; at++) {
    const digit = bytes[at]! - 48
    if (digit < 0 || digit > 9) return Number.NaN
    value = value * 10 + digit
  }
  if (value > Number.MAX_SAFE_INTEGER) return readLongInteger(bytes, start, end)
  return isNegative ? -value : value
}

function readLongInteger(bytes: Uint8Array, start: number, end: number): number {
  return parsed.parse(bytes, start, end) ? parsed.number : Number.NaN
}

/** Parses an int64 without losing precision. Returns undefined if invalid or out of range. */
export function readBigInteger(bytes: Uint8Array, start: number, end: number): bigint | undefined {
  return parsed.parse(bytes, start, end) ? parsed.bigInteger : undefined
}

/** Powers of ten up to this one are exact doubles. */
const DECIMAL_DIGITS_EXACT = 22
const POWERS_OF_TEN: readonly number[] = Array.from({ length: DECIMAL_DIGITS_EXACT + 1 }, (_, i) =>
  Number(`1e${i}`),
)

/** Parses a double as Redis does with strtod: decimal, hex, inf or infinity (case-insensitive). Returns NaN if invalid. */
export function readFloat(bytes: Uint8Array, start: number, end: number): number {
  const length = end - start
  if (length === 0 || length > 512) return Number.NaN
  const plain = readPlainFloat(bytes, start, end)
  if (plain === plain) return plain
  const text = latin1(bytes, start, end)
  if (/^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text)) {
    const value = Number(text)
    // strtod reports overflow and underflow to zero (ERANGE) and Redis refuses both.
    const isUnderflow = value === 0 && /^[^e]*[1-9]/i.test(text)
    return Number.isFinite(value) && !isUnderflow ? value : Number.NaN
  }
  if (/^[+-]?inf(inity)?$/i.test(text))
    return text[0] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
  return readHexFloat(text)
}

/** Allocation-free fast path for short decimals, `-inf` and `+inf`. Returns NaN for anything else. */
export function readPlainFloat(bytes: Uint8Array, start: number, end: number): number {
  const isInf =
    end - start === 4 && bytes[start + 1] === 105 && bytes[start + 2] === 110 && bytes[start + 3] === 102
  if (isInf && bytes[start] === 45) return Number.NEGATIVE_INFINITY
  if (isInf && bytes[start] === 43) return Number.POSITIVE_INFINITY
  return end - start <= DECIMAL_DIGITS_EXACT ? readDecimal(bytes, start, end) : Number.NaN
}

/**
 * Reads decimals like `-12.50` and `1e-7`, or a time in microseconds. If the digits and the power of ten are both exact doubles, one
 * division rounds as strtod does. NaN for everything else.
 */
function readDecimal(bytes: Uint8Array, start: number, end: number): number {
  const isNegative = bytes[start] === 45
  let at = isNegative ? start + 1 : start
  let digits = 0
  let point = -1
  let mantissa = 0
  for (; at < end; at++) {
    const byte = bytes[at]!
    if (byte >= 48 && byte <= 57) {
      mantissa = mantissa * 10 + (byte - 48)
      digits++
    } else if (byte === 46 && point === -1) point = at
    else break
  }
  if (digits === 0 || mantissa > Number.MAX_SAFE_INTEGER) return Number.NaN
  let places = point === -1 ? 0 : at - point - 1
  if (at < end)
    places +=
      bytes[at] === 101 && bytes[at + 1] === 45 && end > at + 2 && bytes[at + 2] !== 45
        ? readInteger(bytes, at + 2, end)
        : Number.NaN
  if (!(places <= DECIMAL_DIGITS_EXACT)) return Number.NaN
  const value = mantissa / POWERS_OF_TEN[places]!
  return isNegative ? -value : value
}

function readHexFloat(text: string): number {
  const parts = /^([+-]?)0x([0-9a-f]*)\.?([0-9a-f]*)(?:p([+-]?\d+))?$/i.exec(text)
  if (parts === null || (parts[2] === '' && parts[3] === '')) return Number.NaN
  const digits = `${parts[2]}${parts[3]}`
  const exponent = Number(parts[4] ?? 0) - 4 * parts[3]!.length
  const value = Number(BigInt(`0x${digits}`)) * 2 ** exponent
  if (!Number.isFinite(value)) return Number.NaN
  return parts[1] === '-' ? -value : value
}

function latin1(bytes: Uint8Array, start: number, end: number): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1', start, end)
}

/** Resolves the first index of an inclusive range. A negative index counts from the end. */
export function rangeStart(index: number, length: number): number {
  return Math.max(index < 0 ? index + length : index, 0)
}

/** Resolves the last index of an inclusive range. The range is empty if the result is below its start. */
export function rangeStop(index: number, length: number): number {
  return Math.min(index < 0 ? index + length : index, length - 1)
}
