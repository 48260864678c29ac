/**
 * The destination of an import: writes keys to the mesh, compares them, and tracks those that the mesh cannot store.
 * All writes here are safe to retry.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import {
  type Argument,
  type ByteRange,
  compareBytes,
  type EncodedRequests,
  encodeRequests,
  type Reply,
  ReplyError,
  replyEnd,
  splitArray,
} from '../../../resp/index.ts'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import {
  DATABASE_COUNT,
  TYPE_HASH,
  TYPE_JSON,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
  TYPE_STRING,
} from '../../store/entry.ts'
import { EntryElements } from '../../store/rdb/entry-elements.ts'
import { FOOTER_BYTES, plainStringOf } from '../../store/rdb/rdb-bytes.ts'
import { type DumpedKey, FileKey, formatKeyName, type RdbRecord } from '../../store/rdb/rdb-file.ts'
import { RDB } from '../../store/rdb/rdb-types.ts'
import { digestOf, entryOfPayload } from '../../store/rdb/value-digest.ts'
import { ABSENT, dumpKeys, millisecondsOf } from './key-pages.ts'
import { CHUNK_BYTES } from './rdb-input.ts'
import { isTransientError, type Request, type Server, TransferError } from './server.ts'
import { streamBatchesOf } from './stream-batches.ts'

/** Limit on the number of dirty keys (those that must be copied again), and of skipped keys, that an import tracks. */
export const NAMES_MAX = 1_000_000
export const IN_HIGH_DATABASE = `in a database above ${DATABASE_COUNT - 1}`
/** How long each renewal suspends expiry in the mesh. If the importer crashes, expiry resumes after this time. */
const SUSPENSION_MS = 15_000
const RENEWAL_MS = 3000
/**
 * A larger payload would block a node and might exceed its `proto-max-bulk-len`, so it is written with regular
 * commands.
 */
const RESTORE_BYTES_MAX = 4 * CHUNK_BYTES
const BATCH_ELEMENTS = 8192
const ADD_COMMANDS: Readonly<Record<number, string>> = {
  [TYPE_LIST]: 'RPUSH',
  [TYPE_SET]: 'SADD',
  [TYPE_SORTED_SET]: 'ZADD',
  [TYPE_HASH]: 'HSET',
}

/** The keys that the mesh cannot hold. */
export class SkippedKeys {
  readonly names = new Set<string>()
  readonly #kinds = new Map<string, { count: number; readonly example: string }>()

  /** `reason` completes the phrase "N keys ...". */
  add(name: Buffer, reason: string): void {
    const text = name.toString('latin1')
    if (this.names.has(text)) return
    if (this.names.size === NAMES_MAX)
      throw new TransferError(`the mesh cannot hold ${this}. That is too many to skip`)
    this.names.add(text)
    const kind = this.#kinds.getOrInsertComputed(reason, () => ({ count: 0, example: formatKeyName(name) }))
    kind.count++
  }

  toString(): string {
    const kinds = [...this.#kinds].slice(0, 10)
    return kinds
      .map(([reason, { count, example }]) => `${pluralize(count, 'key')} ${reason}, such as ${example}`)
      .join('; ')
  }

  /** Throws if keys were skipped without the user's consent (--skip). */
  assertAllowed(isAllowed: boolean): void {
    if (this.names.size > 0 && !isAllowed)
      throw new TransferError(`the mesh cannot hold ${this}. With --skip the import skips them`)
  }
}

export class Target {
  readonly mesh: Server
  readonly skipped = new SkippedKeys()
  /** Keys that were written. */
  keyCount = 0

  constructor(mesh: Server) {
    this.mesh = mesh
  }

