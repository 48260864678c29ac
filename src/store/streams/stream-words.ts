/**
 * Stream words [Rule + machine]: how numbers, field names and values lie in a stream node.
 *
 *   number   a varint: seven bits a byte, the lowest first; the top bit says that another byte follows
 *   word     number (length * 2 + 1 if packed) | bytes
 *
 * Short words of digits, `-` and `.` are packed, two characters a byte. Streams often hold measurements and times, which
 * would otherwise take more memory than in Redis.
 */
import type { Args } from '../../../resp/index.ts'

const PACKED_LENGTH_MAX = 40
/** The first of the sixteen characters that can be packed: `-`. */
const PACKED_FIRST = 45
/** Up to here a loop is faster than a call into the engine. */
const LOOP_BYTES_MAX = 64

export const NO_BYTES: Buffer = Buffer.alloc(0)
const unpacked = Buffer.alloc(PACKED_LENGTH_MAX)

export function numberSize(value: number): number {
  let size = 1
  for (let limit = 128; value >= limit; limit *= 128) size++
  return size
}

/** Returns where the number ends. */
export function putNumber(to: Buffer, at: number, value: number): number {
  if (value >= 128) return putLongNumber(to, at, value)
  to[at] = value
  return at + 1
}

function putLongNumber(to: Buffer, at: number, value: number): number {
  for (; value >= 128; value = Math.floor(value / 128)) to[at++] = (value & 127) | 128
  return putNumber(to, at, value)
}

export function wordSize(bytes: Buffer, start: number, end: number): number {
  const length = end - start
  return isPackable(bytes, start, end) ? 1 + ((length + 1) >> 1) : numberSize(length * 2) + length
}

/** Returns where the word ends. */
export function putWord(to: Buffer, at: number, bytes: Buffer, start: number, end: number): number {
  const length = end - start
  if (isPackable(bytes, start, end)) {
    to[at++] = length * 2 + 1
    for (let i = start; i < end; i += 2)
      to[at++] = (bytes[i]! - PACKED_FIRST) | (i + 1 < end ? (bytes[i + 1]! - PACKED_FIRST) << 4 : 0)
    return at
  }
  at = putNumber(to, at, length * 2)
  if (length > LOOP_BYTES_MAX) bytes.copy(to, at, start, end)
  else for (let i = 0; i < length; i++) to[at + i] = bytes[start + i]!
  return at + length
}

function isPackable(bytes: Buffer, start: number, end: number): boolean {
  if (end - start < 2 || end - start > PACKED_LENGTH_MAX) return false
  for (let at = start; at < end; at++) if ((bytes[at]! - PACKED_FIRST) >>> 4 !== 0) return false
  return true
}

/** Reads from `source` at `position`. */
export class WordReader {
  source = NO_BYTES
  position = 0
  /** The number before the word that is open. */
  #head = 0

  moveTo(source: Buffer, position: number): void {
    if (this.source !== source) this.source = source
    this.position = position
  }

  number(): number {
    const first = this.source[this.position++]!
    return first < 128 ? first : this.#longNumber(first)
  }

  /** Returns the length of the next word. `copyWord` must follow. */
  openWord(): number {
    this.#head = this.number() | 0
    return this.#head >>> 1
  }

  copyWord(to: Buffer, at: number): void {
    const { position, source } = this
    const length = this.#head >>> 1
    if ((this.#head & 1) !== 0) {
      for (let i = 0; i < length; i++)
        to[at + i] = ((source[position + (i >> 1)]! >> ((i & 1) << 2)) & 15) + PACKED_FIRST
      this.position += (length + 1) >> 1
      return
    }
    if (length > LOOP_BYTES_MAX) source.copy(to, at, position, position + length)
    else for (let i = 0; i < length; i++) to[at + i] = source[position + i]!
    this.position += length
  }

  /** A copy of the next word. */
  word(): Buffer {
    const word = Buffer.allocUnsafe(this.openWord())
    this.copyWord(word, 0)
    return word
  }

  /** Is the next word equal to argument i? */
  matches(args: Args, i: number): boolean {
    const length = this.openWord()
    if ((this.#head & 1) !== 0) {
      this.copyWord(unpacked, 0)
      return args.equals(i, unpacked, 0, length)
    }
    this.position += length
    return args.equals(i, this.source, this.position - length, this.position)
  }

  /** False: `putWord` cannot have written this length. */
  skipWord(): boolean {
    const head = this.number()
    const isPacked = (head & 1) !== 0
    this.position += isPacked ? (head + 1) >>> 2 : head >>> 1
    return head <= (isPacked ? PACKED_LENGTH_MAX * 2 + 1 : 2 ** 31)
  }

  release(): void {
    this.source = NO_BYTES
  }

  /** Ends after eight bytes, whatever a peer has sent. */
  #longNumber(first: number): number {
    let value = first & 127
    for (let byte = first, weight = 128; byte >= 128 && weight < 2 ** 56; weight *= 128) {
      byte = this.source[this.position++]!
      value += (byte & 127) * weight
    }
    return value
  }
}
