/**
 * COMMAND and its subcommands, which expose the command table to clients.
 */
import { Args } from '../../../../resp/index.ts'
import { nameMatcher } from '../../../config/glob.ts'
import { readInteger, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, LOADING, NO_MANDATORY_KEYS, STALE } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import { type CommandTable, commandTableOf } from '../command-table.ts'
import { writeHelp } from '../help-lines.ts'
import { type KeySpec, keyAccessFlags } from '../key-specs.ts'
import { writeCommandDocs } from './command-docs.ts'
import { ACL_CATEGORIES, categoriesOf, writeCommandInfo, writeStatusSet } from './command-info.ts'

const HELP: readonly string[] = [
  '(no subcommand)',
  '    Return details about all Redis commands.',
  'COUNT',
  '    Return the total number of commands in this Redis server.',
  'LIST',
  '    Return a list of all commands in this Redis server.',
  'INFO [<command-name> ...]',
  '    Return details about multiple Redis commands.',
  '    If no command names are given, documentation details for all',
  '    commands are returned.',
  'DOCS [<command-name> ...]',
  '    Return documentation details about multiple Redis commands.',
  '    If no command names are given, documentation details for all',
  '    commands are returned.',
  'GETKEYS <full-command>',
  '    Return the keys from a full Redis command.',
  'GETKEYSANDFLAGS <full-command>',
  '    Return the keys and the access flags from a full Redis command.',
]

/** At most four replies per table: two commands in two protocols. */
const cachedReplies = new WeakMap<CommandTable, Map<string, Buffer>>()

/** The description of all commands never changes and takes milliseconds to write, and clients ask for it on connect. */
function writeCached(
  call: Call,
  kind: 'info' | 'docs',
  write: (commands: readonly CommandSpec[]) => void,
): void {
  const { reply } = call
  const table = commandTableOf(call)
  const replies = cachedReplies.get(table) ?? new Map<string, Buffer>()
  const key = kind + reply.protocol
  const cached = replies.get(key)
  if (cached !== undefined) return reply.raw(cached, 0, cached.length)
  const start = reply.mark()
  write(table.specs)
  replies.set(key, Buffer.from(reply.bytes.subarray(start, reply.length)))
  cachedReplies.set(table, replies)
}

function all(call: Call): void {
  writeCached(call, 'info', (commands) => {
    call.reply.array(commands.length)
    for (const command of commands) writeCommandInfo(call.reply, command)
  })
}

function count(call: Call): void {
  call.reply.integer(commandTableOf(call).specs.length)
}

function info(call: Call): void {
  const { args, reply } = call
  const table = commandTableOf(call)
  if (args.count === 2) {
    all(call)
    return
  }
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++) {
    const command = table.named(args.text(i))
    if (command === undefined) reply.nil()
    else writeCommandInfo(reply, command)
  }
}

function docs(call: Call): void {
  const { args } = call
  if (args.count === 2) return writeCached(call, 'docs', (specs) => writeDocs(call, specs))
  const table = commandTableOf(call)
  const commands: CommandSpec[] = []
  for (let i = 2; i < args.count; i++) {
    const command = table.named(args.text(i))
    if (command !== undefined) commands.push(command)
  }
  writeDocs(call, commands)
}

function writeDocs({ reply }: Call, commands: readonly CommandSpec[]): void {
  reply.map(commands.length)
  for (const command of commands) {
    reply.bulkText(command.fullName)
    writeCommandDocs(reply, command)
  }
}

function list(call: Call): void {
  const { args, reply } = call
  let names = allNames(call)
  if (args.count !== 2) {
    if (args.count !== 5 || !args.is(2, 'FILTERBY')) {
      reply.error(SYNTAX_ERROR)
      return
    }
    if (args.is(3, 'MODULE')) names = []
    else if (args.is(3, 'ACLCAT')) names = namesOfCategory(call, args.text(4).toLowerCase())
    else if (args.is(3, 'PATTERN')) names = names.filter(nameMatcher(args.text(4)))
    else {
      reply.error(SYNTAX_ERROR)
      return
    }
  }
  reply.array(names.length)
  for (const name of names) reply.bulkText(name)
}

function allNames(call: Call): string[] {
  return commandTableOf(call).byNumber.map((command) => command.fullName)
}

function namesOfCategory(call: Call, category: string): string[] {
  if (!ACL_CATEGORIES.includes(category)) return []
  return commandTableOf(call)
    .byNumber.filter((command) => categoriesOf(command).includes(category))
    .map((command) => command.fullName)
}

function getKeys(call: Call): void {
  const keys = extractKeys(call)
  if (keys === undefined) return
  call.reply.array(keys.length)
  for (const key of keys) writeArgument(call, key.at + 2)
}

function getKeysAndFlags(call: Call): void {
  const keys = extractKeys(call)
  if (keys === undefined) return
  call.reply.array(keys.length)
  for (const key of keys) {
    call.reply.array(2)
    writeArgument(call, key.at + 2)
    writeStatusSet(call.reply, key.accessFlags)
  }
}

function writeArgument(call: Call, i: number): void {
  const args = call.args
  call.reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
}

/**
 * Returns the keys of the request that follows the subcommand name. Writes an error reply and returns undefined if it
 * is invalid.
 */
