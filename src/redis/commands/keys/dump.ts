/**
 * DUMP and RESTORE, which transfer values in RDB format (src/store/rdb/), and the commands that transfer keys over a
 * dedicated connection: MIGRATE, and SYNC for `redis-cli --rdb`.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate.
 */

import type { Args } from '../../../../resp/index.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { TYPE_JSON, TYPE_STRING } from '../../../store/entry.ts'
import { readEntry } from '../../../store/entry-codec.ts'
import { lfuWord, lruClock } from '../../../store/eviction/access.ts'
import { compact } from '../../../store/json/json-text.ts'
import { EntryElements } from '../../../store/rdb/entry-elements.ts'
import { attempt, FOOTER_BYTES, RdbError, RdbReader, versionOfPayload } from '../../../store/rdb/rdb-bytes.ts'
import { readValue } from '../../../store/rdb/read-value.ts'
import { writePayload } from '../../../store/rdb/write-value.ts'
import { WRONG_FOOTER } from '../../scripting/function-dump.ts'
import type { Migration } from '../../session/key-transfers.ts'
import { NOT_AN_INTEGER, OUT_OF_MEMORY, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC } from '../call.ts'
import { TOO_LARGE } from '../collection-limit.ts'
import {
  ADMIN,
  ALLOW_BUSY,
  ASKING,
  type Command,
  DENYOOM,
  LOADING,
  MOVABLE_KEYS,
  NO_ASYNC_LOADING,
  NO_MULTI,
  NOSCRIPT,
  READONLY,
  STALE,
  WRITE,
} from '../command.ts'
import { keyAt, keysAfter, OVERWRITES_KEY, READS_KEY } from '../key-specs.ts'
import { CommandStopped } from '../request-budget.ts'
import { STRING_TOO_LONG } from '../strings/string-limit.ts'

const BAD_DATA = 'ERR Bad data format'
const NO_REPLICATION =
  'ERR a mesh does not support Redis replication: use hypercache import redis://HOST:PORT to follow a server, and hypercache export FILE or redis-cli --rdb FILE to export the data'
const NO_CONNECTIONS = 'ERR this command needs a dedicated connection, over RESP'
const MIGRATE_OPTIONS_START = 6
/** Dumps up to this size are copied into the reply. For larger ones, the reply takes over the buffer to halve peak memory. */
const COPIED_BYTES_MAX = 2 ** 20

const scratch = new ByteWriter()
/** Options of the current RESTORE; -1 means not given. */
const request = { replaces: false, isAbsolute: false, idleSeconds: -1, frequency: -1 }

function dump(call: Call): void {
  const ref = call.find(1)
  if (ref === 0) return call.reply.nil()
  // A top-level DUMP is exempt from the budget. A transaction or script is not, since it could make copies faster than
  // they are freed.
  const isNested = !call.mayBlock
  if (isNested) call.budget.reserve(call.space.entries.bytesOf(ref))
  scratch.clear()
  try {
    writePayload(call.space, ref, scratch)
    const { length } = scratch
    if (length <= COPIED_BYTES_MAX) call.reply.bulk(scratch.bytes, 0, length)
    else call.reply.adoptBulk(scratch.detach(), length)
  } finally {
    // The reply limit aborts a command by throwing, so release the payload here.
    scratch.clear()
  }
}

