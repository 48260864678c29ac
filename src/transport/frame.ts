/**
 * Frame [Machine + rule]: frames on a stream: `u32 length | u16 header length | header | body`,
 * big-endian. The first length counts the bytes after it.
 *
 * A frame that lies complete in one chunk is read in place. A frame that spans chunks is gathered into
 * one buffer, so its bytes are copied once. A length is trusted only up to a limit, and memory follows
 * the bytes that have really arrived: above `trustedBytes` the buffer grows fourfold at a time.
 */
import { Buffer } from 'node:buffer'
import { Packr, Unpackr } from 'msgpackr'
import { isWellFormed } from '../../gossip/index.ts'
import { giveLarge, takeLarge, viewOf } from '../../resp/index.ts'

/** The length of a header is sent in 16 bits. */
const headerBytesMax = 65535

/** The first byte of TLS. No first frame begins with it. */
export const TLS_HANDSHAKE = 0x16
const lengthBytes = 4
export const headerLengthBytes = 2
export const prefixBytes = lengthBytes + headerLengthBytes
export const bodyBytesMax = 64 * 1024 * 1024
/** For verbs that carry values: room for a value of 512 MiB, the longest that Redis accepts, and the data sent with it. */
export const longBodyBytesMax = 640 * 1024 * 1024
/** Longest single value or request: leaves room for the data that is sent with it. */
export const carriedBytesMax = longBodyBytesMax - 16 * 1024 * 1024
/** Deadlines grow with the length of the body, as on a slow network: 10 MB/s. */
export const slowestBytesPerMs = 10_000
/** The longest frame, without its own length. */
export const frameBytesMax = headerLengthBytes + headerBytesMax + longBodyBytesMax

/** Do the bytes fit behind those that wait? One item above the limit is accepted while the others are within it. */
export function hasRoomFor(bytes: number, waitingBytes: number, limitBytes: number): boolean {
  return waitingBytes + bytes <= limitBytes || (bytes > limitBytes && waitingBytes <= limitBytes)
}
/** Verb, correlation, count and flags (`HeaderCodec`). */
const fixedBytes = 7
const frameBytesMin = headerLengthBytes + fixedBytes

/** Up to this length, the buffer of a frame is allocated at once. */
const trustedBytes = 1024 * 1024
/** A buffer up to this size is kept for the next frame that spans chunks. */
const keptBytesMax = 256 * 1024

/** Writes the two lengths. Returns the position of the header. */
export function writeLengths(into: DataView, at: number, headerBytes: number, bodyBytes: number): number {
  into.setUint32(at, headerLengthBytes + headerBytes + bodyBytes)
  into.setUint16(at + lengthBytes, headerBytes)
  return at + prefixBytes
}

/** A frame without a body, in its own buffer. */
export function frameOf(header: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafeSlow(prefixBytes + header.length)
  frame.set(header, writeLengths(viewOf(frame), 0, header.length, 0))
  return frame
}

export interface FrameSink {
  /** The frame without its length, valid during the call. False: ignore all bytes after this frame. */
  onFrame(bytes: Buffer, start: number, end: number): boolean
}

