/**
 * The client's value codecs. None adds its own framing or marker, so applications in other languages can share the same
 * keys.
 */
import type { Codec, CustomCodec, ValueOptions } from './api.ts'
import { bytesOf, copyOf, utf8Of } from './bytes.ts'
import { CacheError } from './cache-error.ts'
import { checkOptions } from './options.ts'

export interface ValueCodec {
  readonly name: string
  /** Returns undefined if the codec cannot represent the value. */
  encode(value: unknown): string | Uint8Array | undefined
  decode(bytes: Uint8Array): unknown
}

const unchanged = (value: unknown) =>
  typeof value === 'string' || value instanceof Uint8Array ? value : undefined

export const PORTABLE_CODECS: readonly ValueCodec[] = [
  {
    name: 'json',
    encode: (value) => (value instanceof Uint8Array ? undefined : JSON.stringify(value)),
    decode: jsonOrText,
  },
  { name: 'text', encode: unchanged, decode: utf8Of },
  // Copy, so that callers sharing the result of one `client.wrap()` computation do not share a buffer.
  { name: 'bytes', encode: unchanged, decode: copyOf },
]

function jsonOrText(bytes: Uint8Array): unknown {
  const text = utf8Of(bytes)
  try {
    return JSON.parse(text)
  } catch {
    if (isUtf8(bytes)) return text
    throw new Error('it is binary')
  }
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes)
    return true
  } catch {
    return false
  }
}

export function codecOf(codec: Codec, builtIns: readonly ValueCodec[]): ValueCodec {
  if (typeof codec === 'object' && codec !== null) return wrapCustomCodec(codec)
  const builtIn = builtIns.find(({ name }) => name === codec)
  if (builtIn !== undefined) return builtIn
  throw new CacheError(
    `INVALID codec must be ${builtIns.map(({ name }) => name).join(', ')} or an object, not ${codec}`,
  )
}

/** Validates the options of a call, and returns the codec that they name, or else the client's. */
export function codecOfCall(
  options: ValueOptions | undefined,
  clientCodec: ValueCodec,
  builtIns: readonly ValueCodec[],
): ValueCodec {
  checkOptions(options)
  return options?.codec === undefined ? clientCodec : codecOf(options.codec, builtIns)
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
      return copyOf(bytesOf(encoded))
    },
    decode: (bytes) => codec.decode(copyOf(bytes)),
  }
}

export function encode(codec: ValueCodec, value: unknown): string | Uint8Array {
  try {
    const encoded = value === undefined ? undefined : codec.encode(value)
    if (encoded !== undefined) return encoded
    throw new Error(`its type is ${value instanceof Uint8Array ? 'bytes' : typeof value}`)
  } catch (error) {
    throw new CacheError(`CODEC the value cannot be stored as ${codec.name}: ${(error as Error).message}`)
  }
}

export function decode(codec: ValueCodec, bytes: Uint8Array): unknown {
  try {
    return codec.decode(bytes)
  } catch (error) {
    throw new CacheError(`CODEC the value cannot be read as ${codec.name}: ${(error as Error).message}`)
  }
}
