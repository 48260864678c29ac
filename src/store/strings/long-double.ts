/**
 * Emulates the x87 80-bit long double that Redis uses for INCRBYFLOAT and HINCRBYFLOAT, so results match digit for
 * digit. A number is `mantissa * 2^exponent` with a mantissa of at most 64 bits. Every operation is computed exactly in
 * BigInt and then rounded once, to nearest with ties to even.
 */
import { bitLength } from '../../../resp/index.ts'
export interface LongDouble {
  /** Signed. There is no negative zero, which Redis never prints. */
  readonly mantissa: bigint
  /** Infinity for the infinities. */
  readonly exponent: number
}

export const LONG_DOUBLE_ZERO: LongDouble = { mantissa: 0n, exponent: 0 }

/** Redis accepts at most 5 KiB of input. */
const TEXT_BYTES_MAX = 5 * 1024 - 1
const MANTISSA_BITS = 64
/** Exponent of the lowest bit of the smallest subnormal, and the first exponent beyond the largest number. */
const EXPONENT_MIN = -16445
const EXPONENT_END = 16384
export const LONG_DOUBLE_MAX: LongDouble = {
  mantissa: 2n ** BigInt(MANTISSA_BITS) - 1n,
  exponent: EXPONENT_END - MANTISSA_BITS,
}
/** Decimal orders of magnitude beyond which every number is infinite or zero. */
const DECIMAL_ORDER_MAX = 4934
const DECIMAL_ORDER_MIN = -4970
/** Given the input length limit, a hexadecimal float with a larger exponent is out of range regardless of its digits. */
const BINARY_EXPONENT_MAX = 16384 + 4 * TEXT_BYTES_MAX + 16445
const FRACTION_DIGITS = 17
const FRACTION_SCALE = 10n ** BigInt(FRACTION_DIGITS)
/** Covers the fractions of all stored values. */
const POWERS_OF_TEN = Array.from({ length: FRACTION_DIGITS + 1 }, (_, power) => 10n ** BigInt(power))

const DECIMAL = /^([+-]?)(\d*)\.?(\d*)(?:e([+-]?\d+))?$/i
const HEXADECIMAL = /^([+-]?)0x([0-9a-f]*)\.?([0-9a-f]*)(?:p([+-]?\d+))?$/i
const INFINITE = /^([+-]?)inf(?:inity)?$/i

/** The result of strtold; undefined where Redis replies "not a valid float" (overflow and underflow too). */
export function readLongDouble(bytes: Buffer, start: number, end: number): LongDouble | undefined {
  if (end === start || end - start > TEXT_BYTES_MAX) return undefined
  const text = bytes.toString('latin1', start, end)
  const decimal = DECIMAL.exec(text)
  if (decimal !== null) return fromDecimal(decimal[1]!, decimal[2]!, decimal[3]!, Number(decimal[4] ?? 0))
  const hexadecimal = HEXADECIMAL.exec(text)
  if (hexadecimal !== null) {
    return fromHexadecimal(hexadecimal[1]!, hexadecimal[2]!, hexadecimal[3]!, Number(hexadecimal[4] ?? 0))
  }
  const infinite = INFINITE.exec(text)
  return infinite === null ? undefined : infinity(infinite[1] === '-')
}

export function isFiniteLongDouble(x: LongDouble): boolean {
  return x.exponent !== Number.POSITIVE_INFINITY
}

/** The rounded sum, or undefined if it is infinite or not a number. */
export function addLongDoubles(a: LongDouble, b: LongDouble): LongDouble | undefined {
  if (!isFiniteLongDouble(a) || !isFiniteLongDouble(b)) return undefined
  const exponent = Math.min(a.exponent, b.exponent)
  const rounded = round(mantissaAt(a, exponent) + mantissaAt(b, exponent), exponent, false)
  return isFiniteLongDouble(rounded) ? rounded : undefined
}

export function negateLongDouble({ mantissa, exponent }: LongDouble): LongDouble {
  return { mantissa: -mantissa, exponent }
}

/** Negative, zero or positive if `a` is below, equal to or above `b`. */
export function compareLongDoubles(a: LongDouble, b: LongDouble): number {
  if (!isFiniteLongDouble(a) || !isFiniteLongDouble(b)) return signOfInfinity(a) - signOfInfinity(b)
  const exponent = Math.min(a.exponent, b.exponent)
  return Number(mantissaAt(a, exponent) - mantissaAt(b, exponent))
}

