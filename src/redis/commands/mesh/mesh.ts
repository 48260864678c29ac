/**
 * The MESH command, for features with no Redis Cluster equivalent: member status, key ownership, hints, limits and
 * per-connection consistency levels. Replies are meant to be human-readable, so they use maps with descriptive field
 * names.
 */

import type { ReplyWriter } from '../../../../resp/index.ts'
import { PLACEMENT_NAMES, parsePlacementMode } from '../../../config/placement-mode.ts'
import { placementText } from '../../../runtime/log/placement-messages.ts'
import { parseTraceparent, TRACEPARENT_LENGTH_MAX } from '../../../runtime/tracing/traceparent.ts'
import { TYPE_NAMES, TYPE_STRING } from '../../../store/entry.ts'
import { hostOf, portOf } from '../../session/announced-address.ts'
import { LEVELS, type Level } from '../../session/consistency-level.ts'
import type { SlotStatus } from '../../session/mesh-interface.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { layoutOf } from '../cluster/cluster-layout.ts'
import {
  ADMIN,
  ALLOW_BUSY,
  type Command,
  FAST,
  LOADING,
  NO_AUTH,
  NO_MULTI,
  NOSCRIPT,
  READONLY,
  STALE,
} from '../command.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { keyAt } from '../key-specs.ts'
import { CHAOS_HELP, CHAOS_SYNTAX, chaos } from './mesh-chaos.ts'
import { REBALANCE_HELP, rebalanceCommand, SLOTS_HELP, slotsCommand } from './mesh-slots.ts'

const EVENTS_DEFAULT = 20
const EVENTS_MAX = 1000

const REPAIR_HELP: readonly string[] = [
  'REPAIR [ALL|<slot>]',
  '    Compare the keys of this node, or of one slot, with the other owners of the',
  '    same keys, and repair differences. Return the number of comparisons started.',
  'REPAIR STATUS',
  '    Return the comparison results, and when the next ones are due.',
]

const HELP: readonly string[] = [
  ...CHAOS_HELP,
  'CONSISTENCY [READ one|quorum|all] [WRITE one|quorum|all]',
  '    Set how many owners must acknowledge the reads and writes of this connection;',
  '    without arguments, return both levels.',
  'EVENTS [<count>]',
  '    Return the latest membership events, newest first (default: 20).',
  'EXPLAIN <key>',
  '    Return which node serves <key> now, and why.',
  'EXPLAIN SPLIT',
  '    Return what the split-brain resolver would decide now.',
  'HINTS',
  '    Return the hints for unreachable nodes.',
  'INFO',
  '    Return statistics of the mesh.',
  'ITEM <key>',
  '    Return the value of <key> with its version, election term and expiration time.',
  'KEYGROUPS',
  '    Return the patterns of the key groups, with the presets expanded.',
  'LIMITS',
  '    Return every bounded resource: its size, its limit, and how often the limit was hit.',
  'MAXLENGTHS',
  '    Return the maximum request size and argument size.',
  'MEMBERS',
  '    Return the nodes of the mesh and their health.',
  'MYID',
  '    Return the id of this node, also before AUTH.',
  'OWNERS <key>',
  '    Return the owners of <key> in order of rank.',
  'PLACEMENT [SINGLE-PRIMARY|SHARDED]',
  '    Return whether one node is the primary of all keys, or switch the mesh.',
  '    SHARDED restricts transactions, scripts and most multi-key writes to one slot.',
  ...REBALANCE_HELP,
  ...REPAIR_HELP,
  'RING',
  '    Return which nodes own which slots.',
  'SCOPE [MESH|NODE]',
  '    Set or return whether PUBSUB, CLIENT, SLOWLOG, MONITOR and keyspace events',
  '    cover all nodes for this connection, or only this node.',
  ...SLOTS_HELP,
  'TRACE <traceparent>|OFF',
  '    Set the W3C trace context of the following commands of this connection.',
]

function help(call: Call): void {
  writeHelp(call.reply, 'MESH', HELP)
}

