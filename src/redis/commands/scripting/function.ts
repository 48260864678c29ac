/**
 * FUNCTION and its subcommands, which manage function libraries across all nodes. Libraries are stored in a catalog.
 */

import type { ReplyWriter } from '../../../../resp/index.ts'
import { nameMatcher } from '../../../config/glob.ts'
import { SCRIPT_FLAG_NAMES } from '../../lua/redis/script-flags.ts'
import { decodeFunctionDump, encodeFunctionDump } from '../../scripting/function-dump.ts'
import type { InstallPolicy, Library } from '../../scripting/function-libraries.ts'
import { readLibraryShebang } from '../../scripting/shebang.ts'
import type { RunningScript } from '../../session/scripting.ts'
import type { Call } from '../call.ts'
import { changeCatalog } from '../catalog-change.ts'
import { ALLOW_BUSY, type Command, DENYOOM, LOADING, NOSCRIPT, STALE, WRITE } from '../command.ts'
import { writeStatusSet } from '../documentation/command-info.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { isFlushMode } from '../keys/databases.ts'
import { printable } from '../printable.ts'
import { kill, queryOtherNodes } from './mesh-wide.ts'

const POLICIES: readonly InstallPolicy[] = ['APPEND', 'REPLACE', 'FLUSH']

function ordered(change: (call: Call) => void): (call: Call) => void {
  return (call) =>
    changeCatalog(call, {
      name: 'FUNCTION',
      catalog: call.node.scripting.libraries.catalog,
      apply: () => change(call),
    })
}

function load(call: Call): void {
  const { args, node, reply } = call
  for (let i = 2; i < args.count - 1; i++) {
    if (!args.is(i, 'REPLACE')) return reply.error(`ERR Unknown option given: ${printable(args, i)}`)
  }
  const source = args.text(args.count - 1)
  const shebang = readLibraryShebang(source)
  if (typeof shebang === 'string') return reply.error(shebang)
  const { name } = shebang
  if (args.count === 3 && node.scripting.libraries.has(name))
    return reply.error(`ERR Library '${name}' already exists`)
  install(call, [source], 'REPLACE', name)
}

function restore(call: Call): void {
  const { args, node, reply } = call
  if (args.count > 4) return reply.error(subcommandSyntaxError('FUNCTION', args.text(1)))
  const policy = args.count === 3 ? 'APPEND' : POLICIES.find((token) => args.is(3, token))
  if (policy === undefined) {
    return reply.error('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.')
  }
  const payload = args.bytes.subarray(args.starts[2], args.ends[2])
  const sources = decodeFunctionDump(payload, node.scripting.libraries.catalog.bytesMax)
  if (typeof sources === 'string') reply.error(sources)
  else install(call, sources, policy)
}

function install(call: Call, sources: readonly string[], policy: InstallPolicy, name?: string): void {
  const error = call.node.scripting.libraries.install(sources, policy)
  if (error !== undefined) call.reply.error(error)
  else if (name === undefined) call.reply.ok()
  else call.reply.bulkText(name)
}

function remove(call: Call): void {
  const { libraries } = call.node.scripting
  const name = call.args.text(2)
  if (!libraries.has(name)) return call.reply.error('ERR Library not found')
  libraries.catalog.put(name, null)
  call.reply.ok()
}

function flush(call: Call): void {
  const { args, reply } = call
  if (args.count > 3) return reply.error(subcommandSyntaxError('FUNCTION', args.text(1)))
  if (!isFlushMode(call.args, 2)) return reply.error('ERR FUNCTION FLUSH only supports SYNC|ASYNC option')
  call.node.scripting.libraries.catalog.flush()
  reply.ok()
}

function dump({ node, reply }: Call): void {
  reply.bulkBuffer(encodeFunctionDump(node.scripting.libraries.list().map(({ source }) => source)))
}

function list({ args, node, reply }: Call): void {
  let withCode = false
  let pattern: string | undefined
  for (let i = 2; i < args.count; i++) {
    if (!withCode && args.is(i, 'WITHCODE')) withCode = true
    else if (pattern !== undefined || !args.is(i, 'LIBRARYNAME'))
      return reply.error(`ERR Unknown argument ${printable(args, i)}`)
    else if (++i === args.count) return reply.error('ERR library name argument was not given')
    else pattern = args.text(i)
  }
  const matches = nameMatcher(pattern ?? '*')
  const libraries = node.scripting.libraries.list().filter(({ name }) => matches(name))
  reply.array(libraries.length)
  for (const library of libraries) writeLibrary(reply, library, withCode)
}

function writeLibrary(reply: ReplyWriter, library: Library, withCode: boolean): void {
  reply.map(withCode ? 4 : 3)
  writeTexts(reply, 'library_name', library.name, 'engine', 'LUA', 'functions')
  reply.array(library.contents.functions.length)
  for (const { description, flags, name } of library.contents.functions) {
    reply.map(3)
    writeTexts(reply, 'name', name, 'description', description, 'flags')
    writeStatusSet(
      reply,
      SCRIPT_FLAG_NAMES.filter((_, bit) => (flags & (1 << bit)) !== 0),
    )
  }
  if (withCode) writeTexts(reply, 'library_code', library.source)
}

