/**
 * The SENTINEL subcommands that clients use to discover the primary. Any node serves any key, so each node returns its
 * own address regardless of the requested master name. A leaving node returns a node that is staying. When a node
 * fails, its clients try the next address in their list. In single-primary mode ('together'), nodes return the primary
 * while it is healthy, which avoids forwarding.
 *
 * The other nodes are listed as sentinels so that clients learn their addresses. None is listed as a replica, because
 * clients expect replicas to reject writes.
 */
import type { ReplyWriter } from '../../../resp/index.ts'
import { hostOf, portOf } from '../../session/announced-address.ts'
import { isHandoffTarget } from '../../session/client-handoff.ts'
import type { MeshNode } from '../../session/mesh-interface.ts'
import type { Call } from '../call.ts'
import { type Command, LOADING, NOSCRIPT, STALE } from '../command.ts'

/** In Redis, the number of sentinels that must agree on a failure. Here one node is enough. */
const QUORUM = 1

function primaryOf({ node, session }: Call): MeshNode {
  const nodes = node.mesh.nodes()
  const self = nodes.find(({ isSelf }) => isSelf)!
  const isSinglePrimary = node.mesh.placement().phase === 'together'
  const primary = isSinglePrimary ? nodes[node.mesh.ranges()[0]?.owners[0] ?? -1] : undefined
  if (primary !== undefined && !primary.isSelf && isHandoffTarget(primary, session)) return primary
  return node.handoff.isLeaving ? (nodes.find((member) => isHandoffTarget(member, session)) ?? self) : self
}

function getMasterAddrByName(call: Call): void {
  const { reply, session } = call
  const primary = primaryOf(call)
  reply.array(2)
  reply.bulkText(hostOf(primary, session))
  reply.bulkText(String(portOf(primary, session)))
}

function writeInstance(call: Call, node: MeshNode, name: string, flags: string): void {
  const { reply, session } = call
  const isDown = node.health === 'failed'
  const fields: readonly (readonly [name: string, value: string])[] = [
    ['name', name],
    ['ip', hostOf(node, session)],
    ['port', String(portOf(node, session))],
    ['runid', node.id],
    ['flags', isDown ? `s_down,${flags},disconnected` : flags],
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

function master(call: Call): void {
  writeInstance(call, primaryOf(call), call.args.text(2), 'master')
}

/** The request carries no master name; the client searches the reply for the one it is configured with. */
function masters(call: Call): void {
  const names = call.node.config.list('sentinel-master-names')
  // RedisInsight treats any server that replies with a list as a sentinel.
  if (names.length === 0)
    return call.reply.error('ERR no master name is configured: set sentinel-master-names')
  call.reply.array(names.length)
  for (const name of names) writeInstance(call, primaryOf(call), name, 'master')
}

function sentinels(call: Call): void {
  const others = call.node.mesh
    .nodes()
    .filter((member) => !member.isSelf && portOf(member, call.session) !== 0)
  call.reply.array(others.length)
  for (const node of others) writeInstance(call, node, node.id, 'sentinel')
}

function replicas({ reply }: Call): void {
  reply.array(0)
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
    summary: 'Returns an empty list, because every node accepts writes',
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
