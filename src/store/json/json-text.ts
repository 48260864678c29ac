/**
 * The canonical text format in which JSON documents are stored: UTF-8 with no whitespace, normalized string escapes and
 * no duplicate member names. Number literals and member order are preserved. JSON.parse would lose both and build a
 * tree on the heap.
 *
 * Only `compact` validates its input. All other functions expect its output.
 */
import { isUtf8 } from 'node:buffer'
import { ByteWriter } from '../byte-writer.ts'

/** Commands scan the whole document, so this limit also bounds command latency. */
export const JSON_BYTES_MAX = 16 * 2 ** 20
export const JSON_DEPTH_MAX = 128
export const JSON_TOO_LARGE = 'ERR the JSON document would be larger than 16 MiB: split it over several keys'
export const JSON_TOO_DEEP = `ERR the JSON document would be nested deeper than ${JSON_DEPTH_MAX} levels`

export const [COMMA, OPEN_ARRAY, OPEN_OBJECT] = [44, 91, 123]
const [QUOTE, COLON, BACKSLASH, CLOSE_ARRAY, CLOSE_OBJECT] = [34, 58, 92, 93, 125]
const SCALAR = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/
const SCALAR_BYTES_MAX = 512

export type JsonType = 'object' | 'array' | 'string' | 'integer' | 'number' | 'boolean' | 'null'

export interface Json {
  readonly bytes: Buffer
  /** 0 for a scalar. */
  readonly depth: number
}

class JsonParseError extends Error {}

/** Accounts for the memory that parsing allocates, and may abort it by throwing. */
export interface MemoryMeter {
  reservedBytes: number
  reserve(bytes: number): void
}

/** The parser remembers the name and the position of each member until its object ends. */
const MEMBER_BYTES = 256

/** Validates and canonicalizes JSON text. On failure, returns the error reply as a string. */
export function compact(source: Buffer, meter?: MemoryMeter): Json | string {
  if (!isUtf8(source)) return 'ERR the value is not valid JSON: it is not UTF-8'
  const compactor = new Compactor(source, meter)
  try {
    return compactor.run()
  } catch (error) {
    if (error instanceof JsonParseError) return error.message
    throw error
  }
}

class Compactor {
  readonly #source: Buffer
  readonly #meter: MemoryMeter | undefined
  readonly #out = new ByteWriter()
  /** Output ranges (including the trailing comma) of members overridden by a later duplicate name. */
  readonly #dropped: (readonly [start: number, end: number])[] = []
  #at = 0
  #depth = 0

  constructor(source: Buffer, meter: MemoryMeter | undefined) {
    this.#meter = meter
    this.#source = source
  }

