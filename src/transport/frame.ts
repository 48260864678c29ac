/**
 * Framing for peer links: `u32 length | u16 header length | header | body`, big-endian. The first length counts the
 * bytes after it.
 *
 * A frame contained in one chunk is read in place. A frame that spans chunks is reassembled in one buffer, so its bytes
 * are copied once. The declared length is trusted only up to `trustedBytes`; beyond that, the buffer grows fourfold at
 * a time as data actually arrives.
 */
import { Buffer } from 'node:buffer'
import { Packr, Unpackr } from 'msgpackr'
import { isWellFormed } from '../../gossip/index.ts'
import { releaseLarge, takeLarge, viewOf } from '../../resp/index.ts'

/** The length of a header is sent in 16 bits. */
const headerBytesMax = 65535

/** First byte of a TLS handshake. A valid first frame never starts with it. */
export const TLS_HANDSHAKE = 0x16
const lengthBytes = 4
export const headerLengthBytes = 2
export const prefixBytes = lengthBytes + headerLengthBytes
export const bodyBytesMax = 64 * 1024 * 1024
/** Body limit for verbs that carry values: Redis's maximum value size of 512 MiB, plus accompanying data. */
export const longBodyBytesMax = 640 * 1024 * 1024
/** Maximum size of a single value or request, leaving headroom for accompanying data. */
export const payloadBytesMax = longBodyBytesMax - 16 * 1024 * 1024
/** Deadlines are extended by the body's transfer time on a slow network (10 MB/s). */
export const slowestBytesPerMs = 10_000
/** Maximum frame size, excluding the length prefix. */
export const frameBytesMax = headerLengthBytes + headerBytesMax + longBodyBytesMax

/** True if `bytes` more can be queued. A single oversized item is accepted as long as the queue is within the limit. */
export function hasCapacityFor(bytes: number, waitingBytes: number, limitBytes: number): boolean {
  return waitingBytes + bytes <= limitBytes || (bytes > limitBytes && waitingBytes <= limitBytes)
}
/** Verb, correlation, count and flags (`HeaderCodec`). */
const fixedBytes = 7
const frameBytesMin = headerLengthBytes + fixedBytes

/** Up to this length, a frame's buffer is allocated up front. */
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
  /**
   * Receives a frame without its length prefix, valid only during the call. Return false to discard the remaining
   * input. `isLast` means that the chunk ends with this frame.
   */
  onFrame(bytes: Buffer, start: number, end: number, isLast: boolean): boolean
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

  /** Returns false on an invalid length. The stream cannot be resynchronized after that. */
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
      const shouldContinue = sink.onFrame(whole, lengthBytes, endsAt, at === end)
      if (isLarge) releaseLarge(whole)
      if (!shouldContinue) return true
    }
    const view = viewOf(chunk)
    while (end - at >= lengthBytes) {
      const length = view.getUint32(at)
      if (length < frameBytesMin || length > this.bytesMax) return false
      const endsAt = at + lengthBytes + length
      if (endsAt > end) break
      if (!sink.onFrame(chunk, at + lengthBytes, endsAt, endsAt === end)) return true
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
    releaseLarge(this.#partial)
    this.#partial = grown
  }
}

/** Maximum nesting depth of arrays. */
const depthMax = 8
/** One bit of the flags for each field. */
const fixedFieldsMax = 8
/** Sentinel field count: the fields are encoded as one MessagePack array. */
const PACKED = 255
/** Template arrays to copy, indexed by length. Their elements kind can hold any value. */
const FIELD_TEMPLATES = Array.from({ length: fixedFieldsMax + 1 }, (_, length): unknown[] =>
  Array.from({ length }),
)

/**
 * Returns the header length in the fixed-width encoding (numbers and booleans only, as in all frequent frames), or 0 if
 * it does not apply.
 */
export function fixedBytesOf(fields: readonly unknown[]): number {
  if (fields.length > fixedFieldsMax) return 0
  for (let at = 0; at < fields.length; at++)
    if (typeof fields[at] !== 'number' && typeof fields[at] !== 'boolean') return 0
  return fixedBytes + 8 * fields.length
}

/** Writes a fixed-width header. `fixedBytesOf(fields)` must be nonzero. */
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
 * Encodes and decodes frame headers. Correlation ID 0 marks a one-way frame.
 *
 *   u8 verb | u32 correlation | u8 count  | u8 mask of boolean fields | f64 for each field
 *   u8 verb | u32 correlation | u8 PACKED | u8 0                      | the fields as one MessagePack array
 *
 * Decoding never throws. The gossip library's `isWellFormed` validates all MessagePack lengths before msgpackr runs.
 */
export class HeaderCodec {
  /** Verb and correlation ID of the most recently decoded header. */
  verb = 0
  correlation = 0
  readonly #packr = new Packr({ useRecords: false })
  readonly #unpackr = new Unpackr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

  /** Encodes a header into a new buffer. */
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

  /**
   * Returns the fields, with binary values copied, or undefined if the header is malformed. `view` must cover the same
   * memory as `bytes`.
   */
  decode(bytes: Uint8Array, view: DataView, start: number, end: number): readonly unknown[] | undefined {
    if (end - start < fixedBytes) return undefined
    this.verb = view.getUint8(start)
    this.correlation = view.getUint32(start + 1)
    const count = view.getUint8(start + 5)
    if (count === PACKED) return this.#unpack(bytes, start + fixedBytes, end)
    if (count > fixedFieldsMax || end - start !== fixedBytes + 8 * count) return undefined
    const flags = view.getUint8(start + 6)
    if (count === 0) return FIELD_TEMPLATES[0]
    const fields = FIELD_TEMPLATES[count]!.slice()
    for (let i = 0; i < count; i++) {
      const number = view.getFloat64(start + fixedBytes + 8 * i)
      // V8 stores small integers inline but boxes all other numbers.
      fields[i] = (flags & (1 << i)) !== 0 ? number !== 0 : (number | 0) === number ? number | 0 : number
    }
    return fields
  }

  #unpack(bytes: Uint8Array, start: number, end: number): unknown[] | undefined {
    if (!isWellFormed(bytes, start, end, depthMax)) return undefined
    try {
      // Pass a subarray: msgpackr adds a property to its input, which would make buffer accesses in the store
      // polymorphic.
      const fields: unknown = this.#unpackr.unpack(bytes.subarray(start, end))
      return Array.isArray(fields) ? fields : undefined
    } catch {
      return undefined
    }
  }
}
