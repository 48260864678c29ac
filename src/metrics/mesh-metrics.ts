/**
 * Mesh metrics [Table]: metrics of the mesh, as one node sees it. Most rows are figures of MESH INFO under a stable name:
 * several figures of one kind are one metric, distinguished by a label. A figure that is no metric has a row in `notMetrics`,
 * with the reason; a test compares both with the figures that a node really reports.
 */
import { DROP_REASONS } from '../log/dropped-packets.ts'
import { type Metric, one, oneEach, type Sample } from './metric.ts'

type Kind = 'counter' | 'gauge'

function figure(name: string, kind: Kind, help: string, of: string, scale = 1): Metric & { of: string[] } {
  return { name, kind, help, of: [of], read: ({ mesh }) => one(Number(mesh.get(of) ?? 0) * scale) }
}

/** `figures`: each value of the label, and the figure behind it. */
function figuresBy(
  label: string,
  figures: Readonly<Record<string, string>>,
  name: string,
  kind: Kind,
  help: string,
): Metric & { of: string[] } {
  const read: Metric['read'] = ({ mesh }) =>
    oneEach(
      label,
      Object.entries(figures).map(([said, of]) => [said, Number(mesh.get(of) ?? 0)]),
    )
  return { name, kind, help, of: Object.values(figures), read }
}

const refusals = Object.fromEntries(
  ['gap', 'ahead', 'outranked', 'skewed', 'broken', 'full', 'late', 'flushed'].map((reason) => [
    reason,
    `mesh_effects_refused_${reason}`,
  ]),
)

