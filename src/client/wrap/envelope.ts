/**
 * The stored form of a cached value.
 *
 *   ID | JSON of [epoch, stamp, ...tags], or of [] without a stamp | line feed | value
 *
 * The ID has a fixed length, so that a script can compare it without reading the value. If a computation has returned undefined, the
 * entry ends before the line feed.
 */
import { bytesOf, concat, utf8Of } from '../bytes.ts'
import type { Provenance } from './tags.ts'

export const ID_LENGTH = 48
const LINE_FEED = 10

export interface Envelope extends Provenance {
  readonly value: Uint8Array | undefined
}

export function encodeEnvelope(id: string, { stamp, tags, value }: Envelope): Uint8Array {
  const header = JSON.stringify(stamp === null ? [] : [stamp.epoch, stamp.number, ...tags])
  const prefix = id.padEnd(ID_LENGTH) + header
  return value === undefined ? bytesOf(prefix) : concat(bytesOf(`${prefix}\n`), value)
}

/** Returns undefined if the key is missing, or something else has written it. */
export function decodeEnvelope(stored: Uint8Array | null): Envelope | undefined {
  if (stored === null) return undefined
  const lineFeedAt = stored.indexOf(LINE_FEED, ID_LENGTH)
  const headerEnd = lineFeedAt === -1 ? stored.length : lineFeedAt
  const value = lineFeedAt === -1 ? undefined : stored.subarray(lineFeedAt + 1)
  try {
    const [epoch, number, ...tags] = JSON.parse(utf8Of(stored.subarray(ID_LENGTH, headerEnd)))
    if (epoch === undefined) return { stamp: null, tags, value }
    const isValid = typeof number === 'number' && [epoch, ...tags].every((text) => typeof text === 'string')
    return isValid ? { stamp: { epoch, number }, tags, value } : undefined
  } catch {
    return undefined
  }
}
