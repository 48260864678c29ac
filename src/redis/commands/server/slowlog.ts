/**
 * SLOWLOG: reports recent slow requests from all nodes. session/slow-log decides which requests are logged.
 */
import { ReplyWriter, SlabPool, splitArray } from '../../../../resp/index.ts'
import type { SlowLogEntry } from '../../stats/slow-log.ts'
import type { Call } from '../call.ts'
import { ADMIN, type Command, LOADING, STALE } from '../command.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { numberAt, runOnPeers, runsOnAllNodes } from '../mesh-scope.ts'

const COUNT_DEFAULT = 10

const HELP: readonly string[] = [
  'GET [<count>]',
  '    Return top <count> entries from the slowlog (default: 10, -1 mean all).',
  '    Entries are made of:',
  '    id, timestamp, time in microseconds, arguments array, client IP and port,',
  '    client name',
  'LEN',
  '    Return the length of the slowlog.',
  'RESET',
  '    Reset the slowlog.',
]

function get(call: Call): void {
  const { args, node, reply } = call
  if (args.count > 3) {
    reply.error(subcommandSyntaxError('SLOWLOG', args.text(1)))
    return
  }
  const count = args.count === 3 ? call.integer(2) : COUNT_DEFAULT
  if (!(count >= -1)) {
    reply.error('ERR count should be greater than or equal to -1')
    return
  }
  const countMax = count === -1 ? Number.POSITIVE_INFINITY : count
  const entries = node.slowLog.latest(countMax)
  const start = reply.mark()
  writeEntries(entries, runsOnAllNodes(call), reply)
  if (!call.mayBlock) return
  const mergedMax = Math.min(countMax, node.config.number('slowlog-max-len'))
  // Re-serialize the local entries: by now, coordinators have supplied the client names for forwarded requests.
  runOnPeers(call, start, ([, ...others], merged) =>
    writeLatest([slowLogReply(entries), ...others], mergedMax, merged),
  )
}

/** Serializes one node's part of the mesh-wide reply. The encoding is the same in RESP2 and RESP3. */
export function slowLogReply(entries: readonly SlowLogEntry[]): Buffer {
  const reply = new ReplyWriter(new SlabPool(0, 256))
  writeEntries(entries, true, reply)
  return reply.detach()
}

function writeEntries(entries: readonly SlowLogEntry[], hasMeshIds: boolean, reply: ReplyWriter): void {
  reply.array(entries.length)
  for (const entry of entries) {
    reply.array(6)
    reply.integer(hasMeshIds ? entry.meshId : entry.id)
    reply.integer(entry.unixSeconds)
    reply.integer(entry.elapsedUs)
    reply.array(entry.args.length)
    for (const arg of entry.args) reply.bulkText(arg)
    reply.bulkText(entry.address)
    reply.bulkText(entry.clientName)
  }
}

function writeLatest(replies: readonly Buffer[], countMax: number, merged: ReplyWriter): void {
  const entries = replies
    .flatMap((reply) => splitArray(reply) ?? [])
    .map((bytes) => ({ id: numberAt(bytes, bytes.indexOf('\n') + 1), bytes }))
  const latest = entries.sort((a, b) => b.id - a.id).slice(0, countMax)
  merged.array(latest.length)
  for (const { bytes } of latest) merged.raw(bytes, 0, bytes.length)
}

function length(call: Call): void {
  const start = call.reply.mark()
  call.reply.integer(call.node.slowLog.length)
  const countMax = call.node.config.number('slowlog-max-len')
  const sumOf = (replies: readonly Buffer[]): number =>
    replies.reduce((sum, reply) => sum + numberAt(reply, 0), 0)
  if (call.mayBlock)
    runOnPeers(call, start, (replies, merged) => merged.integer(Math.min(countMax, sumOf(replies))))
}

function reset(call: Call): void {
  const start = call.reply.mark()
  call.node.slowLog.reset()
  call.reply.ok()
  runOnPeers(call, start)
}

function help(call: Call): void {
  writeHelp(call.reply, 'SLOWLOG', HELP)
}

const COMMON = { flags: ADMIN | LOADING | STALE, group: 'server', since: '2.2.12' } as const

export const slowlogCommand: Command = {
  name: 'slowlog',
  arity: -2,
  flags: 0,
  group: 'server',
  since: '2.2.12',
  complexity: 'Depends on subcommand',
  syntax: '',
  summary: 'Returns information about slow requests',
  subcommands: [
    {
      ...COMMON,
      name: 'get',
      arity: -2,
      serve: get,
      isMeshScoped: true,
      tips: ['request_policy:all_nodes', 'nondeterministic_output'],
      complexity: 'O(N) for N entries',
      syntax: '[count]',
      summary: 'Returns the latest slow requests',
    },
    {
      ...COMMON,
      name: 'len',
      arity: 2,
      serve: length,
      isMeshScoped: true,
      tips: ['request_policy:all_nodes', 'response_policy:agg_sum', 'nondeterministic_output'],
      complexity: 'O(1)',
      syntax: '',
      summary: 'Counts slow requests',
    },
    {
      ...COMMON,
      name: 'reset',
      arity: 2,
      serve: reset,
      isMeshScoped: true,
      tips: ['request_policy:all_nodes', 'response_policy:all_succeeded'],
      complexity: 'O(N) for N entries',
      syntax: '',
      summary: 'Deletes the recorded slow requests',
    },
    {
      name: 'help',
      arity: 2,
      flags: LOADING | STALE,
      group: 'server',
      serve: help,
      since: '6.2.0',
      complexity: 'O(1)',
      syntax: '',
      summary: 'Lists the subcommands of SLOWLOG',
    },
  ],
}