const FIGURES: readonly (Metric & { of: string[] })[] = [
  figure('ready', 'gauge', '1 when this node serves clients.', 'mesh_ready'),
  figuresBy(
    'state',
    { known: 'mesh_nodes', alive: 'mesh_nodes_alive' },
    'nodes',
    'gauge',
    'Nodes of the mesh as this node sees it.',
  ),
  figure(
    'converged',
    'gauge',
    '1 when all reachable nodes agree on the members of the mesh.',
    'mesh_converged',
  ),
  figure('edge_nodes', 'gauge', 'Nodes without data that are linked with this node.', 'mesh_edge_nodes'),
  figure('membership_epoch', 'gauge', 'Rises with every node that joins.', 'mesh_epoch'),
  figure('replication_factor', 'gauge', 'Copies of a key.', 'mesh_replication_factor'),
  figuresBy(
    'state',
    {
      acting: 'mesh_slots_acting',
      unsettled: 'mesh_slots_unsettled',
      missing: 'mesh_rebalance_slots_missing',
      handing_over: 'mesh_slots_handing_over',
    },
    'slots',
    'gauge',
    'Slots of this node. acting: it is their primary; unsettled: it is their primary and recovers them; missing: importing; handing_over: migrating.',
  ),
  figuresBy(
    'result',
    {
      sent: 'mesh_heartbeats_sent',
      received: 'mesh_heartbeats_received',
      missed: 'mesh_heartbeats_missed',
    },
    'heartbeats_total',
    'counter',
    'Heartbeats to and from other nodes; missed: they did not arrive in time.',
  ),
  figuresBy(
    'reason',
    Object.fromEntries(DROP_REASONS.map((reason) => [reason, `mesh_packets_dropped_${reason}`])),
    'gossip_packets_dropped_total',
    'counter',
    'Gossip packets that this node dropped: from unknown nodes, damaged, repeated, or too many.',
  ),
  figuresBy(
    'became',
    { suspect: 'mesh_members_suspected', dead: 'mesh_members_dead', removed: 'mesh_members_removed' },
    'member_failures_total',
    'counter',
    'How often this node suspected another node or declared it dead, and how many nodes were removed from the mesh.',
  ),
  figuresBy(
    'result',
    {
      queued: 'mesh_hints_queued',
      replayed: 'mesh_hints_replayed',
      expired: 'mesh_hints_expired',
      dropped: 'mesh_hints_dropped',
    },
    'hints_total',
    'counter',
    'Hinted handoff: keys remembered for unreachable owners, and what became of them; dropped: no room, or refused by the owner.',
  ),
  figuresBy(
    'result',
    { compared: 'mesh_read_repairs_compared', repaired: 'mesh_read_repairs_repaired' },
    'read_repairs_total',
    'counter',
    'Read repair: keys compared with all owners after a read, and older values replaced at an owner.',
  ),
  figure(
    'bus_connections_displaced_total',
    'counter',
    'Connections to the bus port that sent nothing and were closed to make room for others.',
    'mesh_connections_displaced',
  ),
  figure('batches_sent_total', 'counter', 'Batches of writes sent to other owners.', 'mesh_batches_sent'),
  figuresBy(
    'result',
    { expired: 'mesh_batches_unconfirmed', refused: 'mesh_batches_refused', missed: 'mesh_batches_missed' },
    'batches_unconfirmed_total',
    'counter',
    'Batches that an owner did not confirm: too late, refused in part, or not sent because it was unreachable.',
  ),
  figure('effects_applied_total', 'counter', 'Writes of other nodes applied here.', 'mesh_effects_applied'),
  figure(
    'effects_gaps_total',
    'counter',
    'Writes of other nodes that follow a write missing here.',
    'mesh_effects_gaps',
  ),
  figuresBy('reason', refusals, 'effects_refused_total', 'counter', 'Writes of other nodes refused here.'),
  figuresBy(
    'result',
    { confirmed: 'mesh_doubts_confirmed', open: 'mesh_doubts_left_open' },
    'doubts_total',
    'counter',
    'Writes not confirmed in time: confirmed later, or answered with -TIMEOUT.',
  ),
  figuresBy(
    'result',
    {
      forwarded: 'mesh_requests_forwarded',
      rerouted: 'mesh_requests_rerouted',
      failed: 'mesh_requests_failed',
    },
    'requests_forwarded_total',
    'counter',
    'Requests of clients forwarded to the primary of their key.',
  ),
  figure(
    'requests_parked',
    'gauge',
    'Requests that wait until their key has a primary.',
    'mesh_requests_parked',
  ),
  figuresBy(
    'where',
    { elsewhere: 'mesh_waits_elsewhere', here: 'mesh_waits_served' },
    'waits',
    'gauge',
    'Clients of this node that are blocked on keys of other nodes, and clients of other nodes that are blocked on keys of this one.',
  ),
  figuresBy(
    'result',
    { sent: 'mesh_messages_sent', received: 'mesh_messages_received', dropped: 'mesh_messages_dropped' },
    'messages_total',
    'counter',
    'Published messages sent between nodes.',
  ),
  figure(
    'evictions_requested_total',
    'counter',
    'How often this node, above maxmemory, has asked another primary to evict keys.',
    'mesh_evictions_requested',
  ),
  figure(
    'nodes_full',
    'gauge',
    'Other nodes at maxmemory where nothing can be evicted: writes to their slots are refused.',
    'mesh_nodes_full',
  ),
  figure(
    'circuits_open',
    'gauge',
    'Nodes with an open circuit breaker: they get no requests for now, as they did not reply.',
    'mesh_circuits_open',
  ),
  figure('circuits_opened_total', 'counter', 'How often a circuit breaker opened.', 'mesh_circuits_opened'),
  figure(
    'links_silent_total',
    'counter',
    'Links closed because the other node was silent.',
    'mesh_links_silent',
  ),
  figuresBy(
    'direction',
    { in: 'mesh_rebalance_keys_in', out: 'mesh_rebalance_keys_out', pushed: 'mesh_rebalance_keys_pushed' },
    'rebalance_keys_total',
    'counter',
    'Keys moved because owners changed; in: includes keys fetched by repair.',
  ),
  figuresBy(
    'direction',
    { in: 'mesh_rebalance_bytes_in', out: 'mesh_rebalance_bytes_out' },
    'rebalance_bytes_total',
    'counter',
    'Bytes moved because owners changed; in: includes bytes fetched by repair.',
  ),
  figuresBy(
    'result',
    {
      succeeded: 'mesh_rebalance_succeeded',
      failed: 'mesh_rebalance_failed',
      retried: 'mesh_rebalance_retries',
      dropped: 'mesh_rebalance_dropped',
    },
    'rebalance_slots_total',
    'counter',
    'Slots fetched from other owners, by result.',
  ),
  figure(
    'entries_oversized_total',
    'counter',
    'Collections not sent to another owner because they are longer than 624 MiB. That owner has no copy.',
    'mesh_entries_oversized',
  ),
  figure(
    'rebalances_total',
    'counter',
    'Rebalances in which this node has received all slots it had gained.',
    'mesh_rebalance_completed',
  ),
  figure(
    'rebalance_seconds_total',
    'counter',
    'Total time of these rebalances.',
    'mesh_rebalance_completed_ms',
    0.001,
  ),
  figure('rebalance_last_seconds', 'gauge', 'Time of the last rebalance.', 'mesh_rebalance_last_ms', 0.001),
  figuresBy(
    'place',
    { gained: 'mesh_rebalance_places_gained', lost: 'mesh_rebalance_places_lost' },
    'rebalance_places_total',
    'counter',
    'Slots that this node has gained and lost as an owner.',
  ),
  figuresBy(
    'why',
    { throttle: 'mesh_rebalance_throttled_ms', clients: 'mesh_rebalance_yielded_ms' },
    'rebalance_waited_milliseconds_total',
    'counter',
    'Time for which rebalancing paused: at the limit of bytes per second, or to give way to clients.',
  ),
  figuresBy(
    'result',
    {
      clean: 'mesh_repair_cycles_clean',
      moving: 'mesh_repair_cycles_moving',
      dirty: 'mesh_repair_cycles_dirty',
      failed: 'mesh_repair_cycles_failed',
    },
    'repair_cycles_total',
    'counter',
    'Comparisons with another owner (anti-entropy), by result.',
  ),
  figuresBy(
    'direction',
    { in: 'mesh_repair_keys_pulled', out: 'mesh_repair_keys_pushed' },
    'repair_keys_total',
    'counter',
    'Keys repaired here, and at other owners.',
  ),
  figure('repair_bytes_total', 'counter', 'Bytes sent and received for comparisons.', 'mesh_repair_bytes'),
  figure(
    'repair_last_seconds',
    'gauge',
    'How long the latest comparison took.',
    'mesh_repair_last_ms',
    0.001,
  ),
  figure('tombstones', 'gauge', 'Tombstones: removed keys that are remembered.', 'mesh_tombstones'),
  figuresBy(
    'result',
    { collected: 'mesh_tombstones_collected', dropped: 'mesh_tombstones_dropped' },
    'tombstones_gone_total',
    'counter',
    'Tombstones purged: at their age limit, or early because there were too many.',
  ),
  figure(
    'awareness',
    'gauge',
    'Local health score of the failure detector (Lifeguard); 0 is healthy.',
    'mesh_awareness',
  ),
]

