/**
 * Mesh figures [Table]: what a mesh node counts and measures, as names and values: for INFO, MESH INFO and the metrics.
 */
import { SERVING } from '../replication/ownership/slot-roles.ts'
import type { Pressure } from '../scheduling/pressure.ts'
import type { MeshInterface } from '../session/mesh-interface.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import type { Pool } from '../transport/pool.ts'
import { limitLines } from './limits.ts'
import type { MeshNode } from './node.ts'
import { handOffLines } from './rebalance-status.ts'

type Figure = readonly [name: string, value: string | number]

export function figuresOf(mesh: MeshNode, status: MeshInterface): readonly Figure[] {
  const { batches, writes, forwards, membership, pool, readiness } = mesh
  const { replica, roles, routing, settings } = mesh
  const { unconfirmed } = mesh.replication
  const snapshot = membership.snapshot()
  const { counters: messages } = mesh.pubsub.relay
  return [
    ['mesh_enabled', 1],
    ['mesh_state', status.state],
    ['mesh_name', settings.cluster],
    ['mesh_node_id', settings.id],
    ['mesh_node_name', settings.name],
    ['mesh_ready', readiness.isReady ? 1 : 0],
    ...nodeCounts(mesh),
    ['mesh_leader', snapshot.leader ?? ''],
    ['mesh_converged', (mesh.edge?.isConverged ?? snapshot.isConverged) ? 1 : 0],
    ['mesh_epoch', status.epoch],
    ['mesh_fingerprint', status.fingerprint],
    ['mesh_replication_factor', mesh.members.replicationFactor],
    ['mesh_slots_acting', slotsIn(roles.roles, SERVING)],
    ['mesh_slots_unsettled', status.slotsSuspect],
    ['mesh_batches_sent', batches.counters.batches],
    ['mesh_batches_unconfirmed', batches.counters.expired],
    ['mesh_effects_applied', replica.counters.applied],
    ['mesh_effects_gaps', replica.counters.gaps],
    ...Object.entries(replica.counters.refused).map(
      ([reason, count]) => [`mesh_effects_refused_${reason}`, count] as const,
    ),
    ['mesh_promised', promisesOf(mesh)],
    ['mesh_batches_refused', batches.counters.refusals],
    ['mesh_batches_missed', batches.counters.missed],
    ...mesh.atomic.figures(),
    ['mesh_doubts_opened', unconfirmed.counters.opened],
    ['mesh_doubts_confirmed', unconfirmed.counters.renewed],
    [
      'mesh_doubts_left_open',
      unconfirmed.counters.leftOpen + unconfirmed.counters.overwritten + unconfirmed.counters.dropped,
    ],
    ...watchingFigures(mesh),
    ...handOffLines(mesh.replication),
    ['mesh_requests_forwarded', forwards.counters.forwarded],
    ['mesh_requests_rerouted', forwards.counters.rerouted],
    ['mesh_requests_failed', forwards.counters.failed],
    ['mesh_requests_parked', routing.parking.count],
    ['mesh_waits_elsewhere', routing.waits.remote.count],
    ['mesh_waits_served', routing.waits.served.count],
    ['mesh_evictions_requested', writes.eviction.counters.requested],
    ['mesh_nodes_full', writes.eviction.fullCount],
    ['mesh_messages_sent', messages.sent + messages.shardSent],
    ['mesh_messages_received', messages.received + messages.shardReceived],
    ['mesh_messages_dropped', messages.dropped],
    ...linkFigures(pool),
    ...mesh.replication.repair.figures(),
    ...limitLines(mesh),
    ['mesh_awareness', snapshot.awarenessScore],
    ...pressureLines(mesh.node.state.pressure),
  ]
}

/** Edge nodes are no members, and are counted apart. */
function nodeCounts({ edgeLinks, members, peerStatuses, settings }: MeshNode): readonly Figure[] {
  const peersAlive = [...peerStatuses.all()].filter(({ isAlive }) => isAlive).length
  return [
    ['mesh_nodes', members.agreed.size],
    ['mesh_nodes_alive', peersAlive + (settings.isEdge ? 0 : 1)],
    ['mesh_edge_nodes', edgeLinks.count],
  ]
}

/** For how many slots this node has promised each primary to take its effects: `name=slots`. */
function promisesOf({ eventLog, replication }: MeshNode): string {
  const counts = new Map<string, number>()
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const holder = replication.claims.holderOf(slot)
    if (holder !== '') counts.set(holder, (counts.get(holder) ?? 0) + 1)
  }
  return [...counts].map(([id, slots]) => `${eventLog.names.of(id)}=${slots}`).join(',')
}

/** Heartbeats, suspicions, deaths, hints, and values repaired after reads. */
function watchingFigures({ replication, members, membership, eventLog, pool }: MeshNode): readonly Figure[] {
  const beats = membership.heartbeats!.counters
  const { hintedDropped, hintedExpired, hintedQueued, hintedReplayed } = replication.hints.counters
  return [
    ['mesh_heartbeats_sent', beats.peersBeaten],
    ['mesh_heartbeats_received', beats.heartbeatsReceived],
    ['mesh_heartbeats_missed', beats.heartbeatsMissed],
    ['mesh_members_suspected', members.counters.suspected],
    ['mesh_members_dead', members.counters.dead],
    ['mesh_members_removed', members.counters.removed],
    ['mesh_hints_queued', hintedQueued],
    ['mesh_hints_replayed', hintedReplayed],
    ['mesh_hints_expired', hintedExpired],
    ['mesh_hints_dropped', hintedDropped],
    ['mesh_read_repairs_compared', replication.readRepair.counters.compared],
    ['mesh_read_repairs_repaired', replication.readRepair.counters.repaired],
    ...Object.entries(eventLog.dropCounts).map(
      ([reason, count]): Figure => [`mesh_packets_dropped_${reason}`, count],
    ),
    ['mesh_connections_displaced', pool.greetings.counters.displaced],
  ]
}

function pressureLines({ counters, lagMs, lagMsMax }: Pressure): readonly Figure[] {
  return [
    ['loop_lag_ms', Math.round(lagMs)],
    ['loop_lag_ms_max', Math.round(lagMsMax)],
    ['loop_late_cycles', counters.lateCycles],
    ['background_budgets_cut', counters.budgetsCut],
  ]
}

function linkFigures({ openCircuitsCount, context }: Pool): readonly Figure[] {
  const { circuitsOpened, silentLinks } = context.counters
  return [
    ['mesh_circuits_open', openCircuitsCount],
    ['mesh_circuits_opened', circuitsOpened],
    ['mesh_links_silent', silentLinks],
  ]
}

export function slotsIn(roles: Uint8Array, role: number): number {
  let total = 0
  for (let slot = 0; slot < SLOT_COUNT; slot++) if (roles[slot] === role) total++
  return total
}
