/**
 * DBSIZE, FLUSHDB, FLUSHALL and SWAPDB. Every node runs them on its own keys. Only a flush or swap inside a transaction
 * or script is replicated, as effects that the handler records (`effect: 'declared'`).
 */

import type { Args } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import { notifyAfterSwap, notifyBeforeFlush } from '../../session/database-changes.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { ALL_DATABASES } from '../../store/entry.ts'
import { readEntry, writeEntry } from '../../store/entry-codec.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { isSelectable } from '../connection/connection.ts'
import { isServed, servedKeyCount } from './served-slots.ts'

const NO_INDEX = Number.NEGATIVE_INFINITY
/** Limits the effects of a key-by-key flush or swap, which must fit in one frame. */
const EFFECTS_BYTES_MAX = 32 * 2 ** 20
const BYTES_PER_EFFECT = 48

function size(call: Call): void {
  call.reply.integer(servedKeyCount(call))
}

function flushDatabase(call: Call): void {
  flush(call, call.database)
}

function flushAll(call: Call): void {
  flush(call, ALL_DATABASES)
}

/** True if the request ends before argument `at`, or ends there with ASYNC or SYNC. */
export function isFlushMode(args: Args, at = 1): boolean {
  return args.count === at || (args.count === at + 1 && (args.is(at, 'ASYNC') || args.is(at, 'SYNC')))
}

/** ASYNC and SYNC behave identically because flushing is fast. */
function flush(call: Call, physical: number): void {
  const { args, node, space } = call
  if (!isFlushMode(args)) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  if (node.router !== null && call.effects.isOn && !call.effects.recordsDatabaseChanges)
    return removeEach(call, physical)
  notifyBeforeFlush(node, physical)
  const { shardSlots } = node
  if (shardSlots === null || shardSlots.size === SLOT_COUNT) space.clear(physical)
  else space.clearSlots(shardSlots, physical)
  call.effects.flush(physical, shardSlots?.first ?? 0)
  call.reply.ok()
}

/**
 * The router normally broadcasts a flush to all nodes. Inside a transaction or script, replicas must apply it
 * atomically with the surrounding writes, so it is replicated as individual removals.
 */
function removeEach(call: Call, physical: number): void {
  const refs = refsIn(call, physical === ALL_DATABASES ? call.space.databaseMap : [physical], 'flush')
  if (refs === undefined) return
  for (const ref of refs) removeKey(call, ref)
  call.reply.ok()
}

/**
 * Like `removeEach`, for SWAPDB. Effects cannot express a change to the database mapping, so each key is moved. Emits
 * no keyspace events.
 */
function swapEach(call: Call, first: number, second: number): void {
  const { effects, node, reply, space } = call
  const refs = refsIn(call, [first, second], 'swap')
  if (refs === undefined) return
  const { notifyFlags } = node
  node.notifyFlags = 0
  const values = new ByteWriter()
  const moved = refs.map((ref) => {
    writeEntry(space, ref, values)
    return { database: first + second - space.entries.databaseOf(ref), key: removeKey(call, ref) }
  })
  const input = new ByteReader(values.bytes, 0, values.length)
  for (const { database, key } of moved) {
    const ref = readEntry(space, database, key, 0, key.length, input)
    if (ref === 0) assertionFailed('An entry encoded by this node must be decodable.')
    space.changed(ref)
    effects.put(ref)
  }
  node.notifyFlags = notifyFlags
  reply.ok()
}

/**
 * Returns the entries in the given physical databases. Writes an error reply and returns undefined if their effects
 * would be too large.
 */
function refsIn(
  { node, reply, space }: Call,
  databases: { includes(database: number): boolean },
  operation: 'flush' | 'swap',
): number[] | undefined {
  const { entries, index } = space
  const refs: number[] = []
  let bytes = 0
  const collect = (_hash: number, ref: number): void => {
    if (!databases.includes(entries.databaseOf(ref))) return
    bytes += BYTES_PER_EFFECT + entries.keyLength(ref) + (operation === 'swap' ? entries.bytesOf(ref) : 0)
    if (bytes <= EFFECTS_BYTES_MAX) refs.push(ref)
  }
  for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1)) {
    if (bytes > EFFECTS_BYTES_MAX) break
    if (isServed(node.servedSlots, slot)) index.each(slot, collect)
  }
  if (bytes <= EFFECTS_BYTES_MAX) return refs
  reply.error(`ERR too many keys to ${operation} inside a transaction or script: send the command on its own`)
  return undefined
}

/** Returns the name of the key. */
function removeKey({ effects, space }: Call, ref: number): Buffer {
  const { entries } = space
  const start = entries.keyStart(ref)
  const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
  const database = entries.databaseOf(ref)
  space.remove(ref)
  effects.remove(database, key, 0, key.length)
  return key
}

function swap(call: Call): void {
  const first = readIndex(call, 1, 'first')
  if (first === NO_INDEX) return
  const second = readIndex(call, 2, 'second')
  if (second === NO_INDEX) return
  if (!isSelectable(first, call.node.config) || !isSelectable(second, call.node.config)) {
    call.reply.error('ERR DB index is out of range')
    return
  }
  const { node, space } = call
  if (first !== second) {
    if (node.router !== null && !call.effects.recordsDatabaseChanges)
      return swapEach(call, space.databaseMap[first]!, space.databaseMap[second]!)
    space.swapDatabases(first, second)
    call.effects.databaseOrder()
    notifyAfterSwap(node, first, second)
  }
  call.reply.ok()
}

function readIndex(call: Call, i: number, which: string): number {
  const index = call.integer(i)
  if (index >= -(2 ** 31) && index < 2 ** 31) return index
  call.reply.error(`ERR invalid ${which} DB index`)
  return NO_INDEX
}

const FLUSH_SPEC = {
  arity: -1,
  flags: WRITE,
  group: 'server',
  categories: ['keyspace', 'dangerous'],
  effect: 'declared',
  crossNode: 'all-nodes',
  gather: 'all-ok',
  syntax: '[ASYNC|SYNC]',
  since: '1.0.0',
} as const

export const databaseCommands: readonly Command[] = [
  {
    name: 'dbsize',
    arity: 1,
    flags: READONLY | FAST,
    group: 'server',
    categories: ['keyspace'],
    run: size,
    crossNode: 'all-nodes',
    gather: 'sum',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '',
    summary: 'Counts the keys of the database',
  },
  {
    ...FLUSH_SPEC,
    name: 'flushdb',
    run: flushDatabase,
    summary: 'Removes all keys of the database',
    complexity: 'O(N) for N keys in the database',
  },
  {
    ...FLUSH_SPEC,
    name: 'flushall',
    run: flushAll,
    summary: 'Removes all keys of all databases',
    complexity: 'O(N) for N keys in all databases',
  },
  {
    name: 'swapdb',
    arity: 3,
    flags: WRITE | FAST,
    group: 'server',
    categories: ['keyspace', 'dangerous'],
    effect: 'declared',
    crossNode: 'all-nodes',
    gather: 'all-ok',
    run: swap,
    since: '4.0.0',
    complexity: 'O(N) for N clients that watch or wait for keys',
    syntax: 'index1 index2',
    summary: 'Swaps two databases',
  },
]
