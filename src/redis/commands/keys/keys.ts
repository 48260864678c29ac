/**
 * Generic key commands: DEL, UNLINK, EXISTS, TOUCH and TYPE. Also aggregates the expiry, RENAME, DUMP, SCAN, SORT,
 * OBJECT and database commands from their own files.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'by-slot'
 * splits the request by slot.
 */

import { TYPE_NAMES } from '../../../store/entry.ts'
import type { Call } from '../call.ts'
import { type Command, FAST, READONLY, WRITE } from '../command.ts'
import { INSPECTS_KEY, keysFrom } from '../key-specs.ts'
import { sortCommands } from '../sort/sort.ts'
import { databaseCommands } from './databases.ts'
import { dumpCommands } from './dump.ts'
import { findNoTouch } from './no-touch-lookup.ts'
import { objectCommand } from './object.ts'
import { renameCommands } from './rename.ts'
import { scanKeysCommands } from './scan-keys.ts'
import { timeToLiveCommands } from './ttl.ts'

function remove(call: Call): void {
  let removed = 0
  call.space.lookAhead.expectKeys(call.args, 1)
  for (let i = 1; i < call.args.count; i++) {
    const ref = call.peek(i)
    if (ref === 0) continue
    call.removeEntry(ref, i)
    removed++
  }
  call.reply.integer(removed)
}

function exists(call: Call): void {
  let found = 0
  call.space.lookAhead.expectKeys(call.args, 1)
  for (let i = 1; i < call.args.count; i++) if (findNoTouch(call, i) !== 0) found++
  call.reply.integer(found)
}

/** CLIENT NO-TOUCH does not apply to TOUCH, unless a script calls it. */
function touch(call: Call): void {
  const { touchesAccess } = call.space
  call.space.touchesAccess ||= call.session.caller === null
  let found = 0
  call.space.lookAhead.expectKeys(call.args, 1)
  for (let i = 1; i < call.args.count; i++) if (call.find(i) !== 0) found++
  call.space.touchesAccess = touchesAccess
  call.reply.integer(found)
}

function type(call: Call): void {
  const ref = findNoTouch(call, 1)
  call.reply.status(ref === 0 ? 'none' : TYPE_NAMES[call.space.entries.typeOf(ref)]!)
}

const MULTI_KEY_SPEC = {
  arity: -2,
  group: 'generic',
  categories: ['keyspace'],
  crossNode: 'by-slot',
  gather: 'sum',
  complexity: 'O(N) for N keys',
  syntax: 'key [key ...]',
} as const

const plainCommands: readonly Command[] = [
  {
    ...MULTI_KEY_SPEC,
    name: 'del',
    flags: WRITE,
    keySpecs: [keysFrom(1, 'RM delete')],
    effect: 'declared',
    run: remove,
    copiesNoValues: true,
    tips: ['request_policy:multi_shard', 'response_policy:agg_sum'],
    since: '1.0.0',
    summary: 'Removes keys',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'unlink',
    flags: WRITE | FAST,
    keySpecs: [keysFrom(1, 'RM delete')],
    effect: 'declared',
    run: remove,
    copiesNoValues: true,
    tips: ['request_policy:multi_shard', 'response_policy:agg_sum'],
    since: '4.0.0',
    summary: 'Removes keys',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'exists',
    flags: READONLY | FAST,
    keySpecs: [keysFrom(1, 'RO')],
    run: exists,
    replyCache: 'key',
    replicaRead: 'peeks',
    copiesNoValues: true,
    tips: ['request_policy:multi_shard', 'response_policy:agg_sum'],
    since: '1.0.0',
    summary: 'Counts how many of the keys exist',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'touch',
    flags: READONLY | FAST,
    keySpecs: [keysFrom(1, 'RO')],
    run: touch,
    tips: ['request_policy:multi_shard', 'response_policy:agg_sum'],
    since: '3.2.1',
    summary: 'Updates the last access time of keys and counts those that exist',
  },
  {
    name: 'type',
    arity: 2,
    flags: READONLY | FAST,
    keySpecs: INSPECTS_KEY,
    group: 'generic',
    categories: ['keyspace'],
    run: type,
    replyCache: 'key',
    replicaRead: 'peeks',
    copiesNoValues: true,
    since: '1.0.0',
    summary: 'Returns the type of a value',
    complexity: 'O(1)',
    syntax: 'key',
  },
]

export const keyCommands: readonly Command[] = [
  ...plainCommands,
  ...timeToLiveCommands,
  ...renameCommands,
  ...dumpCommands,
  ...scanKeysCommands,
  ...sortCommands,
  objectCommand,
  ...databaseCommands,
]
