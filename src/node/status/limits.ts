/**
 * Lists everything in a mesh node that can grow at run time, with its current size, its limit, how often the limit was
 * hit, and what happens then. This is the source of MESH LIMITS, the INFO limits and docs/reference/limits.md.
 *
 * Every entry has a limit. Growable state that is missing here is a bug.
 */
import type { Catalog } from '../../redis/scripting/catalog.ts'
import { REFUSED_COUNT_MAX } from '../../redis/scripting/refused-scripts.ts'
import { EVICTABLE_COUNT_MAX } from '../../redis/scripting/script-cache.ts'
import type { ResourceLimit } from '../../redis/session/mesh-interface.ts'
import { OPEN_SPANS_MAX } from '../../runtime/tracing/spans.ts'
import type { MeshNode } from '../wiring/mesh-node.ts'

/** Current size, limit, and number of refusals, under the names that INFO reports. */
type Reading = readonly [used: number, max: number, exceeded: number]

interface LimitDefinition {
  readonly name: string
  /** What happens beyond the limit. */
  readonly whenExceeded: string
  read(mesh: MeshNode): Reading
}

function maxOverLinks(
  mesh: MeshNode,
  measure: (link: { queuedBytes: number; waitingCount: number }) => number,
): number {
  return mesh.pool.describe().reduce((max, link) => Math.max(max, measure(link)), 0)
}

function readCatalog({
  bytes,
  bytesMax,
  refusedCount,
}: Pick<Catalog, 'bytes' | 'bytesMax' | 'refusedCount'>): Reading {
  return [bytes, bytesMax, refusedCount]
}

