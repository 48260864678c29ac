/**
 * A signed 64-bit integer stored as two 32-bit halves, exact beyond the safe integer range without allocating a BigInt.
 * Used to parse, compare, add and format intset members and counters.
 *
 * Accepts exactly what Redis's string2ll accepts: no plus sign, spaces, leading zeros or negative zero.
 */
import { decimalWidth, writeDecimal } from '../../../resp/index.ts'

const TWO_POW_32 = 2 ** 32
/** Text is converted in two parts that doubles hold exactly: the billions, and the last nine digits. */
const BILLION = 1e9
const UNIT_DIGITS = 9
/** Characters of the longest int64, -9223372036854775808. */
export const INTEGER64_TEXT_MAX = 20

export class Integer64 {
  /** Signed upper half. */
  high = 0
  /** Unsigned lower half. */
  low = 0

  set(value: number | bigint): void {
    this.high = typeof value === 'bigint' ? Number(value >> 32n) : Math.floor(value / TWO_POW_32) | 0
    this.low = typeof value === 'bigint' ? Number(BigInt.asUintN(32, value)) : value >>> 0
  }

  /** Parses decimal text. Returns false, leaving the value unspecified, if it is not a valid int64. */
  parse(bytes: Uint8Array, start: number, end: number): boolean {
    if (end - start > INTEGER64_TEXT_MAX || start === end) return false
    const isNegative = bytes[start] === 45
    let at = isNegative ? start + 1 : start
    if (at === end || end - at > 19) return false
    const first = bytes[at]!
    if (first === 48) {
      this.high = this.low = 0
      return end - start === 1
    }
    let billions = 0
    let units = 0
    for (; at < end; at++) {
      const digit = bytes[at]! - 48
      if (digit < 0 || digit > 9) return false
      if (end - at > UNIT_DIGITS) billions = billions * 10 + digit
      else units = units * 10 + digit
    }
    const low = (Math.imul(billions, BILLION) + units) >>> 0
    // The double is off by far less than 2^31, so rounding gives the exact upper half.
    const high = Math.floor((billions * BILLION + units - low) / TWO_POW_32 + 0.5)
    if (high >= 2 ** 31 && !(isNegative && high === 2 ** 31 && low === 0)) return false
    this.high = high | 0
    this.low = low
    if (isNegative) this.#negate()
    return true
  }

  /** Writes decimal text at `at` and returns the end offset. Needs up to INTEGER64_TEXT_MAX bytes. */
  format(into: Uint8Array, at: number): number {
    let high = this.high
    let low = this.low
    if (high < 0) {
      into[at++] = 45
      low = low === 0 ? 0 : TWO_POW_32 - low
      high = (~high + (low === 0 ? 1 : 0)) >>> 0
    }
    // The rounded quotient is exact or one too high, which the exact remainder then shows.
    let billions = Math.round((high * TWO_POW_32 + low) / BILLION)
    let units = (low - Math.imul(billions, BILLION)) | 0
    if (units < 0) {
      billions--
      units += BILLION
    }
    const end = at + (billions === 0 ? decimalWidth(units) : decimalWidth(billions) + UNIT_DIGITS)
    if (billions === 0) writeDecimal(into, end, units)
    else {
      // The added billion pads the units with zeros, and its own digit is then overwritten.
      writeDecimal(into, end, BILLION + units)
      writeDecimal(into, end - UNIT_DIGITS, billions)
    }
    return end
  }

  /** Negative, zero or positive if this value is below, equal to or above the other. */
  compare(other: Integer64): number {
    return this.high !== other.high ? this.high - other.high : this.low - other.low
  }

  /** Adds `other`. On overflow, returns false and leaves the value unchanged. */
  add(other: Integer64): boolean {
    const low = this.low + other.low
    const high = this.high + other.high + (low >= TWO_POW_32 ? 1 : 0)
    if (high < -(2 ** 31) || high >= 2 ** 31) return false
    this.high = high
    this.low = low >= TWO_POW_32 ? low - TWO_POW_32 : low
    return true
  }

  /** Bytes that the value takes in an integer set: 2, 4 or 8. */
  get width(): number {
    const small = this.low | 0
    if (this.high !== small >> 31) return 8
    return small >= -32768 && small <= 32767 ? 2 : 4
  }

  get isSafe(): boolean {
    return this.high >= -(2 ** 21) && this.high < 2 ** 21
  }

  /** The value as a number: exact when `isSafe`. */
  get number(): number {
    return this.high * TWO_POW_32 + this.low
  }

  get bigInteger(): bigint {
    return this.isSafe ? BigInt(this.number) : (BigInt(this.high) << 32n) + BigInt(this.low)
  }

  #negate(): void {
    this.low = this.low === 0 ? 0 : TWO_POW_32 - this.low
    this.high = (~this.high + (this.low === 0 ? 1 : 0)) | 0
  }
}
