/**
 * RENAME, RENAMENX, MOVE and COPY. A moved value is transferred without copying, both locally and on replicas. The full
 * entry is sent only to an owner that lacks the value.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'to-last'
 * stores the result in the last key and 'rename' moves the value.
 */
import type { Args } from '../../../../resp/index.ts'
import type { Origin } from '../../../store/effects/effect-log.ts'
import { copyEntry } from '../../../store/entry-codec.ts'
import { NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_GENERIC } from '../call.ts'
import { type Command, DENYOOM, FAST, WRITE } from '../command.ts'
import { isSelectable } from '../connection/connection.ts'
import { keyAt, READS_AND_UPDATES_KEY } from '../key-specs.ts'

const INT32_MAX = 2147483647
const INT32_MIN = -2147483648
const SAME_OBJECT = 'ERR source and destination objects are the same'

function rename(call: Call): void {
  const outcome = renameKey(call, false)
  if (outcome !== REFUSED) call.reply.ok()
}

function renamenx(call: Call): void {
  const outcome = renameKey(call, true)
  if (outcome !== REFUSED) call.reply.integer(outcome)
}

const UNCHANGED = 0
const RENAMED = 1
const REFUSED = -1

function renameKey(call: Call, keepsTarget: boolean): number {
  const { args, space, database } = call
  const bytes = args.bytes
  const source = call.findForWrite(1)
  if (source === 0) {
    call.reply.error(NO_SUCH_KEY)
    return REFUSED
  }
  if (args.equals(2, bytes, args.starts[1]!, args.ends[1]!)) return UNCHANGED
  const target = call.findForWrite(2)
  if (target !== 0) {
    if (keepsTarget) return UNCHANGED
    space.remove(target)
  }
  moveEntry(call, source, 1, database, 2)
  call.notify(NOTIFY_GENERIC, 'rename_from', 1)
  call.notify(NOTIFY_GENERIC, 'rename_to', 2)
  return RENAMED
}

/** Moves the entry from the key at argument `from` to the key at argument `to`, which must not exist. */
function moveEntry(call: Call, source: number, from: number, toDatabase: number, to: number): void {
  const { args, space, effects } = call
  const origin = originOf(call, source, from, false)
  const created = space.transfer(source, toDatabase, args.bytes, args.starts[to]!, args.ends[to]!)
  space.changed(created)
  effects.take(created, origin)
  space.remove(source)
  effects.remove(call.database, args.bytes, args.starts[from]!, args.ends[from]!)
}

/** Identifies the source of a move or copy for replicas: the key at argument i with its current version and term. */
function originOf(
  { args, database, space: { entries } }: Call,
  ref: number,
  i: number,
  isCopy: boolean,
): Origin {
  const [key, start, end] = [args.bytes, args.starts[i]!, args.ends[i]!]
  return { database, key, start, end, version: entries.versionOf(ref), term: entries.termOf(ref), isCopy }
}

function move(call: Call): void {
  const { args, space } = call
  const toDatabase = readDatabase(call, 2)
  if (toDatabase === NO_DATABASE) return
  if (toDatabase === call.database) {
    call.reply.error(SAME_OBJECT)
    return
  }
  const source = call.findForWrite(1)
  const cannotMove =
    source === 0 || space.lookupWrite(toDatabase, args.bytes, args.starts[1]!, args.ends[1]!) !== 0
  if (cannotMove) {
    call.reply.integer(0)
    return
  }
  moveEntry(call, source, 1, toDatabase, 1)
  call.notify(NOTIFY_GENERIC, 'move_from', 1)
  notifyIn(call, toDatabase, 'move_to', 1)
  call.reply.integer(1)
}