function extractKeys(call: Call): UsedKey[] | undefined {
  const { args, reply } = call
  const inner = new Args()
  inner.bytes = args.bytes
  for (let i = 2; i < args.count; i++) inner.push(args.starts[i]!, args.ends[i]!)
  const command = commandTableOf(call).specOf(inner)
  if (command === undefined) reply.error('ERR Invalid command specified')
  else if (!hasKeys(command)) reply.error('ERR The command has no key arguments')
  else if (!command.acceptsCount(inner.count)) {
    reply.error('ERR Invalid number of arguments specified for command')
  } else {
    call.args = inner
    const keys = keyPositions(call, command)
    call.args = args
    if ((command.flags & NO_MANDATORY_KEYS) !== 0) return keys ?? []
    if (keys !== undefined && keys.length > 0) return keys
    reply.error('ERR Invalid arguments specified for command')
  }
  return undefined
}

function help(call: Call): void {
  writeHelp(call.reply, 'COMMAND', HELP)
}

interface UsedKey {
  /** Argument index. */
  readonly at: number
  readonly accessFlags: readonly string[]
}

const NOT_A_KEY = 'not_key'

function hasKeys(command: CommandSpec): boolean {
  return command.keySpecs.some((spec) => !spec.accessFlags.includes(NOT_A_KEY))
}

/**
 * Returns the key arguments in `call.args` and their access flags, for COMMAND GETKEYS and GETKEYSANDFLAGS. The keys
 * need not exist. Returns undefined if the arguments are invalid.
 */
function keyPositions(call: Call, command: CommandSpec): UsedKey[] | undefined {
  const specs = command.keySpecs
  // The keywords of GEORADIUS and MIGRATE may be absent or collide with key names.
  if (specs.some(({ keyword = 'STREAMS', kind }) => kind === 'unknown' || keyword !== 'STREAMS'))
    return keysFromFinder(call, command)
  const found: UsedKey[] = []
  for (const spec of specs) {
    const keys = keysOfSpec(call.args, spec)
    if (keys === undefined) return undefined
    for (const at of keys)
      found.push({ at, accessFlags: keyAccessFlags(command.keySpecs, call.args, found.length) })
  }
  return found
}

function keysFromFinder(call: Call, command: CommandSpec): UsedKey[] {
  const positions: number[] = []
  command.findKeys?.(call, positions)
  return positions.map((at, i) => ({ at, accessFlags: keyAccessFlags(command.keySpecs, call.args, i) }))
}

function keysOfSpec(args: Args, spec: KeySpec): number[] | undefined {
  const keys: number[] = []
  let first = spec.index
  let last = spec.last < 0 ? args.count + spec.last : first + spec.last
  if (spec.keyword !== undefined) {
    while (first < args.count && !args.is(first, spec.keyword)) first++
    last = first + ((args.count - first - 1) >> 1)
    first++
  } else if (spec.kind === 'counted') {
    const count = readInteger(args.bytes, args.starts[first]!, args.ends[first]!)
    if (!(count >= 1) || first + count * spec.step >= args.count) return undefined
    last = first + count * spec.step
    first++
  }
  for (let at = first; at <= last && at < args.count; at += spec.step) keys.push(at)
  return keys
}

const COMMON = { flags: LOADING | STALE, group: 'server', categories: ['connection'] } as const

export const commandCommand: Command = {
  ...COMMON,
  name: 'command',
  arity: -1,
  serve: all,
  tips: ['nondeterministic_output_order'],
  since: '2.8.13',
  complexity: 'O(N) for N commands',
  syntax: '',
  summary: 'Describes all commands',
  subcommands: [
    {
      ...COMMON,
      name: 'count',
      arity: 2,
      serve: count,
      since: '2.8.13',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Returns how many commands there are',
    },
    {
      ...COMMON,
      name: 'list',
      arity: -2,
      serve: list,
      tips: ['nondeterministic_output_order'],
      since: '7.0.0',
      complexity: 'O(N) for N commands',
      syntax: '[FILTERBY MODULE module-name|ACLCAT category|PATTERN pattern]',
      summary: 'Returns names of commands',
    },
    {
      ...COMMON,
      name: 'info',
      arity: -2,
      serve: info,
      followsEarlierRequests: true,
      tips: ['nondeterministic_output_order'],
      since: '2.8.13',
      complexity: 'O(N) for N names',
      syntax: '[command-name [command-name ...]]',
      summary: 'Describes commands for clients: flags, keys, categories',
    },
    {
      ...COMMON,
      name: 'docs',
      arity: -2,
      serve: docs,
      tips: ['nondeterministic_output_order'],
      since: '7.0.0',
      complexity: 'O(N) for N names',
      syntax: '[command-name [command-name ...]]',
      summary: 'Returns documentation of commands',
    },
    {
      ...COMMON,
      name: 'getkeys',
      arity: -3,
      serve: getKeys,
      since: '2.8.13',
      complexity: 'O(N) for N arguments',
      syntax: 'command [arg [arg ...]]',
      summary: 'Returns the keys in a request',
    },
    {
      ...COMMON,
      name: 'getkeysandflags',
      arity: -3,
      serve: getKeysAndFlags,
      since: '7.0.0',
      complexity: 'O(N) for N arguments',
      syntax: 'command [arg [arg ...]]',
      summary: 'Returns the keys in a request and how they are accessed',
    },
    {
      ...COMMON,
      name: 'help',
      arity: 2,
      serve: help,
      since: '5.0.0',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Lists the subcommands of COMMAND',
    },
  ],
}
