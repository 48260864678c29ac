/**
 * The client's value codecs. None adds its own framing or marker, so applications in other languages can share the same
 * keys.
 */
import { isUtf8 } from 'node:buffer'
import { addExtension, Packr } from 'msgpackr'
import type { Codec, CustomCodec } from './api.ts'
import { CacheError } from './cache-error.ts'
import { isLeased } from './lease.ts'

export interface ValueCodec {
  readonly name: string
  /** Returns undefined if the codec cannot represent the value. */
  encode(value: unknown): string | Uint8Array | undefined
  decode(bytes: Buffer): unknown
}

let packr: Packr | undefined
const msgpack = (): Packr => (packr ??= newPackr())
const unchanged = (value: unknown) =>
  typeof value === 'string' || value instanceof Uint8Array ? value : undefined

const CODECS: readonly ValueCodec[] = [
  {
    name: 'json',
    encode: (value) => (value instanceof Uint8Array ? undefined : JSON.stringify(value)),
    decode: jsonOrText,
  },
  { name: 'msgpack', encode: (value) => msgpack().pack(value), decode: (bytes) => msgpack().unpack(bytes) },
  { name: 'text', encode: unchanged, decode: (bytes) => bytes.toString() },
  // Copy, so that callers sharing the result of one `client.wrap()` computation do not share a buffer.
  { name: 'bytes', encode: unchanged, decode: (bytes) => Buffer.from(bytes) },
]

function newPackr(): Packr {
  // Refuse other typed arrays: msgpackr would store one byte per element, followed by stale buffer contents.
  const WideArray = {
    [Symbol.hasInstance]: (value: unknown) => ArrayBuffer.isView(value) && !(value instanceof Uint8Array),
  }
  addExtension({
    Class: WideArray as never,
    write(value: object) {
      throw new Error(`it contains a ${value.constructor.name}: use a Buffer or a plain array`)
    },
  })
  return new Packr({ useRecords: false, variableMapSize: true, copyBuffers: true })
}

function jsonOrText(bytes: Buffer): unknown {
  const text = bytes.toString()
  try {
    return JSON.parse(text)
  } catch {
    if (isUtf8(bytes)) return text
    throw new Error('it is binary')
  }
}

export function codecOf(codec: Codec): ValueCodec {
  if (typeof codec === 'object' && codec !== null) return wrapCustomCodec(codec)
  const builtIn = CODECS.find((candidate) => candidate.name === codec)
  if (builtIn === undefined)
    throw new CacheError(`INVALID codec must be json, msgpack, text, bytes or an object, not ${codec}`)
  return builtIn
}

/** Copies bytes in both directions, because the codec may reuse its output buffer and keep or modify its input. */
function wrapCustomCodec(codec: CustomCodec): ValueCodec {
  if (
    typeof codec.name !== 'string' ||
    typeof codec.encode !== 'function' ||
    typeof codec.decode !== 'function'
  )
    throw new CacheError('INVALID a custom codec needs a name and the functions encode and decode')
  return {
    name: codec.name,
    encode(value) {
      const encoded = unchanged(codec.encode(value))
      if (encoded === undefined) throw new Error('encode must return a string or bytes, not a promise')
      return Buffer.from(encoded)
    },
    decode: (bytes) => codec.decode(Buffer.from(bytes)),
  }
}

export function encode(codec: ValueCodec, value: unknown): string | Uint8Array {
  try {
    const encoded = value === undefined ? undefined : codec.encode(value)
    if (
      encoded instanceof Uint8Array &&
      isLeased(Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length))
    )
      throw new Error('it ends with the lease marker that wrap uses, and would be read as a lease')
    if (encoded !== undefined) return encoded
    throw new Error(`its type is ${value instanceof Uint8Array ? 'bytes' : typeof value}`)
  } catch (error) {
    throw new CacheError(`CODEC the value cannot be stored as ${codec.name}: ${(error as Error).message}`)
  }
}

export function decode(codec: ValueCodec, bytes: Buffer): unknown {
  try {
    return codec.decode(bytes)
  } catch (error) {
    throw new CacheError(`CODEC the value cannot be read as ${codec.name}: ${(error as Error).message}`)
  }
}