/** 0 for a finite number. */
function signOfInfinity(x: LongDouble): number {
  return isFiniteLongDouble(x) ? 0 : Number(x.mantissa)
}

/** The mantissa that gives the same finite number with an exponent that is not higher. */
function mantissaAt(x: LongDouble, exponent: number): bigint {
  return x.mantissa << BigInt(x.exponent - exponent)
}

/** Formats a finite number like "%.17Lf", without the zeros at the end. */
export function formatLongDouble(x: LongDouble): string {
  const isNegative = x.mantissa < 0n
  const size = isNegative ? -x.mantissa : x.mantissa
  const scaled = size * FRACTION_SCALE
  const parts = x.exponent >= 0 ? scaled << BigInt(x.exponent) : shiftRounded(scaled, -x.exponent, false)
  if (parts === 0n) return '0'
  const digits = parts.toString().padStart(FRACTION_DIGITS + 1, '0')
  const point = digits.length - FRACTION_DIGITS
  let end = digits.length
  while (end > point && digits[end - 1] === '0') end--
  const whole = digits.slice(0, point)
  const fraction = digits.slice(point, end)
  return (isNegative ? '-' : '') + (fraction === '' ? whole : `${whole}.${fraction}`)
}

function fromDecimal(sign: string, whole: string, fraction: string, power: number): LongDouble | undefined {
  if (whole === '' && fraction === '') return undefined
  const digits = (whole + fraction).replace(/^0+/, '')
  if (digits === '') return LONG_DOUBLE_ZERO
  const tens = power - fraction.length
  const order = digits.length + tens
  if (order > DECIMAL_ORDER_MAX || order < DECIMAL_ORDER_MIN) return undefined
  const integer = BigInt(sign === '-' ? `-${digits}` : digits)
  if (tens >= 0) return inRange(round(integer * powerOfTen(tens), 0, false))
  const divisor = powerOfTen(-tens)
  const shift = Math.max(0, bitLength(divisor) - bitLength(magnitude(integer)) + MANTISSA_BITS + 2)
  const dividend = integer << BigInt(shift)
  return inRange(round(dividend / divisor, -shift, dividend % divisor !== 0n))
}

function powerOfTen(power: number): bigint {
  return POWERS_OF_TEN[power] ?? 10n ** BigInt(power)
}

function fromHexadecimal(
  sign: string,
  whole: string,
  fraction: string,
  power: number,
): LongDouble | undefined {
  if (whole === '' && fraction === '') return undefined
  const integer = BigInt(`0x${whole}${fraction}`)
  if (integer === 0n) return LONG_DOUBLE_ZERO
  if (Math.abs(power) > BINARY_EXPONENT_MAX) return undefined
  return inRange(round(sign === '-' ? -integer : integer, power - 4 * fraction.length, false))
}

/** Rejects what strtold reports as out of range: infinity, or zero from digits that are not zero. */
function inRange(x: LongDouble): LongDouble | undefined {
  return isFiniteLongDouble(x) && x.mantissa !== 0n ? x : undefined
}

function infinity(isNegative: boolean): LongDouble {
  return { mantissa: isNegative ? -1n : 1n, exponent: Number.POSITIVE_INFINITY }
}

/** `isInexact`: the exact value is slightly larger in magnitude than `value`. */
function round(value: bigint, exponent: number, isInexact: boolean): LongDouble {
  const isNegative = value < 0n
  let size = magnitude(value)
  const surplus = Math.max(bitLength(size) - MANTISSA_BITS, EXPONENT_MIN - exponent)
  if (surplus > 0) {
    size = shiftRounded(size, surplus, isInexact)
    exponent += surplus
  }
  if (size === 0n) return LONG_DOUBLE_ZERO
  const mayOverflow = exponent + MANTISSA_BITS >= EXPONENT_END
  if (mayOverflow && bitLength(size) + exponent > EXPONENT_END) return infinity(isNegative)
  return { mantissa: isNegative ? -size : size, exponent }
}

/** Divides by 2^count, rounded to nearest, ties to even. */
function shiftRounded(size: bigint, count: number, isInexact: boolean): bigint {
  const shift = BigInt(count)
  const quotient = size >> shift
  const remainder = size - (quotient << shift)
  const half = 1n << (shift - 1n)
  const isUp = remainder > half || (remainder === half && (isInexact || (quotient & 1n) === 1n))
  return isUp ? quotient + 1n : quotient
}

function magnitude(value: bigint): bigint {
  return value < 0n ? -value : value
}
