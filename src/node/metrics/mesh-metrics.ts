/**
 * Defines the mesh metrics, as seen by one node. Most expose MESH INFO stats under a stable name, and each stat
 * declares its metric in src/node/status/stats.ts. Related stats share one metric and are distinguished by a label.
 */

import type { StatMetric } from '../../redis/session/mesh-interface.ts'
import { DROP_REASONS } from '../../runtime/log/dropped-packets.ts'
import { labeledSamples, type Metric, singleSample } from './metric.ts'

/** Listed in output order. Names ending in `_total` are counters, and all others are gauges. */
export const metrics = {
  ready: { help: '1 when this node serves clients.' },
  nodes: { label: 'state', help: 'Nodes of the mesh as this node sees it.' },
  converged: { help: '1 when all reachable nodes agree on the members of the mesh.' },
  edge_nodes: { help: 'Edge nodes connected to this node.' },
  membership_epoch: { help: 'Increases with every node that joins.' },
  replication_factor: { help: 'Number of copies of each key.' },
  slots: {
    label: 'state',
    help: 'Hash slots by state: this node is their primary (`serving`), has been elected but cannot serve them yet (`recovering`), knows no primary that can serve them (`unavailable`), should store them but has no complete copy yet (`importing`), or is handing them over to other nodes (`migrating`).',
  },
  elections_won_total: {
    help: 'How often this node became the primary of a shard: after a failure, a handover, a split or a merge.',
  },
  clock_skew_seconds: { help: "Offset of this node's wall clock from the median clock of all data nodes." },
  heartbeats_total: {
    label: 'result',
    help: 'Heartbeats exchanged with other nodes. The `missed` result counts those that did not arrive in time.',
  },
  gossip_packets_dropped_total: {
    label: 'reason',
    sequence: DROP_REASONS,
    help: 'Gossip packets dropped because they came from unknown nodes, were corrupt or duplicated, or exceeded the rate limit.',
  },
  member_failures_total: {
    label: 'state',
    help: 'How often this node suspected another node or declared it dead, and how many nodes were removed from the mesh.',
  },
  possible_loss_timestamp_seconds: {
    help: 'Unix time of the last failure that may have lost acknowledged writes: of most copies, or of a primary with writes at level ONE. 0 if there was none.',
  },
  primary_moves_total: {
    label: 'reason',
    help: 'How often this node became the preferred primary: on request (`manual`), or because the primary was `slow`, could not commit (`stalled`) or failed repeatedly (`unstable`).',
  },
  commit_estimate_seconds: {
    help: 'Estimated time for this owner to commit a write as the single primary, from its round trips to a quorum, scheduling delay and sync time.',
  },
  syncs_total: {
    label: 'result',
    help: 'Syncs by which this primary brought a new, lagging or damaged replica up to date, by result.',
  },
  hints_total: {
    label: 'result',
    help: 'Keys whose names were kept when their log entries were trimmed before a replica had them (`queued`), that a sync then compared (`replayed`), or that were `dropped` at a limit or by a flush.',
  },
  read_repairs_total: {
    label: 'result',
    help: 'Read repair: keys `compared` with the replicas after a read at level ALL, and replicas that differed and are `repaired`.',
  },
  bus_connections_evicted_total: {
    help: 'Connections to the bus port that sent nothing and were closed to make room for others.',
  },
  batches_sent_total: { help: 'Batches of writes that this primary appended to its log.' },
  batches_unconfirmed_total: {
    label: 'result',
    help: 'Batches of requests that this primary could not confirm: too few replicas replied in time (`expired`), or the writes were rolled back after a failover (`refused`).',
  },
  effects_applied_total: { help: 'Replicated writes applied on this node.' },
  effects_gaps_total: {
    help: 'Log entries that could not be applied because this copy was damaged. A sync then repairs it.',
  },
  requests_forwarded_total: {
    label: 'result',
    help: 'Client requests forwarded to the primary of their key.',
  },
  lost_replies_total: {
    label: 'result',
    help: 'Forwarded writes whose reply was lost. It was found in the log (`delivered`), the write had not run and was `resent`, or the outcome stayed `unknown`.',
  },
  primary_round_trip_seconds: {
    scale: 0.001,
    help: 'Round-trip time to the primary, or to the farthest primary in sharded mode. 0 if there is no link to one.',
  },
  reply_cache_reads_total: { label: 'result', help: 'Cacheable reads that hit or missed the reply cache.' },
  reply_cache_removals_total: {
    label: 'reason',
    help: 'Invalidations applied to the reply cache, and evictions at `reply-cache-size`.',
  },
  reply_cache_entries: { help: 'Entries in the reply cache.' },
  reply_cache_bytes: { help: 'Memory used by the reply cache.' },
  reply_cache_max_staleness_seconds: {
    scale: 0.001,
    help: 'The `max-staleness` setting; 0 if the reply cache is off.',
  },
  reply_cache_proof_age_seconds: {
    scale: 0.001,
    help: 'Age of the oldest freshness proof in use, which bounds the staleness of hits. 0 while the reply cache is idle, and `max-staleness` while a proof is missing.',
  },
  reply_cache_subscriptions: { help: 'Reply caches to which this primary sends invalidations.' },
  lease_reads_total: { help: 'Reads that this node has served as a replica, under a lease.' },
  leases: {
    label: 'role',
    help: 'Read leases that this node holds as a replica or has granted as a primary.',
  },
  lease_events_total: {
    label: 'event',
    help: 'Read leases that this primary granted, refused or revoked, and occasions when a lease holder delayed writes for too long.',
  },
  requests_parked: { help: 'Requests queued until a primary is available for their keys.' },
  blocked_requests: {
    label: 'direction',
    help: 'Clients of this node that are blocked on keys of other nodes (`outgoing`), and clients of other nodes that are blocked on keys of this one (`incoming`).',
  },
  messages_total: { label: 'result', help: 'Published messages sent between nodes.' },
  subscribers_disconnected_total: {
    help: 'Subscribers that were disconnected because they may have missed messages from another node.',
  },
  evictions_requested_total: {
    help: 'How often this node, above maxmemory, has asked another primary to evict keys.',
  },
  nodes_full: {
    help: 'Other nodes that have reached `maxmemory` and cannot evict keys. Writes to the slots that they store are refused.',
  },
  circuits_open: {
    help: 'Peers whose circuit breaker is open, so that requests to them are suspended after repeated timeouts.',
  },
  circuits_opened_total: { help: 'How often a circuit breaker opened.' },
  links_timed_out_total: { help: 'Links closed because the other node was unresponsive.' },
  links_relayed: { help: 'Links of this node that other nodes relay, because the direct path is broken.' },
  relay_bytes_total: { help: 'Bytes that this node has relayed between other nodes.' },
  rebalance_keys_total: {
    label: 'direction',
    help: 'Keys transferred by syncs, for rebalancing and for repair.',
  },
  rebalance_bytes_total: {
    label: 'direction',
    help: 'Bytes of the keys and values transferred by syncs, for rebalancing and for repair.',
  },
  rebalances_total: {
    help: 'Completed rebalances, in which this node imported all of its newly assigned slots.',
  },
  rebalance_seconds_total: { scale: 0.001, help: 'Total duration of completed rebalances.' },
  rebalance_last_seconds: { scale: 0.001, help: 'Duration of the last rebalance.' },
  rebalance_copies_total: { label: 'change', help: 'Slots assigned to or taken from this node.' },
  rebalance_waited_milliseconds_total: {
    label: 'reason',
    help: 'Time for which rebalancing paused: at the rate limit, or to yield to clients.',
  },
  repair_cycles_total: {
    label: 'result',
    help: 'Comparisons of this primary with its replicas (anti-entropy), by result.',
  },
  repair_keys_total: { help: 'Keys that this primary sent after anti-entropy had found a difference.' },
  repair_bytes_total: {
    help: 'Bytes of the keys and values that this primary sent after anti-entropy had found a difference.',
  },
  repair_last_seconds: { scale: 0.001, help: 'Duration of the latest anti-entropy comparison.' },
  scrub_passes_total: { help: 'Completed passes of the background scrub over the keys of this primary.' },
  scrub_last_pass_seconds: { scale: 0.001, help: 'How long the latest pass of the scrub took.' },
  scrub_keys_total: {
    label: 'result',
    help: 'Keys whose values the scrub found equal on all owners, or skipped because an owner was absent or behind.',
  },
  scrub_mismatches_total: {
    label: 'result',
    help: 'Keys whose copies had the same version but different values, by the action that the scrub took.',
  },
  scrub_unresolved_keys: {
    help: 'Keys with differing copies that the scrub could not repair. They require operator action.',
  },
  tombstones: { help: 'Recently deleted keys that this primary remembers for `WATCH`.' },
  tombstones_purged_total: {
    label: 'result',
    help: 'Tombstones purged at their age limit (`collected`), or early because there were too many (`dropped`). Either can abort a transaction that watches a missing key.',
  },
  local_health_score: { help: 'Local health score of the failure detector (Lifeguard); 0 is healthy.' },
} satisfies Record<string, StatMetric>

