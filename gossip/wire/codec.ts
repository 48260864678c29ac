/**
 * Encodes and decodes gossip messages as one MessagePack array of positional arrays.
 *
 * Decoding never throws. Lengths are validated before the decoder runs, and every field is validated afterward against
 * its message spec. One invalid message invalidates the whole packet. The only state is msgpackr's buffer.
 */
import { Buffer } from 'node:buffer'
import { Packr, RESERVE_START_SPACE, RESET_BUFFER_MODE, Unpackr } from 'msgpackr'
import { areFields, type Message, type MessageSpec } from '../messages.ts'

/** Maximum number of messages per packet. */
export const MESSAGES_COUNT_MAX = 4096
/** Maximum size of the header of the array around the messages. */
export const ENVELOPE_BYTES_MAX = 3
/** The most leading space that msgpackr can reserve. */
export const RESERVED_BYTES_MAX = 255

export class Codec {
  readonly #specs: (MessageSpec | undefined)[]
  readonly #packr: Packr
  readonly #unpackr: Unpackr
  readonly #range: { start: number; end: number }
  /** Bound once, for hooks that measure messages. */
  readonly sizeOf: (message: Message) => number

  constructor(specs: readonly MessageSpec[]) {
    this.#specs = []
    for (const spec of specs) {
      const former = this.#specs[spec.kind]
      if (former !== undefined)
        throw new Error(`message kind ${spec.kind} is both ${former.name} and ${spec.name}`)
      if (!Number.isInteger(spec.kind) || spec.kind < 0 || spec.kind > 127)
        throw new Error(`message kind ${spec.kind} (${spec.name}) is not between 0 and 127`)
      this.#specs[spec.kind] = spec
    }
    this.#packr = new Packr({ useRecords: false })
    this.#unpackr = new Unpackr({ useRecords: false, int64AsType: 'number', copyBuffers: true })
    this.#range = { start: 0, end: 0 }
    this.sizeOf = encodedSize
  }

  /** Encodes the messages, leaving `reservedBytes` in front for a header. The result is valid only until the next call. */
  encode(messages: readonly Message[], reservedBytes = 0): Uint8Array {
    for (const message of messages) {
      const spec = this.#specs[message[0]]
      if (spec === undefined || message.length !== spec.fields.length + 1)
        throw new Error(`message kind ${message[0]} with ${message.length - 1} fields was never declared`)
    }
    if (messages.length === 0 || messages.length > MESSAGES_COUNT_MAX)
      throw new Error(`a packet cannot hold ${messages.length} messages`)
    if (reservedBytes > RESERVED_BYTES_MAX) throw new Error(`${reservedBytes} bytes are too many to reserve`)
    // msgpackr's type definitions do not allow passing the options as a bit mask.
    const pack = this.#packr.pack as (value: unknown, flags: number) => Buffer
    return pack(messages, RESERVE_START_SPACE | RESET_BUFFER_MODE | reservedBytes)
  }

  /** Decodes a packet, copying all byte fields. Returns undefined if anything is invalid. Never throws. */
  decode(bytes: Uint8Array, start = 0, end = bytes.length): readonly Message[] | undefined {
    if (!isWellFormed(bytes, start, end)) return undefined
    this.#range.start = start
    this.#range.end = end
    // Byte fields get the type of the input buffer: always use a plain Uint8Array.
    const plain = Buffer.isBuffer(bytes)
      ? new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)
      : bytes
    try {
      const value: unknown = this.#unpackr.unpack(plain, this.#range)
      return this.#isPacket(value) ? value : undefined
    } catch {
      return undefined
    }
  }

  #isPacket(value: unknown): value is readonly Message[] {
    if (!Array.isArray(value) || value.length === 0 || value.length > MESSAGES_COUNT_MAX) return false
    for (const message of value) if (!this.#isMessage(message)) return false
    return true
  }

  #isMessage(message: unknown): message is Message {
    if (!Array.isArray(message) || typeof message[0] !== 'number') return false
    const spec = this.#specs[message[0]]
    return spec !== undefined && areFields(spec.fields, message, 1)
  }
}

/**
 * The MessagePack size of a value, computed without encoding it. Used for every message that may go into a datagram. It matches
 * the codec to the byte, and throws for values that the codec could not read back.
 */
export function encodedSize(value: unknown): number {
  if (typeof value === 'number') return numberSize(value)
  if (typeof value === 'string') return stringSize(value)
  if (typeof value === 'boolean' || value === null) return 1
  if (Array.isArray(value)) {
    const { length } = value
    let total = length < 0x10 ? 1 : length < 0x10000 ? 3 : 5
    for (let at = 0; at < length; at++) total += encodedSize(value[at])
    return total
  }
  if (value instanceof Uint8Array) {
    const { length } = value
    return length + (length < 0x100 ? 2 : length < 0x10000 ? 3 : 5)
  }
  throw new Error(`a message cannot hold a value of type ${typeof value}`)
}

