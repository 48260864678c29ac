/**
 * Defines the stats of a mesh node. Each entry has its name in INFO and MESH INFO, its value, and the metric that
 * exports it. String values and counters of rare internal steps have no metric.
 */

import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshInterface, Stat, StatMetric } from '../../redis/session/mesh-interface.ts'
import { replyCacheStats } from '../management/cache-status.ts'
import { metrics } from '../metrics/mesh-metrics.ts'
import type { MeshNode } from '../wiring/mesh-node.ts'
import { replicationStats } from './replication-stats.ts'

export function statsOf(mesh: MeshNode, status: MeshInterface): readonly Stat[] {
  const { edge, edgeLinks, members, peerStatuses, readiness, roles, settings } = mesh
  const snapshot = mesh.membership.snapshot()
  const peersAlive = [...peerStatuses.all()].filter(({ isAlive }) => isAlive).length
  const { pressure } = mesh.node.state
  return [
    ['mesh_enabled', 1],
    ['mesh_state', status.state],
    ['mesh_name', settings.cluster],
    ['mesh_node_id', settings.id],
    ['mesh_node_name', settings.name],
    ['mesh_ready', readiness.isReady ? 1 : 0, metrics.ready],
    ['mesh_nodes', members.agreed.size, metrics.nodes, 'known'],
    ['mesh_nodes_alive', peersAlive + mesh.memberSource.selfCount, metrics.nodes, 'alive'],
    ['mesh_edge_nodes', edgeLinks.count, metrics.edge_nodes],
    ['mesh_leader', snapshot.leader ?? ''],
    ['mesh_converged', (edge?.isConverged ?? snapshot.isConverged) ? 1 : 0, metrics.converged],
    ['mesh_epoch', status.epoch, metrics.membership_epoch],
    ['mesh_fingerprint', status.fingerprint],
    ['mesh_replication_factor', members.replicationFactor, metrics.replication_factor],
    ['mesh_slots_serving', roles.countWithRole(SERVING), metrics.slots, 'serving'],
    ['mesh_slots_recovering', status.slotsSuspect, metrics.slots, 'recovering'],
    ['mesh_slots_unavailable', status.slotsFailed, metrics.slots, 'unavailable'],
    ...replicationStats(mesh.replication, mesh.routing.forwardProtocol.resolver),
    [
      'mesh_possible_loss_time',
      Math.floor(mesh.members.possibleLossMs / 1000),
      metrics.possible_loss_timestamp_seconds,
    ],
    ...failureStats(mesh),
    ...failoverStats(mesh),
    ...rebalanceStats(mesh),
    ...requestStats(mesh),
    ...replyCacheStats(mesh),
    ...tombstoneStats(mesh),
    ...scrubStats(mesh),
    ...status
      .limits()
      .map(
        ({ max, name, used, exceeded }): Stat => [
          `mesh_limit_${name.replaceAll('-', '_')}`,
          `used=${used},max=${max},exceeded=${exceeded}`,
        ],
      ),
    ['mesh_local_health_score', snapshot.awarenessScore, metrics.local_health_score],
    ['mesh_clock_skew_seconds', mesh.clockReports.skewMs / 1000, metrics.clock_skew_seconds],
    ['loop_lag_ms', Math.round(pressure.lagMs)],
    ['loop_lag_ms_max', Math.round(pressure.lagMsMax)],
    ['loop_late_cycles', pressure.counters.lateCycles],
    ['background_throttled_cycles', pressure.counters.throttledCycles],
  ]
}

function failureStats({ eventLog, members, membership, pool }: MeshNode): Stat[] {
  const heartbeats = membership.heartbeats!.counters
  return [
    ['mesh_heartbeats_sent', heartbeats.peerHeartbeatsSent, metrics.heartbeats_total, 'sent'],
    ['mesh_heartbeats_received', heartbeats.heartbeatsReceived, metrics.heartbeats_total, 'received'],
    ['mesh_heartbeats_missed', heartbeats.heartbeatsMissed, metrics.heartbeats_total, 'missed'],
    ['mesh_members_suspected', members.counters.suspected, metrics.member_failures_total, 'suspect'],
    ['mesh_members_dead', members.counters.dead, metrics.member_failures_total, 'dead'],
    ['mesh_members_removed', members.counters.removed, metrics.member_failures_total, 'removed'],
    ...statsByReason('mesh_packets_dropped', eventLog.dropCounts, metrics.gossip_packets_dropped_total),
    ['mesh_connections_evicted', pool.handshakes.counters.evicted, metrics.bus_connections_evicted_total],
  ]
}

function failoverStats({ eventLog, failover, members }: MeshNode): Stat[] {
  const { preferredId } = members
  return [
    ['mesh_preferred_primary', preferredId && eventLog.names.of(preferredId)],
    [
      'mesh_commit_estimate_seconds',
      Math.round(failover.commitTimes.own.commitMs) / 1000,
      metrics.commit_estimate_seconds,
    ],
    ...statsByReason('mesh_primary_moves', failover.counters, metrics.primary_moves_total),
  ]
}

