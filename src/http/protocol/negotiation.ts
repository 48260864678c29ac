/**
 * Content negotiation through `accept` and `accept-encoding` (RFC 9110 12.5). A client that accepts none of the
 * supported formats gets plain JSON, as the RFC allows.
 */
import type { HttpHead } from '../route.ts'

export const MESSAGE_PACK_TYPE = 'application/msgpack'
/** The second is the registered name, the others are older and more common. */
const MESSAGE_PACK_TYPES = [MESSAGE_PACK_TYPE, 'application/vnd.msgpack', 'application/x-msgpack']

export type Coding = 'br' | 'gzip'

/** The weight of each entry of a list such as `gzip;q=0.5, br`. A malformed weight counts as 0. */
function weightsOf(list: string): Map<string, number> {
  const weights = new Map<string, number>()
  for (const entry of list.toLowerCase().split(',')) {
    const [name, ...parameters] = entry.split(';').map((part) => part.trim())
    const weight = Number(parameters.find((parameter) => parameter.startsWith('q='))?.slice(2) ?? 1)
    weights.set(name!, weight > 0 && weight <= 1 ? weight : 0)
  }
  return weights
}

/**
 * Returns the MessagePack media type that the client requested, or undefined for JSON. A wildcard never selects
 * MessagePack.
 */
export function messagePackTypeOf({ headers }: HttpHead): string | undefined {
  const accept = headers.get('accept')
  if (accept === undefined || !/msgpack/i.test(accept)) return undefined
  const weights = weightsOf(accept)
  const json = weights.get('application/json') ?? 0
  return MESSAGE_PACK_TYPES.find((type) => weights.get(type)! > 0 && weights.get(type)! >= json)
}

/** Prefers br on a tie: it is as fast as gzip and compresses large bodies better. */
export function codingOf({ headers }: HttpHead): Coding | undefined {
  const weights = weightsOf(headers.get('accept-encoding') ?? '')
  const weightOf = (name: string): number => weights.get(name) ?? weights.get('*') ?? 0
  const coding = weightOf('br') >= weightOf('gzip') ? 'br' : 'gzip'
  return weightOf(coding) > 0 && weightOf(coding) >= weightOf('identity') ? coding : undefined
}
