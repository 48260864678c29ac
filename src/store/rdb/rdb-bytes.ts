/**
 * The primitives of RDB files and DUMP payloads: lengths, strings and the checksum. LZF and CRC-64 are implemented here
 * because the available packages are native add-ons or do not limit their output size.
 *
 *   length   00xxxxxx | 01xxxxxx u8 | 0x80 u32 | 0x81 u64                     big endian
 *   string   length bytes | 0xc0 i8 | 0xc1 i16 | 0xc2 i32 | 0xc3 length length LZF
 *   payload  body | u16 version | u64 CRC-64 of the preceding bytes           little endian
 */
import { type ByteRange, viewOf } from '../../../resp/index.ts'
import type { ByteWriter } from '../byte-writer.ts'

/** `short` means truncated input, and `foreign` means data that the mesh does not support. */
export type RdbFault = 'short' | 'corrupt' | 'foreign' | 'too-large'

/** Thrown to abort parsing at any depth. `attempt` converts it to a return value. */
export class RdbError extends Error {
  readonly fault: RdbFault

  constructor(fault: RdbFault, message: string) {
    super(message)
    this.fault = fault
  }
}

export function attempt<Result>(read: () => Result): Result | RdbError {
  try {
    return read()
  } catch (error) {
    if (error instanceof RdbError) return error
    throw error
  }
}

export function corrupt(what: string): never {
  throw new RdbError('corrupt', `${what} is corrupt`)
}

/** The RDB version of Redis 5, which all later servers can read. */
export const OLDEST_VERSION = 9
/** Valkey's own RDB versions start here, and assign different meanings to the types above 21. */
export const VALKEY_VERSION = 80

const LENGTH_14_BITS = 0x40
const LENGTH_32_BITS = 0x80
const LENGTH_64_BITS = 0x81
const INTEGER_STRING = 0xc0
const LZF_STRING = 0xc3
/** Three bytes of LZF expand to at most 264. */
const LZF_RATIO_MAX = 88
export const CHECKSUM_BYTES = 8
export const FOOTER_BYTES = 2 + CHECKSUM_BYTES

export class RdbReader {
  readonly bytes: Buffer
  position: number
  readonly end: number
  /** Maximum decoded size of a string or value. */
  readonly bytesMax: number
  /** The last string read is text[start, stop). Later reads do not overwrite its bytes. */
  text: Buffer
  start = 0
  stop = 0

  constructor(bytes: Buffer, start: number, end: number, bytesMax: number) {
    this.bytes = this.text = bytes
    this.position = start
    this.end = end
    this.bytesMax = bytesMax
  }

  /** Consumes `count` bytes and returns their start offset. */
  take(count: number): number {
    if (count > this.end - this.position) throw new RdbError('short', 'unexpected end of data')
    this.position += count
    return this.position - count
  }

  u8(): number {
    return this.bytes[this.take(1)]!
  }

  /** Exact up to 2^53. */
  length(): number {
    const first = this.u8()
    if (first < LENGTH_14_BITS) return first
    if (first < LENGTH_32_BITS) return ((first - LENGTH_14_BITS) << 8) | this.u8()
    if (first === LENGTH_32_BITS) return this.bytes.readUInt32BE(this.take(4))
    return first === LENGTH_64_BITS ? Number(this.bytes.readBigUInt64BE(this.take(8))) : corrupt('a length')
  }

  bigLength(): bigint {
    const isWide = this.bytes[this.position] === LENGTH_64_BITS
    return isWide ? this.bytes.readBigUInt64BE(this.take(9) + 1) : BigInt(this.length())
  }

  timeMs(): number {
    const at = this.take(8)
    return this.bytes.readInt32LE(at + 4) * 2 ** 32 + this.bytes.readUInt32LE(at)
  }

  /** The next string is not encoded, and has at most 16,383 bytes. */
  get isAtPlainString(): boolean {
    return this.position < this.end && this.bytes[this.position]! < LENGTH_32_BITS
  }

  string(): void {
    const first = this.bytes[this.take(1)]!
    if (first < INTEGER_STRING) {
      this.position--
      const length = this.length()
      this.assertFits(length)
      this.text = this.bytes
      this.start = this.take(length)
      this.stop = this.position
      return
    }
    if (first > LZF_STRING) corrupt('a string')
    const width = 1 << (first - INTEGER_STRING)
    this.text =
      first === LZF_STRING
        ? this.#decompress()
        : Buffer.from(String(this.bytes.readIntLE(this.take(width), width)))
    this.start = 0
    this.stop = this.text.length
  }

  /** The next string, which may share memory with the input. */
  buffer(): Buffer {
    this.string()
    return this.text.subarray(this.start, this.stop)
  }

  /** Like `buffer`, but returns a range, which is much cheaper to create. */
  range(): ByteRange {
    this.string()
    return { bytes: this.text, start: this.start, end: this.stop }
  }

  /** Skips a string without decompressing it. */
  skipString(): void {
    if (this.bytes[this.position] !== LZF_STRING) return this.string()
    this.take(1)
    const storedLength = this.length()
    this.assertFits(Math.max(storedLength, this.length()))
    this.take(storedLength)
  }

  assertFits(byteCount: number): void {
    if (byteCount > this.bytesMax)
      throw new RdbError('too-large', `a value is larger than ${this.bytesMax} bytes`)
  }

