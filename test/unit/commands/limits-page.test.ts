/*
 * Checks that docs/reference/limits.md matches the code and names a test that hits each limit.
 *
 * Mesh limits are read from a real node. Limits common to all nodes and gossip limits are listed here with their
 * constants. `UPDATE_DOCS=1` regenerates the page.
 */

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import test from 'node:test'
import { BEACON_TARGETS_MAX } from '../../../gossip/beacons.ts'
import { LAN_CONFIG } from '../../../gossip/swim/config.ts'
import { SEEDS_MAX } from '../../../gossip/swim/push-pull.ts'
import { pooledBytesMax, pooledCountMax } from '../../../resp/index.ts'
import { defaultConnectionLimits } from '../../../resp/limits.ts'
import { FORMER_RECORDS_MAX } from '../../../src/catalogs/directives.ts'
import { PREFIXES_MAX } from '../../../src/commands/connection/client-tracking.ts'
import { BACKLOG_BYTES_MAX } from '../../../src/disk/disk.ts'
import { FORGOTTEN_MAX } from '../../../src/mesh/control/forgotten-nodes.ts'
import { FOREIGN_NODES_MAX } from '../../../src/mesh/control/other-meshes.ts'
import { PREFIXES_MAX as SIZED_PREFIXES_MAX } from '../../../src/mesh/management/key-sizes.ts'
import { limitsOf } from '../../../src/mesh/status/limits.ts'
import { FrameOrder } from '../../../src/routing/forwarding/frame-order.ts'
import { SUBSCRIPTIONS_MAX } from '../../../src/session/channels.ts'
import { UNREAD_BYTES_MAX } from '../../../src/session/tracking.ts'
import { POINTS_MAX } from '../../../src/stats/history.ts'
import { HOT_KEYS_MAX } from '../../../src/stats/hot-keys.ts'
import { SlowLog } from '../../../src/stats/slow-log.ts'
import { JSON_BYTES_MAX } from '../../../src/store/json/json-text.ts'
import { defaultPoolLimits } from '../../../src/transport/pool-ports.ts'
import { DataMesh } from '../../simulation/data-mesh.ts'

const PAGE = new URL('../../../docs/reference/limits.md', import.meta.url)
const MARKS = ['<!-- limits -->', '<!-- end of limits -->'] as const
const ROOT = new URL('../../../', import.meta.url)

type Reached = readonly [file: string, title: string]