export class FrameReader {
  /** May be changed at any time: the limit is lower until the peer has identified itself. */
  bytesMax: number
  #partial: Buffer
  #filledBytes: number

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
    this.#partial = Buffer.alloc(0)
    this.#filledBytes = 0
  }

  /** Bytes of an incomplete frame that are kept until the rest arrives. */
  get pendingBytes(): number {
    return this.#filledBytes
  }

  /** False when a length is impossible: the start of the next frame is unknown, so the stream is lost. */
  onBytes(chunk: Buffer, sink: FrameSink, end = chunk.length): boolean {
    let at = 0
    if (this.#filledBytes > 0) {
      at = this.#gather(chunk.subarray(0, end), 0)
      if (at < 0) return false
      const endsAt = this.#wholeEnd()
      if (endsAt === 0) return true
      const whole = this.#partial
      this.#filledBytes = 0
      const isLarge = whole.length > keptBytesMax
      if (isLarge) this.#partial = Buffer.alloc(0)
      const isOfInterest = sink.onFrame(whole, lengthBytes, endsAt)
      if (isLarge) giveLarge(whole)
      if (!isOfInterest) return true
    }
    const view = viewOf(chunk)
    while (end - at >= lengthBytes) {
      const length = view.getUint32(at)
      if (length < frameBytesMin || length > this.bytesMax) return false
      const endsAt = at + lengthBytes + length
      if (endsAt > end) break
      if (!sink.onFrame(chunk, at + lengthBytes, endsAt)) return true
      at = endsAt
    }
    return at === end || this.#gather(chunk.subarray(0, end), at) >= 0
  }

  /** The end of the gathered frame if it is complete, else 0. */
  #wholeEnd(): number {
    if (this.#filledBytes < lengthBytes) return 0
    const endsAt = lengthBytes + this.#partial.readUInt32BE(0)
    return this.#filledBytes === endsAt ? endsAt : 0
  }

  /** Copies from `at` up to the end of the current frame. Returns where the copy stopped, or -1 for a bad length. */
  #gather(chunk: Buffer, at: number): number {
    let from = at
    if (this.#filledBytes < lengthBytes) {
      from += this.#take(chunk, from, lengthBytes)
      if (this.#filledBytes < lengthBytes) return from
    }
    const length = this.#partial.readUInt32BE(0)
    if (length < frameBytesMin || length > this.bytesMax) return -1
    return from + this.#take(chunk, from, lengthBytes + length)
  }

  /** Copies until `untilBytes` are filled or the chunk ends. Returns the number of copied bytes. */
  #take(chunk: Buffer, from: number, untilBytes: number): number {
    const count = Math.min(untilBytes - this.#filledBytes, chunk.length - from)
    this.#grow(this.#filledBytes + count, untilBytes)
    chunk.copy(this.#partial, this.#filledBytes, from, from + count)
    this.#filledBytes += count
    return count
  }

  #grow(neededBytes: number, wholeBytes: number): void {
    if (this.#partial.length >= neededBytes) return
    const sizeBytes = Math.max(256, Math.min(wholeBytes, Math.max(trustedBytes, 4 * neededBytes)))
    const grown = takeLarge(sizeBytes)
    this.#partial.copy(grown, 0, 0, this.#filledBytes)
    giveLarge(this.#partial)
    this.#partial = grown
  }
}

/** How deep arrays may lie in each other. */
const depthMax = 8
/** One bit of the flags for each field. */
const fixedFieldsMax = 8
/** In place of the count: the fields are one MessagePack array. */
const PACKED = 255
/** By their length: lists to copy, which hold any kind of value. */
const BLANKS = Array.from({ length: fixedFieldsMax + 1 }, (_, length): unknown[] => Array.from({ length }))

/** The length of a header with these fields, if they are numbers and flags, as in all frequent frames. Else 0. */
export function fixedBytesOf(fields: readonly unknown[]): number {
  if (fields.length > fixedFieldsMax) return 0
  for (let at = 0; at < fields.length; at++)
    if (typeof fields[at] !== 'number' && typeof fields[at] !== 'boolean') return 0
  return fixedBytes + 8 * fields.length
}

/** For fields with a result of `fixedBytesOf`. */
export function writeFixed(
  into: DataView,
  at: number,
  verb: number,
  correlation: number,
  fields: readonly unknown[],
): void {
  let flags = 0
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i]
    if (typeof field !== 'number') flags |= 1 << i
    into.setFloat64(at + fixedBytes + 8 * i, typeof field === 'number' ? field : field ? 1 : 0)
  }
  into.setUint8(at, verb)
  into.setUint32(at + 1, correlation)
  into.setUint8(at + 5, fields.length)
  into.setUint8(at + 6, flags)
}

/**
 * The header of a frame. Correlation 0 marks a frame without a reply.
 *
 *   u8 verb | u32 correlation | u8 count  | u8 which fields are flags | f64 for each field
 *   u8 verb | u32 correlation | u8 PACKED | u8 0                      | the fields as one MessagePack array
 *
 * Decoding never throws: before msgpackr runs, gossip's check of MessagePack bytes (`isWellFormed`) has followed all lengths.
 */
export class HeaderCodec {
  /** Of the header that was decoded last. */
  verb = 0
  correlation = 0
  readonly #packr = new Packr({ useRecords: false })
  readonly #unpackr = new Unpackr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

  /** In a buffer of its own. */
  encode(verb: number, correlation: number, fields: readonly unknown[]): Buffer {
    const length = fixedBytesOf(fields)
    const packed = length === 0 ? this.#packr.pack(fields) : undefined
    const header = Buffer.allocUnsafe(length || fixedBytes + packed!.length)
    if (header.length > headerBytesMax)
      throw new Error(`verb ${verb} has a header of ${header.length} bytes: move long fields into the body`)
    writeFixed(viewOf(header), 0, verb, correlation, packed === undefined ? fields : [])
    if (packed === undefined) return header
    header[5] = PACKED
    header.set(packed, fixedBytes)
    return header
  }

  /** The fields, with copies of all their bytes; undefined: this is no header. `view` shows `bytes`. */
  decode(bytes: Uint8Array, view: DataView, start: number, end: number): unknown[] | undefined {
    if (end - start < fixedBytes) return undefined
    this.verb = view.getUint8(start)
    this.correlation = view.getUint32(start + 1)
    const count = view.getUint8(start + 5)
    if (count === PACKED) return this.#unpack(bytes, start + fixedBytes, end)
    if (count > fixedFieldsMax || end - start !== fixedBytes + 8 * count) return undefined
    const flags = view.getUint8(start + 6)
    const fields = BLANKS[count]!.slice()
    for (let i = 0; i < count; i++) {
      const number = view.getFloat64(start + fixedBytes + 8 * i)
      // V8 keeps a small integer in its place, and any other number in an object.
      fields[i] = (flags & (1 << i)) !== 0 ? number !== 0 : (number | 0) === number ? number | 0 : number
    }
    return fields
  }

  #unpack(bytes: Uint8Array, start: number, end: number): unknown[] | undefined {
    if (!isWellFormed(bytes, start, end, depthMax)) return undefined
    try {
      // msgpackr adds a property to its input. V8 would then see two kinds of buffers wherever the store reads bytes.
      const fields: unknown = this.#unpackr.unpack(bytes.subarray(start, end))
      return Array.isArray(fields) ? fields : undefined
    } catch {
      return undefined
    }
  }
}