  /** Decompresses LZF, which consists of literal runs of up to 32 bytes and back-references to earlier output. */
  #decompress(): Buffer {
    const { bytes } = this
    const storedLength = this.length()
    const length = this.length()
    if (length > storedLength * LZF_RATIO_MAX) corrupt('a compressed string')
    this.assertFits(length)
    let from = this.take(storedLength)
    const out = Buffer.allocUnsafe(length)
    let at = 0
    while (from < this.position && at < length) {
      const control = bytes[from++]!
      if (control < 32) {
        for (let left = control + 1; left > 0; left--) out[at++] = bytes[from++]!
        continue
      }
      const count = 2 + (control >> 5) + (control >> 5 === 7 ? bytes[from++]! : 0)
      let earlier = at - 1 - (((control & 31) << 8) | bytes[from++]!)
      if (earlier < 0) corrupt('a compressed string')
      for (let left = count; left > 0; left--) out[at++] = out[earlier++]!
    }
    return at === length && from === this.position ? out : corrupt('a compressed string')
  }
}

export function writeLength(out: ByteWriter, length: number | bigint): void {
  out.reserve(9)
  const { view } = out
  if (length < 1 << 6) return out.u8(Number(length))
  if (length < 1 << 14) {
    view.setUint16(out.length, (LENGTH_14_BITS << 8) | Number(length))
    out.length += 2
  } else if (length < 2 ** 32) {
    out.u8(LENGTH_32_BITS)
    view.setUint32(out.length, Number(length))
    out.length += 4
  } else {
    out.u8(LENGTH_64_BITS)
    view.setBigUint64(out.length, BigInt(length))
    out.length += 8
  }
}

export function writeString(out: ByteWriter, bytes: Uint8Array, start = 0, end = bytes.length): void {
  writeLength(out, end - start)
  out.raw(bytes, start, end)
}

export function writeTime(out: ByteWriter, timeMs: number): void {
  // The maximum expiry rounds up to 2^63 as a double, which overflows an int64 by one.
  const high = Math.min(Math.floor(timeMs / 2 ** 32), 2 ** 31 - 1)
  out.u32(Math.min(timeMs - high * 2 ** 32, 2 ** 32 - 1))
  out.u32(high >>> 0)
}

export function writeFooter(out: ByteWriter, version: number, start = 0): void {
  out.u16(version)
  new Checksum().add(out.bytes, start, out.length).write(out)
}

/** Extracts the value from a string's DUMP payload. Returns undefined if it is encoded or longer than 16,383 bytes. */
export function plainStringOf(payload: Buffer): Buffer | undefined {
  const input = new RdbReader(payload, 1, payload.length - FOOTER_BYTES, payload.length)
  if (!input.isAtPlainString) return undefined
  const value = attempt(() => input.buffer())
  return value instanceof RdbError || input.position < input.end ? undefined : value
}

/** The version of a payload; -1 if its checksum is wrong. */
export function versionOfPayload(bytes: Buffer, start: number, end: number): number {
  if (end - start < FOOTER_BYTES) return -1
  const sumAt = end - CHECKSUM_BYTES
  return new Checksum().add(bytes, start, sumAt).matchesAt(bytes, sumAt) ? bytes.readUInt16LE(sumAt - 2) : -1
}

/** Slicing-by-8 tables (8 x 256 entries), split into low and high 32 bits. Filled on first use. */
const LOW = new Int32Array(2048)
const HIGH = new Int32Array(2048)

/** Reflected CRC-64/Jones, computed in two 32-bit halves, eight bytes at a time. */
export class Checksum {
  #low = 0
  #high = 0

  add(bytes: Buffer, start: number, end: number): this {
    if (LOW[1] === 0) fillTables()
    const view = viewOf(bytes)
    let low = this.#low
    let high = this.#high
    let at = start
    for (; at + 8 <= end; at += 8) {
      low ^= view.getInt32(at, true)
      high ^= view.getInt32(at + 4, true)
      const a = 1792 | (low & 255)
      const b = 1536 | ((low >>> 8) & 255)
      const c = 1280 | ((low >>> 16) & 255)
      const d = 1024 | (low >>> 24)
      const e = 768 | (high & 255)
      const f = 512 | ((high >>> 8) & 255)
      const g = 256 | ((high >>> 16) & 255)
      const h = high >>> 24
      low = LOW[a]! ^ LOW[b]! ^ LOW[c]! ^ LOW[d]! ^ LOW[e]! ^ LOW[f]! ^ LOW[g]! ^ LOW[h]!
      high = HIGH[a]! ^ HIGH[b]! ^ HIGH[c]! ^ HIGH[d]! ^ HIGH[e]! ^ HIGH[f]! ^ HIGH[g]! ^ HIGH[h]!
    }
    for (; at < end; at++) {
      const index = (low ^ bytes[at]!) & 255
      low = ((low >>> 8) | (high << 24)) ^ LOW[index]!
      high = (high >>> 8) ^ HIGH[index]!
    }
    this.#low = low
    this.#high = high
    return this
  }

  matchesAt(bytes: Buffer, at: number): boolean {
    return bytes.readInt32LE(at) === this.#low && bytes.readInt32LE(at + 4) === this.#high
  }

  write(out: ByteWriter): void {
    out.u32(this.#low >>> 0)
    out.u32(this.#high >>> 0)
  }
}

function fillTables(): void {
  for (let index = 0; index < 2048; index++) {
    let [low, high] = [index & 255, 0]
    for (let bit = 8 + 8 * (index >> 8); bit > 0; bit--) {
      const mask = -(low & 1)
      low = ((low >>> 1) | (high << 31)) ^ (0xac4bc9b5 & mask)
      high = (high >>> 1) ^ (0x95ac9329 & mask)
    }
    LOW[index] = low
    HIGH[index] = high
  }
}