/** Maps each MESH LIMITS entry to the test that hits it. */
const REACHED: Readonly<Record<string, Reached>> = {
  'evaluated-scripts': ['scripting/limits', 'scripts of EVAL are evicted, and loaded scripts stay'],
  'loaded-scripts-bytes': ['scripting/limits', 'loading is refused above script-cache-limit'],
  'function-libraries-bytes': ['scripting/limits', 'loading is refused above script-cache-limit'],
  'long-script-held-bytes': ['scripting/limits', 'a pause reports when it is full'],
  'refused-scripts': ['scripting/limits', 'the list of refused scripts drops the oldest'],
  snapshots: ['node/snapshots', 'a fifth snapshot is refused, and snapshots that nobody reads are dropped'],
  'snapshot-bytes': [
    'node/snapshots',
    'a snapshot fails and frees its memory when the old values exceed the limit, and writes go on',
  ],
  'parked-requests': [
    'routing/parking',
    'a request above the limit is refused and counted, and a free place is used again',
  ],
  'parked-bytes': [
    'routing/parking',
    'the bytes of all parked requests are limited, but a single long one is always accepted',
  ],
  forwards: [
    'routing/forwards',
    'forwarded requests are counted until their replies arrive, and above the limit there is no room',
  ],
  'forward-bytes': [
    'routing/forwards',
    'the bytes of forwarded requests are counted as well, also while they wait for a retry',
  ],
  'forward-long-bytes': [
    'routing/deferred-replies',
    'a client that sends much to another node waits for it, and without room other clients wait too',
  ],
  'deferred-replies-bytes': [
    'routing/deferred-replies',
    'when too many replies wait, reads run again once their replies are fetched',
  ],
  'fetched-replies-bytes': [
    'routing/deferred-replies',
    'long replies wait for room at the node of their clients, and short ones do not',
  ],
  'waits-elsewhere': [
    'routing/blocking-requests',
    "blocking requests above the limits are refused, at the client's node and at the primary",
  ],
  'waits-served-per-peer': [
    'routing/blocking-requests',
    "blocking requests above the limits are refused, at the client's node and at the primary",
  ],
  'undelivered-pop-bytes': ['simulation/one-redis', 'elements are put back only up to a limit of bytes'],
  'uncommitted-keys': [
    'simulation/atomic-writes',
    'beyond the limit of uncommitted keys half of a transfer can last, and both checks of the bank notice',
  ],
  'waiting-batch-bytes': [
    'simulation/atomic-writes',
    'writes are still confirmed when a tail is too long for a frame, or too many batches wait',
  ],
  'link-output-bytes': ['transport/link', 'output for a peer that does not read is limited'],
  'message-bytes-per-peer': [
    'routing/message-queues',
    'the queue for one node is limited, and further messages are dropped',
  ],
  'remote-subscriptions-bytes': [
    'simulation/observers',
    'the counts of other nodes are limited, and keyspace events still reach their subscribers',
  ],
  'link-asks': ['transport/link', 'the number and the bytes of open requests are limited'],
  links: ['transport/pool', 'the numbers of unknown nodes and of links are limited'],
  strangers: ['transport/pool', 'the numbers of unknown nodes and of links are limited'],
  'unconfirmed-bytes-per-peer': [
    'replication/batches',
    'a replica that confirms nothing gets hints instead of more bytes',
  ],
  hints: ['replication/hinted-handoff', 'hints above the limits of all owners together are dropped as well'],
  'hint-bytes': [
    'replication/hinted-handoff',
    'hints above the limits of all owners together are dropped as well',
  ],
  pulls: [
    'replication/replica',
    'above its limits the replica refuses effects, or reports whole batches as lost',
  ],
  'effects-waiting-for-pulls': [
    'replication/replica',
    'above its limits the replica refuses effects, or reports whole batches as lost',
  ],
  'replies-waiting-for-read-index': [
    'routing/read-index',
    'replies above the limit are refused at once, and their commands run again when there is room',
  ],
  'keys-in-doubt': [
    'replication/unconfirmed-writes',
    'above the limit of keys the outcome is unknown at once',
  ],
  'scrub-unresolved': ['simulation/scrub', 'the keys that are remembered, listed and saved are limited'],
  'repair-queue': [
    'replication/slot-recovery',
    'the queue of pushes is limited, and a push that does not fit is made when it is offered again',
  ],
  tombstones: [
    'store/tombstones',
    'above the limit of count or bytes the oldest tombstones are purged and counted',
  ],
  'tombstone-bytes': [
    'store/tombstones',
    'above the limit of count or bytes the oldest tombstones are purged and counted',
  ],
  'open-spans': ['tracing/faults', 'above the limit of open spans, requests are served without spans'],
  'gossip-members': [
    'gossip/swim-limits',
    'a full list of members refuses and counts new ones; an eviction makes room',
  ],
  'edge-nodes': [
    'simulation/edge-nodes',
    'edge nodes beyond the limit are refused, and data nodes still join',
  ],
  'edge-input-bytes': ['simulation/edge-keys', 'the incomplete frames of all edge nodes have a common limit'],
  'gossip-rumours': ['gossip/swim-limits', 'the queue of broadcasts is limited and counts what it drops'],
}

const CONNECTION = defaultConnectionLimits()
const CALLED_AND_REMEMBERED: Reached = [
  'simulation/restarts',
  'the addresses that a node calls, and the nodes of other meshes that it remembers, are limited',
]

