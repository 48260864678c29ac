/**
 * Receives a snapshot with SYNC, as `redis-cli --rdb` does, and verifies it on its way to the output. The end of the file
 * is written only after the checksum has been verified, so the output of a failure is never a valid file.
 */
import type { Socket } from 'node:net'
import { encodeRequests, ReplyError } from '../../../resp/index.ts'
import { isFinalRefusal } from '../../node/standalone/snapshot-export.ts'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { VALKEY_VERSION, writeFooter } from '../../store/rdb/rdb-bytes.ts'
import { type DumpedKey, RdbFileWriter, type RdbRecord, SNAPSHOT_FAILED } from '../../store/rdb/rdb-file.ts'
import { RDB } from '../../store/rdb/rdb-types.ts'
import { entryOfPayload } from '../../store/rdb/value-digest.ts'
import { writeValue } from '../../store/rdb/write-value.ts'
import { UntrustedNode } from '../../transport/tls-client.ts'
import { consistencyOf, describeConsistency } from './files.ts'
import { sum } from './key-pages.ts'
import { Input, keysOf } from './rdb-input.ts'
import { type TransferControl, TransientFailure } from './retries.ts'
import {
  type Address,
  isTransientError,
  loginOf,
  nameOf,
  openSocket,
  TransferError,
  withPasswordAdvice,
} from './server.ts'
import type { Write } from './temporary-file.ts'

/** Descriptions of the RDB types that some servers cannot load. */
const NEWER_TYPES: Readonly<Record<number, (count: number) => string>> = {
  [RDB.streamWithCounters]: (count) =>
    `${pluralize(count, 'stream')} with groups or deleted entries: Redis 7 or Valkey.`,
  [RDB.streamWithActiveTimes]: (count) =>
    `${pluralize(count, 'stream')} with idle consumers: Redis 7.2 or Valkey.`,
  [RDB.expiringHash]: (count) =>
    `${pluralize(count, 'hash', 'hashes')} with fields that expire: Redis 7.4. For Valkey 9, export with --valkey.`,
  [RDB.module]: (count) => `${pluralize(count, 'JSON document')}: a server with the JSON module.`,
}

/** Longer than a node waits for a primary. */
const IDLE_TIMEOUT_MS = 120_000
/** Large enough for the replies that precede the file, and for the EOF mark or error that follows it. */
const LINES_BYTES_MAX = 4096

export interface SnapshotRequest {
  readonly address: Address
  readonly isForValkey: boolean
  /** Asks for the node's own copy, which needs no quorum. */
  readonly isStale: boolean
}

/** What a file has, as far as it has been read. */
interface Contents {
  consistency?: string | undefined
  readonly typeCounts: Map<number, number>
}

/** Returns the rest of a sentence about the file, which tells its consistency and which servers can load it. */
export async function receiveSnapshot(
  { address, isForValkey, isStale }: SnapshotRequest,
  write: Write,
  { progress, signal }: TransferControl,
): Promise<string> {
  const name = nameOf(address)
  const socket = await openSocket(address).catch((error: Error) => {
    if (error instanceof UntrustedNode) throw new TransferError(error.message)
    throw new TransferError(
      `cannot reach ${name} (${error.message}): check its address, and whether it needs TLS`,
    )
  })
  const stop = (): void => void socket.destroy()
  signal.addEventListener('abort', stop)
  try {
    signal.throwIfAborted()
    socket.setTimeout(IDLE_TIMEOUT_MS, stop)
    const options = ['RDB-ONLY', '1', ...(isStale ? ['RDB-STALE', '1'] : [])]
    socket.write(encodeRequests([loginOf(address), ['REPLCONF', ...options], ['SYNC']]))
    const meter = progress.countBytes('Received')
    const chunks = meter.count(fileBytesOf(socket, name))
    const contents = await (isForValkey ? convertForValkey : copyVerified)(chunks, write)
    meter.finish()
    progress.log(`Verified ${pluralize(sum(contents.typeCounts.values()), 'key')} and the checksum.`)
    return describe(contents)
  } finally {
    signal.removeEventListener('abort', stop)
    socket.destroy()
  }
}

