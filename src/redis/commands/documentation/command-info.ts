/**
 * Writes a command's COMMAND INFO entry: name, arity, flags, key positions, ACL categories, tips, key specs and
 * subcommands.
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import {
  ADMIN,
  BLOCKING,
  FAST,
  FLAG_NAMES,
  type Group,
  MAY_REPLICATE,
  PUBSUB,
  READONLY,
  WRITE,
} from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import type { KeySpec } from '../key-specs.ts'

const FIELDS = 10

export function writeCommandInfo(reply: ReplyWriter, command: CommandSpec): void {
  reply.array(FIELDS)
  reply.bulkText(command.fullName)
  reply.integer(command.arity)
  writeStatusSet(reply, flagNames(command.flags))
  reply.integer(command.keys.first)
  reply.integer(command.keys.last)
  reply.integer(command.keys.step)
  writeStatusSet(
    reply,
    categoriesOf(command).map((category) => `@${category}`),
  )
  const { keySpecs, tips } = command
  reply.set(tips.length)
  for (const tip of tips) reply.bulkText(tip)
  reply.set(keySpecs.length)
  for (const spec of keySpecs) writeKeySpec(reply, spec)
  reply.set(command.subcommands.length)
  for (const sub of command.subcommands) writeCommandInfo(reply, sub)
}

/** The flag names that Redis shows; it keeps MAY_REPLICATE internal. */
function flagNames(flags: number): string[] {
  return FLAG_NAMES.filter((_, bit) => (flags & ~MAY_REPLICATE & (1 << bit)) !== 0)
}

/** Writes a set of simple strings, the format used for flags and categories. */
export function writeStatusSet(reply: ReplyWriter, names: readonly string[]): void {
  reply.set(names.length)
  for (const name of names) reply.status(name)
}

function writeKeySpec(reply: ReplyWriter, spec: KeySpec): void {
  reply.map(spec.notes === undefined ? 3 : 4)
  if (spec.notes !== undefined) {
    reply.bulkText('notes')
    reply.bulkText(spec.notes)
  }
  reply.bulkText('flags')
  writeStatusSet(reply, spec.accessFlags)
  reply.bulkText('begin_search')
  if (spec.kind === 'unknown') writeStep(reply, 'unknown', [])
  else if (spec.keyword !== undefined)
    writeStep(reply, 'keyword', [
      ['keyword', spec.keyword],
      ['startfrom', spec.index],
    ])
  else writeStep(reply, 'index', [['index', spec.index]])
  reply.bulkText('find_keys')
  if (spec.kind === 'unknown') writeStep(reply, 'unknown', [])
  else if (spec.kind === 'counted') {
    writeStep(reply, 'keynum', [
      ['keynumidx', 0],
      ['firstkey', 1],
      ['keystep', spec.step],
    ])
  } else
    writeStep(reply, 'range', [
      ['lastkey', spec.last],
      ['keystep', spec.step],
      ['limit', spec.limit ?? 0],
    ])
}

function writeStep(
  reply: ReplyWriter,
  type: string,
  fields: readonly (readonly [string, number | string])[],
): void {
  reply.map(2)
  reply.bulkText('type')
  reply.bulkText(type)
  reply.bulkText('spec')
  reply.map(fields.length)
  for (const [name, value] of fields) {
    reply.bulkText(name)
    if (typeof value === 'string') reply.bulkText(value)
    else reply.integer(value)
  }
}

/** All categories in Redis' order. */
export const ACL_CATEGORIES: readonly string[] = [
  'keyspace',
  'read',
  'write',
  'set',
  'sortedset',
  'list',
  'hash',
  'string',
  'bitmap',
  'hyperloglog',
  'geo',
  'stream',
  'pubsub',
  'admin',
  'fast',
  'slow',
  'blocking',
  'dangerous',
  'connection',
  'transaction',
  'scripting',
  'json',
]

const CATEGORY_BY_GROUP: Readonly<Partial<Record<Group, string>>> = {
  string: 'string',
  list: 'list',
  set: 'set',
  'sorted-set': 'sortedset',
  hash: 'hash',
  stream: 'stream',
  bitmap: 'bitmap',
  hyperloglog: 'hyperloglog',
  geo: 'geo',
  json: 'json',
  connection: 'connection',
  transactions: 'transaction',
  scripting: 'scripting',
}

const CATEGORIES_BY_FLAG: readonly (readonly [flag: number, categories: readonly string[]])[] = [
  [WRITE, ['write']],
  [READONLY, ['read']],
  [ADMIN, ['admin', 'dangerous']],
  [PUBSUB, ['pubsub']],
  [BLOCKING, ['blocking']],
]

/**
 * Derives a command's ACL categories as Redis does, from its flags, group and declared categories. A container without
 * its own handler gets no category from its group.
 */
export function categoriesOf(command: CommandSpec): string[] {
  const found = new Set(command.categories)
  const groupCategory = CATEGORY_BY_GROUP[command.group]
  const hasHandler = command.run !== undefined || command.serve !== undefined
  if (groupCategory !== undefined && hasHandler) found.add(groupCategory)
  for (const [flag, categories] of CATEGORIES_BY_FLAG) {
    if ((command.flags & flag) !== 0) for (const category of categories) found.add(category)
  }
  // +@read alone must not grant permission to run scripts.
  if (command.group === 'scripting') found.delete('read')
  found.add((command.flags & FAST) === 0 ? 'slow' : 'fast')
  return ACL_CATEGORIES.filter((category) => found.has(category))
}
