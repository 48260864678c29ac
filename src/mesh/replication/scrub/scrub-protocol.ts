/**
 * Scrub messages and their replica-side handlers, which are stateless and read-only.
 *
 *   scrub-digests  { key name | f64 version | u32 term | chunk | u32 count | { u32 length | element name }* }*
 *                  -> { f64 digest, or NO_DIGEST }*
 *   scrub-value    key name -> fields: version, term; body: the entry (entry-codec.ts)
 *
 *   chunk          u32 position | u32 offset | u8 1 = a pending entry follows | u32 length | group | 4 f64 id
 */

import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { writeEntry } from '../../../store/entry-codec.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { StreamId } from '../../../store/streams/stream-id.ts'
import type { FrameOf, PeerChannel } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { type KeyName, KeyNames, writeKeyName } from '../peer-port.ts'
import { type Chunk, ChunkDigester } from './chunk-digest.ts'

export interface ScrubRepliesDeps {
  readonly handlers: Verbs
  readonly space: Keyspace
}

/** The replica does not have the key at the requested term and version. */
export const NO_DIGEST = -1
/** Cost budget per request on the primary: one to two milliseconds of work. */
export const REQUEST_COST_BYTES = 256 * 1024
/** A replica truncates its reply at this cost, regardless of how much was requested. */
const REPLY_COST_BYTES_MAX = 16 * REQUEST_COST_BYTES

/**
 * Returns a key's entry for reading, or 0. Unlike a normal lookup, it returns locally expired entries without removing
 * them. It also skips the copy for a running export, whose buffer would overflow during a full pass.
 */
export function findEntry(space: Keyspace, { database, key }: KeyName): number {
  const { ignoresExpiry, snapshots } = space
  space.snapshots = null
  space.ignoresExpiry = true
  const ref = space.peek(database, key, 0, key.length)
  space.ignoresExpiry = ignoresExpiry
  space.snapshots = snapshots
  return ref
}

export interface DigestRequest extends KeyName {
  readonly version: number
  readonly term: number
  readonly chunk: Chunk
  readonly names: readonly Buffer[]
}

export function writeDigestRequest(request: DigestRequest, out: ByteWriter): void {
  const { offset, pending, position } = request.chunk
  writeKeyName(request, out)
  out.f64(request.version)
  out.u32(request.term)
  out.u32(position)
  out.u32(offset)
  out.u8(pending === undefined ? 0 : 1)
  if (pending !== undefined) {
    const { msHigh, msLow, sequenceHigh, sequenceLow } = pending.id
    out.sizedText(pending.group)
    for (const part of [msHigh, msLow, sequenceHigh, sequenceLow]) out.f64(part)
  }
  out.u32(request.names.length)
  for (const name of request.names) out.sized(name, 0, name.length)
}

/** Returns undefined if the input is malformed. */
function readDigestRequest(input: ByteReader): DigestRequest | undefined {
  const database = input.u8()
  const key = readBytes(input)
  const version = input.f64()
  const term = input.u32()
  const position = input.u32()
  const offset = input.u32()
  let pending: Chunk['pending']
  if (input.u8() === 1) {
    const group = readBytes(input).toString('latin1')
    pending = { group, id: new StreamId().set(input.f64(), input.f64(), input.f64(), input.f64()) }
  }
  const count = input.u32()
  if (input.isBroken || pending?.id.isValid === false || !input.hasSized(count)) return undefined
  const names = Array.from({ length: count }, () => readBytes(input))
  return { database, key, version, term, chunk: { position, offset, pending }, names }
}

function readBytes(input: ByteReader): Buffer {
  input.sized()
  return input.bytes.subarray(input.start, input.stop)
}

export class ScrubReplies {
  readonly #space: Keyspace
  readonly #digester: ChunkDigester

  constructor({ handlers, space }: ScrubRepliesDeps) {
    this.#space = space
    this.#digester = new ChunkDigester(space)
    handlers.bind('scrub-digests', (from, frame) => this.#onDigests(from, frame))
    handlers.bind('scrub-value', (from, frame) => this.#onValue(from, frame))
  }

  #onDigests(from: PeerChannel, { bytes, correlation, end, start }: FrameOf<'scrub-digests'>): void {
    const { entries } = this.#space
    const input = new ByteReader(bytes, start, end)
    const out = new ByteWriter()
    let costBytes = 0
    while (!input.isAtEnd && costBytes < REPLY_COST_BYTES_MAX) {
      const request = readDigestRequest(input)
      if (request === undefined) return from.fail(correlation, 'not a list of chunks')
      const ref = findEntry(this.#space, request)
      if (ref === 0 || entries.versionOf(ref) !== request.version || entries.termOf(ref) !== request.term) {
        out.f64(NO_DIGEST)
        continue
      }
      const result = this.#digester.digest(ref, request.chunk, request.names)
      costBytes += result.costBytes
      out.f64(result.digest)
    }
    from.reply(correlation, [], out.bytes, 0, out.length)
  }

  #onValue(from: PeerChannel, { bytes, correlation, end, start }: FrameOf<'scrub-value'>): void {
    const names = new KeyNames(bytes, start, end)
    if (!names.next()) return from.fail(correlation, 'not a key')
    const space = this.#space
    const ref = findEntry(space, { database: names.database, key: bytes.subarray(names.start, names.end) })
    if (ref === 0) return from.fail(correlation, 'no such key')
    const out = new ByteWriter()
    writeEntry(space, ref, out)
    const stamp = [space.entries.versionOf(ref), space.entries.termOf(ref)] as const
    from.reply(correlation, stamp, out.bytes, 0, out.length)
    out.clear()
  }
}