/** Yields the bytes between `$EOF:mark` and the closing mark. The node closes the connection after the mark or an error. */
async function* fileBytesOf(socket: Socket, name: string): AsyncIterable<Buffer> {
  let mark: string | undefined
  let buffered = Buffer.alloc(0)
  for await (const chunk of untilClosed(socket)) {
    buffered = Buffer.concat([buffered, chunk])
    if (mark === undefined) {
      const header = readHeader(buffered.toString('latin1', 0, LINES_BYTES_MAX), name)
      if (header === undefined) continue
      mark = header.mark
      buffered = buffered.subarray(header.length)
    }
    if (buffered.length > LINES_BYTES_MAX) yield buffered.subarray(0, -LINES_BYTES_MAX)
    buffered = buffered.subarray(-LINES_BYTES_MAX)
  }
  const tail = buffered.toString('latin1')
  if (mark !== undefined && tail.endsWith(mark)) return yield buffered.subarray(0, -mark.length)
  const reason = new RegExp(`-${SNAPSHOT_FAILED}(.*)\\r\\n$`).exec(tail)?.[1]
  if (reason !== undefined) throw new TransientFailure(reason)
  if (socket.bytesRead === 0)
    throw new TransferError(`cannot reach ${name} (no reply): check its address, and whether it needs TLS`)
  throw new TransientFailure(`the connection to ${name} ended before the snapshot was complete`)
}

/** How the connection ended does not matter: only the mark shows that the file is complete. */
async function* untilClosed(socket: Socket): AsyncIterable<Buffer> {
  try {
    yield* socket
  } catch {}
}

/** Reads the replies to the login, to REPLCONF and to SYNC. Undefined if they are not complete yet. */
function readHeader(text: string, name: string): { mark: string; length: number } | undefined {
  const lines = text.split('\r\n').slice(0, -1).slice(0, 3)
  const refusedAt = lines.findIndex((line) => line.startsWith('-'))
  if (refusedAt !== -1) {
    const error = lines[refusedAt]!.slice(1)
    const message = `${name} refuses ${['the login', 'REPLCONF', 'SYNC'][refusedAt]}: ${withPasswordAdvice(error)}`
    const isTemporary = error.startsWith(SNAPSHOT_FAILED)
      ? !isFinalRefusal(error.slice(SNAPSHOT_FAILED.length))
      : isTransientError(new ReplyError(error))
    throw isTemporary ? new TransientFailure(message) : new TransferError(message)
  }
  if (lines.length < 3 && text.length < LINES_BYTES_MAX) return undefined
  const mark = /^\$EOF:(\w{40})$/.exec(lines[2] ?? '')?.[1]
  if (mark === undefined)
    throw new TransferError(`${name} is not a mesh node: specify one with --host and --port`)
  return { mark, length: lines.join('\r\n').length + 2 }
}

/** Writes each chunk once the next one has arrived, and the last one once the whole file has been verified. */
async function copyVerified(chunks: AsyncIterable<Buffer>, write: Write): Promise<Contents> {
  const contents: Contents = { typeCounts: new Map() }
  let held: Buffer | undefined
  async function* copied(): AsyncIterable<Buffer> {
    for await (const bytes of chunks) {
      if (held !== undefined) await write(held)
      held = bytes
      yield bytes
    }
  }
  const onOther = (record: RdbRecord): undefined => void (contents.consistency ??= consistencyOf(record))
  for await (const page of keysOf(Input.ofChunks(copied()), onOther))
    for (const { type } of page) countKey(contents, type)
  await write(held!)
  return contents
}

/** Valkey uses a different header, and a different RDB type for hashes with expiring fields. */
async function convertForValkey(chunks: AsyncIterable<Buffer>, write: Write): Promise<Contents> {
  const contents: Contents = { typeCounts: new Map() }
  const writer = new RdbFileWriter(true)
  const onOther = (record: RdbRecord): undefined => {
    contents.consistency ??= consistencyOf(record)
    if (record.kind === 'library') writer.addLibrary(record.source)
    if (record.kind === 'auxiliary') writer.addAuxiliary(record.name, record.value.toString('latin1'))
  }
  for await (const page of keysOf(Input.ofChunks(chunks), onOther)) {
    for (const key of page) {
      const converted = key.type === RDB.expiringHash ? forValkey(key) : key
      writer.add(converted)
      countKey(contents, converted.payload[0]!)
    }
    await write(writer.take())
  }
  await write(writer.take(true))
  return contents
}

function countKey({ typeCounts }: Contents, type: number): void {
  typeCounts.set(type, (typeCounts.get(type) ?? 0) + 1)
}

function describe({ consistency, typeCounts }: Contents): string {
  const needs = Object.entries(NEWER_TYPES).filter(([type]) => typeCounts.has(Number(type)))
  return [
    describeConsistency(consistency) ??
      'is written, but this version of the server does not take point-in-time snapshots.',
    ...needs.map(([type, text]) => `Required to load ${text(typeCounts.get(Number(type))!)}`),
  ].join('\n')
}

function forValkey({ database, expiryMs, name, payload }: DumpedKey): DumpedKey {
  const out = new ByteWriter()
  writeValue(entryOfPayload(payload) as ByteWriter, out, true)
  writeFooter(out, VALKEY_VERSION)
  return { database, expiryMs, name, payload: out.copy() }
}
