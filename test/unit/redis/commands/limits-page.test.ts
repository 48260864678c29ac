/*
 * Checks that docs/reference/limits.md matches the code and that a test hits each limit.
 *
 * Mesh limits are read from a real node. Limits common to all nodes and gossip limits are listed here with their
 * constants. `UPDATE_DOCS=1` regenerates the page.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import test from 'node:test'
import { BEACON_TARGETS_MAX } from '../../../../gossip/beacons.ts'
import { LAN_CONFIG } from '../../../../gossip/swim/config.ts'
import { SEEDS_MAX } from '../../../../gossip/swim/push-pull.ts'
import { pooledBytesMax, pooledCountMax } from '../../../../resp/index.ts'
import { defaultConnectionLimits } from '../../../../resp/limits.ts'
import { BACKLOG_BYTES_MAX } from '../../../../src/disk/disk.ts'
import { FrameOrder } from '../../../../src/mesh/routing/forwarding/frame-order.ts'
import { FORMER_RECORDS_MAX } from '../../../../src/mesh/services/catalogs/directives.ts'
import { HELD_UPDATES_MAX } from '../../../../src/mesh/services/catalogs/held-updates.ts'
import { FOREIGN_NODES_MAX } from '../../../../src/node/control/other-meshes.ts'
import { PREFIXES_MAX as SIZED_PREFIXES_MAX } from '../../../../src/node/management/key-sizes.ts'
import { limitsOf } from '../../../../src/node/status/limits.ts'
import { ELECTIONS_MAX } from '../../../../src/raft/lineage.ts'
import { PREFIXES_MAX } from '../../../../src/redis/commands/connection/client-tracking.ts'
import { SUBSCRIPTIONS_MAX } from '../../../../src/redis/session/channels.ts'
import { UNREAD_BYTES_MAX } from '../../../../src/redis/session/tracking.ts'
import { POINTS_MAX } from '../../../../src/redis/stats/history.ts'
import { HOT_KEYS_MAX } from '../../../../src/redis/stats/hot-keys.ts'
import { SlowLog } from '../../../../src/redis/stats/slow-log.ts'
import { JSON_BYTES_MAX } from '../../../../src/store/json/json-text.ts'
import { defaultPoolLimits } from '../../../../src/transport/pool-ports.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { LIMIT_DESCRIPTIONS } from './limit-descriptions.ts'

const PAGE = new URL('../../../../docs/reference/limits.md', import.meta.url)
const MARKS = ['<!-- limits -->', '<!-- end of limits -->'] as const
const ROOT = new URL('../../../../', import.meta.url)

type TestReference = readonly [file: string, title: string]

/** Maps each MESH LIMITS entry to the test that hits it. */
const MESH_LIMIT_TESTS: Readonly<Record<string, TestReference>> = {
  'evaluated-scripts': [
    'unit/redis/scripting/limits',
    'scripts of EVAL are evicted, and loaded scripts stay',
  ],
  'loaded-scripts-bytes': ['unit/redis/scripting/limits', 'loading is refused above script-cache-limit'],
  'function-libraries-bytes': ['unit/redis/scripting/limits', 'loading is refused above script-cache-limit'],
  'long-script-held-bytes': ['unit/redis/scripting/limits', 'a pause reports when it is full'],
  'refused-scripts': ['unit/redis/scripting/limits', 'the list of refused scripts drops the oldest'],
  'reply-cache-bytes': [
    'unit/mesh/routing/reply-cache',
    'entries and placeholders stay within the limit, and a scan does not evict a hot entry',
  ],
  'cache-subscriptions': [
    'system/simulation/edge/cached-reads',
    'a subscriber that is displaced by another still reads its own writes',
  ],
  'cache-tracking-bytes': [
    'unit/mesh/routing/reply-cache',
    'a full tracking table invalidates the keys that it drops',
  ],
  'cache-invalidations-bytes': [
    'system/simulation/edge/cached-reads',
    'too many queued invalidations empty the cache',
  ],
  snapshots: [
    'unit/node/standalone/snapshots',
    'a fifth snapshot is refused, and snapshots that nobody reads are dropped',
  ],
  'snapshot-bytes': [
    'unit/node/standalone/snapshots',
    'a snapshot fails and frees its memory when preserved old values exceed the limit, and writes continue',
  ],
  'parked-requests': [
    'unit/mesh/routing/parking',
    'a request over the limit is refused and counted, and freed capacity is reused',
  ],
  'parked-bytes': [
    'unit/mesh/routing/parking',
    'the bytes of all parked requests are limited, but a single long one is always accepted',
  ],
  forwards: [
    'unit/mesh/routing/forwards',
    'forwarded requests count against the limit until their replies arrive',
  ],
  'forward-bytes': [
    'unit/mesh/routing/forwards',
    'the bytes of forwarded requests are also counted, including while they await a retry',
  ],
  'forward-large-bytes': [
    'unit/mesh/routing/deferred-replies',
    'backpressure applies to a client that forwards heavily, and to other clients once capacity runs out',
  ],
  'deferred-replies-bytes': [
    'unit/mesh/routing/deferred-replies',
    'when the reply backlog is full, reads are rerun when their replies are fetched',
  ],
  'fetched-replies-bytes': [
    'unit/mesh/routing/deferred-replies',
    'large replies wait for buffer space at the coordinator, and small ones do not',
  ],
  'blocked-requests-outgoing': [
    'unit/mesh/routing/blocking-requests',
    "blocking requests above the limits are refused, at the client's node and at the primary",
  ],
  'blocked-requests-incoming-per-peer': [
    'unit/mesh/routing/blocking-requests',
    "blocking requests above the limits are refused, at the client's node and at the primary",
  ],
  'blocked-requests-bytes': [
    'unit/mesh/routing/blocking-requests',
    'requests that block on many keys are refused when memory is short, and ordinary ones are not',
  ],
  'blocked-replies-bytes': [
    'unit/mesh/routing/wait-replies',
    'postponed pops keep their order, and those of disconnected clients pop nothing',
  ],
  'undelivered-pop-bytes': [
    'system/simulation/clients/single-primary',
    'elements are restored only up to a byte limit',
  ],
  'link-output-bytes': ['unit/transport/link', 'output for a peer that does not read is limited'],
  'message-backlog-bytes': [
    'system/simulation/pubsub/traffic',
    'each of many publishers may exceed the window by one message, within the limit of the backlog',
  ],
  'held-message-bytes': [
    'system/simulation/pubsub/outages',
    'the messages that wait for those of a previous primary are limited',
  ],
  'remote-subscriptions-bytes': [
    'simulation/scenes/clients/observers',
    'the counts of other nodes are limited, and keyspace events still reach their subscribers',
  ],
  'link-pending-requests': ['unit/transport/link', 'pending requests are limited in count and bytes'],
  links: ['unit/transport/pool', 'the numbers of unknown nodes and of links are limited'],
  'relayed-links': [
    'unit/transport/relays',
    'relayed links are limited per origin and in total, and non-members get only half',
  ],
  'non-member-links': ['unit/transport/pool', 'the numbers of unknown nodes and of links are limited'],
  'log-bytes': ['unit/raft/replication', 'uncommitted entries are never trimmed, and cause backpressure'],
  'hint-bytes': ['unit/raft/log', 'hints name the keys of trimmed entries, until a flush or their limit'],
  'scrub-unresolved': [
    'system/simulation/raft/scrub',
    'the keys that are remembered, listed and saved are limited',
  ],
  tombstones: [
    'unit/store/tombstones',
    'above the limit of count or bytes the oldest tombstones are purged and counted',
  ],
  'tombstone-bytes': [
    'unit/store/tombstones',
    'above the limit of count or bytes the oldest tombstones are purged and counted',
  ],
  'open-spans': ['system/tracing/faults', 'above the limit of open spans, requests are served without spans'],
  'gossip-members': [
    'unit/gossip/swim-limits',
    'a full member list rejects and counts new members until an eviction frees capacity',
  ],
  'edge-nodes': [
    'system/simulation/edge/edge-nodes',
    'edge nodes beyond the limit are refused, and data nodes still join',
  ],
  'sync-tokens': [
    'unit/redis/session/sync-tokens',
    'forged tokens evict the oldest one, which then requires a newer proof',
  ],
  'edge-input-bytes': [
    'simulation/scenes/edge/edge-keys',
    'incomplete frames from all edge nodes share one limit',
  ],
  'gossip-broadcasts': [
    'unit/gossip/swim-limits',
    'the broadcast queue is bounded and counts dropped entries',
  ],
}

