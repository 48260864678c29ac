/**
 * DBSIZE, FLUSHDB, FLUSHALL and SWAPDB. A flush or swap is replicated as one effect, which the handler records
 * (`effect: 'declared'`).
 */

import type { Args } from '../../../../resp/index.ts'
import { ALL_DATABASES } from '../../../store/entry.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { notifyAfterSwap, notifyBeforeFlush } from '../../session/database-changes.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { isSelectable } from '../connection/connection.ts'
import { servedKeyCount } from './served-slots.ts'

const NO_INDEX = Number.NEGATIVE_INFINITY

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
  notifyBeforeFlush(node, physical)
  const { shardSlots } = node
  if (shardSlots === null || shardSlots.size === SLOT_COUNT) space.clear(physical)
  else space.clearSlots(shardSlots, physical)
  call.effects.flush(physical, shardSlots?.first ?? 0)
  call.reply.ok()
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
    tips: ['request_policy:all_shards', 'response_policy:agg_sum'],
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: '',
    summary: 'Counts the keys of the database',
  },
  {
    ...FLUSH_SPEC,
    name: 'flushdb',
    run: flushDatabase,
    tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
    summary: 'Removes all keys of the database',
    complexity: 'O(N) for N keys in the database',
  },
  {
    ...FLUSH_SPEC,
    name: 'flushall',
    run: flushAll,
    databaseUse: 'all',
    tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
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
    databaseUse: 'none',
    findDatabases: () => [1, 2],
    since: '4.0.0',
    complexity: 'O(N) for N clients that watch or wait for keys',
    syntax: 'index1 index2',
    summary: 'Swaps two databases',
  },
]
