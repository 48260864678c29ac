/**
 * Cluster nodes [Rule]: the text replies of CLUSTER: one line per node for NODES and REPLICAS, and the fields of INFO,
 * in the order and by the names of Redis 7.0. Epochs order claims to slots in Redis; here they show the age order of
 * nodes.
 */
import { hostOf } from '../../session/announced-address.ts'
import type { MeshInterface } from '../../session/mesh-interface.ts'
import type { Session } from '../../session/session.ts'
import { isNewcomer, layoutOf, NOBODY, type Part } from './cluster-layout.ts'

export function nodesText(mesh: MeshInterface, session: Session): string {
  const parts = layoutOf(mesh)
  return parts.map((part) => `${nodeLine(parts, part, part.replicaOf, session)}\n`).join('')
}

/** The replicas of the node at index `primary`; undefined if that node is no primary. */
export function replicaLines(mesh: MeshInterface, primary: number, session: Session): string[] | undefined {
  const parts = layoutOf(mesh)
  const { replicas, replicaOf } = parts[primary]!
  if (replicaOf !== NOBODY) return undefined
  return replicas.map((replica) => {
    const copy: Part = { ...parts[replica]!, slots: [] }
    return nodeLine(parts, copy, primary, session)
  })
}

function nodeLine(parts: readonly Part[], part: Part, replicaOf: number, session: Session): string {
  const { node, slots } = part
  const primary = replicaOf === NOBODY ? node : parts[replicaOf]!.node
  const hostname = node.hostname === '' ? '' : `,${node.hostname}`
  const words = [
    node.id,
    `${hostOf(node, session)}:${node.port}@${node.busPort}${hostname}`,
    flagsOf(part, replicaOf),
    replicaOf === NOBODY ? '-' : primary.id,
    node.pingSentMs,
    node.pongReceivedMs,
    primary.upNumber,
    node.isSelf || node.isLinkUp ? 'connected' : 'disconnected',
  ]
  for (let i = 0; i < slots.length; i += 2) {
    words.push(slots[i] === slots[i + 1] ? slots[i]! : `${slots[i]}-${slots[i + 1]}`)
  }
  return words.join(' ')
}

function flagsOf(part: Part, replicaOf: number): string {
  const flags: string[] = []
  if (part.node.isSelf) flags.push('myself')
  if (isNewcomer(part)) flags.push('handshake')
  else flags.push(replicaOf === NOBODY ? 'master' : 'slave')
  if (part.node.health === 'suspect') flags.push('fail?')
  if (part.node.health === 'failed') flags.push('fail')
  return flags.join(',')
}

export function infoText(mesh: MeshInterface): string {
  const nodes = mesh.nodes()
  const primaries = new Set<number>()
  let slotsAssigned = 0
  for (const { first, last, owners } of mesh.ranges()) {
    if (owners.length === 0) continue
    primaries.add(owners[0]!)
    slotsAssigned += last - first + 1
  }
  const lines = [
    `cluster_state:${mesh.state}`,
    `cluster_slots_assigned:${slotsAssigned}`,
    `cluster_slots_ok:${mesh.slotsServed}`,
    `cluster_slots_pfail:${mesh.slotsSuspect}`,
    `cluster_slots_fail:${mesh.slotsFailed}`,
    `cluster_known_nodes:${nodes.length}`,
    `cluster_size:${primaries.size}`,
    `cluster_current_epoch:${mesh.epoch}`,
    `cluster_my_epoch:${nodes.find((node) => node.isSelf)?.upNumber ?? 0}`,
    ...handOffLines(mesh),
    ...messageLines(mesh, 'sent'),
    ...messageLines(mesh, 'received'),
    'total_cluster_links_buffer_limit_exceeded:0',
  ]
  return lines.map((line) => `${line}\r\n`).join('')
}

/** Redis Cluster does not have these lines; they appear only while slots move. */
function handOffLines(mesh: MeshInterface): string[] {
  const { figures, state } = mesh.rebalanceStatus()
  if (state === 'idle') return []
  const shown = ['slots-planned', 'slots-done', 'keys', 'keys-per-second', 'eta-ms', 'slots-handing-over']
  const lines = figures.filter(([name]) => shown.includes(name))
  return [
    `cluster_rebalance_state:${state}`,
    ...lines.map(([name, value]) => `cluster_rebalance_${name.replaceAll('-', '_')}:${value}`),
  ]
}

/** Only message kinds that occurred have a line; the total always has one. */
function messageLines(mesh: MeshInterface, direction: 'sent' | 'received'): string[] {
  let total = 0
  const lines: string[] = []
  for (const counts of mesh.messageCounts()) {
    const count = counts[direction]
    if (count > 0) lines.push(`cluster_stats_messages_${counts.kind}_${direction}:${count}`)
    total += count
  }
  return [...lines, `cluster_stats_messages_${direction}:${total}`]
}