function members(call: Call): void {
  const { node, reply, session } = call
  const layouts = layoutOf(node.mesh)
  reply.array(layouts.length)
  for (const { node: member, slots } of layouts) {
    let slotCount = 0
    for (let i = 0; i < slots.length; i += 2) slotCount += slots[i + 1]! - slots[i]! + 1
    reply.map(15)
    writeValue(reply, 'name', member.name)
    writeValue(reply, 'id', member.id)
    writeValue(reply, 'self', member.isSelf ? 'yes' : 'no')
    writeValue(reply, 'host', hostOf(member, session))
    writeValue(reply, 'port', portOf(member, session))
    writeValue(reply, 'bus-port', member.busPort)
    writeValue(reply, 'http-port', session.connection.isTls ? member.httpsPort : member.httpPort)
    writeStrings(reply, 'roles', member.roles)
    writeValue(reply, 'status', member.status)
    writeValue(reply, 'health', member.health)
    writeValue(reply, 'link', member.isSelf || member.isLinkUp ? 'connected' : 'disconnected')
    writeValue(reply, 'circuit', member.circuit)
    writeValue(reply, 'response-time-ms', member.responseTimeMs.toFixed(1))
    writeValue(reply, 'virtual-nodes', member.weight)
    writeValue(reply, 'primary-slots', slotCount)
  }
}

function ring(call: Call): void {
  const { node, reply } = call
  const { mesh } = node
  const nodes = mesh.nodes()
  const ranges = mesh.ranges()
  reply.map(4)
  writeValue(reply, 'state', mesh.state)
  writeValue(reply, 'epoch', mesh.epoch)
  writeValue(reply, 'fingerprint', mesh.fingerprint)
  reply.bulkText('ranges')
  reply.array(ranges.length)
  for (const { first, last, owners } of ranges) {
    reply.map(3)
    writeValue(reply, 'first', first)
    writeValue(reply, 'last', last)
    writeStrings(
      reply,
      'owners',
      owners.map((owner) => nodes[owner]!.name),
    )
  }
}

function placement({ args, node, reply, session }: Call): void {
  if (args.count > 2) {
    const mode = parsePlacementMode(PLACEMENT_NAMES.find((name) => args.is(2, name.toUpperCase())))
    if (mode === undefined || args.count > 3) return reply.error(SYNTAX_ERROR)
    return node.mesh.setPlacement(session, mode)
  }
  const status = node.mesh.placement()
  const { advice, text } = placementText(status)
  reply.map(5)
  writeValue(reply, 'mode', status.mode)
  writeValue(reply, 'phase', status.phase)
  writeValue(reply, 'primary', status.primary ?? 'none')
  writeStrings(reply, 'standbys', status.standbys)
  writeValue(reply, 'explanation', `${text} ${advice}`.trimEnd())
}

function keyGroups({ reply, space }: Call): void {
  reply.array(space.groups.patterns.length)
  for (const pattern of space.groups.patterns) reply.bulkText(pattern)
}

/** Exposes the request size limits to clients that lack permission for CONFIG GET. */
function maxLengths({ node, reply }: Call): void {
  const pairs = node.config.get(['client-query-buffer-limit', 'proto-max-bulk-len'])
  reply.map(pairs.length / 2)
  for (const text of pairs) reply.bulkText(text)
}

function myId({ node, reply }: Call): void {
  reply.bulkText(node.mesh.selfId)
}

function slotStatusOf(call: Call): SlotStatus {
  const { args, node } = call
  return node.mesh.explainSlot(call.space.groups.slotOf(args.bytes, args.starts[2]!, args.ends[2]!))
}

function owners(call: Call): void {
  const { reply } = call
  const status = slotStatusOf(call)
  reply.array(status.owners.length)
  for (const { name, id, health } of status.owners) {
    reply.map(4)
    writeValue(reply, 'name', name)
    writeValue(reply, 'id', id)
    writeValue(reply, 'health', health)
    writeValue(reply, 'role', id === status.primaryId ? 'primary' : 'replica')
  }
}

