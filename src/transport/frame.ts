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
import { giveLarge, takeLarge } from '../../resp/index.ts'

/** The length of a header is sent in 16 bits. */
const headerBytesMax = 65535

/** The first byte of TLS. No first frame begins with it. */
export const TLS_HANDSHAKE = 0x16
export const lengthBytes = 4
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
/** A header is at least an array of two numbers. */
const frameBytesMin = headerLengthBytes + 3

/** Up to this length, the buffer of a frame is allocated at once. */
const trustedBytes = 1024 * 1024
/** A buffer up to this size is kept for the next frame that spans chunks. */
const keptBytesMax = 256 * 1024

/** Writes the two lengths and the header. Returns the position of the body. */
export function writeFrameHead(into: Buffer, at: number, header: Uint8Array, bodyBytes: number): number {
  into.writeUInt32BE(headerLengthBytes + header.length + bodyBytes, at)
  into.writeUInt16BE(header.length, at + lengthBytes)
  into.set(header, at + prefixBytes)
  return at + prefixBytes + header.length
}

/** A frame without a body, in its own buffer. */
export function frameOf(header: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafeSlow(prefixBytes + header.length)
  writeFrameHead(frame, 0, header, 0)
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
  onBytes(chunk: Buffer, sink: FrameSink): boolean {
    let at = 0
    if (this.#filledBytes > 0) {
      at = this.#gather(chunk, 0)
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
    while (chunk.length - at >= lengthBytes) {
      const length = chunk.readUInt32BE(at)
      if (length < frameBytesMin || length > this.bytesMax) return false
      const endsAt = at + lengthBytes + length
      if (endsAt > chunk.length) break
      if (!sink.onFrame(chunk, at + lengthBytes, endsAt)) return true
      at = endsAt
    }
    return at === chunk.length || this.#gather(chunk, at) >= 0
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

/**
 * The header of a frame, one MessagePack array `[verb, correlation, ...fields]`. Correlation 0 marks a frame without a reply. The
 * state of the codec is the buffers of msgpackr.
 *
 * Decoding never throws: before msgpackr runs, gossip's check of MessagePack bytes (`isWellFormed`) has followed all
 * lengths.
 */
export class HeaderCodec {
  readonly #packr: Packr
  readonly #unpackr: Unpackr
  readonly #scratch: unknown[]
  readonly #range: { start: number; end: number }

  constructor() {
    this.#packr = new Packr({ useRecords: false })
    this.#unpackr = new Unpackr({ useRecords: false, int64AsType: 'number', copyBuffers: true })
    this.#scratch = []
    this.#range = { start: 0, end: 0 }
  }

  /** Returns a view of a buffer that the next encoding overwrites. */
  encode(verb: number, correlation: number, fields: readonly unknown[]): Uint8Array {
    const scratch = this.#scratch
    // Most frames have as many fields as the last one, so the array is reused.
    if (scratch.length !== fields.length + 2) scratch.length = fields.length + 2
    scratch[0] = verb
    scratch[1] = correlation
    for (let at = 0; at < fields.length; at++) scratch[at + 2] = fields[at]
    const header = this.#packr.pack(scratch)
    if (header.length > headerBytesMax)
      throw new Error(`verb ${verb} has a header of ${header.length} bytes: move long fields into the body`)
    return header
  }

  /** The array, with copies of all its bytes; undefined unless it is `[verb, correlation, ...]`. Never throws. */
  decode(bytes: Uint8Array, start: number, end: number): unknown[] | undefined {
    if (!isWellFormed(bytes, start, end, depthMax)) return undefined
    this.#range.start = start
    this.#range.end = end
    let value: unknown
    try {
      value = this.#unpackr.unpack(bytes, this.#range)
    } catch {
      return undefined
    }
    return Array.isArray(value) && isHead(value[0]) && isHead(value[1]) ? value : undefined
  }
}

function isHead(value: unknown): boolean {
  return typeof value === 'number' && value >>> 0 === value
}
