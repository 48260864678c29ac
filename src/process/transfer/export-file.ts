/**
 * Implements `hypercache export FILE`: receives a snapshot with SYNC, as `redis-cli --rdb` does, and verifies it. The
 * file is only renamed into place once complete, so a failed export leaves nothing behind and never overwrites an
 * earlier one.
 */
import { randomUUID } from 'node:crypto'
import { type FileHandle, rename, rm } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeRequests, ReplyError } from '../../../resp/index.ts'
import { formatDuration, pluralize } from '../../runtime/log/operator-log.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { VALKEY_VERSION, writeFooter } from '../../store/rdb/rdb-bytes.ts'
import {
  CONSISTENCY_FIELD,
  type DumpedKey,
  RdbFileWriter,
  type RdbRecord,
  SNAPSHOT_FAILED,
} from '../../store/rdb/rdb-file.ts'
import { RDB } from '../../store/rdb/rdb-types.ts'
import { entryOfPayload } from '../../store/rdb/value-digest.ts'
import { writeValue } from '../../store/rdb/write-value.ts'
import { UntrustedNode } from '../../transport/tls-client.ts'
import { keysOfFile, openFile } from './files.ts'
import { sum } from './key-pages.ts'
import type { ProgressDisplay } from './progress-display.ts'
import {
  type Address,
  isTransientError,
  loginOf,
  nameOf,
  openSocket,
  TransferError,
  withPasswordAdvice,
} from './server.ts'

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

/** Keyed by the value of CONSISTENCY_FIELD, which 0.1.0 nodes do not send. */
const SUMMARIES = new Map([
  ['all-keys', 'is a point-in-time snapshot of the mesh.'],
  ['per-slot', 'is a per-slot point-in-time snapshot of the mesh.'],
])

const ATTEMPTS_MAX = 3
const RETRY_MS = 2000
/** Longer than a node waits for a primary. */
const IDLE_TIMEOUT_MS = 120_000
/** Large enough for the replies that precede the file, and for the EOF mark or error that follows it. */
const LINES_BYTES_MAX = 4096

/** A failure after which a new snapshot may succeed, such as a failover. */
class SnapshotInterrupted extends TransferError {}

export interface ExportOptions {
  readonly isForValkey: boolean
  /** Aborted with a TransferError when the user interrupts the command. */
  readonly signal: AbortSignal
}

/** Returns the summary for the user. */
export async function exportFile(
  path: string,
  address: Address,
  { isForValkey, signal }: ExportOptions,
  progress: ProgressDisplay,
): Promise<string> {
  // The pid is not unique in a container, and would collide with the file of a killed export.
  const [receivedPath, convertedPath] = [`${path}.${randomUUID()}.part`, `${path}.${randomUUID()}.part`]
  try {
    await receiveWithRetries(receivedPath, address, signal, progress)
    if (isForValkey) await createFile(convertedPath, (file) => convertForValkey(receivedPath, file, signal))
    const finalPath = isForValkey ? convertedPath : receivedPath
    const summary = await verify(finalPath, signal, progress)
    await rename(finalPath, path)
    return `${path} ${summary}`
  } finally {
    await Promise.all([rm(receivedPath, { force: true }), rm(convertedPath, { force: true })])
  }
}

async function createFile(path: string, fill: (file: FileHandle) => Promise<void>): Promise<void> {
  const file = await openFile(path, 'wx')
  try {
    await fill(file)
    await file.sync()
  } finally {
    await file.close()
  }
}

async function receiveWithRetries(
  path: string,
  address: Address,
  signal: AbortSignal,
  progress: ProgressDisplay,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await createFile(path, (file) => receive(file, address, signal, progress))
    } catch (error) {
      signal.throwIfAborted()
      if (!(error instanceof SnapshotInterrupted) || attempt === ATTEMPTS_MAX) throw error
      progress.log(`Retrying with a new snapshot, because ${error.message}.`)
    } finally {
      progress.stop()
    }
    await rm(path)
    await sleep(RETRY_MS)
  }
}

