/**
 * Databases [Table]: commands on whole databases: count the keys, flush one or all, swap two. Every node runs them on
 * the keys it holds, so they record no effects; only a flush inside a transaction or script does.
 */

import type { Args } from '../../../resp/index.ts'
import { ALL_DATABASES, DATABASE_COUNT } from '../../store/entry.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { isServed, servedKeyCount } from './served-slots.ts'

const NO_INDEX = Number.NEGATIVE_INFINITY
/** Limit for the effects of a flush that removes keys one by one: they travel in one frame. */
const REMOVALS_BYTES_MAX = 32 * 2 ** 20
const BYTES_PER_REMOVAL = 48
const TOO_MANY_KEYS = 'ERR too many keys to flush inside a transaction or script: send the command on its own'

function size(call: Call): void {
  call.reply.integer(servedKeyCount(call))
}

function flushDatabase(call: Call): void {
  flush(call, call.session.database, call.database)
}

function flushAll(call: Call): void {
  flush(call, ALL_DATABASES, ALL_DATABASES)
}

/** True if the request ends before argument `at`, or ends there with ASYNC or SYNC. */
export function isFlushMode(args: Args, at = 1): boolean {
  return args.count === at || (args.count === at + 1 && (args.is(at, 'ASYNC') || args.is(at, 'SYNC')))
}

/** ASYNC and SYNC do the same, because flushing is fast. */
function flush(call: Call, logical: number, physical: number): void {
  const { args, node, space } = call
  if (!isFlushMode(args)) {
    call.reply.error(SYNTAX_ERROR)
    return
  }
  if (node.router !== null && call.effects.isOn) return removeEach(call, physical)
  node.watches.onClearing(logical)
  node.waiters.onClearing()
  space.clear(physical)
  call.reply.ok()
}

/**
 * The router sends a flush to all nodes, unless it is part of a transaction or script. Then the other owners must apply it as
 * one with the writes around it, so it travels as removals.
 */
function removeEach({ effects, node, reply, space }: Call, physical: number): void {
  const { entries } = space
  const refs: number[] = []
  let bytes = 0
  const collect = (_hash: number, ref: number): void => {
    if (physical !== ALL_DATABASES && entries.databaseOf(ref) !== physical) return
    bytes += BYTES_PER_REMOVAL + entries.keyLength(ref)
    if (bytes <= REMOVALS_BYTES_MAX) refs.push(ref)
  }
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (isServed(node.servedSlots, slot)) space.index.each(slot, collect)
    if (bytes > REMOVALS_BYTES_MAX) return reply.error(TOO_MANY_KEYS)
  }
  for (const ref of refs) {
    const start = entries.keyStart(ref)
    const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
    const database = entries.databaseOf(ref)
    space.remove(ref)
    effects.remove(database, key, 0, key.length)
  }
  reply.ok()
}

function swap(call: Call): void {
  const first = readIndex(call, 1, 'first')
  if (first === NO_INDEX) return
  const second = readIndex(call, 2, 'second')
  if (second === NO_INDEX) return
  const isKnown = Math.min(first, second) >= 0 && Math.max(first, second) < DATABASE_COUNT
  if (!isKnown) {
    call.reply.error('ERR DB index is out of range')
    return
  }
  const { node, space } = call
  if (first !== second) {
    space.swapDatabases(first, second)
    node.watches.onSwapped(first, second)
    node.waiters.onDatabasesSwapped(space.databaseMap[first]!, space.databaseMap[second]!)
  }
  call.reply.ok()
}

function readIndex(call: Call, i: number, which: string): number {
  const index = call.integer(i)
  if (index >= -(2 ** 31) && index < 2 ** 31) return index
  call.reply.error(`ERR invalid ${which} DB index`)
  return NO_INDEX
}

const FLUSHING = {
  arity: -1,
  flags: WRITE,
  group: 'server',
  categories: ['keyspace', 'dangerous'],
  effect: 'declared',
  spread: 'all-nodes',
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
    spread: 'all-nodes',
    gather: 'sum',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '',
    summary: 'Counts the keys of the database',
  },
  {
    ...FLUSHING,
    name: 'flushdb',
    run: flushDatabase,
    summary: 'Removes all keys of the database',
    complexity: 'O(N) for N keys in the database',
  },
  {
    ...FLUSHING,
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
    spread: 'all-nodes',
    gather: 'all-ok',
    run: swap,
    since: '4.0.0',
    complexity: 'O(N) for N clients that watch or wait for keys',
    syntax: 'index1 index2',
    summary: 'Swaps two databases',
  },
]
