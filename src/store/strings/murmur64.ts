/**
 * MurmurHash64A [Rule], with which Redis chooses the register of a HyperLogLog. In halves of 32 bits: a BigInt is allocated, and the
 * compiler of Node.js 20 crashes on this loop with BigInt.asUintN.
 */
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
  let low = Math.imul(end - start, M_LOW) ^ seed
  let at = start
  for (; at + 8 <= end; at += 8) {
    let wordLow = wholeWordAt(bytes, at)
    let wordHigh = highOfProduct(wholeWordAt(bytes, at + 4), wordLow)
    wordLow = Math.imul(wordLow, M_LOW) ^ (wordHigh >>> SHIFT)
    wordHigh = highOfProduct(wordHigh, wordLow)
    low ^= Math.imul(wordLow, M_LOW)
    high = highOfProduct(high ^ wordHigh, low)
    low = Math.imul(low, M_LOW)
  }
  if (at < end) {
    low ^= wordAt(bytes, at, Math.min(at + 4, end))
    high = highOfProduct(high ^ wordAt(bytes, at + 4, end), low)
    low = Math.imul(low, M_LOW)
  }
  low ^= high >>> SHIFT
  high = highOfProduct(high, low)
  into[0] = Math.imul(low, M_LOW) ^ (high >>> SHIFT)
  into[1] = high
}

function wholeWordAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

function wordAt(bytes: Uint8Array, start: number, end: number): number {
  let word = 0
  for (let at = end - 1; at >= start; at--) word = (word << 8) | bytes[at]!
  return word
}

/** The high half of the number times M, modulo 2^64. */
function highOfProduct(high: number, low: number): number {
  // The product of the low halves is not exact as a double. But without its exact low half it is close to a multiple of 2^32.
  const carry = ((low >>> 0) * M_LOW - (Math.imul(low, M_LOW) >>> 0)) / 4294967296 + 0.5
  return ((carry | 0) + Math.imul(high, M_LOW) + Math.imul(low, M_HIGH)) | 0
}