function explain(call: Call): void {
  const { args, node, reply } = call
  if (args.is(2, 'SPLIT')) {
    reply.bulkUtf8(node.mesh.explainPartition())
    return
  }
  const status = slotStatusOf(call)
  const primary = status.owners.find((owner) => owner.id === status.primaryId)
  const pattern = call.space.groups.patternOf(args.bytes, args.starts[2]!, args.ends[2]!)
  reply.map(pattern === undefined ? 6 : 7)
  writeValue(reply, 'slot', status.slot)
  if (pattern !== undefined) writeValue(reply, 'key-group', pattern)
  writeValue(reply, 'state', node.mesh.slotState(status.slot))
  writeStrings(
    reply,
    'owners',
    status.owners.map((owner) => owner.name),
  )
  writeValue(reply, 'primary', primary?.name ?? status.primaryId ?? 'none')
  writeValue(reply, 'served-here', status.isServedHere ? 'yes' : 'no')
  writeValue(reply, 'explanation', status.explanation)
}

function hints(call: Call): void {
  const { node, reply } = call
  const names = new Map(node.mesh.nodes().map((candidate) => [candidate.id, candidate.name]))
  const hintStats = node.mesh.hints()
  reply.array(hintStats.length)
  for (const { nodeId, count, bytes, oldestMs } of hintStats) {
    reply.map(5)
    writeValue(reply, 'name', names.get(nodeId) ?? nodeId)
    writeValue(reply, 'id', nodeId)
    writeValue(reply, 'count', count)
    writeValue(reply, 'bytes', bytes)
    writeValue(reply, 'oldest-ms', oldestMs)
  }
}

function limits(call: Call): void {
  const { node, reply } = call
  const bounds = node.mesh.limits()
  reply.array(bounds.length)
  for (const { whenExceeded, max, name, used, exceeded } of bounds) {
    reply.map(5)
    writeValue(reply, 'name', name)
    writeValue(reply, 'used', used)
    writeValue(reply, 'max', max)
    writeValue(reply, 'exceeded', exceeded)
    writeValue(reply, 'when-exceeded', whenExceeded)
  }
}

function events(call: Call): void {
  const { args, node, reply } = call
  if (args.count > 3) {
    reply.error(subcommandSyntaxError('MESH', args.text(1)))
    return
  }
  const countMax = args.count === 3 ? call.integer(2) : EVENTS_DEFAULT
  if (!(countMax >= 1 && countMax <= EVENTS_MAX)) {
    reply.error(`ERR count must be between 1 and ${EVENTS_MAX}`)
    return
  }
  const latest = node.mesh.events(countMax)
  reply.array(latest.length)
  for (const { atMs, text } of latest) {
    reply.map(2)
    writeValue(reply, 'at-ms', atMs)
    writeValue(reply, 'event', text)
  }
}

function info(call: Call): void {
  const { node, reply } = call
  const stats = node.mesh.stats()
  reply.map(stats.length)
  for (const [name, value] of stats) writeValue(reply, name, value)
}

function consistency(call: Call): void {
  const { args, reply, session } = call
  if (args.count === 2) {
    reply.map(2)
    writeValue(reply, 'read', session.readLevel)
    writeValue(reply, 'write', session.writeLevel)
    return
  }
  let readLevel: Level | undefined
  let writeLevel: Level | undefined
  for (let i = 2; i < args.count; i += 2) {
    const isRead = args.is(i, 'READ') && readLevel === undefined
    const isWrite = args.is(i, 'WRITE') && writeLevel === undefined
    if ((!isRead && !isWrite) || i + 1 === args.count) {
      reply.error(SYNTAX_ERROR)
      return
    }
    const level = LEVELS.find((candidate) => args.is(i + 1, candidate.toUpperCase()))
    if (level === undefined) {
      reply.error('ERR consistency level must be one, quorum or all')
      return
    }
    if (isRead) readLevel = level
    else writeLevel = level
  }
  session.readLevel = readLevel ?? session.readLevel
  session.writeLevel = writeLevel ?? session.writeLevel
  session.hasOwnLevels = true
  reply.ok()
}

function scope({ args, reply, session }: Call): void {
  if (args.count === 2) return reply.bulkText(session.isNodeScope ? 'node' : 'mesh')
  if (args.count > 3 || (!args.is(2, 'NODE') && !args.is(2, 'MESH'))) return reply.error(SYNTAX_ERROR)
  session.isNodeScope = args.is(2, 'NODE')
  reply.ok()
}