function copy(call: Call): void {
  const { args, space } = call
  let replaces = false
  let toDatabase = call.database
  for (let i = 3; i < args.count; i++) {
    if (args.is(i, 'REPLACE')) replaces = true
    else if (args.is(i, 'DB') && i + 1 < args.count) {
      toDatabase = readDatabase(call, ++i)
      if (toDatabase === NO_DATABASE) return
    } else {
      call.reply.error(SYNTAX_ERROR)
      return
    }
  }
  const start = args.starts[2]!
  const end = args.ends[2]!
  if (toDatabase === call.database && args.equals(1, args.bytes, start, end)) {
    call.reply.error(SAME_OBJECT)
    return
  }
  const source = call.find(1)
  const target = source === 0 ? 0 : space.lookupWrite(toDatabase, args.bytes, start, end)
  if (source === 0 || (target !== 0 && !replaces)) {
    call.reply.integer(0)
    return
  }
  call.budget.reserve(space.entries.bytesOf(source))
  if (target !== 0) space.remove(target)
  const created = copyEntry(space, source, toDatabase, args.bytes, start, end)
  space.changed(created)
  call.effects.take(created, originOf(call, source, 1, true))
  notifyIn(call, toDatabase, 'copy_to', 2)
  call.reply.integer(1)
}

/** The option may be repeated. */
function findCopyDatabases(args: Args): number[] {
  const positions: number[] = []
  for (let i = 3; i + 1 < args.count; i++) if (args.is(i, 'DB')) positions.push(++i)
  return positions
}

const NO_DATABASE = -1

/**
 * Maps the database number at argument i to a physical database. Writes an error reply and returns NO_DATABASE if
 * invalid.
 */
function readDatabase(call: Call, i: number): number {
  const logical = call.integer(i)
  if (logical !== logical) call.reply.error(NOT_AN_INTEGER)
  else if (logical < INT32_MIN || logical > INT32_MAX) {
    call.reply.error(`ERR value is out of range, value must between ${INT32_MIN} and ${INT32_MAX}`)
  } else if (!isSelectable(logical, call.node.config)) call.reply.error('ERR DB index is out of range')
  else return call.space.databaseMap[logical]!
  return NO_DATABASE
}

function notifyIn(call: Call, database: number, event: string, i: number): void {
  const { node, args } = call
  if ((node.notifyFlags & NOTIFY_GENERIC) === 0) return
  node.notifyKeyspace(NOTIFY_GENERIC, event, database, args.bytes, args.starts[i]!, args.ends[i]!)
}

const COMMON = { group: 'generic', categories: ['keyspace'], effect: 'declared' } as const

export const renameCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'rename',
    arity: 3,
    flags: WRITE,
    keySpecs: [keyAt(1, 'RW access delete'), keyAt(2, 'OW update')],
    run: rename,
    since: '1.0.0',
    summary: 'Renames a key',
    complexity: 'O(1)',
    syntax: 'key newkey',
  },
  {
    ...COMMON,
    name: 'renamenx',
    arity: 3,
    flags: WRITE | FAST,
    keySpecs: [keyAt(1, 'RW access delete'), keyAt(2, 'OW insert')],
    run: renamenx,
    since: '1.0.0',
    summary: 'Renames a key if the new key does not exist',
    complexity: 'O(1)',
    syntax: 'key newkey',
  },
  {
    ...COMMON,
    name: 'copy',
    arity: -3,
    flags: WRITE | DENYOOM,
    keySpecs: [keyAt(1, 'RO access'), keyAt(2, 'OW update')],
    run: copy,
    findDatabases: findCopyDatabases,
    since: '6.2.0',
    summary: 'Copies a value to another key',
    complexity: 'O(N) for N elements or bytes of the value',
    syntax: 'source destination [DB destination-db] [REPLACE]',
  },
  {
    ...COMMON,
    name: 'move',
    arity: 3,
    flags: WRITE | FAST,
    keySpecs: READS_AND_UPDATES_KEY,
    run: move,
    findDatabases: () => [2],
    since: '1.0.0',
    summary: 'Moves a key to another database',
    complexity: 'O(1)',
    syntax: 'key db',
  },
]