/** Limits that apply to every node, in addition to those in MESH LIMITS. */
const OTHERS: readonly (readonly [name: string, most: number | string, beyond: string, ...Reached])[] = [
  [
    'clients',
    '`maxclients`',
    'told so and closed',
    'resp/server',
    'a client above the limit gets an error, and one after a disconnect is accepted',
  ],
  [
    'output of a client',
    '`client-output-buffer-limit`',
    'closed',
    'resp/server',
    'clients that never read cost no more than the output limit',
  ],
  [
    'output of a client that may still grow while it is served',
    CONNECTION.outputPauseBytes,
    'its requests wait',
    'resp/connection',
    'a connection whose output is not read stops, and continues when the output drains',
  ],
  [
    'minutes in which a client takes nothing of its output',
    CONNECTION.stuckOutputMs / 60_000,
    'closed',
    'resp/connection',
    'a client that reads nothing of much output for a minute is disconnected, a slow reader is not',
  ],
  [
    'reply to a command that only reads',
    '`proto-max-reply-len`',
    'stopped while it is built, and told so',
    'routing/long-requests',
    'a read command is stopped when its reply grows too long, on any node; a pop is not',
  ],
  [
    'memory that a command, transaction or script allocates',
    '`request-memory-limit`',
    'refused; a mesh rolls back the earlier writes of a transaction or script',
    'commands/request-budget',
    'no command exceeds the limits with huge offsets and counts or repeated arguments, alone or repeated',
  ],
  [
    'effects or replies of the requests in one forwarded frame',
    '`request-memory-limit`',
    'further writes of the frame are refused with -TRYAGAIN',
    'routing/long-requests',
    'writes of a forwarded pipeline are refused once the earlier ones have used up the budget',
  ],
  [
    'size of a collection',
    '`collection-size-limit`',
    'refused',
    'commands/collection-limit',
    'every way to grow a collection is refused before its encoding is too long for a frame',
  ],
  [
    'subscriptions of a client',
    SUBSCRIPTIONS_MAX,
    'refused',
    'session/pub-sub',
    'the subscriptions of one client are limited',
  ],
  [
    'queue of a transaction',
    '`client-query-buffer-limit`',
    'refused, and EXEC says so',
    'session/transaction',
    'a transaction above the size limit is refused, with an error at EXEC',
  ],
  [
    'keys that clients track',
    '`tracking-table-max-keys`',
    'the oldest is invalidated',
    'simulation/tracking',
    'a full table invalidates its oldest key',
  ],
  [
    'prefixes that a client tracks',
    PREFIXES_MAX,
    'refused',
    'simulation/tracking',
    'the number and the length of prefixes are limited',
  ],
  [
    'bytes of unread invalidations',
    UNREAD_BYTES_MAX,
    'closed',
    'client/near-cache',
    'a client that never reads its invalidations is disconnected, and the writer goes on',
  ],
  [
    'bytes of a JSON document',
    JSON_BYTES_MAX,
    'refused',
    'commands/json',
    'a document that is too deep or too large is refused, and changes nothing',
  ],
  [
    'bytes of changes that wait for the disk',
    BACKLOG_BYTES_MAX,
    'refused with -MISCONF',
    'simulation/disk',
    'writes are refused while too many changes wait for the disk',
  ],
  [
    'slow log',
    new SlowLog().entriesMax,
    'the oldest goes',
    'session/slow-log',
    'a smaller limit applies with the next entry',
  ],
  ['points of the history', POINTS_MAX, 'the oldest goes', 'session/history', 'the history keeps one hour'],
  [
    'keys that `top` counts calls for',
    HOT_KEYS_MAX,
    'the colder half goes',
    'session/hot-keys',
    'above the limit the colder half of the keys is dropped',
  ],
  [
    'prefixes that `top` counts apart',
    SIZED_PREFIXES_MAX,
    'counted together',
    'management/top',
    'keys with a prefix above the limit are counted together',
  ],
  ['kinds of latency events', 64, 'not kept', 'session/latency-monitor', 'the number of events is limited'],
  [
    'kinds of errors counted apart',
    128,
    'counted together',
    'session/statistics',
    'the number of error types with separate counters is limited',
  ],
  [
    'bytes of buffers kept for long values',
    pooledBytesMax,
    'left to the collector',
    'resp/large-buffers',
    'kept buffers are limited in bytes, and small ones are not kept',
  ],
  [
    'buffers kept for long values',
    pooledCountMax,
    'left to the collector',
    'resp/large-buffers',
    'kept buffers are limited in number',
  ],
  [
    'keys that a read repair compares',
    4096,
    'left to the next read',
    'replication/read-repair',
    'keys above the limit are repaired at the next read',
  ],
  [
    'hints for one owner',
    1_000_000,
    'dropped: its slots are compared when it is back',
    'replication/hinted-handoff',
    'hints above the limits of one owner are dropped and counted, and a repair replaces them',
  ],
  [
    'exceptions told to one sender',
    1024,
    'told more coarsely, never left out',
    'replication/replica',
    'exceptions above the limit are reported for larger ranges, never omitted',
  ],
  [
    'asks of a peer that are owed an answer',
    8192,
    'refused as not done',
    'transport/link',
    'requests above the limit of open replies fail, and so do replies that the peer does not read',
  ],
  [
    'peers whose frames are taken in order',
    new FrameOrder(() => true).limits.peersMax,
    'the first that has no link is forgotten',
    'routing/frame-order',
    'above the limit of remembered peers the first one without a link is forgotten',
  ],
  [
    'links that have not said who they are',
    defaultPoolLimits().handshakes.countMax,
    'the one that has been silent longest makes room',
    'transport/tcp',
    'silent connections never keep a node out, however many there are',
  ],
  [
    'members that have left, remembered',
    LAN_CONFIG.departedMax,
    'the oldest is forgotten',
    'gossip/swim-limits',
    'the memory of evicted members is limited and counts what it forgets',
  ],
  [
    'probes in flight',
    LAN_CONFIG.probesMax,
    'not begun',
    'gossip/swim-limits',
    'probes in flight are limited',
  ],
  [
    'pings on behalf of others',
    LAN_CONFIG.relaysMax,
    'refused',
    'gossip/swim-limits',
    'pings on behalf of others are limited, and finished ones make room',
  ],
  ['seeds', SEEDS_MAX, 'ignored', 'gossip/swim-limits', 'seeds are limited'],
  ['addresses of missing nodes that are called', BEACON_TARGETS_MAX, 'not called', ...CALLED_AND_REMEMBERED],
  ['nodes of other meshes, remembered', FOREIGN_NODES_MAX, 'not listed', ...CALLED_AND_REMEMBERED],
  [
    'forgotten nodes whose return is reported',
    FORGOTTEN_MAX,
    'the oldest is dropped',
    'simulation/bootstrap',
    'only the latest forgotten nodes are watched',
  ],
  [
    'former members whose configuration is remembered, per directive',
    FORMER_RECORDS_MAX,
    'the oldest is dropped',
    'simulation/config-precedence',
    'the records of nodes that are no longer members are limited',
  ],
]