function restore(call: Call): void {
  const { args, reply, space } = call
  const error = readRestoreOptions(call)
  if (error !== undefined) return reply.error(error)
  const old = call.findForWrite(1)
  if (old !== 0 && !request.replaces) return reply.error('BUSYKEY Target key name already exists.')
  const timeMs = call.integer(2)
  if (!(timeMs >= 0)) return reply.error(timeMs < 0 ? 'ERR Invalid TTL value, must be >= 0' : NOT_AN_INTEGER)
  const expiryMs = timeMs === 0 || request.isAbsolute ? timeMs : Math.min(call.nowMs + timeMs, 2 ** 63)
  const refusal = readPayload(call)
  const input = new ByteReader(scratch.bytes, 0, scratch.length)
  const isStored = refusal === undefined && !space.isPast(expiryMs)
  // Build the new entry before removing the old one, because building it is what validates the value.
  let created = 0
  try {
    if (isStored) {
      checkStringOrDocument(call)
      created = readEntry(space, call.database, args.bytes, args.starts[1]!, args.ends[1]!, input)
    }
  } finally {
    scratch.clear()
  }
  if (refusal !== undefined || (isStored && created === 0)) return reply.error(refusal ?? BAD_DATA)
  if (isStored) store(call, old, created, expiryMs)
  else if (old !== 0) call.removeEntry(old, 1)
  reply.ok()
}

function store(call: Call, old: number, created: number, expiryMs: number): void {
  const { nowMs, space } = call
  const { frequency, idleSeconds } = request
  if (old !== 0) space.remove(old)
  if (space.nextLfuState !== null && frequency >= 0)
    space.entries.setAccess(created, lfuWord(frequency, nowMs))
  if (space.nextLfuState === null && idleSeconds >= 0)
    space.entries.setAccess(created, lruClock(nowMs - 1000 * idleSeconds))
  space.setExpiry(created, expiryMs)
  call.effects.put(created)
  call.notify(NOTIFY_GENERIC, 'restore', 1)
}

function readRestoreOptions(call: Call): string | undefined {
  const { args } = call
  request.replaces = request.isAbsolute = false
  request.idleSeconds = request.frequency = -1
  for (let i = 4; i < args.count; i++) {
    const hasNext = i + 1 < args.count
    if (args.is(i, 'REPLACE')) request.replaces = true
    else if (args.is(i, 'ABSTTL')) request.isAbsolute = true
    else if (args.is(i, 'IDLETIME') && hasNext && request.frequency === -1) {
      request.idleSeconds = call.integer(++i)
      if (request.idleSeconds < 0) return 'ERR Invalid IDLETIME value, must be >= 0'
    } else if (args.is(i, 'FREQ') && hasNext && request.idleSeconds === -1) {
      request.frequency = call.integer(++i)
      if (request.frequency < 0 || request.frequency > 255)
        return 'ERR Invalid FREQ value, must be >= 0 and <= 255'
    } else return SYNTAX_ERROR
    if (Number.isNaN(request.idleSeconds + request.frequency)) return NOT_AN_INTEGER
  }
  return undefined
}

/**
 * Decodes the payload into `scratch`, or returns an error message. The output is bounded, since a short payload can
 * expand to any size.
 */
function readPayload({ args: { bytes, ends, starts }, budget, node }: Call): string | undefined {
  const version = versionOfPayload(bytes, starts[3]!, ends[3]!)
  if (version === -1) return WRONG_FOOTER
  const { collectionBytesMax } = budget.limits
  const maxmemory = node.config.number('maxmemory') || Number.POSITIVE_INFINITY
  const bytesMax = Math.min(collectionBytesMax, budget.remainingBytes, maxmemory)
  const input = new RdbReader(bytes, starts[3]!, ends[3]! - FOOTER_BYTES, bytesMax)
  scratch.clear()
  const result = attempt(() => readValue(input, input.u8(), version, scratch))
  if (!(result instanceof RdbError)) return result && `${BAD_DATA}: the mesh cannot hold a value ${result}`
  if (result.fault !== 'too-large') return BAD_DATA
  if (bytesMax === maxmemory) return OUT_OF_MEMORY
  return bytesMax === collectionBytesMax ? TOO_LARGE : budget.error
}

/**
 * Checks length and parsing cost up front. The store does not enforce this node's limits, because replicas use the same
 * code.
 */
