/**
 * Reads the four compact encodings that Redis uses for small collections, and writes listpacks.
 *
 *   listpack   u32 bytes | u16 count | { element | backlen }* | 255               since Redis 7, and all streams
 *   ziplist    u32 bytes | u32 tail | u16 count | { prevlen | element }* | 255    until Redis 6
 *   intset     u32 width | u32 count | integers
 *   zipmap     u8 count | { length field | length u8 free value }* | 255          until Redis 2.4
 *
 * The count, backlen and prevlen fields are neither trusted nor needed.
 */
import type { ByteWriter } from '../byte-writer.ts'
import { corrupt } from './rdb-bytes.ts'

export type PackedFormat = 'listpack' | 'ziplist' | 'intset' | 'zipmap'

const HEADER_BYTES: Readonly<Record<PackedFormat, number>> = {
  listpack: 6,
  ziplist: 10,
  intset: 8,
  zipmap: 1,
}
const END_MARK = 255
/** Marks a five-byte length in a ziplist or zipmap. */
const LONG_LENGTH = 254
/** Integer width in bytes, keyed by encoding byte. */
const ZIPLIST_WIDTHS: Readonly<Record<number, number>> = { 254: 1, 192: 2, 240: 3, 208: 4, 224: 8 }
const LISTPACK_WIDTHS: Readonly<Record<number, number>> = { 241: 2, 242: 3, 243: 4, 244: 8 }

export class PackedReader {
  /** The current element if it is an integer. Otherwise it is bytes[start, stop). */
  integer: number | bigint | undefined
  start = 0
  stop = 0
  readonly bytes: Buffer
  readonly #format: PackedFormat
  readonly #first: number
  readonly #end: number
  #at: number
  #count = 0

  constructor(format: PackedFormat, bytes: Buffer, start: number, end: number) {
    this.bytes = bytes
    this.#format = format
    this.#first = this.#at = start
    this.#end = end
    this.#take(HEADER_BYTES[format])
  }

  /** Advances to the next element. Returns false at the end. */
  next(): boolean {
    const format = this.#format
    this.integer = undefined
    if (format === 'intset') return this.#nextIntsetElement()
    const first = this.bytes[this.#take(1)]!
    if (first === END_MARK) return this.#at === this.#end ? false : corrupt(`a ${format}`)
    if (format === 'listpack') this.#readListpackElement(first)
    else if (format === 'ziplist') this.#readZiplistElement(first)
    else this.#readZipmapElement(first)
    return true
  }

  /** Advances to the next element, and throws if there is none. */
  expect(): this {
    return this.next() ? this : corrupt(`a ${this.#format}`)
  }

  /** The current element, which must be an integer. */
  get number(): number {
    return this.integer === undefined ? corrupt(`a ${this.#format}`) : Number(this.integer)
  }

  /** Writes the current element as a length-prefixed string. */
  writeSized(out: ByteWriter): void {
    const { integer } = this
    if (integer === undefined) out.sized(this.bytes, this.start, this.stop)
    else if (typeof integer === 'number' && integer >= 0) out.sizedInteger(integer)
    else out.sizedText(String(integer))
  }

  #nextIntsetElement(): boolean {
    if (this.#at === this.#end) return false
    const width = this.bytes.readUInt32LE(this.#first)
    this.#readInteger(width === 2 || width === 4 || width === 8 ? width : undefined)
    return true
  }

  #readListpackElement(first: number): void {
    const { bytes } = this
    const from = this.#at - 1
    if (first < 0x80) this.integer = first
    else if (first < 0xc0) this.#readText(first & 63)
    else if (first < 0xe0) this.integer = ((((first & 31) << 8) | bytes[this.#take(1)]!) << 19) >> 19
    else if (first < 0xf0) this.#readText(((first & 15) << 8) | bytes[this.#take(1)]!)
    else if (first === 0xf0) this.#readText(bytes.readUInt32LE(this.#take(4)))
    else this.#readInteger(LISTPACK_WIDTHS[first])
    this.#take(backLengthBytes(this.#at - from))
  }

  #readZiplistElement(prevLength: number): void {
    const { bytes } = this
    if (prevLength === LONG_LENGTH) this.#take(4)
    const first = bytes[this.#take(1)]!
    if (first < 0x40) this.#readText(first)
    else if (first < 0x80) this.#readText(((first & 63) << 8) | bytes[this.#take(1)]!)
    else if (first < 0xc0) this.#readText(bytes.readUInt32BE(this.#take(4)))
    else if (first > 0xf0 && first < 0xfe) this.integer = first - 0xf1
    else this.#readInteger(ZIPLIST_WIDTHS[first])
  }

  #readZipmapElement(first: number): void {
    const length = first === LONG_LENGTH ? this.bytes.readUInt32LE(this.#take(4)) : first
    const freeBytes = this.#count++ % 2 === 1 ? this.bytes[this.#take(1)]! : 0
    this.#readText(length)
    this.#take(freeBytes)
  }

  #readText(length: number): void {
    this.start = this.#take(length)
    this.stop = this.#at
  }

  #readInteger(width: number | undefined): void {
    const at = this.#take(width ?? Number.POSITIVE_INFINITY)
    this.integer = width === 8 ? this.bytes.readBigInt64LE(at) : this.bytes.readIntLE(at, width!)
  }

  #take(count: number): number {
    if (count > this.#end - this.#at) corrupt(`a ${this.#format}`)
    this.#at += count
    return this.#at - count
  }
}

/** The thresholds match those in Redis, where three of them are off by one. */
function backLengthBytes(size: number): number {
  return size < 128 ? 1 : size < 16383 ? 2 : size < 2097151 ? 3 : size < 268435455 ? 4 : 5
}

/** Only needed for streams. All other types have an RDB encoding without listpacks. */
export class ListpackWriter {
  readonly #out: ByteWriter
  #count = 0

  /** `out` must be empty. */
  constructor(out: ByteWriter) {
    this.#out = out
    out.u32(0)
    out.u16(0)
  }

  integer(value: number | bigint): void {
    const out = this.#out
    const from = out.length
    if (value >= 0 && value < 128) out.u8(Number(value))
    else if (value >= -32768 && value < 32768) {
      out.u8(241)
      out.u16(Number(value) & 0xffff)
    } else {
      out.u8(244)
      out.reserve(8)
      out.length = out.bytes.writeBigInt64LE(BigInt.asIntN(64, BigInt(value)), out.length)
    }
    this.#endElement(from)
  }

  text(bytes: Buffer): void {
    const out = this.#out
    const from = out.length
    out.u8(bytes.length < 64 ? 0x80 | bytes.length : 0xf0)
    if (bytes.length >= 64) out.u32(bytes.length)
    out.raw(bytes, 0, bytes.length)
    this.#endElement(from)
  }

  end(): void {
    const out = this.#out
    out.u8(END_MARK)
    out.view.setUint32(0, out.length, true)
    out.view.setUint16(4, Math.min(this.#count, 0xffff), true)
  }

  #endElement(from: number): void {
    const size = this.#out.length - from
    const width = backLengthBytes(size)
    for (let at = width - 1; at >= 0; at--)
      this.#out.u8(((size >>> (7 * at)) & 127) | (at < width - 1 ? 128 : 0))
    this.#count++
  }
}
