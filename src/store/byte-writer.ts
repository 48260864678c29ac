/**
 * A growable binary writer and its reader, for the formats used by replicated changes and serialized entries:
 * little-endian numbers and length-prefixed byte strings. The reader never throws on truncated input. It returns zeros
 * and sets `isBroken`, which the caller checks once at the end.
 */
import {
  copyBytes,
  decimalWidth,
  largeBytesMin,
  releaseLarge,
  takeLarge,
  viewOf,
  withView,
  writeDecimal,
} from '../../resp/index.ts'

/**
 * Kept small because most messages are short and thousands queue up behind a slow peer. malloc retains the memory of
 * the highest such peak.
 */
const INITIAL_BYTES = 256
const SHORT_TEXT_MAX = 32
const KEPT_BYTES_MAX = 1 << 20
const UTILIZATION_MIN = 1 / 4

export class ByteWriter {
  bytes: Buffer = withView(Buffer.allocUnsafeSlow(INITIAL_BYTES))
  /** A DataView over `bytes`. The Buffer methods validate their arguments and are several times slower. */
  view = viewOf(this.bytes)
  length = 0
  /** The most recent buffer that did not come from the large-buffer pool. */
  #smallBuffer = this.bytes

  u8(value: number): void {
    this.reserve(1)
    this.bytes[this.length++] = value
  }
  u16(value: number): void {
    this.reserve(2)
    this.view.setUint16(this.length, value, true)
    this.length += 2
  }
  u32(value: number): void {
    this.reserve(4)
    this.view.setUint32(this.length, value, true)
    this.length += 4
  }
  f64(value: number): void {
    this.reserve(8)
    this.view.setFloat64(this.length, value, true)
    this.length += 8
  }
  /** Ensures capacity for `count` more bytes. The caller writes them and advances `length`. */
  reserve(count: number): void {
    if (this.length + count > this.bytes.length) this.#grow(count)
  }
  /** Adds `count` bytes for a fixed layout, which the caller writes through `view`. Returns their position. */
  extend(count: number): number {
    const at = this.length
    if (at + count > this.bytes.length) this.#grow(count)
    this.length = at + count
    return at
  }
  raw(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start
    if (length === 0) return
    this.reserve(length)
    copyBytes(bytes, start, end, this.bytes, this.length)
    this.length += length
  }
  sized(bytes: Uint8Array, start: number, end: number): void {
    this.u32(end - start)
    this.raw(bytes, start, end)
  }
  sizedText(text: string): void {
    this.u32(text.length)
    this.reserve(text.length)
    // For short strings such as command names, the loop is no slower than the overhead of calling `write`.
    if (text.length > SHORT_TEXT_MAX) this.length += this.bytes.write(text, this.length, 'latin1')
    else for (let at = 0; at < text.length; at++) this.bytes[this.length++] = text.charCodeAt(at)
  }
  /** Writes a non-negative integer as length-prefixed decimal digits, clamped to the int64 maximum. */
  sizedInteger(value: number): void {
    if (value > Number.MAX_SAFE_INTEGER)
      return this.sizedText(String(value < 2 ** 63 ? BigInt(value) : 2n ** 63n - 1n))
    const width = decimalWidth(value)
    this.u32(width)
    this.reserve(width)
    this.length += width
    writeDecimal(this.bytes, this.length, value)
  }
  /** Begins a byte string of unknown length; pass the returned mark to `endSized`. */
  beginSized(): number {
    this.u32(0)
    return this.length
  }
  endSized(mark: number): void {
    this.view.setUint32(mark - 4, this.length - mark, true)
  }
  /** Keeps a large buffer only while the messages need it. Each writer would otherwise stay as large as its longest message. */
  clear(): void {
    const { length } = this.bytes
    const wasShort = this.length > 0 && this.length < length * UTILIZATION_MIN
    if (this.bytes !== this.#smallBuffer && (wasShort || length > KEPT_BYTES_MAX)) this.release()
    else this.length = 0
  }
  /**
   * Clears the writer and returns any large buffer to its pool. Pooled writers need this: each node or link failure
   * changes the order in which they are reused, so most would soon hold a large buffer for a short message.
   */
  release(): void {
    this.length = 0
    if (this.bytes !== this.#smallBuffer) this.#switchBuffer(this.#smallBuffer)
  }
  /** Clears the writer and transfers its buffer to the caller. Valid only for a large buffer from the pool. */
  detach(): Buffer {
    const { bytes } = this
    this.length = 0
    this.bytes = this.#smallBuffer
    this.view = viewOf(this.#smallBuffer)
    return bytes
  }
  copy(): Buffer {
    return Buffer.from(this.bytes.subarray(0, this.length))
  }

  #grow(count: number): void {
    this.#switchBuffer(takeLarge(Math.max(this.bytes.length * 2, this.length + count)))
  }

  #switchBuffer(bytes: Buffer): void {
    this.bytes.copy(bytes, 0, 0, this.length)
    releaseLarge(this.bytes)
    if (bytes.length < largeBytesMin) this.#smallBuffer = bytes
    this.bytes = bytes
    this.view = viewOf(bytes)
  }
}

export class ByteReader {
  bytes: Buffer
  view: DataView
  position: number
  end: number
  isBroken = false
  /** Bounds of the byte string that `sized` read last. */
  start = 0
  stop = 0

  constructor(bytes: Buffer, start: number, end: number) {
    this.bytes = bytes
    this.view = viewOf(bytes)
    this.position = start
    this.end = end
  }

  /** Starts over with other bytes, for a caller that must not allocate a reader for each message. */
  reset(bytes: Buffer, start: number, end: number): void {
    if (bytes !== this.bytes) this.view = viewOf(bytes)
    this.bytes = bytes
    this.position = start
    this.end = end
    this.isBroken = false
  }

  get isAtEnd(): boolean {
    return this.position >= this.end
  }
  u8(): number {
    return this.skip(1) ? this.bytes[this.position - 1]! : 0
  }
  u16(): number {
    return this.skip(2) ? this.view.getUint16(this.position - 2, true) : 0
  }
  u32(): number {
    return this.skip(4) ? this.view.getUint32(this.position - 4, true) : 0
  }
  f64(): number {
    return this.skip(8) ? this.view.getFloat64(this.position - 8, true) : 0
  }
  /** Skips `count` bytes; false if there are fewer. */
  skip(count: number): boolean {
    const hasEnough = this.position + count <= this.end
    this.position = hasEnough ? this.position + count : this.end
    if (!hasEnough) this.isBroken = true
    return hasEnough
  }
  /** Reads a length-prefixed byte string into `start`..`stop`. */
  sized(): void {
    const length = this.u32()
    const { position } = this
    this.start = this.skip(length) ? position : this.end
    this.stop = this.position
  }
  /** True if `count` length-prefixed byte strings follow; they stay unread. */
  hasSized(count: number): boolean {
    const first = this.position
    for (let i = 0; i < count && !this.isBroken; i++) this.sized()
    if (!this.isBroken) this.position = first
    return !this.isBroken
  }
}
