/**
 * Overview [Rule]: joins what this node knows of the members with their own reports: one plain state for each node, and one for
 * the mesh.
 */
import { counted, listed } from '../../log/operator-log.ts'
import type { MeshInterface, MeshNode } from '../../session/mesh-interface.ts'
import type { NodeState } from '../../session/node-state.ts'
import { outputOf, type Replies, type Reply } from './management.ts'
import type { Member, NodeOverview, Overview } from './reports.ts'

const EVENTS_SHOWN = 20
const STATE_OF_STATUS: Readonly<Record<string, NodeOverview['state']>> = {
  joining: 'joining',
  'weakly-up': 'joining',
  leaving: 'draining',
  exiting: 'draining',
}

/** By name, with node-2 before node-10. */
export function membersOf(mesh: MeshInterface): Member[] {
  const members = mesh.nodes().map(memberOf)
  for (const { first, last, owners } of mesh.ranges()) {
    for (const [rank, owner] of owners.entries()) {
      members[owner]!.slotsOwned += last - first + 1
      if (rank === 0) members[owner]!.slotsServed += last - first + 1
    }
  }
  // Intl.Collator would load the collation tables.
  const padded = ({ name }: Member): string => name.replace(/\d+/g, (digits) => digits.padStart(8, '0'))
  return members.sort((a, b) => (padded(a) < padded(b) ? -1 : 1))
}

function memberOf({
  id,
  name,
  host,
  port,
  busPort,
  httpPort,
  isSelf,
  status,
  health,
  roles,
  weight,
}: MeshNode) {
  const address = { id, name, host, port, busPort, httpPort }
  return {
    ...address,
    isSelf,
    status,
    health,
    roles,
    virtualNodes: Math.round(weight),
    slotsServed: 0,
    slotsOwned: 0,
  }
}

export function overviewOf({ config, mesh, ports }: NodeState, reports: Replies<'report'>): Overview {
  const nodes = membersOf(mesh).map((member) => {
    const report = reports.get(member.id)
    return { ...member, state: stateOf(member, report), figures: outputOf(report)?.figures ?? null }
  })
  return {
    name: config.text('mesh-name'),
    atMs: ports.wallMs(),
    ...diagnose(nodes, mesh.state === 'ok'),
    replicationFactor: mesh.replicationFactor ?? config.number('replication-factor'),
    keys: nodes.reduce((sum, { figures }) => sum + (figures?.keysServed ?? 0), 0),
    opsPerSecond: nodes.reduce((sum, { figures }) => sum + (figures?.opsPerSecond ?? 0), 0),
    nodes,
    events: mesh
      .events(Number.POSITIVE_INFINITY)
      .flatMap(({ atMs, isVerbose, text }) => (isVerbose ? [] : { atMs, text }))
      .slice(0, EVENTS_SHOWN),
  }
}

function stateOf({ health, status }: Member, report: Reply<'report'> | undefined): NodeOverview['state'] {
  const own = outputOf(report)?.state
  if (own === 'draining' || own === 'left') return own
  const isLost = health === 'failed' || health === 'suspect'
  if (status === 'down' || (own === undefined && isLost && status !== 'exiting')) return 'unreachable'
  if (status in STATE_OF_STATUS) return STATE_OF_STATUS[status]!
  if (report === 'silent' || own === 'busy') return 'slow'
  if (health === 'loading') return 'catching up'
  return own === 'not ready' ? 'no quorum' : 'serving'
}

/** Nodes without data may be frozen or away at any time, so they do not make a mesh degraded. */
function diagnose(nodes: readonly NodeOverview[], isReady: boolean): Pick<Overview, 'state' | 'summary'> {
  const troubled = nodes.filter(({ state }) => state !== 'serving')
  if (troubled.length === 0)
    return { state: 'ok', summary: `${counted(nodes.length, 'node')}, all keys are served.` }
  const details = [...new Set(troubled.map(({ state }) => state))].map((state) => {
    const names = troubled.filter((node) => node.state === state).map(({ name }) => name)
    const verbs = state === 'left' || state === 'no quorum' ? ['has', 'have'] : ['is', 'are']
    return `${listed(names)} ${verbs[Number(names.length > 1)]} ${state}`
  })
  if (!isReady && troubled.length === nodes.length)
    return { state: 'down', summary: `Not all keys are served: ${details.join('; ')}.` }
  const state = troubled.some(({ virtualNodes }) => virtualNodes > 0) ? 'degraded' : 'ok'
  const opening = troubled.some((node) => node.state === 'slow')
    ? 'Requests may have to wait:'
    : 'All keys are served, but'
  return { state, summary: `${opening} ${details.join('; ')}.` }
}

/** Why keys could be lost or become unavailable if this node left now; undefined: it may leave. */
export function riskOfLeaving(
  { nodes }: Overview,
  { id, name, virtualNodes }: NodeOverview,
): string | undefined {
  if (virtualNodes === 0) return undefined
  const others = nodes.filter((node) => node.id !== id && node.virtualNodes > 0)
  if (others.length === 0) return `${name} is the last node that stores data: its keys would be lost`
  for (const { figures, name: other, state } of others) {
    if (state !== 'serving') return `${other} is not serving (${state}): wait until the mesh is ok`
    if (figures?.isRebalancePaused) return `${other} would not fetch the keys: rebalancing is paused there`
    if (figures?.slotsImporting) return `${other} is still fetching slots: wait until it has them`
  }
  return undefined
}
