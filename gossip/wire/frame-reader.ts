/**
 * Splits a byte stream into frames with a four-byte big-endian length prefix.
 *
 * The length is untrusted. One above the limit ends the stream immediately. Otherwise the buffer doubles only as bytes
 * arrive, so a peer can make us hold at most twice what it has sent.
 */
import { Buffer } from 'node:buffer'

const LENGTH_BYTES = 4
const INITIAL_BUFFER_BYTES = 4096

export class FrameReader {
  /** The largest accepted frame; raised by the owner after the peer's hello. */
  frameBytesMax: number
  readonly #length: Buffer
  #lengthFilled: number
  #frame: Buffer
  #filled: number
  #frameLength: number

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax
    this.#length = Buffer.alloc(LENGTH_BYTES)
    this.#lengthFilled = 0
    this.#frame = Buffer.alloc(0)
    this.#filled = 0
    this.#frameLength = -1
  }

  /** Memory held for an incomplete frame. */
  get heldBytes(): number {
    return this.#frame.length
  }

  get hasPartialFrame(): boolean {
    return this.#lengthFilled > 0 || this.#frameLength >= 0
  }

  /**
   * Calls `onFrame` for every complete frame; its bytes are valid during the call only. False if the stream must be closed:
   * the length is 0 or above the limit, or `onFrame` returned false.
   */
  onBytes(chunk: Buffer, onFrame: (frame: Buffer) => boolean): boolean {
    let at = 0
    while (at < chunk.length) {
      if (this.#frameLength < 0) {
        at = this.#readLength(chunk, at)
        if (this.#lengthFilled < LENGTH_BYTES) return true
        this.#lengthFilled = 0
        this.#frameLength = this.#length.readUInt32BE(0)
        if (this.#frameLength === 0 || this.#frameLength > this.frameBytesMax) return false
      }
      const missing = this.#frameLength - this.#filled
      const taken = Math.min(missing, chunk.length - at)
      const isComplete = taken === missing
      if (isComplete && this.#filled === 0) {
        this.#frameLength = -1
        if (!onFrame(chunk.subarray(at, at + taken))) return false
      } else {
        this.#append(chunk, at, taken)
        if (isComplete && !onFrame(this.#takeFrame())) return false
      }
      at += taken
    }
    return true
  }

  #readLength(chunk: Buffer, from: number): number {
    let at = from
    while (at < chunk.length && this.#lengthFilled < LENGTH_BYTES) {
      this.#length[this.#lengthFilled++] = chunk[at++]!
    }
    return at
  }

  #append(chunk: Buffer, at: number, count: number): void {
    const needed = this.#filled + count
    if (needed > this.#frame.length) {
      const size = Math.min(this.#frameLength, Math.max(INITIAL_BUFFER_BYTES, needed, this.#frame.length * 2))
      const larger = Buffer.allocUnsafeSlow(size)
      this.#frame.copy(larger, 0, 0, this.#filled)
      this.#frame = larger
    }
    chunk.copy(this.#frame, this.#filled, at, at + count)
    this.#filled = needed
  }

  #takeFrame(): Buffer {
    const frame = this.#frame.subarray(0, this.#frameLength)
    this.#frame = Buffer.alloc(0)
    this.#filled = 0
    this.#frameLength = -1
    return frame
  }
}

/** Returns a length-prefixed copy in an unpooled buffer. */
export function framed(bytes: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafeSlow(LENGTH_BYTES + bytes.length)
  frame.writeUInt32BE(bytes.length, 0)
  frame.set(bytes, LENGTH_BYTES)
  return frame
}
