/**
 * Bit operations on strings (most significant bit first): counting, searching, and bitfields of any width and position.
 * Bit positions are relative to `base`, the offset of the first byte. They can exceed 32 bits, so they are divided
 * rather than shifted. Ranges are inclusive and must be within the string. Long ranges are read as 32-bit words.
 */
import { compareBytes } from '../../../resp/index.ts'

const WORD_RUN_BYTES_MIN = 64
const RUN_BYTES = 4096
const ZEROS_RUN = Buffer.alloc(RUN_BYTES)
const ONES_RUN = Buffer.alloc(RUN_BYTES, 0xff)

function byteOfBit(position: number): number {
  return Math.floor(position / 8)
}

/** Number of set bits from `first` to `last`. */
export function countBits(bytes: Buffer, base: number, first: number, last: number): number {
  const start = base + byteOfBit(first)
  const end = base + byteOfBit(last)
  const before = bytes[start]! & ~(0xff >>> (first % 8))
  const after = bytes[end]! & (0x7f >>> (last % 8))
  return countBytes(bytes, start, end + 1) - countWord(before) - countWord(after)
}

/** Position of the first bit from `first` to `last` that equals `bit`, or -1. */
export function findBit(bytes: Buffer, base: number, first: number, last: number, bit: number): number {
  const skipped = bit === 1 ? 0 : 0xff
  let byte = byteOfBit(first)
  const lastByte = byteOfBit(last)
  // The set bits of `found` are those that differ from `skipped`.
  let found = (bytes[base + byte]! ^ skipped) & (0xff >>> (first % 8))
  if (found === 0 && byte < lastByte) {
    byte = skipBytes(bytes, base + byte + 1, base + lastByte, skipped) - base
    found = bytes[base + byte]! ^ skipped
  }
  if (found === 0) return -1
  const position = byte * 8 + Math.clz32(found) - 24
  return position <= last ? position : -1
}

/** Reads an unsigned integer of up to 64 bits; bits at or after `end` (an absolute offset) read as zero. */
export function readField(
  bytes: Uint8Array,
  base: number,
  end: number,
  position: number,
  width: number,
): bigint {
  if (width <= 32) return BigInt(readWord(bytes, base, end, position, width))
  const high = readWord(bytes, base, end, position, width - 32)
  return (BigInt(high) << 32n) | BigInt(readWord(bytes, base, end, position + width - 32, 32))
}

/** Like `readField`, for up to 32 bits. They span at most five bytes, which a double holds exactly. */
function readWord(bytes: Uint8Array, base: number, end: number, position: number, width: number): number {
  let at = base + byteOfBit(position)
  let value = at < end ? bytes[at]! & (0xff >>> (position % 8)) : 0
  let bitCount = 8 - (position % 8)
  for (; bitCount < width; bitCount += 8) value = value * 256 + (++at < end ? bytes[at]! : 0)
  return Math.floor(value / (1 << (bitCount - width)))
}

/** Writes the low `width` bits of an integer; all of them must lie within the string. */
export function writeField(
  bytes: Uint8Array,
  base: number,
  position: number,
  width: number,
  value: bigint,
): void {
  const highWidth = Math.max(0, width - 32)
  if (highWidth > 0) writeWord(bytes, base, position, highWidth, Number(BigInt.asIntN(32, value >> 32n)))
  writeWord(bytes, base, position + highWidth, width - highWidth, Number(BigInt.asIntN(32, value)))
}

function writeWord(bytes: Uint8Array, base: number, position: number, width: number, word: number): void {
  let rest = word
  let left = width
  while (left > 0) {
    const end = position + left
    const low = (8 - (end % 8)) % 8
    const taken = Math.min(left, 8 - low)
    const mask = ((1 << taken) - 1) << low
    const at = base + byteOfBit(end - 1)
    bytes[at] = (bytes[at]! & ~mask) | ((rest << low) & mask)
    rest >>= taken
    left -= taken
  }
}

function countBytes(bytes: Buffer, start: number, end: number): number {
  let count = 0
  let at = start
  if (end - start >= WORD_RUN_BYTES_MIN) {
    const words = wordsIn(bytes, start, end)
    const wordsStart = words.byteOffset - bytes.byteOffset
    for (; at < wordsStart; at++) count += countWord(bytes[at]!)
    count += countWords(words)
    at += words.length * 4
  }
  for (; at < end; at++) count += countWord(bytes[at]!)
  return count
}

/** Harley-Seal popcount: sums eight words with carry-save adders and counts only the carries into the eights. */
function countWords(words: Int32Array): number {
  let ones = 0
  let twos = 0
  let fours = 0
  let eights = 0
  let at = 0
  for (; at + 8 <= words.length; at += 8) {
    const a = carryOf(ones, words[at]!, words[at + 1]!)
    ones ^= words[at]! ^ words[at + 1]!
    const b = carryOf(ones, words[at + 2]!, words[at + 3]!)
    ones ^= words[at + 2]! ^ words[at + 3]!
    const c = carryOf(ones, words[at + 4]!, words[at + 5]!)
    ones ^= words[at + 4]! ^ words[at + 5]!
    const d = carryOf(ones, words[at + 6]!, words[at + 7]!)
    ones ^= words[at + 6]! ^ words[at + 7]!
    const low = carryOf(twos, a, b)
    const high = carryOf(twos ^ a ^ b, c, d)
    twos ^= a ^ b ^ c ^ d
    eights += countWord(carryOf(fours, low, high))
    fours ^= low ^ high
  }
  let count = 8 * eights + 4 * countWord(fours) + 2 * countWord(twos) + countWord(ones)
  for (; at < words.length; at++) count += countWord(words[at]!)
  return count
}

function carryOf(a: number, b: number, c: number): number {
  return (a & b) | ((a ^ b) & c)
}

/** Offset of the first byte from `start` on that differs from `skipped`; `last` if there is none before it. */
function skipBytes(bytes: Buffer, start: number, last: number, skipped: number): number {
  let at = start
  const run = skipped === 0 ? ZEROS_RUN : ONES_RUN
  while (last - at >= RUN_BYTES && compareBytes(bytes, at, at + RUN_BYTES, run, 0, RUN_BYTES) === 0)
    at += RUN_BYTES
  if (last - at >= WORD_RUN_BYTES_MIN) {
    const words = wordsIn(bytes, at, last)
    const wordsStart = words.byteOffset - bytes.byteOffset
    while (at < wordsStart && bytes[at] === skipped) at++
    if (at === wordsStart) {
      const skippedWord = skipped === 0 ? 0 : -1
      let i = 0
      while (i < words.length && words[i] === skippedWord) i++
      at += i * 4
    }
  }
  while (at < last && bytes[at] === skipped) at++
  return at
}

/** The aligned 32-bit words that lie completely between two offsets. */
function wordsIn(bytes: Buffer, start: number, end: number): Int32Array {
  const from = Math.ceil((bytes.byteOffset + start) / 4) * 4
  const count = Math.floor((bytes.byteOffset + end - from) / 4)
  return new Int32Array(bytes.buffer, from, count)
}

function countWord(word: number): number {
  word = (word - ((word >>> 1) & 0x55555555)) | 0
  word = (word & 0x33333333) + ((word >>> 2) & 0x33333333)
  word = (word + (word >>> 4)) & 0x0f0f0f0f
  return Math.imul(word, 0x01010101) >>> 24
}
