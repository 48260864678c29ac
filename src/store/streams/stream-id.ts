/**
 * A stream ID: `milliseconds-sequence`, two unsigned 64-bit integers. A double holds only 53 bits and a BigInt
 * allocates, so each is stored as `high * 10^15 + low`. Both parts are exact and map directly to decimal digits, and
 * `high` is 0 in typical IDs. IDs are mutable so that commands can reuse them.
 */
import { decimalWidth, writeDecimal } from '../../../resp/index.ts'

export const LOW_DIGITS = 15
const LOW_LIMIT = 1e15
/** The parts of 2^64 - 1. */
export const HIGH_MAX = 18446
export const LOW_OF_MAX = 744073709551615
export const ID_TEXT_BYTES_MAX = 41

export class StreamId {
  msHigh = 0
  msLow = 0
  sequenceHigh = 0
  sequenceLow = 0

  set(msHigh: number, msLow: number, sequenceHigh: number, sequenceLow: number): this {
    this.msHigh = msHigh
    this.msLow = msLow
    this.sequenceHigh = sequenceHigh
    this.sequenceLow = sequenceLow
    return this
  }

  copy(other: StreamId): this {
    this.msHigh = other.msHigh
    this.msLow = other.msLow
    this.sequenceHigh = other.sequenceHigh
    this.sequenceLow = other.sequenceLow
    return this
  }

  /** -1, 0 or 1: this id is lower than the other one, equal, or higher. */
  compare(other: StreamId): number {
    if (this.msHigh !== other.msHigh) return this.msHigh < other.msHigh ? -1 : 1
    if (this.msLow !== other.msLow) return this.msLow < other.msLow ? -1 : 1
    if (this.sequenceHigh !== other.sequenceHigh) return this.sequenceHigh < other.sequenceHigh ? -1 : 1
    if (this.sequenceLow !== other.sequenceLow) return this.sequenceLow < other.sequenceLow ? -1 : 1
    return 0
  }

  hasSameMs(other: StreamId): boolean {
    return this.msLow === other.msLow && this.msHigh === other.msHigh
  }

  get isZero(): boolean {
    return this.compare(LOWEST_ID) === 0
  }

  get isHighest(): boolean {
    return this.msHigh === HIGH_MAX && this.compare(HIGHEST_ID) === 0
  }

  /** True if both numbers fit in 64 bits. Used to validate IDs from clients and peers. */
  get isValid(): boolean {
    return isUint64(this.msHigh, this.msLow) && isUint64(this.sequenceHigh, this.sequenceLow)
  }

  /** Advances to the next ID. Returns false on overflow. */
  increment(): boolean {
    if (this.sequenceHigh !== HIGH_MAX || this.sequenceLow !== LOW_OF_MAX) this.sequenceLow++
    else if (this.isHighest) return false
    else this.set(this.msHigh, this.msLow + 1, 0, 0)
    if (this.sequenceLow === LOW_LIMIT) this.set(this.msHigh, this.msLow, this.sequenceHigh + 1, 0)
    if (this.msLow === LOW_LIMIT) this.set(this.msHigh + 1, 0, 0, 0)
    return true
  }

  /** Steps back to the previous ID. Returns false on underflow. */
  decrement(): boolean {
    if (this.sequenceLow > 0) this.sequenceLow--
    else if (this.sequenceHigh > 0) this.set(this.msHigh, this.msLow, this.sequenceHigh - 1, LOW_LIMIT - 1)
    else if (this.msLow > 0) this.set(this.msHigh, this.msLow - 1, HIGH_MAX, LOW_OF_MAX)
    else if (this.msHigh > 0) this.set(this.msHigh - 1, LOW_LIMIT - 1, HIGH_MAX, LOW_OF_MAX)
    else return false
    return true
  }

  /** Writes the milliseconds and the dash at the start of `bytes`; returns where they end. */
  printMs(bytes: Uint8Array): number {
    const end = print(bytes, 0, this.msHigh, this.msLow)
    bytes[end] = 45
    return end + 1
  }

  printSequence(bytes: Uint8Array, at: number): number {
    if (this.sequenceHigh !== 0 || this.sequenceLow >= 10_000)
      return print(bytes, at, this.sequenceHigh, this.sequenceLow)
    // Nearly all sequences are small, and integer arithmetic is much faster.
    let rest = this.sequenceLow | 0
    const end = at + (rest < 10 ? 1 : rest < 100 ? 2 : rest < 1000 ? 3 : 4)
    for (let i = end - 1; i >= at; i--, rest = (rest / 10) | 0) bytes[i] = 48 + (rest % 10)
    return end
  }

  toString(): string {
    const bytes = Buffer.allocUnsafe(ID_TEXT_BYTES_MAX)
    return bytes.toString('latin1', 0, this.printSequence(bytes, this.printMs(bytes)))
  }
}

export const LOWEST_ID: Readonly<StreamId> = new StreamId()
export const HIGHEST_ID: Readonly<StreamId> = new StreamId().set(HIGH_MAX, LOW_OF_MAX, HIGH_MAX, LOW_OF_MAX)

function isUint64(high: number, low: number): boolean {
  if (!Number.isInteger(low) || low < 0 || low >= LOW_LIMIT) return false
  return high < HIGH_MAX || (high === HIGH_MAX && low <= LOW_OF_MAX)
}

function print(bytes: Uint8Array, at: number, high: number, low: number): number {
  const end = high === 0 ? at + decimalWidth(low) : at + decimalWidth(high) + LOW_DIGITS
  if (high !== 0) {
    bytes.fill(48, at, end)
    writeDecimal(bytes, end - LOW_DIGITS, high)
  }
  writeDecimal(bytes, end, low)
  return end
}