function stat(most: number | string): string {
  return typeof most === 'string' ? most : most.toLocaleString('en-US')
}

function rowOf(name: string, most: number | string, beyond: string, [file, title]: Reached): string {
  return `| ${name} | ${stat(most)} | ${beyond} | [${file}](../../test/${file}.test.ts): ${title} |`
}

function table(): string {
  const { nodes } = new DataMesh({ seed: 1, size: 1, replicationFactor: 3, areDatagramsBlocked: false })
  const bounds = limitsOf(nodes[0]!.mesh)
  assert.deepEqual(bounds.map(({ name }) => name).sort(), Object.keys(REACHED).sort())
  const rows = [
    ...bounds.map(({ beyond, most, name }) => rowOf(`\`${name}\``, most, beyond, REACHED[name]!)),
    ...OTHERS.map(([name, most, beyond, ...reached]) => rowOf(name, most, beyond, reached)),
  ]
  return `| what | at most | what becomes of more | reached by |\n|---|---|---|---|\n${rows.join('\n')}`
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
  const reached = [...Object.values(REACHED), ...OTHERS.map(([, , , file, title]) => [file, title] as const)]
  for (const [file, title] of reached) {
    const source = readFileSync(new URL(`test/${file}.test.ts`, ROOT), 'utf8')
    assert.ok(source.includes(title), `${file}: ${title}`)
  }
})

test('an idle node is within all limits and has rejected nothing', () => {
  const { nodes } = new DataMesh({ seed: 1, size: 1, replicationFactor: 3, areDatagramsBlocked: false })
  for (const { most, name, now, shed } of limitsOf(nodes[0]!.mesh)) {
    assert.ok(now >= 0 && now <= most && Number.isSafeInteger(most) && shed === 0, name)
  }
})
