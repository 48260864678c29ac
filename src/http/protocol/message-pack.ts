/**
 * A streaming MessagePack encoder for response bodies. msgpackr is not used because it needs all values as objects
 * first, and encodes integers above 2^32, such as versions and timestamps, as floats.
 */
import { Buffer } from 'node:buffer'
import { ByteWriter } from '../../store/byte-writer.ts'

const FIXMAP = 0x80
const FIXARRAY = 0x90
const FIXSTR = 0xa0
const NIL = 0xc0
const FALSE = 0xc2
const TRUE = 0xc3
const BIN8 = 0xc4
const BIN16 = 0xc5
const FLOAT64 = 0xcb
const UINT16 = 0xcd
const INT64 = 0xd3
const STR16 = 0xda
const ARRAY16 = 0xdc
const MAP16 = 0xde

export class MessagePackWriter {
  readonly #out = new ByteWriter()

  get bytes(): Buffer {
    return this.#out.bytes.subarray(0, this.#out.length)
  }

  /** Writes any JSON value or byte array. As in JSON, undefined fields are omitted. */
  value(value: unknown): this {
    if (typeof value === 'string') this.text(value)
    else if (typeof value === 'number') this.number(value)
    else if (typeof value === 'boolean') this.#out.u8(value ? TRUE : FALSE)
    else if (value === null || value === undefined) this.#out.u8(NIL)
    else if (value instanceof Uint8Array) this.binary(value, 0, value.length)
    else if (Array.isArray(value)) {
      this.array(value.length)
      for (const element of value) this.value(element)
    } else {
      const fields = Object.entries(value).filter(([, field]) => field !== undefined)
      this.map(fields.length)
      for (const [name, field] of fields) this.value(name).value(field)
    }
    return this
  }

  /** `count` values must follow. */
  array(count: number): void {
    if (count < 16) this.#out.u8(FIXARRAY | count)
    else this.#unsigned(ARRAY16, count)
  }

  /** `count` key-value pairs must follow. */
  map(count: number): void {
    if (count < 16) this.#out.u8(FIXMAP | count)
    else this.#unsigned(MAP16, count)
  }

  text(text: string): void {
    const out = this.#out
    const length = Buffer.byteLength(text)
    if (length < 32) out.u8(FIXSTR | length)
    else this.#unsigned(STR16, length)
    out.reserve(length)
    out.length += out.bytes.write(text, out.length)
  }

  binary(bytes: Uint8Array, start: number, end: number): void {
    if (end - start < 256) {
      this.#out.u8(BIN8)
      this.#out.u8(end - start)
    } else this.#unsigned(BIN16, end - start)
    this.#out.raw(bytes, start, end)
  }

  number(value: number | bigint): void {
    const out = this.#out
    const isInteger = typeof value === 'bigint' || Number.isSafeInteger(value)
    if (isInteger && value >= -32 && value < 128) return out.u8(Number(value) & 0xff)
    if (isInteger && value >= 0 && value < 2 ** 32) return this.#unsigned(UINT16, Number(value))
    out.u8(isInteger ? INT64 : FLOAT64)
    out.reserve(8)
    out.length = isInteger
      ? out.bytes.writeBigInt64BE(BigInt(value), out.length)
      : out.bytes.writeDoubleBE(value, out.length)
  }

  /** The marker of each 32-bit form is that of the 16-bit form plus one. */
  #unsigned(marker16: number, value: number): void {
    const out = this.#out
    const isShort = value < 2 ** 16
    out.u8(isShort ? marker16 : marker16 + 1)
    out.reserve(4)
    out.length = out.bytes.writeUIntBE(value, out.length, isShort ? 2 : 4)
  }
}