function bounds(pick: 'now' | 'most' | 'shed'): Metric['read'] {
  return ({ node }) =>
    oneEach(
      'limit',
      node.mesh.limits().map((bound) => [bound.name, bound[pick]]),
    )
}

export const meshMetrics: readonly Metric[] = [
  ...FIGURES,
  {
    name: 'hints',
    kind: 'gauge',
    help: 'Hints for unreachable owners, by the name of the owner.',
    read: ({ node }) => perOwner(node.mesh.hints(), node.mesh.nodes(), ({ count }) => count),
  },
  {
    name: 'hint_bytes',
    kind: 'gauge',
    help: 'Size of these hints.',
    read: ({ node }) => perOwner(node.mesh.hints(), node.mesh.nodes(), ({ bytes }) => bytes),
  },
  {
    name: 'limit_now',
    kind: 'gauge',
    help: 'Present size of everything that can grow (docs/run/limits.md).',
    read: bounds('now'),
  },
  { name: 'limit_most', kind: 'gauge', help: 'The limit of each.', read: bounds('most') },
  {
    name: 'limit_shed_total',
    kind: 'counter',
    help: 'How often the limit was reached and something was refused or dropped.',
    read: bounds('shed'),
  },
]

interface Hints {
  readonly nodeId: string
  readonly count: number
  readonly bytes: number
}

function perOwner(
  rows: readonly Hints[],
  nodes: readonly { readonly id: string; readonly name: string }[],
  read: (row: Hints) => number,
): readonly Sample[] {
  const names = new Map(nodes.map(({ id, name }) => [id, name]))
  return oneEach(
    'node',
    rows.map((row) => [names.get(row.nodeId) ?? row.nodeId, read(row)]),
  )
}

/** Figures that the rows above read. */
export const figuresRead: ReadonlySet<string> = new Set(FIGURES.flatMap(({ of }) => of))

/** The other figures of MESH INFO, by the beginning of their names. */
export const notMetrics: Readonly<Record<string, string>> = {
  mesh_enabled: 'a single node has no metrics of a mesh',
  mesh_state: 'words; ready and slots say the same',
  mesh_name: 'words',
  mesh_node_: 'words; they are labels of info',
  mesh_leader: 'words',
  mesh_fingerprint: 'words',
  mesh_promised: 'words',
  mesh_batches_waited: 'a step of replication: see docs/inside/atomic-writes.md',
  mesh_tails_: 'a rare part of failover: see docs/inside/atomic-writes.md',
  mesh_doubts_opened: 'the sum of how unconfirmed writes end',
  mesh_rebalance_plans: 'seen in the places gained and lost',
  mesh_slots_dropped: 'seen in the places lost',
  mesh_keys_dropped: 'seen in the places lost',
  mesh_repair_: 'intermediate steps of comparisons',
  mesh_late_: 'a rare part of repair: see docs/inside/repair.md',
  mesh_limit_: 'read from MESH LIMITS',
  loop_: 'event_loop_lag_seconds',
  background_: 'seen in event_loop_lag_seconds',
}
