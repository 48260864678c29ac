/**
 * SCRIPT and its subcommands, which manage the mesh-wide script cache and kill long scripts. Loaded scripts are stored
 * in a catalog.
 */
import type { Call } from '../call.ts'
import { ALLOW_BUSY, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { writeHelp } from '../help-lines.ts'
import { isFlushMode } from '../keys/databases.ts'
import { kill, replyWhenPropagated } from './mesh-wide.ts'

function load(call: Call): void {
  const { cache } = call.node.scripting
  const script = cache.add(call.args.text(2))
  const entry = typeof script === 'string' ? script : cache.load(script, call.nowMs)
  if (typeof entry === 'string') call.reply.error(entry)
  else replyWhenPropagated(call, [entry], entry.name)
}

function exists({ args, node, reply }: Call): void {
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++) reply.integer(node.scripting.cache.find(args, i) === undefined ? 0 : 1)
}

function flush(call: Call): void {
  if (!isFlushMode(call.args, 2)) return call.reply.error('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
  const { catalog } = call.node.scripting.cache
  catalog.flush(call.nowMs)
  replyWhenPropagated(call, [])
}

const HELP = [
  'EXISTS <sha1> [<sha1> ...]',
  '    Return for each SHA-1 whether the script is in the cache.',
  'FLUSH [ASYNC|SYNC]',
  '    Remove all scripts from the caches of all nodes.',
  'KILL',
  '    Kill the running script, on whichever node it runs, if it has not written.',
  'LOAD <script>',
  '    Put a script into the caches of all nodes without running it.',
]

const COMMON = {
  flags: NOSCRIPT,
  group: 'scripting',
  since: '2.6.0',
  complexity: 'O(1)',
  syntax: '',
} as const

// biome-ignore format: one definition per line
const SUBCOMMANDS: readonly Command[] = [
  { ...COMMON, name: 'load', arity: 3, flags: NOSCRIPT | STALE, serve: load, isForwardable: true, complexity: 'O(N) for a script of N bytes', syntax: 'script', changesScriptCache: true, tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'], summary: 'Puts a script into the caches of all nodes' },
  { ...COMMON, name: 'exists', arity: -3, serve: exists, isForwardable: true, complexity: 'O(N) for N scripts', syntax: 'sha1 [sha1 ...]', tips: ['request_policy:all_shards', 'response_policy:agg_logical_and'], summary: 'Returns which scripts are in the cache' },
  { ...COMMON, name: 'flush', arity: -2, serve: flush, isForwardable: true, complexity: 'O(N) for N cached scripts', syntax: '[ASYNC|SYNC]', changesScriptCache: true, tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'], summary: 'Removes all scripts from the caches of all nodes' },
  { ...COMMON, name: 'kill', arity: 2, flags: NOSCRIPT | ALLOW_BUSY, serve: (call) => kill(call, 'SCRIPT'), tips: ['request_policy:all_shards', 'response_policy:one_succeeded'], summary: 'Kills the running script if it has not performed a write' },
  { ...COMMON, name: 'help', arity: 2, flags: LOADING | STALE, since: '5.0.0', serve: (call) => writeHelp(call.reply, 'SCRIPT', HELP), summary: 'Lists the subcommands' },
]

export const scriptCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'script',
    arity: -2,
    flags: 0,
    subcommands: SUBCOMMANDS,
    complexity: 'Depends on subcommand.',
    summary: 'Manages Lua scripts',
  },
]
