/**
 * Computes a 64-bit digest that is the same for equal values, regardless of which server dumped them and in what
 * encoding or order. It detects accidental differences and is not cryptographically secure.
 */
import { ByteWriter } from '../byte-writer.ts'
import { TYPE_JSON, TYPE_LIST } from '../entry.ts'
import { compact } from '../json/json-text.ts'
import { EntryElements } from './entry-elements.ts'
import { attempt, FOOTER_BYTES, RdbError, RdbReader } from './rdb-bytes.ts'
import { readValue } from './read-value.ts'

/** Maximum size of a value, encoded as an entry, that the mesh can store. */
export const VALUE_BYTES_MAX = 600 * 2 ** 20

const shared = new ByteWriter()
const lanes = new Int32Array(2)
const number = Buffer.alloc(8)

/**
 * Decodes a payload to an entry, which by default is only valid until the next call. Returns a reason if the mesh
 * cannot store it.
 */
export function entryOfPayload(payload: Buffer, isForDigest = false, entry = shared): ByteWriter | string {
  const end = payload.length - FOOTER_BYTES
  if (end < 1) return 'that cannot be read'
  entry.clear()
  const input = new RdbReader(payload, 1, end, VALUE_BYTES_MAX)
  const result = attempt(() => readValue(input, payload[0]!, payload.readUInt16LE(end), entry, isForDigest))
  return result instanceof RdbError ? `that cannot be read: ${result.message}` : (result ?? entry)
}

/**
 * Ignores hash fields that have expired at `nowMs`. Returns an empty string if no elements remain, and undefined if the
 * mesh cannot store the value.
 */
export function digestOf(payload: Buffer, nowMs: number): string | undefined {
  const from = entryOfPayload(payload, true)
  if (typeof from === 'string') return undefined
  const elements = new EntryElements(from)
  const { bytes, isExpiring, type } = elements
  let [low, high, count] = [0, 0, 0]
  while (elements.next()) {
    if (isExpiring && elements.number !== 0 && elements.number <= nowMs) continue
    lanes[0] = lanes[1] = type === TYPE_LIST ? count : 0
    const json = type === TYPE_JSON ? compact(bytes.subarray(elements.start, elements.stop)) : ''
    if (typeof json === 'string') mix(bytes, elements.start, elements.stop)
    else mix(json.bytes, 0, json.bytes.length)
    mix(bytes, elements.valueStart, elements.valueStop)
    // Redis writes the score -0 as 0 in a small sorted set.
    if (elements.number !== 0) mix(number, 0, number.writeDoubleLE(elements.number))
    low = (low + lanes[0]!) | 0
    high = (high + lanes[1]!) | 0
    count++
  }
  return count === 0 ? '' : `${type} ${count} ${low} ${high}`
}

function mix(bytes: Buffer, start: number, end: number): void {
  let a = lanes[0]! ^ (end - start)
  let b = lanes[1]! + 0x9e3779b9
  for (let at = start; at < end; at++) {
    a = Math.imul(a ^ bytes[at]!, 0x01000193)
    b = Math.imul(b ^ (b >>> 15) ^ bytes[at]!, 0x5bd1e995)
  }
  lanes[0] = Math.imul(a ^ (a >>> 16), 0x85ebca6b) ^ (b >>> 13)
  lanes[1] = Math.imul(b ^ (b >>> 16), 0xc2b2ae35) ^ (a >>> 11)
}
