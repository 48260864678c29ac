/**
 * Encoding of binary keys and values in JSON and query strings. Valid UTF-8 is written as text, anything else as
 * base64, and a second field names the encoding.
 */
import { Buffer, isUtf8 } from 'node:buffer'

export type Encoding = 'utf8' | 'base64'

export interface EncodedBytes {
  readonly text: string
  readonly encoding: Encoding
}

export function encodeBytes(bytes: Buffer): EncodedBytes {
  if (isUtf8(bytes)) return { text: bytes.toString('utf8'), encoding: 'utf8' }
  return { text: bytes.toString('base64'), encoding: 'base64' }
}

export function isEncoding(value: unknown): value is Encoding {
  return value === 'utf8' || value === 'base64'
}

/** Returns undefined if the text is invalid in its encoding, rather than silently replacing bytes. */
export function decodeBytes(text: string, encoding: Encoding): Buffer | undefined {
  const bytes = Buffer.from(text, encoding)
  return bytes.toString(encoding) === text ? bytes : undefined
}

/**
 * Parses a query string into latin1 names and values. Returns undefined if it is malformed or repeats a name. Each
 * `%XX` decodes to one byte, valid UTF-8 or not, so any key can be given without base64.
 */
export function readQuery(query: string): Map<string, string> | undefined {
  const found = new Map<string, string>()
  for (const part of query === '' ? [] : query.replaceAll('+', ' ').split('&')) {
    const equals = part.indexOf('=')
    const name = percentDecoded(equals === -1 ? part : part.slice(0, equals))
    const value = percentDecoded(equals === -1 ? '' : part.slice(equals + 1))
    if (name === undefined || value === undefined || found.has(name)) return undefined
    found.set(name, value)
  }
  return found
}

/** Decodes to one character per byte. Returns undefined if the text is malformed. */
export function percentDecoded(text: string): string | undefined {
  if (!text.includes('%')) return text
  if (/%(?![0-9a-fA-F]{2})/.test(text)) return undefined
  return text.replace(/%(..)/g, (_, hex: string) => {
    return String.fromCharCode(Number.parseInt(hex, 16))
  })
}