  run(): Json {
    this.#value(0)
    if (this.#peek() !== undefined) this.#fail('the end')
    const { bytes, length } = this.#out
    if (length > JSON_BYTES_MAX) throw new JsonParseError(JSON_TOO_LARGE)
    const chunks: Buffer[] = []
    let from = 0
    for (const [start, end] of this.#dropped.sort((a, b) => a[0] - b[0])) {
      if (start >= from) chunks.push(bytes.subarray(from, start))
      from = Math.max(from, end)
    }
    chunks.push(bytes.subarray(from, length))
    return { bytes: Buffer.concat(chunks), depth: this.#depth }
  }

  #value(depth: number): void {
    if (this.#out.length > JSON_BYTES_MAX) throw new JsonParseError(JSON_TOO_LARGE)
    const first = this.#peek()
    if (first === QUOTE) return this.#string()
    if (first !== OPEN_ARRAY && first !== OPEN_OBJECT) return this.#scalar()
    if (depth === JSON_DEPTH_MAX) throw new JsonParseError(JSON_TOO_DEEP)
    this.#depth = Math.max(this.#depth, depth + 1)
    const last = first === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT
    this.#accept(first)
    if (this.#accept(last)) return
    const members = first === OPEN_OBJECT ? new Map<string, readonly [number, number]>() : null
    do {
      if (members === null) this.#value(depth + 1)
      else this.#member(members, depth + 1)
    } while (this.#accept(COMMA))
    if (!this.#accept(last)) this.#fail(`, or ${String.fromCharCode(last)}`)
    if (members !== null && this.#meter !== undefined)
      this.#meter.reservedBytes -= members.size * MEMBER_BYTES
  }

  #member(members: Map<string, readonly [number, number]>, depth: number): void {
    const out = this.#out
    const start = out.length
    if (this.#peek() !== QUOTE) this.#fail('a name in quotes')
    this.#meter?.reserve(MEMBER_BYTES)
    this.#string()
    const name = out.bytes.toString('latin1', start, out.length)
    if (!this.#accept(COLON)) this.#fail(':')
    this.#value(depth)
    const earlier = members.get(name)
    if (earlier !== undefined) this.#dropped.push(earlier)
    members.set(name, [start, out.length + 1])
  }

  #string(): void {
    const source = this.#source
    const start = this.#at
    let hasEscape = false
    for (this.#at++; source[this.#at] !== QUOTE; this.#at++) {
      if (!(source[this.#at]! >= 32)) this.#fail('the end of the string')
      if (this.#at - start > JSON_BYTES_MAX) throw new JsonParseError(JSON_TOO_LARGE)
      if (source[this.#at] !== BACKSLASH) continue
      hasEscape = true
      this.#at++
    }
    if (!hasEscape) return this.#out.raw(source, start, ++this.#at)
    let text: string
    try {
      text = JSON.parse(source.toString('utf8', start, ++this.#at))
    } catch {
      this.#fail('a valid escape in the string')
    }
    const bytes = Buffer.from(JSON.stringify(text))
    this.#out.raw(bytes, 0, bytes.length)
  }

  #scalar(): void {
    const source = this.#source
    let end = this.#at
    while (end - this.#at <= SCALAR_BYTES_MAX && source[end]! > 32 && !endsScalar(source[end])) end++
    const text = source.toString('latin1', this.#at, end)
    if (
      text.length > SCALAR_BYTES_MAX ||
      !SCALAR.test(text) ||
      Math.abs(Number(text)) === Number.POSITIVE_INFINITY
    )
      this.#fail('a value')
    this.#out.raw(source, this.#at, end)
    this.#at = end
  }

  /** Skips whitespace and returns the next byte without consuming it. */
  #peek(): number | undefined {
    let byte = this.#source[this.#at]
    while (byte === 32 || byte === 10 || byte === 13 || byte === 9) byte = this.#source[++this.#at]
    return byte
  }

  #accept(byte: number): boolean {
    if (this.#peek() !== byte) return false
    this.#out.u8(byte)
    this.#at++
    return true
  }

  #fail(expected: string): never {
    throw new JsonParseError(`ERR the value is not valid JSON: expected ${expected} at byte ${this.#at}`)
  }
}

function endsScalar(byte: number | undefined): boolean {
  return byte === undefined || byte === COMMA || byte === CLOSE_ARRAY || byte === CLOSE_OBJECT
}

export function endOfString(bytes: Buffer, at: number): number {
  for (at++; bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++
  return at + 1
}

export function endOfValue(bytes: Buffer, at: number): number {
  const first = bytes[at]
  if (first === QUOTE) return endOfString(bytes, at)
  if (first !== OPEN_ARRAY && first !== OPEN_OBJECT) {
    while (!endsScalar(bytes[at])) at++
    return at
  }
  let depth = 0
  do {
    const byte = bytes[at]
    if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--
    at = byte === QUOTE ? endOfString(bytes, at) : at + 1
  } while (depth > 0)
  return at
}

export function typeOfJson(bytes: Buffer, start: number, end: number): JsonType {
  const first = bytes[start]!
  if (first === OPEN_OBJECT) return 'object'
  if (first === OPEN_ARRAY) return 'array'
  if (first === QUOTE) return 'string'
  if (first > 57) return first === 110 ? 'null' : 'boolean'
  const text = bytes.toString('latin1', start, end)
  return !/[.eE]/.test(text) && (text.length < 19 || BigInt.asIntN(64, BigInt(text)) === BigInt(text))
    ? 'integer'
    : 'number'
}

export interface JsonLayout {
  readonly indent: Buffer
  readonly newline: Buffer
  readonly space: Buffer
}

/** Pretty-prints a document. Returns undefined if the result would exceed `bytesMax`. */
export function prettyPrint(
  bytes: Buffer,
  { indent, newline, space }: JsonLayout,
  bytesMax: number,
): Buffer | undefined {
  const out = new ByteWriter()
  let depth = 0
  const breakLine = (): void => {
    out.raw(newline, 0, newline.length)
    for (let level = 0; level < depth && indent.length > 0 && out.length <= bytesMax; level++)
      out.raw(indent, 0, indent.length)
  }
  for (let at = 0; at < bytes.length && out.length <= bytesMax;) {
    const byte = bytes[at]
    const opens = byte === OPEN_ARRAY || byte === OPEN_OBJECT
    const isEmpty = opens && endsScalar(bytes[at + 1])
    if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) {
      depth--
      breakLine()
    }
    const end = byte === QUOTE ? endOfString(bytes, at) : at + (isEmpty ? 2 : 1)
    out.raw(bytes, at, end)
    at = end
    if (opens && !isEmpty) depth++
    if (byte === COMMA || (opens && !isEmpty)) breakLine()
    else if (byte === COLON) out.raw(space, 0, space.length)
  }
  return out.length > bytesMax ? undefined : out.bytes.subarray(0, out.length)
}