/** A malformed trace context is treated as OFF, as the W3C spec requires. It must not fail the client's pipeline. */
function trace({ args, reply, session }: Call): void {
  const isShort = args.ends[2]! - args.starts[2]! <= TRACEPARENT_LENGTH_MAX
  session.traceparent = isShort ? parseTraceparent(args.text(2)) : null
  reply.ok()
}

function writeValue(reply: ReplyWriter, name: string, value: string | number): void {
  reply.bulkText(name)
  if (typeof value === 'string') reply.bulkUtf8(value)
  else if (Number.isSafeInteger(value)) reply.integer(value)
  else reply.bulkText(String(value))
}

function writeStrings(reply: ReplyWriter, name: string, values: readonly string[]): void {
  reply.bulkText(name)
  reply.array(values.length)
  for (const text of values) reply.bulkUtf8(text)
}

// MESH ITEM: returns a key's value with its version, election term and expiration time, read at the connection's consistency level. The
// value is nil for non-string types.

function item(call: Call): void {
  const { entries } = call.space
  const { reply } = call
  const ref = call.find(2)
  if (ref === 0) return reply.nilArray()
  const type = entries.typeOf(ref)
  reply.map(5)
  reply.bulkText('type')
  reply.bulkText(TYPE_NAMES[type]!)
  reply.bulkText('value')
  if (type === TYPE_STRING) {
    const start = entries.valueStart(ref)
    reply.bulk(entries.valueBuffer(ref), start, start + entries.valueLength(ref))
  } else reply.nil()
  reply.bulkText('version')
  reply.integer(entries.versionOf(ref))
  reply.bulkText('term')
  reply.integer(entries.termOf(ref))
  reply.bulkText('expires-at')
  reply.integer(entries.expiryOf(ref))
}

// MESH REPAIR: starts anti-entropy immediately, or reports its results. See src/mesh/replication/repair-schedule.ts.

const NO_OWNERS = 'ERR this node is not a primary with replicas: send the command to the primary'

function repair(call: Call): void {
  const { args, node, reply } = call
  if (args.count === 3 && args.is(2, 'STATUS')) return status(call)
  if (args.count > 2) return reply.error(subcommandSyntaxError('MESH', 'REPAIR'))
  const comparisons = node.mesh.repair()
  if (comparisons === 0) return reply.error(NO_OWNERS)
  reply.map(1)
  reply.bulkText('comparisons')
  reply.integer(comparisons)
}

