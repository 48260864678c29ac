/**
 * The commands that rebuild a stream which is too large for one RESTORE. As with an AOF rewrite in Redis, only the idle times of
 * consumers are lost.
 */

import { ByteReader, type ByteWriter } from '../../store/byte-writer.ts'
import { EntryElements } from '../../store/rdb/entry-elements.ts'
import { EDIT } from '../../store/streams/stream-edits.ts'
import { StreamId } from '../../store/streams/stream-id.ts'
import { CHUNK_BYTES } from './rdb-input.ts'
import type { Request } from './server.ts'

const BATCH_REQUESTS = 4096

interface Entry {
  readonly id: StreamId
  readonly words: readonly Buffer[]
}

/** What follows the entries in the encoding of a stream. */
interface Metadata {
  readonly groups: Request[]
  /** The XCLAIM requests that restore the pending entries, highest id first. */
  readonly claims: { readonly id: StreamId; readonly request: Request }[]
  readonly counters: Request[]
}

/** `entry` comes from `readStream` (rdb/rdb-streams.ts). Each batch is sent as one pipeline. */
export function* streamBatchesOf(key: Buffer, entry: ByteWriter): Iterable<Request[]> {
  let batch: Request[] = []
  let bytes = 0
  for (const request of requestsOf(key, entry)) {
    for (const arg of request) if (Buffer.isBuffer(arg)) bytes += arg.length
    if (batch.push(request) < BATCH_REQUESTS && bytes < CHUNK_BYTES) continue
    yield batch
    batch = []
    bytes = 0
  }
  yield batch
}

function* requestsOf(key: Buffer, entry: ByteWriter): Iterable<Request> {
  const { claims, counters, groups } = readMetadata(key, editsOf(entry))
  yield* groups
  const input = editsOf(entry)
  let isEmpty = true
  for (let next = readEntry(input); next !== undefined || claims.length > 0;) {
    const pendingId = claims.at(-1)?.id
    // XCLAIM ignores an id whose entry was deleted, so a placeholder stands in for that entry meanwhile.
    const isDeleted = pendingId !== undefined && (next === undefined || pendingId.compare(next.id) < 0)
    const { id, words: args } = isDeleted ? { id: pendingId, words: ['', ''] } : next!
    yield ['XADD', key, String(id), ...args]
    while (claims.at(-1)?.id.compare(id) === 0) yield claims.pop()!.request
    // XDEL sets the highest deleted id, which must stay 0 in a stream that was only trimmed.
    if (isDeleted) yield isEmpty ? ['XTRIM', key, 'MAXLEN', 0] : ['XDEL', key, String(id)]
    else [next, isEmpty] = [readEntry(input), false]
  }
  yield* counters
}

function editsOf(entry: ByteWriter): ByteReader {
  const elements = new EntryElements(entry)
  elements.next()
  return new ByteReader(elements.bytes, elements.start, elements.stop)
}

/** Returns undefined after the last entry, leaving `input` positioned at the stream's counters. */
function readEntry(input: ByteReader): Entry | undefined {
  if (input.u8() !== EDIT.append) return undefined
  const id = readId(input)
  const [, argCount] = [input.u32(), input.u32()]
  return { id, words: Array.from({ length: argCount }, () => readBytes(input)) }
}

function readMetadata(key: Buffer, input: ByteReader): Metadata {
  while (readEntry(input) !== undefined);
  const [lastId, deletedId, added] = [readId(input), readId(input), input.f64()]
  // Before Redis 7.2, a stream's last id could be set below its highest deleted id. XSETID now rejects that.
  const higherId = lastId.compare(deletedId) < 0 ? deletedId : lastId
  const counters: Request[] = [
    ['XSETID', key, String(higherId), 'ENTRIESADDED', added, 'MAXDELETEDID', String(deletedId)],
  ]
  const groups: Request[] = []
  const claims: Metadata['claims'] = []
  let group: Buffer = Buffer.alloc(0)
  let consumer = group
  while (!input.isAtEnd) {
    const kind = input.u8()
    if (kind === EDIT.group) {
      const [id, entriesRead] = [readId(input), input.f64()]
      group = readBytes(input)
      groups.push(['XGROUP', 'CREATE', key, group, String(id), 'MKSTREAM', 'ENTRIESREAD', entriesRead])
    } else if (kind === EDIT.consumer) {
      input.f64()
      consumer = readBytes(input)
      groups.push(['XGROUP', 'CREATECONSUMER', key, group, consumer])
    } else if (kind === EDIT.activeTime) {
      // No command can set the times of a consumer.
      input.f64()
    } else {
      const id = readId(input)
      const options = ['TIME', input.f64(), 'RETRYCOUNT', input.f64(), 'FORCE', 'JUSTID']
      claims.push({ id, request: ['XCLAIM', key, group, consumer, 0, String(id), ...options] })
    }
  }
  return { groups, counters, claims: claims.sort((a, b) => b.id.compare(a.id)) }
}

function readId(input: ByteReader): StreamId {
  return new StreamId().set(input.u16(), input.f64(), input.u16(), input.f64())
}

function readBytes(input: ByteReader): Buffer {
  input.sized()
  return input.bytes.subarray(input.start, input.stop)
}