async function receive(
  file: FileHandle,
  address: Address,
  signal: AbortSignal,
  progress: ProgressDisplay,
): Promise<void> {
  const name = nameOf(address)
  const socket = await openSocket(address).catch((error: Error) => {
    if (error instanceof UntrustedNode) throw new TransferError(error.message)
    throw new TransferError(
      `cannot reach ${name} (${error.message}): check its address, and whether it needs TLS`,
    )
  })
  const stop = (): void => void socket.destroy()
  signal.addEventListener('abort', stop)
  const startMs = performance.now()
  let byteCount = 0
  progress.show(() => `Received ${pluralize(byteCount, 'byte')}.`)
  try {
    signal.throwIfAborted()
    socket.setTimeout(IDLE_TIMEOUT_MS, stop)
    socket.write(encodeRequests([loginOf(address), ['REPLCONF', 'RDB-ONLY', '1'], ['SYNC']]))
    for await (const bytes of fileBytesOf(socket, name)) {
      await file.writeFile(bytes)
      byteCount += bytes.length
    }
  } finally {
    signal.removeEventListener('abort', stop)
    socket.destroy()
  }
  progress.log(`Received ${pluralize(byteCount, 'byte')} in ${formatDuration(performance.now() - startMs)}.`)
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
    yield buffered.subarray(0, -LINES_BYTES_MAX)
    buffered = buffered.subarray(-LINES_BYTES_MAX)
  }
  const tail = buffered.toString('latin1')
  if (mark !== undefined && tail.endsWith(mark)) return yield buffered.subarray(0, -mark.length)
  const reason = new RegExp(`-${SNAPSHOT_FAILED}(.*)\\r\\n$`).exec(tail)?.[1]
  if (reason !== undefined) throw new SnapshotInterrupted(reason)
  if (socket.bytesRead === 0)
    throw new TransferError(`cannot reach ${name} (no reply): check its address, and whether it needs TLS`)
  throw new SnapshotInterrupted(`the connection to ${name} ended before the snapshot was complete`)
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
    const isTemporary = isTransientError(new ReplyError(error)) || error.startsWith(SNAPSHOT_FAILED)
    throw isTemporary ? new SnapshotInterrupted(message) : new TransferError(message)
  }
  if (lines.length < 3 && text.length < LINES_BYTES_MAX) return undefined
  const mark = /^\$EOF:(\w{40})$/.exec(lines[2] ?? '')?.[1]
  if (mark === undefined)
    throw new TransferError(`${name} is not a mesh node: specify one with --host and --port`)
  return { mark, length: lines.join('\r\n').length + 2 }
}

/**
 * Reads the whole file and verifies its checksum. Returns a summary of its consistency and of which servers can load
 * it.
 */
async function verify(path: string, signal: AbortSignal, progress: ProgressDisplay): Promise<string> {
  const startMs = performance.now()
  const typeCounts = new Map<number, number>()
  const keys = (): string => pluralize(sum(typeCounts.values()), 'key')
  let consistency = ''
  const onOther = (record: RdbRecord): undefined => {
    if (record.kind === 'auxiliary' && record.name === CONSISTENCY_FIELD) consistency = String(record.value)
  }
  progress.show(() => `Verified ${keys()}.`)
  for await (const page of keysOfFile(path, onOther)) {
    signal.throwIfAborted()
    for (const { type } of page) typeCounts.set(type, (typeCounts.get(type) ?? 0) + 1)
  }
  progress.stop()
  progress.log(`Verified ${keys()} in ${formatDuration(performance.now() - startMs)}.`)
  const needs = Object.entries(NEWER_TYPES).filter(([type]) => typeCounts.has(Number(type)))
  return [
    SUMMARIES.get(consistency) ??
      'is written, but this version of the server does not take point-in-time snapshots.',
    ...needs.map(([type, text]) => `Required to load ${text(typeCounts.get(Number(type))!)}`),
  ].join('\n')
}

/** Valkey uses a different header, and a different RDB type for hashes with expiring fields. */
async function convertForValkey(path: string, target: FileHandle, signal: AbortSignal): Promise<void> {
  const writer = new RdbFileWriter(true)
  const onOther = (record: RdbRecord): undefined => {
    if (record.kind === 'library') writer.addLibrary(record.source)
    if (record.kind === 'auxiliary') writer.addAuxiliary(record.name, record.value.toString('latin1'))
  }
  for await (const page of keysOfFile(path, onOther)) {
    signal.throwIfAborted()
    for (const key of page) writer.add(key.type === RDB.expiringHash ? forValkey(key) : key)
    await target.writeFile(writer.take())
  }
  await target.writeFile(writer.take(true))
}

function forValkey({ database, expiryMs, name, payload }: DumpedKey): DumpedKey {
  const out = new ByteWriter()
  writeValue(entryOfPayload(payload) as ByteWriter, out, true)
  writeFooter(out, VALKEY_VERSION)
  return { database, expiryMs, name, payload: out.copy() }
}
