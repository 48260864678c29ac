/**
 * Byte writer and reader [Machine]: a growing buffer with the few formats that effects and entry bodies use (little
 * endian numbers, length-prefixed byte strings). The reader never throws on short input: it returns zeros and sets
 * `isBroken`, which the caller checks once at the end.
 */
import { giveLarge, takeLarge } from '../../resp/index.ts'

/** One number and its bytes: every supported machine is little endian. */
const double = new Float64Array(1)
const bytesOfDouble = new Uint8Array(double.buffer)
/** Up to here a loop is faster than a view and a call. */
const LOOP_BYTES_MAX = 64

export class ByteWriter {
  bytes: Buffer = Buffer.allocUnsafeSlow(4096)
  length = 0

  u8(value: number): void {
    this.#room(1)
    this.bytes[this.length++] = value
  }
  u16(value: number): void {
    this.#room(2)
    this.length = this.bytes.writeUInt16LE(value & 0xffff, this.length)
  }
  u32(value: number): void {
    this.#room(4)
    // The methods of Buffer check their arguments, which takes most of the time in code that is not optimised.
    const { bytes, length } = this
    bytes[length] = value
    bytes[length + 1] = value >>> 8
    bytes[length + 2] = value >>> 16
    bytes[length + 3] = value >>> 24
    this.length = length + 4
  }
  f64(value: number): void {
    this.#room(8)
    double[0] = value
    for (let i = 0; i < 8; i++) this.bytes[this.length++] = bytesOfDouble[i]!
  }
  /** Makes room for `count` bytes at `length`; the caller writes them and advances `length`. */
  reserve(count: number): void {
    this.#room(count)
  }
  raw(bytes: Uint8Array, start: number, end: number): void {
    const length = end - start
    this.#room(length)
    if (length > LOOP_BYTES_MAX) this.bytes.set(bytes.subarray(start, end), this.length)
    else for (let i = 0; i < length; i++) this.bytes[this.length + i] = bytes[start + i]!
    this.length += length
  }
  sized(bytes: Uint8Array, start: number, end: number): void {
    this.u32(end - start)
    this.raw(bytes, start, end)
  }
  sizedText(text: string): void {
    this.u32(text.length)
    this.#room(text.length)
    this.length += this.bytes.write(text, this.length, 'latin1')
  }
  /** Begins a byte string of unknown length; pass the returned mark to `endSized`. */
  beginSized(): number {
    this.u32(0)
    return this.length
  }
  endSized(mark: number): void {
    this.bytes.writeUInt32LE(this.length - mark, mark - 4)
  }
  clear(): void {
    this.length = 0
    if (this.bytes.length <= 1 << 20) return
    giveLarge(this.bytes)
    this.bytes = Buffer.allocUnsafeSlow(4096)
  }
  copy(): Buffer {
    return Buffer.from(this.bytes.subarray(0, this.length))
  }

  #room(count: number): void {
    if (this.length + count <= this.bytes.length) return
    const old = this.bytes
    const grown = takeLarge(Math.max(old.length * 2, this.length + count))
    old.copy(grown, 0, 0, this.length)
    giveLarge(old)
    this.bytes = grown
  }
}

export class ByteReader {
  readonly bytes: Buffer
  position: number
  readonly end: number
  isBroken = false
  /** Bounds of the byte string that `sized` read last. */
  start = 0
  stop = 0

  constructor(bytes: Buffer, start: number, end: number) {
    this.bytes = bytes
    this.position = start
    this.end = end
  }

  get isAtEnd(): boolean {
    return this.position >= this.end
  }
  u8(): number {
    return this.#has(1) ? this.bytes[this.position++]! : 0
  }
  u16(): number {
    if (!this.#has(2)) return 0
    this.position += 2
    return this.bytes.readUInt16LE(this.position - 2)
  }
  u32(): number {
    if (!this.#has(4)) return 0
    const { bytes, position: at } = this
    this.position = at + 4
    return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
  }
  f64(): number {
    if (!this.#has(8)) return 0
    for (let i = 0; i < 8; i++) bytesOfDouble[i] = this.bytes[this.position++]!
    return double[0]!
  }
  /** Skips `count` bytes; false if there are fewer. */
  skip(count: number): boolean {
    if (!this.#has(count)) return false
    this.position += count
    return true
  }
  /** Reads a length-prefixed byte string into `start`..`stop`. */
  sized(): void {
    const length = this.u32()
    if (!this.#has(length)) {
      this.start = this.stop = this.end
      return
    }
    this.start = this.position
    this.position += length
    this.stop = this.position
  }
  /** True if `count` length-prefixed byte strings follow; they stay unread. */
  hasSized(count: number): boolean {
    const first = this.position
    for (let i = 0; i < count && !this.isBroken; i++) this.sized()
    if (!this.isBroken) this.position = first
    return !this.isBroken
  }

  #has(count: number): boolean {
    if (this.position + count <= this.end) return true
    this.isBroken = true
    this.position = this.end
    return false
  }
}