function rebalanceStats({ replication }: MeshNode): Stat[] {
  const { completed, completedMs, lastMs, copiesGained, copiesLost, plans } = replication.rebalance.counters
  return [
    ['mesh_rebalance_plans', plans],
    ['mesh_rebalance_completed', completed, metrics.rebalances_total],
    ['mesh_rebalance_completed_ms', completedMs, metrics.rebalance_seconds_total],
    ['mesh_rebalance_last_ms', lastMs, metrics.rebalance_last_seconds],
    ['mesh_rebalance_copies_gained', copiesGained, metrics.rebalance_copies_total, 'gained'],
    ['mesh_rebalance_copies_lost', copiesLost, metrics.rebalance_copies_total, 'lost'],
    ['mesh_slots_importing', replication.missingCount, metrics.slots, 'importing'],
    ['mesh_slots_migrating', replication.migratingCount, metrics.slots, 'migrating'],
  ]
}

function requestStats({ replication, eviction, forwards, pool, pubsub, routing }: MeshNode): Stat[] {
  const { heldLeases, grantedLeases } = replication
  const messages = { ...pubsub.broadcaster.streams.counters, ...pubsub.broadcaster.inbox.counters }
  const { circuitsOpened, silentLinks } = pool.context.counters
  return [
    ['mesh_requests_forwarded', forwards.counters.forwarded, metrics.requests_forwarded_total, 'forwarded'],
    ['mesh_requests_rerouted', forwards.counters.rerouted, metrics.requests_forwarded_total, 'rerouted'],
    ['mesh_requests_fenced', forwards.counters.fenced, metrics.requests_forwarded_total, 'fenced'],
    ['mesh_requests_failed', forwards.counters.failed, metrics.requests_forwarded_total, 'failed'],
    ['mesh_lease_reads', routing.router.leaseReads.count, metrics.lease_reads_total],
    ['mesh_leases_held', heldLeases.count, metrics.leases, 'held'],
    ['mesh_leases_granted', grantedLeases.count, metrics.leases, 'granted'],
    ['mesh_lease_grants', grantedLeases.counters.granted, metrics.lease_events_total, 'granted'],
    ['mesh_lease_refusals', grantedLeases.counters.refused, metrics.lease_events_total, 'refused'],
    ['mesh_lease_revocations', grantedLeases.counters.revoked, metrics.lease_events_total, 'revoked'],
    ['mesh_lease_penalties', grantedLeases.counters.late, metrics.lease_events_total, 'late'],
    ['mesh_requests_parked', routing.parking.count, metrics.requests_parked],
    [
      'mesh_blocked_requests_outgoing',
      routing.blockingRequests.remote.count,
      metrics.blocked_requests,
      'outgoing',
    ],
    [
      'mesh_blocked_requests_incoming',
      routing.blockingRequests.served.count,
      metrics.blocked_requests,
      'incoming',
    ],
    ['mesh_evictions_requested', eviction.counters.requested, metrics.evictions_requested_total],
    ['mesh_nodes_full', eviction.fullCount, metrics.nodes_full],
    ['mesh_messages_sent', messages.sent + messages.shardSent, metrics.messages_total, 'sent'],
    [
      'mesh_messages_received',
      messages.received + messages.shardReceived,
      metrics.messages_total,
      'received',
    ],
    ['mesh_subscribers_disconnected', messages.disconnected, metrics.subscribers_disconnected_total],
    ['mesh_circuits_open', pool.openCircuitsCount, metrics.circuits_open],
    ['mesh_circuits_opened', circuitsOpened, metrics.circuits_opened_total],
    ['mesh_links_timed_out', silentLinks, metrics.links_timed_out_total],
    ['mesh_links_relayed', pool.describe().filter(({ via }) => via.length > 0).length, metrics.links_relayed],
    ['mesh_relay_bytes', pool.relays.counters.bytesCopied, metrics.relay_bytes_total],
  ]
}

function tombstoneStats({ tombstones }: MeshNode): Stat[] {
  return [
    ['mesh_tombstones', tombstones.count, metrics.tombstones],
    [
      'mesh_tombstones_collected',
      tombstones.counters.collected,
      metrics.tombstones_purged_total,
      'collected',
    ],
    ['mesh_tombstones_dropped', tombstones.counters.dropped, metrics.tombstones_purged_total, 'dropped'],
  ]
}

function scrubStats({ replication: { scrubber } }: MeshNode): Stat[] {
  const { counters, mismatchCounts, unresolvedCount } = scrubber
  return [
    ['mesh_scrub_passes', counters.passes, metrics.scrub_passes_total],
    ['mesh_scrub_last_pass_ms', counters.lastPassMs, metrics.scrub_last_pass_seconds],
    ['mesh_scrub_keys_equal', counters.keysEqual, metrics.scrub_keys_total, 'equal'],
    ['mesh_scrub_keys_skipped', counters.keysSkipped, metrics.scrub_keys_total, 'skipped'],
    ...Object.entries(mismatchCounts).map(
      ([result, count]): Stat => [
        `mesh_scrub_${result.replace('-', '_')}`,
        count,
        metrics.scrub_mismatches_total,
        result,
      ],
    ),
    ['mesh_scrub_unresolved', unresolvedCount, metrics.scrub_unresolved_keys],
  ]
}

function statsByReason(name: string, counts: Readonly<Record<string, number>>, metric: StatMetric): Stat[] {
  return Object.entries(counts).map(([reason, count]) => [`${name}_${reason}`, count, metric, reason])
}