function status({ node, reply }: Call): void {
  const { cycleTimes, stats, owners } = node.mesh.repairState()
  const names = new Map(node.mesh.nodes().map(({ id, name }) => [id, name]))
  reply.map(stats.length + 2)
  for (const [name, value] of stats) {
    reply.bulkText(name)
    reply.integer(value)
  }
  reply.bulkText('cycles-by-ms')
  reply.map(cycleTimes.length)
  for (const { count, upToMs } of cycleTimes) {
    reply.integer(upToMs)
    reply.integer(count)
  }
  reply.bulkText('owners')
  reply.array(owners.length)
  for (const { nodeId, state, outcome: result, ...rest } of owners) {
    const numbers = Object.entries(rest)
    reply.map(3 + numbers.length)
    for (const [name, text] of Object.entries({ name: names.get(nodeId) ?? nodeId, state, result })) {
      reply.bulkText(name)
      reply.bulkUtf8(text)
    }
    for (const [name, value] of numbers) {
      reply.bulkText(name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`))
      reply.integer(value)
    }
  }
}

const repairCommand: Command = {
  name: 'repair',
  arity: -2,
  flags: ADMIN | LOADING | STALE,
  group: 'cluster',
  serve: repair,
  since: '0.1.0',
  complexity: 'O(N) where N is the number of nodes; the comparisons run in the background',
  syntax: '[STATUS]',
  summary: 'Starts anti-entropy repair of the shards that this node leads, or returns its status',
}

const itemCommand: Command = {
  name: 'item',
  arity: 3,
  flags: READONLY | FAST,
  keySpecs: [keyAt(2, 'RO access')],
  group: 'cluster',
  run: item,
  replicaRead: 'touches',
  since: '0.1.0',
  complexity: 'O(1)',
  syntax: 'key',
  summary: 'Returns the value of a key with its version, election term and expiration time',
}

const READ_SPEC = { flags: LOADING | STALE, group: 'cluster', since: '0.1.0', complexity: 'O(1)' } as const
const PER_NODE = 'O(N) where N is the number of nodes'

// biome-ignore format: one definition per line
const subcommands: readonly Command[] = [
  { ...READ_SPEC, name: 'members', arity: 2, serve: members, complexity: PER_NODE, syntax: '', summary: 'Returns the nodes of the mesh and their health' },
  { ...READ_SPEC, name: 'ring', arity: 2, serve: ring, complexity: 'O(N) where N is the number of slot ranges', syntax: '', summary: 'Returns which nodes own which slots' },
  { ...READ_SPEC, name: 'placement', arity: -2, flags: ADMIN | NOSCRIPT | NO_MULTI | LOADING | STALE, serve: placement, complexity: PER_NODE, syntax: '[SINGLE-PRIMARY|SHARDED]', summary: 'Returns or sets the placement mode' },
  { ...READ_SPEC, name: 'keygroups', arity: 2, serve: keyGroups, syntax: '', summary: 'Returns the `key-groups` prefix patterns, which map related keys to one hash slot' },
  { ...READ_SPEC, name: 'maxlengths', arity: 2, serve: maxLengths, syntax: '', summary: 'Returns the maximum request size and argument size' },
  { ...READ_SPEC, name: 'myid', arity: 2, flags: NO_AUTH | NOSCRIPT | ALLOW_BUSY | LOADING | STALE, serve: myId, syntax: '', summary: 'Returns the id of the node, so that a client can check it before it sends its password' },
  { ...READ_SPEC, name: 'owners', arity: 3, serve: owners, syntax: 'key', summary: 'Returns the nodes that store a key, in order of preference for the primary role' },
  { ...READ_SPEC, name: 'explain', arity: 3, serve: explain, syntax: 'key|SPLIT', summary: 'Returns which node serves a key and why, or how a partition would be resolved' },
  { ...READ_SPEC, name: 'hints', arity: 2, serve: hints, complexity: PER_NODE, syntax: '', summary: 'Reports the missed writes (hints) recorded for unreachable nodes' },
  { ...READ_SPEC, name: 'events', arity: -2, serve: events, complexity: 'O(N) where N is the number of events', syntax: '[count]', summary: 'Returns the latest membership events' },
  { ...READ_SPEC, name: 'limits', arity: 2, serve: limits, syntax: '', summary: 'Returns the size and the limit of every bounded resource' },
  { ...READ_SPEC, name: 'info', arity: 2, serve: info, syntax: '', followsEarlierRequests: true, summary: 'Returns statistics of the mesh' },
  { ...READ_SPEC, name: 'consistency', arity: -2, serve: consistency, syntax: '[READ one|quorum|all] [WRITE one|quorum|all]', restAccess: 'unavailable', summary: 'Sets or returns the consistency levels of this connection' },
  { ...READ_SPEC, name: 'scope', arity: -2, flags: NOSCRIPT | LOADING | STALE, serve: scope, syntax: '[MESH|NODE]', restAccess: 'unavailable', ignoresPause: true, summary: 'Sets or returns whether commands such as CLIENT LIST and MONITOR cover all nodes or only this one' },
  { ...READ_SPEC, name: 'chaos', arity: -3, flags: ADMIN | NOSCRIPT | LOADING | STALE, serve: chaos, complexity: PER_NODE, syntax: CHAOS_SYNTAX, summary: "Injects faults into this node's peer traffic, for testing" },
  { ...READ_SPEC, name: 'trace', arity: 3, flags: NOSCRIPT | LOADING | STALE, serve: trace, syntax: 'traceparent|OFF', restAccess: 'unavailable', summary: 'Sets the trace context of this connection' },
  itemCommand,
  rebalanceCommand,
  repairCommand,
  slotsCommand,
  { ...READ_SPEC, name: 'help', arity: 2, serve: help, syntax: '', summary: 'Lists the subcommands of MESH' },
]

export const meshCommands: readonly Command[] = [
  {
    name: 'mesh',
    arity: -2,
    flags: 0,
    group: 'cluster',
    since: '0.1.0',
    complexity: 'Depends on subcommand',
    syntax: '',
    summary: 'Inspects and manages mesh state that the CLUSTER commands do not cover',
    subcommands,
  },
]
