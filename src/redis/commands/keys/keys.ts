/**
 * Generic key commands: DEL, UNLINK, EXISTS, TOUCH and TYPE. Also aggregates the expiry, RENAME, DUMP, SCAN, SORT,
 * OBJECT and database commands from their own files.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'by-slot'
 * splits the request by slot.
 */

import { TYPE_NAMES } from '../../../store/entry.ts'
import type { Call } from '../call.ts'
import { ALL_KEYS, type Command, FAST, FIRST_KEY, READONLY, WRITE } from '../command.ts'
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
  keys: ALL_KEYS,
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
    effect: 'declared',
    run: remove,
    since: '1.0.0',
    summary: 'Removes keys',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'unlink',
    flags: WRITE | FAST,
    effect: 'declared',
    run: remove,
    since: '4.0.0',
    summary: 'Removes keys',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'exists',
    flags: READONLY | FAST,
    run: exists,
    since: '1.0.0',
    summary: 'Counts how many of the keys exist',
  },
  {
    ...MULTI_KEY_SPEC,
    name: 'touch',
    flags: READONLY | FAST,
    run: touch,
    since: '3.2.1',
    summary: 'Updates the last access time of keys and counts those that exist',
  },
  {
    name: 'type',
    arity: 2,
    flags: READONLY | FAST,
    keys: FIRST_KEY,
    group: 'generic',
    categories: ['keyspace'],
    run: type,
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