const LIMITS: readonly LimitDefinition[] = [
  {
    name: 'parked-requests',
    whenExceeded: 'new requests are refused with -TRYAGAIN before anything is run',
    read: ({ routing: { parking } }) => [parking.count, parking.limits.countMax, parking.counters.refused],
  },
  {
    name: 'parked-bytes',
    whenExceeded: 'new requests are refused with -TRYAGAIN before anything is run',
    read: ({ routing: { parking } }) => [parking.bytes, parking.limits.bytesMax, parking.counters.refused],
  },
  {
    name: 'forwards',
    whenExceeded:
      'new requests wait for a few seconds, and are then refused with -TRYAGAIN before anything is run',
    read: ({ forwards }) => [forwards.count, forwards.limits.countMax, forwards.counters.delayed],
  },
  {
    name: 'forward-bytes',
    whenExceeded:
      'new requests wait for a few seconds, and are then refused with -TRYAGAIN before anything is run',
    read: ({ forwards }) => [forwards.bytes, forwards.limits.bytesMax, forwards.counters.delayed],
  },
  {
    name: 'forward-large-bytes',
    whenExceeded: 'large requests wait; a client with many of them in flight is throttled before the limit',
    read: ({ forwards }) => [forwards.flow.bytes, forwards.flow.limits.totalBytes, forwards.counters.delayed],
  },
  {
    name: 'deferred-replies-bytes',
    whenExceeded: 'further reads are postponed until the forwarding node requests their replies',
    read: ({ routing }) => {
      const { counters, heldBytes, limits } = routing.forwardProtocol.backlog
      return [heldBytes, limits.heldBytes, counters.takenBack]
    },
  },
  {
    name: 'fetched-replies-bytes',
    whenExceeded:
      'further large replies stay on their primaries; a client that then reads nothing for 10 s is disconnected',
    read: ({ forwards: { fetcher } }) => [
      fetcher.budget.bytes,
      fetcher.limits.heldBytes,
      fetcher.counters.delayed,
    ],
  },
  {
    name: 'reply-cache-bytes',
    whenExceeded: 'cached replies that were not used recently are evicted',
    read: ({ routing }) => {
      const { bytes, counters, limits } = routing.replyCache.table
      return [bytes, limits.bytesMax, counters.evictions]
    },
  },
  {
    name: 'cache-subscriptions',
    whenExceeded: 'the caching node that has been inactive longest must empty its reply cache',
    read: ({ routing }) => {
      const { count, counters, limits } = routing.cacheSubscribers
      return [count, limits.countMax, counters.evicted]
    },
  },
  {
    name: 'cache-tracking-bytes',
    whenExceeded: 'the oldest keys are invalidated in the reply caches of other nodes',
    read: ({ routing }) => {
      const { bytes, counters, limits } = routing.cacheSubscribers.keys
      return [bytes, limits.bytesMax, counters.evicted]
    },
  },
  {
    name: 'cache-invalidations-bytes',
    whenExceeded: 'a caching node with more than its share, or more than 1 MB, must empty its reply cache',
    read: ({ routing }) => {
      const { counters, limits, queuedBytes } = routing.cacheSubscribers
      return [queuedBytes, limits.queuesBytes, counters.overflows]
    },
  },
  {
    name: 'snapshots',
    whenExceeded: 'another export waits for up to 30 s, and then fails',
    read: ({ node: { snapshots } }) => [
      snapshots.count,
      snapshots.limits.countMax,
      snapshots.counters.refused,
    ],
  },
  {
    name: 'snapshot-bytes',
    whenExceeded: 'an export that falls too far behind the writers fails; writers never wait',
    read: ({ node: { snapshots } }) => [
      snapshots.heldBytes,
      snapshots.limits.bytesMax,
      snapshots.counters.overflowed,
    ],
  },
  {
    name: 'evaluated-scripts',
    whenExceeded: 'scripts that were not used recently are evicted',
    read: ({ node }) => {
      const { cache } = node.state.scripting
      return [cache.evictableCount, EVICTABLE_COUNT_MAX, cache.evictedCount]
    },
  },
  {
    name: 'loaded-scripts-bytes',
    whenExceeded: 'SCRIPT LOAD is refused with -OOM',
    read: ({ node }) => readCatalog(node.state.scripting.cache.catalog),
  },
  {
    name: 'function-libraries-bytes',
    whenExceeded: 'FUNCTION LOAD is refused with -OOM',
    read: ({ node }) => readCatalog(node.state.scripting.libraries.catalog),
  },
  {
    name: 'long-script-held-bytes',
    whenExceeded: 'the node stops reading from its peers until the script has finished',
    read: ({ node }) => {
      const { pause } = node.state
      return [pause.bytes, pause.bytesMax, pause.overflowCount]
    },
  },
  {
    name: 'refused-scripts',
    whenExceeded: 'the oldest blocklisted script is allowed to run again',
    read: ({ node }) => {
      const { refused } = node.state.scripting
      return [refused.list().length, REFUSED_COUNT_MAX, refused.droppedCount]
    },
  },
  {
    name: 'blocked-requests-outgoing',
    whenExceeded: 'further blocking commands fail instead of blocking',
    read: ({ routing: { blockingRequests } }) => {
      const { remote } = blockingRequests
      return [remote.count, remote.limits.countMax, remote.counters.refused]
    },
  },
  {
    name: 'blocked-requests-incoming-per-peer',
    whenExceeded: 'further blocking commands fail instead of blocking',
    read: ({ routing: { blockingRequests } }) => {
      const { served } = blockingRequests
      return [served.countOfBusiest, served.limits.perPeerMax, served.counters.refused]
    },
  },
  {
    name: 'blocked-requests-bytes',
    whenExceeded:
      'further blocking commands fail with -TRYAGAIN; those with many keys already do at a third of the limit',
    read: ({ node: { state } }) => {
      const { bytes, counters, limits } = state.waiters
      return [bytes, limits.bytesMax, counters.refused]
    },
  },
  {
    name: 'blocked-replies-bytes',
    whenExceeded: 'further clients of other nodes are served once earlier replies have been delivered',
    read: ({ routing: { blockingRequests } }) => {
      const { bytes, counters, limits } = blockingRequests.served.replies
      return [bytes, limits.bytesMax, counters.postponed]
    },
  },
  {
    name: 'undelivered-pop-bytes',
    whenExceeded: 'further popped elements are not kept, so they are lost if their reply is lost',
    read: ({ routing: { blockingRequests } }) => {
      const { undelivered } = blockingRequests
      return [undelivered.byteCount, undelivered.limits.bytesMax, undelivered.counters.refused]
    },
  },
  {
    name: 'link-output-bytes',
    whenExceeded: 'log entries and Pub/Sub messages are sent later, and requests fail with -TRYAGAIN',
    read: (mesh) => {
      const { counters, limits } = mesh.pool.context
      return [
        maxOverLinks(mesh, ({ queuedBytes }) => queuedBytes),
        limits.outputBytesMax,
        counters.framesShed,
      ]
    },
  },
  {
    name: 'message-backlog-bytes',
    whenExceeded:
      'a node that is this far behind disconnects its subscribers; fast publishers are throttled before the limit',
    read: ({ pubsub }) => {
      const { bytes, limits, overflowCount } = pubsub.broadcaster.streams.backlog
      return [bytes, limits.bytesMax, overflowCount]
    },
  },
  {
    name: 'held-message-bytes',
    whenExceeded:
      'messages no longer wait for those of a previous primary, and the subscribers are disconnected',
    read: ({ pubsub }) => {
      const { bytes, limits, overflowCount } = pubsub.broadcaster.inbox.order
      return [bytes, limits.bytesMax, overflowCount]
    },
  },
  {
    name: 'remote-subscriptions-bytes',
    whenExceeded:
      'PUBLISH and PUBSUB omit further remote subscriptions from their counts, but messages are still delivered',
    read: ({ observers: { counts } }) => [counts.bytes, counts.limits.bytesMax, counts.refusedCount],
  },
  {
    name: 'link-pending-requests',
    whenExceeded: 'further forwarded requests fail with -TRYAGAIN without running, and repair pauses',
    read: (mesh) => {
      const { counters, limits } = mesh.pool.context
      return [
        maxOverLinks(mesh, ({ waitingCount }) => waitingCount),
        limits.pendingCountMax,
        counters.requestsShed,
      ]
    },
  },
  {
    name: 'links',
    whenExceeded: 'new connections are refused',
    read: ({ pool }) => [pool.linksCount, pool.limits.linksCountMax, pool.counters.rejected],
  },
  {
    name: 'relayed-links',
    whenExceeded: 'the two nodes look for another relay',
    read: ({ pool: { relays } }) => [
      relays.splicesCount,
      relays.limits.splicesCountMax,
      relays.counters.refused,
    ],
  },
  {
    name: 'non-member-links',
    whenExceeded: 'new connections are refused',
    read: ({ pool }) => [
      pool.nonMembersCount,
      pool.limits.nonMembersCountMax,
      pool.context.counters.refusals.capacity,
    ],
  },
  {
    name: 'edge-nodes',
    whenExceeded: 'new connections are refused',
    read: ({ edgeLinks, pool }) => [edgeLinks.count, pool.limits.edgesCountMax, pool.counters.edgesRefused],
  },
  {
    name: 'sync-tokens',
    whenExceeded:
      'the oldest token is forgotten, and its REST client misses the reply cache for one round trip',
    read: ({ node }) => {
      const { evictedCount, limits, seenCount } = node.state.syncTokens
      return [seenCount, limits.seenCount, evictedCount]
    },
  },
  {
    name: 'edge-input-bytes',
    whenExceeded: 'the connection with the largest incomplete message is closed',
    read: ({ pool: { context } }) => [
      context.edgeInput.bytes,
      context.edgePolicy.inputBytesMax(),
      context.edgeInput.closedCount,
    ],
  },
  {
    name: 'log-bytes',
    whenExceeded: 'the oldest committed entries are replaced by hints; if there are none, writes wait',
    read: ({ replication: { host } }) => [
      host.shards.logBytes,
      host.limits.logBytes,
      host.counters.hintsQueued,
    ],
  },
  {
    name: 'hint-bytes',
    whenExceeded: 'all hints are dropped; a Merkle descent repairs the node when it returns',
    read: ({ replication: { host } }) => [
      host.shards.hintBytes,
      host.limits.hintBytes,
      host.counters.hintsDropped,
    ],
  },
  {
    name: 'scrub-unresolved',
    whenExceeded: 'further keys are only counted, and are found again by the next corruption scan',
    read: ({ replication: { scrubber } }) => [
      scrubber.unresolvedCount,
      scrubber.limits.unresolvedMax,
      scrubber.counters.unresolvedDropped,
    ],
  },
  {
    name: 'tombstones',
    whenExceeded: 'the oldest are dropped and counted',
    read: ({ tombstones }) => [tombstones.count, tombstones.limits.countMax, tombstones.counters.dropped],
  },
  {
    name: 'tombstone-bytes',
    whenExceeded: 'the oldest are dropped and counted',
    read: ({ tombstones }) => [
      tombstones.usedBytes(),
      tombstones.limits.bytesMax,
      tombstones.counters.dropped,
    ],
  },
  {
    name: 'open-spans',
    whenExceeded: 'requests are served without a span',
    read: ({ node: { state } }) => [
      state.spans?.openCount ?? 0,
      OPEN_SPANS_MAX,
      state.spans?.droppedCount ?? 0,
    ],
  },
  {
    name: 'gossip-members',
    whenExceeded: 'unknown nodes are refused',
    read: ({ membership }) => {
      const { config, counters, size } = membership.generation.swim
      return [size, config.membersMax, counters.membersRefused]
    },
  },
  {
    name: 'gossip-broadcasts',
    whenExceeded: 'the update that has been sent most often is dropped',
    read: ({ membership }) => {
      const { broadcastsWaiting, config, counters } = membership.generation.swim
      return [broadcastsWaiting, config.broadcastsMax, counters.broadcastsDropped]
    },
  },
]

export function limitsOf(mesh: MeshNode): readonly ResourceLimit[] {
  return LIMITS.map(({ whenExceeded, name, read }) => {
    const [used, max, exceeded] = read(mesh)
    return { name, used, max, exceeded, whenExceeded }
  })
}