function numberSize(value: number): number {
  if (value >>> 0 === value) {
    if (value < 0x80) return 1
    return value < 0x100 ? 2 : value < 0x10000 ? 3 : 5
  }
  if (value >> 0 !== value) return 9
  if (value >= -0x20) return 1
  return value >= -0x80 ? 2 : value >= -0x8000 ? 3 : 5
}

function stringSize(text: string): number {
  const bytes = utf8Size(text)
  return bytes + (bytes < 0x20 ? 1 : bytes < 0x100 ? 2 : bytes < 0x10000 ? 3 : 5)
}

function utf8Size(text: string): number {
  let total = text.length
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at)
    if (unit < 0x80) continue
    // A surrogate pair is two units and four bytes; a single surrogate has three bytes, like any other unit above 0x7ff.
    const isPair = (unit & 0xfc00) === 0xd800 && (text.charCodeAt(at + 1) & 0xfc00) === 0xdc00
    total += unit < 0x800 ? 1 : 2
    if (isPair) at++
  }
  return total
}

/** Deeper than any message, so that nested arrays cannot overflow the stack. */
export const DEPTH_MAX = 16
/** More values than a push/pull of the largest mesh contains. */
export const ITEMS_COUNT_MAX = 1 << 21

const REFUSED = -1
const ARRAY = -2

/** The length of a value whose first byte is 0xc0 to 0xdf, including first byte and payload. */
function lengthFrom(bytes: Uint8Array, at: number, token: number): number {
  switch (token) {
    case 0xc0:
    case 0xc2:
    case 0xc3:
      return 1
    case 0xc4:
    case 0xd9:
      return 2 + (bytes[at + 1] ?? 0)
    case 0xc5:
    case 0xda:
      return 3 + (bytes[at + 1] ?? 0) * 0x100 + (bytes[at + 2] ?? 0)
    case 0xc6:
    case 0xdb:
      return 5 + u32At(bytes, at + 1)
    case 0xcc:
    case 0xd0:
      return 2
    case 0xcd:
    case 0xd1:
      return 3
    case 0xca:
    case 0xce:
    case 0xd2:
      return 5
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return 9
    case 0xdc:
    case 0xdd:
      return ARRAY
    default:
      return REFUSED
  }
}

function u32At(bytes: Uint8Array, at: number): number {
  const low = ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)
  return (bytes[at] ?? 0) * 0x1000000 + low
}

function lengthOf(bytes: Uint8Array, at: number): number {
  const token = bytes[at]!
  if (token < 0x80 || token >= 0xe0) return 1
  if (token < 0x90) return REFUSED
  if (token < 0xa0) return ARRAY
  return token < 0xc0 ? 1 + (token & 0x1f) : lengthFrom(bytes, at, token)
}

/** Remaining element count of each open array. Shared, because calls never overlap. */
const open = new Float64Array(DEPTH_MAX)

/**
 * Checks that the bytes are exactly one MessagePack value that uses only the types allowed in inter-node messages.
 *
 * Runs before the decoder, reads only lengths and does not allocate. Accepts arrays, strings, bytes, numbers, booleans
 * and nil. Refuses maps, extensions, records, deep nesting, arrays with more elements than remaining bytes, and
 * trailing bytes.
 *
 * `depthMax` is the maximum array nesting depth, at most DEPTH_MAX.
 */
export function isWellFormed(bytes: Uint8Array, start: number, end: number, depthMax = DEPTH_MAX): boolean {
  let depth = 0
  let at = start
  let itemCount = 0
  for (;;) {
    if (at >= end || ++itemCount > ITEMS_COUNT_MAX) return false
    const length = lengthOf(bytes, at)
    if (length === ARRAY) {
      const token = bytes[at]!
      const headBytes = token < 0xa0 ? 1 : token === 0xdc ? 3 : 5
      if (at + headBytes > end) return false
      const count = arrayCount(bytes, at, token)
      at += headBytes
      if (count > end - at) return false
      if (count > 0) {
        if (depth === depthMax) return false
        open[depth++] = count
        continue
      }
    } else {
      if (length === REFUSED || length > end - at) return false
      at += length
    }
    while (depth > 0 && --open[depth - 1]! === 0) depth--
    if (depth === 0) return at === end
  }
}

function arrayCount(bytes: Uint8Array, at: number, token: number): number {
  if (token < 0xa0) return token & 0x0f
  return token === 0xdc ? bytes[at + 1]! * 0x100 + bytes[at + 2]! : u32At(bytes, at + 1)
}