  /** Stores keys of one database, or removes those without a payload. */
  async write(keys: readonly DumpedKey[]): Promise<void> {
    const database = keys[0]?.database ?? 0
    if (database >= DATABASE_COUNT) {
      for (const { name } of keys) this.skipped.add(name, IN_HIGH_DATABASE)
      return
    }
    const whole: DumpedKey[] = []
    for (const key of keys)
      if (lengthOf(key) <= RESTORE_BYTES_MAX || !(await this.#writeInBatches(key))) whole.push(key)
    const requests = [['SELECT', database], ...requestsOf(whole)]
    return this.#send({ length: requests.length, bytes: encodeRequests(requests) }, database, keys.length)
  }

  /**
   * Takes encoded requests so that no key objects stay alive while awaiting replies. Otherwise garbage collection would
   * take a quarter of the CPU time.
   */
  async #send(requests: EncodedRequests, database: number, keyCount: number): Promise<void> {
    const replies = await this.mesh.send(requests)
    this.mesh.expect(replies[0]!, 'SELECT')
    if (replies.some((reply) => reply instanceof ReplyError)) {
      const { bytes } = requests
      let start = 0
      for (const reply of replies) {
        const request = bytes.subarray(start, (start = replyEnd(bytes, start)))
        if (!(reply instanceof ReplyError)) continue
        const key = keyOf(request, database)
        // A short payload can expand to more than one request may allocate.
        const isOverBudget = reply.message.includes('request-memory-limit')
        if (!isOverBudget || !(await this.#writeInBatches(key))) this.#skipOrThrow(reply, key)
      }
    }
    this.keyCount += keyCount
  }

  /**
   * Handles RDB records other than keys, including the scripts that Redis 6 sends. A 'foreign' record is a value of an
   * unsupported module type.
   */
  readonly writeOther = (record: RdbRecord): Promise<unknown> | undefined => {
    if (record.kind === 'foreign') this.skipped.add(record.name, record.what)
    if (record.kind === 'library') return this.mesh.call('FUNCTION', 'LOAD', 'REPLACE', record.source)
    const isScript = record.kind === 'auxiliary' && record.name === 'lua'
    return isScript ? this.mesh.call('SCRIPT', 'LOAD', record.value) : undefined
  }

  /** Returns the keys, all from one database, whose value or expiry differs in the mesh. Expired keys count as absent. */
  async differing(keys: readonly DumpedKey[], toleranceMs = 0): Promise<DumpedKey[]> {
    const database = keys[0]?.database ?? DATABASE_COUNT
    if (database >= DATABASE_COUNT) return []
    const meshKeys = await dumpKeys(this.mesh, { database, names: keys.map(({ name }) => name) })
    const nowMs = Date.now()
    return keys.filter(
      (key, at) =>
        !isEqual(key, meshKeys[at]!, nowMs, toleranceMs) &&
        !this.skipped.names.has(key.name.toString('latin1')),
    )
  }

  assertNotOom(reply: Reply): void {
    if (reply instanceof ReplyError && reply.code === 'OOM')
      throw new TransferError(
        'the mesh is full: an import evicts nothing, so raise maxmemory until it has finished',
      )
  }

  #skipOrThrow(reply: ReplyError, { name, payload }: DumpedKey): void {
    this.assertNotOom(reply)
    if (/^ERR .*(?:larger than|too long|exceeds maximum)/.test(reply.message))
      return this.skipped.add(name, 'that are too large')
    if (!reply.message.startsWith('ERR Bad data')) this.mesh.expect(reply, 'RESTORE')
    const entry = entryOfPayload(payload)
    this.skipped.add(
      name,
      typeof entry === 'string' ? entry : 'whose value is corrupt, or beyond a limit of the mesh',
    )
  }

  /**
   * Writes a large value in batches. Returns false if it cannot be decoded. RPUSH is not idempotent, so a retry
   * rewrites the whole key.
   */
  async #writeInBatches(key: DumpedKey): Promise<boolean> {
    const entry = entryOfPayload(key.payload, false, new ByteWriter())
    if (typeof entry === 'string') return false
    await this.mesh.retry(async () => {
      for (const requests of batchesOf(key, entry)) {
        const replies = await this.mesh.sendOnce([['SELECT', key.database], ...requests])
        const error = replies.find((reply) => reply instanceof ReplyError)
        if (error === undefined) continue
        if (isTransientError(error)) return error
        this.#skipOrThrow(error, key)
        return void (await this.write([
          { database: key.database, name: key.name, expiryMs: 0, payload: ABSENT },
        ]))
      }
      return undefined
    })
    return true
  }
}

function lengthOf(key: DumpedKey): number {
  return key instanceof FileKey ? 1 + key.body.end - key.body.start + FOOTER_BYTES : key.payload.length
}

/**
 * Uses SET where possible, which costs half as much as RESTORE. Compressed strings use RESTORE and stay compressed in
 * transit.
 */
function requestsOf(keys: readonly DumpedKey[]): Request[] {
  // Reserve the space up front: the requests point into this buffer, so it must not be reallocated.
  const payloads = new ByteWriter()
  payloads.reserve(
    keys.reduce((sum, key) => sum + (key instanceof FileKey && !key.plain ? lengthOf(key) : 0), 0),
  )
  return keys.map((key) => {
    if (key instanceof FileKey) {
      if (key.plain !== undefined) return setOf(key.nameRange, key.plain, key.expiryMs)
      const start = payloads.length
      key.writePayload(payloads)
      return restoreOf(key.nameRange, { bytes: payloads.bytes, start, end: payloads.length }, key.expiryMs)
    }
    const { expiryMs, name, payload } = key
    if (payload === ABSENT) return ['DEL', name]
    const value = payload[0] === RDB.string ? plainStringOf(payload) : undefined
    return value === undefined ? restoreOf(name, payload, expiryMs) : setOf(name, value, expiryMs)
  })
}

function setOf(name: Buffer | ByteRange, value: Buffer | ByteRange, expiryMs: number): Request {
  return expiryMs === 0 ? ['SET', name, value] : ['SET', name, value, 'PXAT', timeOf(expiryMs)]
}

function restoreOf(name: Buffer | ByteRange, payload: Buffer | ByteRange, expiryMs: number): Request {
  return expiryMs === 0
    ? ['RESTORE', name, '0', payload, 'REPLACE']
    : ['RESTORE', name, timeOf(expiryMs), payload, 'REPLACE', 'ABSTTL']
}

/** Decodes the key of an encoded request, with payload and expiry for RESTORE. The request may be too large for the RESP parser. */
function keyOf(request: Buffer, database: number): DumpedKey {
  const args = splitArray(request)!.map((bulk) => bulk.subarray(bulk.indexOf('\n') + 1, -2))
  const name = args[1]!
  if (String(args[0]) !== 'RESTORE') return { database, name, expiryMs: 0, payload: ABSENT }
  return { database, name, expiryMs: Number(String(args[2])), payload: args[3]! }
}

/** The maximum expiry rounds up to 2^63 as a double, which overflows an int64 by one. */
function timeOf(expiryMs: number): Argument {
  return expiryMs < 2 ** 53 ? expiryMs : String(BigInt(expiryMs) - (expiryMs < 2 ** 63 ? 0n : 1n))
}

function* batchesOf({ expiryMs, name }: DumpedKey, entry: ByteWriter): Iterable<Request[]> {
  const elements = new EntryElements(entry)
  const { bytes, type } = elements
  yield [['DEL', name]]
  if (type === TYPE_STREAM) yield* streamBatchesOf(name, entry)
  else if (type === TYPE_STRING || type === TYPE_JSON) {
    elements.next()
    const value = bytes.subarray(elements.start, elements.stop)
    yield [type === TYPE_STRING ? ['SET', name, value] : ['JSON.SET', name, '$', value]]
  } else yield* collectionBatchesOf(name, elements)
  if (expiryMs !== 0) yield [['PEXPIREAT', name, timeOf(expiryMs)]]
}

function* collectionBatchesOf(name: Buffer, elements: EntryElements): Iterable<Request[]> {
  const { bytes, isExpiring, type } = elements
  for (let hasMore = elements.next(); hasMore;) {
    const args: Argument[] = [ADD_COMMANDS[type]!, name]
    const requests = [args]
    const { start: first } = elements
    for (let left = BATCH_ELEMENTS; hasMore && left > 0 && elements.start - first < CHUNK_BYTES; left--) {
      const [element, { number }] = [bytes.subarray(elements.start, elements.stop), elements]
      if (type === TYPE_SORTED_SET) args.push(String(number).replace('Infinity', 'inf'))
      args.push(element)
      if (type === TYPE_HASH) args.push(bytes.subarray(elements.valueStart, elements.valueStop))
      if (isExpiring && number !== 0)
        requests.push(['HPEXPIREAT', name, timeOf(number), 'FIELDS', 1, element])
      hasMore = elements.next()
    }
    yield requests
  }
}

function isEqual(key: DumpedKey, other: DumpedKey, nowMs: number, toleranceMs: number): boolean {
  const [a, b] = [key.payload, other.payload]
  const isSameTime = Math.abs(key.expiryMs - other.expiryMs) <= toleranceMs
  const end = a.length - FOOTER_BYTES
  if (isSameTime && a.length === b.length && (a === ABSENT || compareBytes(a, 0, end, b, 0, end) === 0))
    return true
  const [digest, otherDigest] = [key, other].map(({ expiryMs, payload }) =>
    payload === ABSENT || (expiryMs !== 0 && expiryMs <= nowMs) ? '' : digestOf(payload, nowMs),
  )
  return digest === otherDigest && (isSameTime || digest === '')
}

/**
 * Keeps expiry and eviction suspended in the mesh until `signal` aborts. A key that expired here would be missing if
 * the source later extended its TTL, so the import fails if the suspension lapses. `onBegun` is called once the
 * suspension is in effect.
 */
export async function suspendExpiry(mesh: Server, signal: AbortSignal, onBegun: () => void): Promise<void> {
  let endMs = Number.POSITIVE_INFINITY
  try {
    while (!signal.aborted) {
      const startMs = performance.now()
      const untilMs = millisecondsOf(await mesh.call('TIME')) + SUSPENSION_MS
      await mesh.call('CONFIG', 'SET', 'import-until', untilMs)
      if (performance.now() > endMs)
        throw new TransferError(
          `the mesh has not received a heartbeat from the import for ${SUSPENSION_MS / 1000} s, and may have let keys expire`,
        )
      if (endMs === Number.POSITIVE_INFINITY) onBegun()
      endMs = startMs + SUSPENSION_MS
      await sleep(RENEWAL_MS, undefined, { signal }).catch(() => {})
    }
  } finally {
    await mesh.sendOnce([['CONFIG', 'SET', 'import-until', 0]])
  }
}
