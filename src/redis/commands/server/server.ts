/**
 * Server administration commands. Implements TIME, ROLE, WAIT and MODULE, and aggregates the larger commands from their
 * own files.
 */

import { NOT_AN_INTEGER } from '../arguments.ts'
import { checkTimeout } from '../blocking.ts'
import type { Call } from '../call.ts'
import { ADMIN, BLOCKING, type Command, FAST, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { commandCommand } from '../documentation/command-command.ts'
import { writeHelp } from '../help-lines.ts'
import { configCommand } from './config.ts'
import { debugCommand } from './debug.ts'
import { infoCommand } from './info.ts'
import { latencyCommand } from './latency.ts'
import { lolwutCommand } from './lolwut.ts'
import { memoryCommand } from './memory.ts'
import { moduleList } from './modules.ts'
import { persistenceCommands } from './persistence.ts'
import { shutdownCommand } from './shutdown.ts'
import { slowlogCommand } from './slowlog.ts'

function time(call: Call): void {
  const { reply, node } = call
  // Time stands still during a script or transaction, for TIME as for expiry.
  const nowMs = call.mayBlock ? node.ports.wallMs() : call.nowMs
  const seconds = Math.floor(nowMs / 1000)
  reply.array(2)
  reply.bulkText(String(seconds))
  reply.bulkText(String(Math.floor((nowMs - seconds * 1000) * 1000)))
}

/** What a Redis replica replies while it has no connection to a master. */
function writeDisconnectedRole({ reply }: Call): void {
  reply.array(5)
  reply.bulkText('slave')
  reply.bulkText('?')
  reply.integer(0)
  reply.bulkText('connect')
  reply.integer(-1)
}

/** Every ready node accepts writes, so to Redis clients it is a master without replicas. */
function role(call: Call): void {
  if (!call.node.mesh.health.isReady) return writeDisconnectedRole(call)
  const { reply } = call
  reply.array(3)
  reply.bulkText('master')
  reply.integer(call.node.mesh.replicationOffset(call.node.mesh.selfId))
  reply.array(0)
}

/**
 * As in Redis, WAIT does not block inside a transaction or script. A standalone node returns 0 immediately, since it can have no
 * replicas.
 */
function wait(call: Call): void {
  const { node, reply, session } = call
  const [replicaCount, timeoutMs] = [call.integer(1), call.integer(2)]
  if (Number.isNaN(replicaCount)) return reply.error(NOT_AN_INTEGER)
  if (!checkTimeout(call, timeoutMs)) return
  if (node.replicas === null) reply.integer(0)
  else if (call.mayBlock && !session.isForwarded) node.replicas.wait(session, replicaCount, timeoutMs)
  else reply.integer(node.replicas.countNow())
}

function moduleHelp(call: Call): void {
  writeHelp(call.reply, 'MODULE', ['LIST', '    Return a list of loaded modules.'])
}

export const serverCommands: readonly Command[] = [
  infoCommand,
  configCommand,
  commandCommand,
  slowlogCommand,
  latencyCommand,
  memoryCommand,
  debugCommand,
  lolwutCommand,
  shutdownCommand,
  ...persistenceCommands,
  {
    name: 'time',
    arity: 1,
    flags: LOADING | STALE | FAST,
    group: 'server',
    serve: time,
    isForwardable: true,
    restAccess: 'read',
    tips: ['nondeterministic_output'],
    since: '2.6.0',
    complexity: 'O(1)',
    summary: 'Returns the time of the node',
    syntax: '',
  },
  {
    name: 'role',
    arity: 1,
    flags: NOSCRIPT | LOADING | STALE | FAST,
    group: 'server',
    categories: ['admin', 'dangerous'],
    serve: role,
    isOpenToConfinedUsers: true,
    since: '2.8.12',
    complexity: 'O(1)',
    summary: 'Returns the role of the node in replication',
    syntax: '',
  },
  {
    name: 'wait',
    arity: 3,
    flags: BLOCKING,
    group: 'generic',
    categories: ['connection'],
    serve: wait,
    isForwardable: true,
    followsEarlierRequests: true,
    tips: ['request_policy:all_shards', 'response_policy:agg_min'],
    since: '3.0.0',
    complexity: 'O(1)',
    summary: 'Waits until the given number of replicas have all preceding writes, and returns how many do',
    syntax: 'numreplicas timeout',
    argumentTypes: { timeout: 'integer' },
  },
  {
    name: 'module',
    arity: -2,
    flags: 0,
    group: 'server',
    since: '4.0.0',
    complexity: 'Depends on subcommand',
    summary: 'Returns information about built-in modules',
    syntax: '',
    subcommands: [
      {
        name: 'list',
        arity: 2,
        flags: ADMIN | NOSCRIPT,
        group: 'server',
        serve: moduleList,
        tips: ['nondeterministic_output_order'],
        since: '4.0.0',
        complexity: 'O(1)',
        summary: 'Lists the built-in JSON support as `ReJSON`',
        syntax: '',
      },
      {
        name: 'help',
        arity: 2,
        flags: LOADING | STALE,
        group: 'server',
        serve: moduleHelp,
        since: '5.0.0',
        complexity: 'O(1)',
        summary: 'Lists the subcommands of MODULE',
        syntax: '',
      },
    ],
  },
]