const CONNECTION = defaultConnectionLimits()
const DISCOVERY_LIMITS_TEST: TestReference = [
  'system/simulation/failover/restarts',
  'the number of beacon addresses and of tracked nodes from other meshes is bounded',
]

/** Limits that apply to every node, in addition to those in MESH LIMITS. */
const OTHERS: readonly (readonly [
  name: string,
  max: number | string,
  whenExceeded: string,
  ...TestReference,
])[] = [
  [
    'client connections',
    '`maxclients`',
    'the new connection receives an error and is closed',
    'unit/resp/server',
    'a client above the limit gets an error, and one after a disconnect is accepted',
  ],
  [
    'output buffer per client',
    '`client-output-buffer-limit`',
    'the connection is closed',
    'unit/resp/server',
    'clients that never read cost no more than the output limit',
  ],
  [
    'requests per client that wait for a quorum or another node',
    CONNECTION.pendingMax,
    'further requests stay in the socket',
    'unit/resp/connection',
    'by default, a pipeline whose replies are pending stays in its socket after a few thousand requests',
  ],
  [
    'buffered output bytes per client before backpressure',
    CONNECTION.outputPauseBytes,
    'request processing pauses for that client',
    'unit/resp/connection',
    'a connection whose output is not read stops, and continues when the output drains',
  ],
  [
    'minutes that a client can leave a large output buffer unread',
    CONNECTION.stuckOutputMs / 60_000,
    'the connection is closed',
    'unit/resp/connection',
    'a client that leaves a large backlog unread for a minute is disconnected, but a slow reader is not',
  ],
  [
    'reply size of a read-only command',
    '`proto-max-reply-len`',
    'the command is aborted with an error',
    'unit/mesh/routing/long-requests',
    'a read command is stopped when its reply grows too long, on any node; a pop is not',
  ],
  [
    'memory that a command, transaction or script allocates',
    '`request-memory-limit`',
    'refused; the earlier writes of a transaction or script stay',
    'system/components/request-budget',
    'no command exceeds the limits with huge offsets and counts or repeated arguments, alone or repeated',
  ],
  [
    'replication data (counted twice) or replies produced by one batch of forwarded requests',
    '`request-memory-limit`',
    'the remaining writes in the batch are refused with -TRYAGAIN',
    'unit/mesh/routing/long-requests',
    'writes of a forwarded pipeline are refused once the earlier ones have used up the budget',
  ],
  [
    'size of a collection',
    '`collection-size-limit`',
    'refused',
    'unit/redis/commands/collection-limit',
    'every way to grow a collection is refused before its encoding is too long for a frame',
  ],
  [
    'subscriptions per client',
    SUBSCRIPTIONS_MAX,
    'refused',
    'unit/redis/session/pub-sub',
    'the subscriptions of one client are limited',
  ],
  [
    'queued bytes per transaction',
    '`client-query-buffer-limit`',
    'the command is refused, and EXEC fails',
    'unit/redis/session/transaction',
    'a transaction above the size limit is refused, with an error at EXEC',
  ],
  [
    'keys tracked for client-side caching',
    '`tracking-table-max-keys`',
    'the oldest is invalidated',
    'simulation/scenes/clients/tracking',
    'a full table invalidates its oldest key',
  ],
  [
    'tracked prefixes per client',
    PREFIXES_MAX,
    'refused',
    'simulation/scenes/clients/tracking',
    'the number and the length of prefixes are limited',
  ],
  [
    'bytes of unread invalidations',
    UNREAD_BYTES_MAX,
    'the connection is closed',
    'system/client/near-cache',
    'a client that never reads its invalidations is disconnected, and the writer is unaffected',
  ],
  [
    'bytes of a JSON document',
    JSON_BYTES_MAX,
    'refused',
    'unit/redis/commands/json',
    'a document that is too deep or too large is refused, and changes nothing',
  ],
  [
    'bytes waiting to be written to disk',
    BACKLOG_BYTES_MAX,
    'refused with -MISCONF',
    'system/simulation/disk/disk',
    'writes are refused while too many changes wait for the disk',
  ],
  [
    'slow log entries',
    new SlowLog().entriesMax,
    'the oldest is dropped',
    'unit/redis/stats/slow-log',
    'a smaller limit applies with the next entry',
  ],
  [
    'data points in the metrics history',
    POINTS_MAX,
    'the oldest is dropped',
    'unit/redis/stats/history',
    'the history keeps one hour',
  ],
  [
    'hot keys tracked by `hypercache top`',
    HOT_KEYS_MAX,
    'the less frequently used half is dropped',
    'unit/redis/stats/hot-keys',
    'above the limit the colder half of the keys is dropped',
  ],
  [
    'key prefixes tracked by `hypercache top`',
    SIZED_PREFIXES_MAX,
    'the rest are aggregated',
    'system/management/top',
    'prefixes beyond the limit are aggregated',
  ],
  [
    'latency event types',
    64,
    'not recorded',
    'unit/redis/stats/latency-monitor',
    'the number of events is limited',
  ],
  [
    'error types with their own counter',
    128,
    'the rest are aggregated',
    'unit/redis/stats/statistics',
    'the number of error types with separate counters is limited',
  ],
  [
    'bytes in the large-buffer pool',
    pooledBytesMax,
    'extra buffers are garbage-collected',
    'unit/resp/large-buffers',
    'the pool has a byte limit and does not retain small buffers',
  ],
  [
    'buffers in the large-buffer pool',
    pooledCountMax,
    'extra buffers are garbage-collected',
    'unit/resp/large-buffers',
    'the pool has a limit on the number of buffers',
  ],
  [
    'pending incoming requests per peer',
    8192,
    'refused without being executed',
    'unit/transport/link',
    'requests over the pending reply limit fail, as do replies that the peer does not read',
  ],
  [
    'peers tracked to keep forwarded requests in order',
    new FrameOrder(() => true).limits.peersMax,
    'the first disconnected peer is dropped',
    'unit/mesh/routing/frame-order',
    'over the limit of tracked peers, the first disconnected one is evicted',
  ],
  [
    'peer connections with an incomplete handshake',
    defaultPoolLimits().handshakes.countMax,
    'the longest-idle connection is closed',
    'unit/transport/tcp',
    'silent connections never keep a node out, however many there are',
  ],
  [
    'records of departed members',
    LAN_CONFIG.departedMax,
    'the oldest is dropped',
    'unit/gossip/swim-limits',
    'the evicted member history is bounded and counts dropped entries',
  ],
  [
    'probes in flight',
    LAN_CONFIG.probesMax,
    'the probe is skipped',
    'unit/gossip/swim-limits',
    'probes in flight are limited',
  ],
  [
    'indirect probes relayed for peers',
    LAN_CONFIG.relaysMax,
    'refused',
    'unit/gossip/swim-limits',
    'indirect pings are limited, and completed ones free capacity',
  ],
  ['seeds', SEEDS_MAX, 'ignored', 'unit/gossip/swim-limits', 'seeds are limited'],
  ['addresses of missing nodes to contact', BEACON_TARGETS_MAX, 'not contacted', ...DISCOVERY_LIMITS_TEST],
  ['known nodes of other meshes', FOREIGN_NODES_MAX, 'not listed', ...DISCOVERY_LIMITS_TEST],
  [
    'updates of users or functions that are held for a peer with another history',
    HELD_UPDATES_MAX,
    'the link is closed and reopened',
    'system/simulation/raft/gone-members',
    'the side that serves can change its users any number of times during a conflict',
  ],
  [
    'forced elections that are recorded to detect two histories',
    ELECTIONS_MAX,
    'the oldest is dropped',
    'unit/raft/histories',
    'only the latest forced elections are recorded, and a dropped one causes no conflict',
  ],
  [
    'former members whose configuration is remembered, per directive',
    FORMER_RECORDS_MAX,
    'the oldest is dropped',
    'system/simulation/configuration/config-precedence',
    'the records of nodes that are no longer members are limited',
  ],
]