function checkStringOrDocument({ budget }: Call): void {
  const elements = new EntryElements(scratch)
  if (elements.type !== TYPE_STRING && elements.type !== TYPE_JSON) return
  elements.next()
  if (elements.stop - elements.start > budget.limits.stringBytesMax) throw new CommandStopped(STRING_TOO_LONG)
  if (elements.type === TYPE_JSON) compact(elements.bytes.subarray(elements.start, elements.stop), budget)
}

/** Returns the index of the KEYS keyword, or 0 if absent. */
function findKeysToken({ args }: Call): number {
  for (let i = MIGRATE_OPTIONS_START; i < args.count; i++) {
    if (args.is(i, 'KEYS')) return i
    i += args.is(i, 'AUTH') ? 1 : args.is(i, 'AUTH2') ? 2 : 0
  }
  return 0
}

function findMigrateKeys(call: Call, into: number[]): void {
  const keysAt = findKeysToken(call)
  if (keysAt === 0) into.push(3)
  else if (call.args.length(3) === 0) for (let i = keysAt + 1; i < call.args.count; i++) into.push(i)
}

/** The password after AUTH, and the user and password after AUTH2. */
function isMigrateSecret(args: Args, i: number): boolean {
  return (
    i > MIGRATE_OPTIONS_START &&
    (args.is(i - 1, 'AUTH') || args.is(i - 1, 'AUTH2') || args.is(i - 2, 'AUTH2'))
  )
}

function readMigration(call: Call): Migration | string {
  const { args } = call
  const keysAt = findKeysToken(call)
  const options = { copies: false, replaces: false, credentials: [] as Buffer[] }
  for (let i = MIGRATE_OPTIONS_START; i < (keysAt || args.count); i++) {
    const count = args.is(i, 'AUTH') ? 1 : args.is(i, 'AUTH2') ? 2 : 0
    if (args.is(i, 'COPY')) options.copies = true
    else if (args.is(i, 'REPLACE')) options.replaces = true
    else if (count === 0 || i + count >= args.count) return SYNTAX_ERROR
    else options.credentials = Array.from({ length: count }, () => args.copy(++i))
  }
  if (keysAt !== 0 && args.length(3) !== 0)
    return 'ERR When using MIGRATE KEYS option, the key argument must be set to the empty string'
  const [port, database, timeoutMs] = [call.integer(2), call.integer(4), call.integer(5)]
  if (Number.isNaN(database + timeoutMs)) return NOT_AN_INTEGER
  const positions: number[] = []
  findMigrateKeys(call, positions)
  const keys = positions.map((i) => args.copy(i))
  return { ...options, host: args.text(1), port, database, timeoutMs: timeoutMs > 0 ? timeoutMs : 1000, keys }
}

function migrate(call: Call): void {
  const { node, reply, session } = call
  const migration = readMigration(call)
  if (typeof migration === 'string') reply.error(migration)
  else if (node.transfers === null) reply.error(NO_CONNECTIONS)
  else node.transfers.migrate(session, migration)
}

/**
 * Accepts only RDB-ONLY, CAPA and our own RDB-STALE. Any other option indicates a real replica, which would expect a write
 * stream after the snapshot.
 */
function configureReplication({ args, reply, session }: Call): void {
  if (args.count % 2 === 0) return reply.error(SYNTAX_ERROR)
  for (let i = 1; i < args.count; i += 2) {
    if (args.is(i, 'RDB-ONLY')) session.wantsSnapshot = args.is(i + 1, '1')
    else if (args.is(i, 'RDB-STALE')) session.wantsStaleSnapshot = args.is(i + 1, '1')
    else if (!args.is(i, 'CAPA')) return reply.error(NO_REPLICATION)
  }
  reply.ok()
}

function sync({ node, reply, session }: Call): void {
  const { isHttp, wantsSnapshot } = session
  if (node.transfers === null || isHttp) reply.error(wantsSnapshot ? NO_CONNECTIONS : NO_REPLICATION)
  else if (wantsSnapshot) node.transfers.sendSnapshot(session)
  else node.transfers.refuseReplica(session, NO_REPLICATION)
}