function metricFromStats([name, metric]: [string, StatMetric]): Metric {
  const { help, label, scale = 1, sequence = [] } = metric
  const read: Metric['read'] = ({ mesh }) => {
    const stats = mesh.filter((stat) => stat[2] === metric)
    const values = stats.map(([, value, , labelValue = '']) => [labelValue, Number(value) * scale] as const)
    values.sort(([a], [b]) => sequence.indexOf(a) - sequence.indexOf(b))
    return label === undefined ? singleSample(values[0]![1]) : labeledSamples(label, values)
  }
  const labelNames = label === undefined ? [] : [label]
  return { name, labelNames, kind: name.endsWith('_total') ? 'counter' : 'gauge', help, read }
}

function limitSamples(pick: 'used' | 'max' | 'exceeded'): Metric['read'] {
  return ({ node }) =>
    labeledSamples(
      'limit',
      node.mesh.limits().map((limit) => [limit.name, limit[pick]]),
    )
}

function hintsByOwner(pick: 'count' | 'bytes'): Metric['read'] {
  return ({ node }) => {
    const names = new Map(node.mesh.nodes().map(({ id, name }) => [id, name]))
    const values = node.mesh
      .hints()
      .map((hintStats) => [names.get(hintStats.nodeId) ?? hintStats.nodeId, hintStats[pick]] as const)
    return labeledSamples('node', values)
  }
}

export const meshMetrics: readonly Metric[] = [
  ...Object.entries(metrics).map(metricFromStats),
  {
    name: 'hints',
    kind: 'gauge',
    labelNames: ['node'],
    help: 'Log entries and hints that this primary keeps for an absent or lagging replica, by its name.',
    read: hintsByOwner('count'),
  },
  {
    name: 'hint_bytes',
    kind: 'gauge',
    labelNames: ['node'],
    help: 'Size of the log entries and hints that this primary keeps for an absent or lagging replica.',
    read: hintsByOwner('bytes'),
  },
  {
    name: 'limit_used',
    kind: 'gauge',
    labelNames: ['limit'],
    help: 'Current size of each bounded resource (docs/reference/limits.md).',
    read: limitSamples('used'),
  },
  {
    name: 'limit_max',
    kind: 'gauge',
    labelNames: ['limit'],
    help: 'Limit of each bounded resource.',
    read: limitSamples('max'),
  },
  {
    name: 'limit_exceeded_total',
    kind: 'counter',
    labelNames: ['limit'],
    help: 'How often work was refused or dropped at the limit of each bounded resource.',
    read: limitSamples('exceeded'),
  },
]
