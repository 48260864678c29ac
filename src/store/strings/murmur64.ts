/**
 * MurmurHash64A, which Redis uses to select HyperLogLog registers. Computed in 32-bit halves, because BigInt allocates.
 */
import { wordAt } from '../../../resp/index.ts'

/** The short name keeps `highOfProduct` small enough that V8 always inlines it. */
const { imul } = Math
const M_HIGH = 0xc6a4a793 | 0
const M_LOW = 0x5bd1e995
/** A shift by 47 bits leaves only bits of the high half. */
const SHIFT = 47 - 32

/** Writes the low and the high half to `into`. */
export function murmur64(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed: number,
  into: Int32Array,
): void {
  let high = highOfProduct(0, end - start)
  let low = imul(end - start, M_LOW) ^ seed
  let at = start
  for (; at + 8 <= end; at += 8) {
    let wordLow = wordAt(bytes, at)
    let wordHigh = highOfProduct(wordAt(bytes, at + 4), wordLow)
    wordLow = imul(wordLow, M_LOW) ^ (wordHigh >>> SHIFT)
    wordHigh = highOfProduct(wordHigh, wordLow)
    low ^= imul(wordLow, M_LOW)
    high = highOfProduct(high ^ wordHigh, low)
    low = imul(low, M_LOW)
  }
  if (at < end) {
    low ^= partAt(bytes, at, Math.min(at + 4, end))
    high = highOfProduct(high ^ partAt(bytes, at + 4, end), low)
    low = imul(low, M_LOW)
  }
  low ^= high >>> SHIFT
  high = highOfProduct(high, low)
  into[0] = imul(low, M_LOW) ^ (high >>> SHIFT)
  into[1] = high
}

function partAt(bytes: Uint8Array, start: number, end: number): number {
  let word = 0
  for (let at = end - 1; at >= start; at--) word = (word << 8) | bytes[at]!
  return word
}

/**
 * Returns the high half of (high, low) * M, modulo 2^64. The float64 product of the low halves is off by at most 2^9.
 * After subtracting its exact low half, it is within that error of a multiple of 2^32, so rounding gives the exact
 * carry.
 */
function highOfProduct(high: number, low: number): number {
  const carry = ((low >>> 0) * M_LOW - (imul(low, M_LOW) >>> 0)) * 2 ** -32 + 0.5
  return ((carry | 0) + imul(high, M_LOW) + imul(low, M_HIGH)) | 0
}