function stats(call: Call): void {
  const { reply } = call
  const { libraries, long } = call.node.scripting
  if (long?.script.kind === 'SCRIPT' && long.isBusy) return reply.error(long.busyError)
  const start = reply.mark()
  reply.map(2)
  reply.bulkText('running_script')
  if (long?.script.kind === 'FUNCTION') writeRunning(reply, long)
  else reply.nil()
  reply.bulkText('engines')
  reply.map(1)
  reply.bulkText('LUA')
  reply.map(2)
  reply.bulkText('libraries_count')
  reply.integer(libraries.count)
  reply.bulkText('functions_count')
  reply.integer(libraries.functionCount)
  if (long === null) queryOtherNodes(call, 'FUNCTION STATS', start)
}

function writeRunning(reply: ReplyWriter, { args, elapsedMs, script }: RunningScript): void {
  reply.map(3)
  writeTexts(reply, 'name', script.name, 'command')
  reply.array(args.count)
  for (let i = 0; i < args.count; i++) reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
  reply.bulkText('duration_ms')
  reply.integer(Math.floor(elapsedMs))
}

function writeTexts(reply: ReplyWriter, ...texts: (string | undefined)[]): void {
  for (const text of texts) {
    if (text === undefined) reply.nil()
    else reply.bulkText(text)
  }
}

const HELP = [
  'LOAD [REPLACE] <code>',
  '    Create a library on all nodes. The code begins with "#!lua name=<library>".',
  'DELETE <library>',
  '    Remove a library from all nodes.',
  'LIST [LIBRARYNAME <pattern>] [WITHCODE]',
  '    List the libraries and their functions.',
  'STATS',
  '    Describe the running function, on whichever node it runs, and count the libraries.',
  'KILL',
  '    Kill the running function, on whichever node it runs, if it has not written.',
  'FLUSH [ASYNC|SYNC]',
  '    Remove all libraries from all nodes.',
  'DUMP',
  '    Return all libraries as a payload for RESTORE.',
  'RESTORE <payload> [FLUSH|APPEND|REPLACE]',
  '    Create the libraries of a payload. FLUSH removes all libraries first, REPLACE replaces',
  '    those with the same names, and APPEND (the default) fails if a name is taken.',
]

const COMMON = {
  flags: NOSCRIPT,
  group: 'scripting',
  since: '7.0.0',
  complexity: 'O(1)',
  syntax: '',
} as const
const PER_FUNCTION = 'O(N) for N functions'

// biome-ignore format: one definition per line
const SUBCOMMANDS: readonly Command[] = [
  { ...COMMON, name: 'load', arity: -3, flags: WRITE | DENYOOM | NOSCRIPT, serve: ordered(load), changesCatalog: true, complexity: 'O(N) for code of N bytes', syntax: '[REPLACE] function-code', tips: ['request_policy:all_shards', 'response_policy:all_succeeded'], summary: 'Creates a library on all nodes' },
  { ...COMMON, name: 'delete', arity: 3, flags: WRITE | NOSCRIPT, serve: ordered(remove), changesCatalog: true, syntax: 'library-name', tips: ['request_policy:all_shards', 'response_policy:all_succeeded'], summary: 'Removes a library from all nodes' },
  { ...COMMON, name: 'flush', arity: -2, flags: WRITE | NOSCRIPT, serve: ordered(flush), changesCatalog: true, complexity: PER_FUNCTION, syntax: '[ASYNC|SYNC]', tips: ['request_policy:all_shards', 'response_policy:all_succeeded'], summary: 'Removes all libraries from all nodes' },
  { ...COMMON, name: 'restore', arity: -3, flags: WRITE | DENYOOM | NOSCRIPT, serve: ordered(restore), changesCatalog: true, complexity: PER_FUNCTION, syntax: 'serialized-value [FLUSH|APPEND|REPLACE]', tips: ['request_policy:all_shards', 'response_policy:all_succeeded'], summary: 'Restores libraries from a FUNCTION DUMP payload on all nodes' },
  { ...COMMON, name: 'dump', arity: 2, serve: dump, isForwardable: true, complexity: PER_FUNCTION, summary: 'Returns all libraries as a payload that Redis can read too' },
  { ...COMMON, name: 'list', arity: -2, serve: list, isForwardable: true, complexity: PER_FUNCTION, syntax: '[LIBRARYNAME library-name-pattern] [WITHCODE]', tips: ['nondeterministic_output_order'], summary: 'Lists the libraries and their functions' },
  { ...COMMON, name: 'stats', arity: 2, flags: NOSCRIPT | ALLOW_BUSY, serve: stats, isOpenToConfinedUsers: false, tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'], summary: 'Describes the running function and counts the libraries' },
  { ...COMMON, name: 'kill', arity: 2, flags: NOSCRIPT | ALLOW_BUSY, serve: (call) => kill(call, 'FUNCTION'), tips: ['request_policy:all_shards', 'response_policy:one_succeeded'], summary: 'Kills the running function if it has not performed a write' },
  { ...COMMON, name: 'help', arity: 2, flags: LOADING | STALE, serve: (call) => writeHelp(call.reply, 'FUNCTION', HELP), summary: 'Lists the subcommands' },
]

export const functionCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'function',
    arity: -2,
    flags: 0,
    subcommands: SUBCOMMANDS,
    complexity: 'Depends on subcommand.',
    summary: 'Manages function libraries',
  },
]
