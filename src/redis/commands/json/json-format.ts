/**
 * The FORMAT option of JSON.GET and JSON.ARRPOP, which returns values as RESP3 types instead of JSON text.
 */
import { typeOfJson } from '../../../store/json/json-text.ts'
import type { Call } from '../call.ts'
import { type JsonDocument, type Match, unquoted } from './json-document.ts'
import { JsonError } from './json-path.ts'
import type { Result } from './json-request.ts'

/** EXPAND converts all values. EXPAND1 leaves strings, arrays and objects as JSON text. */
export type Expansion = 'EXPAND' | 'EXPAND1'

/** Parses the format at argument i. Returns undefined for `textFormat`, the command's name for its default. */
export function parseFormat(call: Call, i: number, textFormat: 'STRING' | 'STRINGS'): Expansion | undefined {
  const { args, isReplay, reply } = call
  // A replica builds no reply, and does not know the client's protocol.
  if (isReplay) return undefined
  if (reply.protocol !== 3) throw new JsonError('ERR FORMAT argument is not supported on RESP2')
  const format = args.text(i).toUpperCase()
  if (format === 'EXPAND' || format === 'EXPAND1') return format
  if (format === textFormat) return undefined
  throw new JsonError(`ERR wrong reply format: use ${textFormat}, EXPAND1 or EXPAND`)
}

export function expand(document: JsonDocument, match: Match, expansion: Expansion): Result {
  const type = document.typeOf(match)
  if (type === 'null') return null
  if (type === 'boolean') return String(document.bytesOf(match)) === 'true'
  if (type === 'integer' || type === 'number') return numberOf(document.bytesOf(match))
  if (expansion === 'EXPAND1') return document.bytesOf(match)
  if (type === 'string') return unquoted(document.bytesOf(match))
  const children = document.childrenOf(match)
  if (type === 'array') return children.map((child) => expand(document, child, expansion))
  return {
    members: children.map((child) => [unquoted(document.nameOf(child)), expand(document, child, expansion)]),
  }
}

/** Integers are returned as bigint to preserve precision. */
export function numberOf(bytes: Buffer): bigint | { readonly double: number } {
  return typeOfJson(bytes, 0, bytes.length) === 'integer'
    ? BigInt(String(bytes))
    : { double: Number(String(bytes)) }
}