const KEY_SPEC = {
  group: 'generic',
  since: '2.6.0',
  complexity: 'O(N) for N bytes',
} as const
const DANGEROUS = { ...KEY_SPEC, categories: ['keyspace', 'dangerous'], effect: 'declared' } as const
const RESTORE_SPEC = {
  ...DANGEROUS,
  arity: -4,
  run: restore,
  syntax: 'key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
} as const
/** No node follows an external server, so NO ONE asks for what is already true, as on a Redis master. */
function replicaOf({ args, reply }: Call): void {
  if (args.is(1, 'NO') && args.is(2, 'ONE')) reply.ok()
  else reply.error(NO_REPLICATION)
}

const SERVER_SPEC = { group: 'server', complexity: 'O(1)', syntax: '' } as const

export const dumpCommands: readonly Command[] = [
  {
    ...KEY_SPEC,
    name: 'dump',
    arity: 2,
    flags: READONLY,
    keySpecs: READS_KEY,
    categories: ['keyspace'],
    run: dump,
    replicaRead: 'touches',
    tips: ['nondeterministic_output'],
    summary: 'Returns a value in the RDB format',
    syntax: 'key',
  },
  {
    ...RESTORE_SPEC,
    name: 'restore',
    flags: WRITE | DENYOOM,
    keySpecs: OVERWRITES_KEY,
    takesDumpPayload: true,
    summary: 'Creates a key from the reply to DUMP',
  },
  {
    ...RESTORE_SPEC,
    name: 'restore-asking',
    flags: WRITE | DENYOOM | ASKING,
    keySpecs: OVERWRITES_KEY,
    group: 'server',
    takesDumpPayload: true,
    since: '3.0.0',
    summary: 'An internal variant of RESTORE that Redis Cluster sends during MIGRATE',
    isSystem: true,
  },
  {
    ...DANGEROUS,
    name: 'migrate',
    arity: -6,
    flags: WRITE | MOVABLE_KEYS | NOSCRIPT | NO_MULTI,
    keySpecs: [keyAt(3, 'RW access delete'), keysAfter('KEYS', -2, 'RW access delete incomplete')],
    findKeys: findMigrateKeys,
    serve: migrate,
    actsAsClient: true,
    // The target may be this mesh, which trusts the address and the certificate of its own node.
    isOpenToConfinedUsers: false,
    restAccess: 'admin',
    isSecret: isMigrateSecret,
    tips: ['nondeterministic_output'],
    summary: 'Moves keys to another server',
    syntax:
      'host port key destination-db timeout [COPY] [REPLACE] [AUTH password|AUTH2 username password] [KEYS key [key ...]]',
    argumentTypes: { timeout: 'integer' },
  },
  {
    ...SERVER_SPEC,
    name: 'replconf',
    arity: -1,
    flags: ADMIN | NOSCRIPT | LOADING | STALE | ALLOW_BUSY,
    serve: configureReplication,
    since: '3.0.0',
    summary: 'Accepts the replication options that redis-cli --rdb sends before SYNC',
    isSystem: true,
  },
  {
    ...SERVER_SPEC,
    name: 'sync',
    arity: 1,
    flags: ADMIN | NOSCRIPT | NO_ASYNC_LOADING | NO_MULTI,
    serve: sync,
    since: '1.0.0',
    complexity: 'O(N) for N keys in the mesh',
    summary: 'Sends a point-in-time snapshot of the mesh as an RDB file, for redis-cli --rdb',
  },
  {
    ...SERVER_SPEC,
    name: 'replicaof',
    arity: 3,
    flags: ADMIN | NOSCRIPT | STALE | NO_ASYNC_LOADING,
    serve: replicaOf,
    since: '5.0.0',
    summary: 'Accepts only `NO ONE`: use `hypercache import` to replicate from Redis',
    syntax: 'host port',
  },
]