function rowOf(name: string, limit: number | string, whenExceeded: string): string {
  return `| ${name} | ${limit.toLocaleString('en-US')} | ${whenExceeded} |`
}

function table(): string {
  const { nodes } = new DataMesh({ seed: 1, size: 1, replicationFactor: 3, areDatagramsBlocked: false })
  const bounds = limitsOf(nodes[0]!.mesh)
  assert.deepEqual(bounds.map(({ name }) => name).sort(), Object.keys(MESH_LIMIT_TESTS).sort())
  assert.deepEqual(Object.keys(LIMIT_DESCRIPTIONS).sort(), Object.keys(MESH_LIMIT_TESTS).sort())
  const rows = [
    ...bounds.map(({ whenExceeded, max, name }) =>
      rowOf(`\`${name}\`: ${LIMIT_DESCRIPTIONS[name]}`, max, whenExceeded),
    ),
    ...OTHERS.map(([name, max, whenExceeded]) => rowOf(name, max, whenExceeded)),
  ]
  return `| Resource | Limit | When exceeded |\n|---|---|---|\n${rows.join('\n')}`
}

function pageOf(page: string): string {
  const [before, after] = [page.indexOf(MARKS[0]) + MARKS[0].length, page.indexOf(MARKS[1])]
  return `${page.slice(0, before)}\n${table()}\n${page.slice(after)}`
}

test('docs/reference/limits.md matches the code (UPDATE_DOCS=1 writes it)', () => {
  const page = readFileSync(PAGE, 'utf8')
  if (process.env.UPDATE_DOCS) writeFileSync(PAGE, pageOf(page))
  assert.equal(readFileSync(PAGE, 'utf8'), pageOf(page))
})

test('the test named for each limit exists', () => {
  const reached = [
    ...Object.values(MESH_LIMIT_TESTS),
    ...OTHERS.map(([, , , file, title]) => [file, title] as const),
  ]
  for (const [file, title] of reached) {
    const source = readFileSync(new URL(`test/${file}.test.ts`, ROOT), 'utf8')
    assert.ok(source.includes(title), `${file}: ${title}`)
  }
})

test('an idle node is within all limits and has rejected nothing', () => {
  const { nodes } = new DataMesh({ seed: 1, size: 1, replicationFactor: 3, areDatagramsBlocked: false })
  for (const { max, name, used, exceeded } of limitsOf(nodes[0]!.mesh)) {
    assert.ok(used >= 0 && used <= max && Number.isSafeInteger(max) && exceeded === 0, name)
  }
})
