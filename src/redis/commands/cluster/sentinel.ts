/**
 * The SENTINEL subcommands that clients use to discover the primary. Any ready node serves any key, so each node
 * returns its own address regardless of the requested master name. In single-primary mode, nodes return the primary
 * while it is ready, which avoids forwarding. A node that is not ready returns a peer that is. If it has no link to one
 * and cannot serve, it returns no master, and clients try the next address in their list.
 *
 * The other nodes are listed as sentinels so that clients learn their addresses. None is listed as a replica, because
 * clients expect replicas to reject writes.
 *
 * StackExchange.Redis needs two exceptions. It connects to the same node both as a sentinel and for data, and tells the two apart
 * by `redis_mode`. Its connections to sentinels do not identify the library, but only they open with SENTINEL MASTERS. Such a
 * connection gets `redis_mode:sentinel` (server-mode.ts), and a list of replicas (`writeAllNodesAsReplicas`).
 */
import type { ReplyWriter } from '../../../../resp/index.ts'
import { hostOf, portOf } from '../../session/announced-address.ts'
import { isHandoffTarget } from '../../session/client-handoff.ts'
import type { NodeInfo } from '../../session/mesh-interface.ts'
import type { Call } from '../call.ts'
import { ADMIN, type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'
import { sentinelFailover } from './failover.ts'

/** In Redis, the number of sentinels that must agree on a failure. Here one node is enough. */
const QUORUM = 1

function selfOf({ node }: Call): NodeInfo {
  return node.mesh.nodes().find(({ isSelf }) => isSelf)!
}

function chooseMaster(call: Call): NodeInfo | undefined {
  const { mesh } = call.node
  const nodes = mesh.nodes()
  const isSinglePrimary = mesh.placement().phase === 'single-primary'
  const primary = isSinglePrimary ? nodes[mesh.ranges()[0]?.owners[0] ?? -1] : undefined
  if (primary !== undefined && isHandoffTarget(primary, call.session)) return primary
  const { isReady, isServing } = mesh.health
  const peer = isReady ? undefined : nodes.find((member) => isHandoffTarget(member, call.session))
  return peer ?? (isServing ? selfOf(call) : undefined)
}

/** Chooses the master for a reply, and notifies it that it has Sentinel clients. */
function nameMaster(call: Call): NodeInfo | undefined {
  const chosen = chooseMaster(call)
  if (chosen !== undefined) call.node.mesh.onNamedMaster?.(chosen.id)
  return chosen
}

function getMasterAddrByName(call: Call): void {
  const { reply, session } = call
  const primary = nameMaster(call)
  if (primary === undefined) return reply.nilArray()
  reply.array(2)
  reply.bulkText(hostOf(primary, session))
  reply.bulkText(String(portOf(primary, session)))
}

function writeInstance(call: Call, node: NodeInfo, name: string, flags: string): void {
  const { reply, session } = call
  const fields: readonly (readonly [name: string, value: string])[] = [
    ['name', name],
    ['ip', hostOf(node, session)],
    ['port', String(portOf(node, session))],
    ['runid', node.id],
    ['flags', flags],
    ['config-epoch', String(call.node.mesh.epoch)],
    ['num-slaves', '0'],
    ['num-other-sentinels', String(call.node.mesh.nodes().length - 1)],
    ['quorum', String(QUORUM)],
  ]
  reply.map(fields.length)
  for (const [field, value] of fields) writeField(reply, field, value)
}

function writeField(reply: ReplyWriter, field: string, value: string): void {
  reply.bulkText(field)
  reply.bulkText(value)
}

function flagsOf(role: 'master' | 'sentinel' | 'slave', isDown: boolean): string {
  return isDown ? `s_down,${role},disconnected` : role
}

function writeMaster(call: Call, name: string): void {
  const chosen = nameMaster(call)
  writeInstance(call, chosen ?? selfOf(call), name, flagsOf('master', chosen === undefined))
}

function master(call: Call): void {
  writeMaster(call, call.args.text(2))
}

/** The request carries no master name; the client searches the reply for the one it is configured with. */
function masters(call: Call): void {
  const names = call.node.config.list('sentinel-master-names')
  // RedisInsight treats any server that replies with a list as a sentinel.
  if (names.length === 0)
    return call.reply.error('ERR no master name is configured: set sentinel-master-names')
  const { session } = call
  if (session.requestCount === session.openingRequest && !session.isHttp) session.expectsSentinel = true
  call.reply.array(names.length)
  for (const name of names) writeMaster(call, name)
}

function sentinels(call: Call): void {
  const others = call.node.mesh
    .nodes()
    .filter((member) => !member.isSelf && portOf(member, call.session) !== 0)
  call.reply.array(others.length)
  for (const node of others) writeInstance(call, node, node.id, flagsOf('sentinel', node.health === 'failed'))
}

/** node-redis tries the next sentinel only after an error. It would keep polling one that reports the master as down. */
function replicas(call: Call): void {
  if (chooseMaster(call) === undefined)
    call.reply.error('MASTERDOWN this node cannot reach a node that serves: query another sentinel')
  else if (call.session.expectsSentinel) writeAllNodesAsReplicas(call)
  else call.reply.array(0)
}

/**
 * Of the masters that it learns together, StackExchange.Redis uses only one. If it learned of a new master later, it would
 * alternate between that and the old one, which still accepts writes, and so reorder the application's requests. The list includes
 * the master, because the client may have taken that from another node's reply.
 */
function writeAllNodesAsReplicas(call: Call): void {
  const { mesh } = call.node
  const nodes = mesh.nodes().filter((member) => portOf(member, call.session) !== 0)
  call.reply.array(nodes.length)
  for (const node of nodes) {
    // The client may use any of them as its master.
    mesh.onNamedMaster?.(node.id)
    writeInstance(call, node, node.id, flagsOf('slave', node.health === 'failed'))
  }
}

const COMMON = {
  arity: 3,
  flags: LOADING | NOSCRIPT | STALE,
  group: 'cluster',
  complexity: 'O(N) where N is the number of nodes',
  syntax: 'master-name',
} as const

const subcommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'get-master-addr-by-name',
    serve: getMasterAddrByName,
    since: '2.8.4',
    summary:
      'Returns the master address: the primary if one node is the primary of all keys, otherwise this node',
  },
  {
    ...COMMON,
    name: 'master',
    serve: master,
    since: '2.8.4',
    summary: 'Describes the node reported as the master',
  },
  {
    ...COMMON,
    name: 'masters',
    arity: 2,
    syntax: '',
    serve: masters,
    since: '2.8.4',
    summary: 'Describes the node reported as the master, once for each name in `sentinel-master-names`',
  },
  {
    ...COMMON,
    name: 'sentinels',
    serve: sentinels,
    since: '2.8.4',
    summary: 'Lists the other nodes as Sentinels',
  },
  {
    ...COMMON,
    name: 'replicas',
    serve: replicas,
    since: '5.0.0',
    summary: 'Returns an empty list, because every node accepts writes. StackExchange.Redis gets all nodes',
  },
  {
    ...COMMON,
    name: 'failover',
    flags: ADMIN | NOSCRIPT | STALE,
    serve: sentinelFailover,
    since: '2.8.4',
    summary: 'Moves the primary role to a replica',
  },
  {
    ...COMMON,
    name: 'slaves',
    serve: replicas,
    since: '2.8.0',
    summary: 'The old name of `SENTINEL REPLICAS`',
  },
]

export const sentinelCommands: readonly Command[] = [
  {
    name: 'sentinel',
    arity: -2,
    flags: 0,
    group: 'cluster',
    subcommands,
    summary: 'Tells clients that are configured for Sentinel which node to use',
    since: '2.8.4',
    complexity: 'Depends on subcommand.',
    syntax: 'subcommand [argument ...]',
  },
]
