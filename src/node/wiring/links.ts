/**
 * Dispatches link up and down events to the components of a node. Data nodes and edge nodes have separate handlers.
 */

import type { Membership } from '../../../gossip/index.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshCatalogs } from '../../mesh/services/catalogs/catalogs.ts'
import type { MeshScripts } from '../../mesh/services/catalogs/scripts.ts'
import type { FailureDetection } from '../../mesh/services/failure-detection.ts'
import type { MeshObservers } from '../../mesh/services/observers.ts'
import type { MeshPubsub } from '../../mesh/services/pubsub.ts'
import { assertionFailed } from '../../runtime/assertion.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { Announcements } from '../../transport/announcements.ts'
import type { MeshDatagrams } from '../../transport/datagrams.ts'
import type { Link } from '../../transport/link.ts'
import type { PoolEvents } from '../../transport/pool-ports.ts'
import type { EdgeLinks } from '../edge/edge-links.ts'
import type { EdgeNode } from '../edge/edge-node.ts'

interface EdgeLinkDeps {
  readonly clock: MeshClock
  readonly peerStatuses: PeerStatuses
  readonly catalogs: MeshCatalogs
  readonly observers: MeshObservers
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  readonly scripts: MeshScripts
}

interface LinkDeps extends EdgeLinkDeps {
  readonly announcements: Announcements
  readonly membership: Membership
  readonly datagrams: MeshDatagrams
  readonly failureDetection: FailureDetection
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks
  readonly pubsub: MeshPubsub
  /** Reports that the status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
}

export function linkEvents(deps: LinkDeps): PoolEvents {
  const events = deps.edge === undefined ? dataNodeEvents(deps) : edgeNodeEvents(deps.edge, deps)
  const { replyCache } = deps.routing
  // The components keep state for each linked peer, and would leak it or use it after its end.
  const linkedIds = new Set<string>()
  const expectLinked = (peerId: string, isLinked: boolean): void => {
    if (linkedIds.has(peerId) !== isLinked)
      assertionFailed('The link to a peer must come up and go down in turns.', { peerId, isLinked })
  }
  return {
    ...events,
    onLinkUp: (peerId, link) => {
      expectLinked(peerId, false)
      linkedIds.add(peerId)
      replyCache.onLinkUp(peerId)
      if (link.peer.isEdge) {
        deps.pubsub.onEdgeLinkUp(link)
        deps.replication.onEdgeLinkUp(link)
      } else {
        deps.pubsub.onDataLinkUp(link)
        deps.replication.onDataLinkUp(link)
      }
      deps.announcements.onLinkUp(peerId)
      events.onLinkUp(peerId, link)
    },
    onLinkReplaced: (peerId, link) => {
      expectLinked(peerId, true)
      replyCache.onLinkUp(peerId)
      deps.replication.onLinkReplaced(link)
      deps.announcements.onLinkUp(peerId)
      events.onLinkReplaced?.(peerId, link)
    },
    onLinkDown: (peerId, ...details) => {
      expectLinked(peerId, true)
      linkedIds.delete(peerId)
      deps.pubsub.broadcaster.onLinkDown(peerId)
      deps.replication.onLinkDown(peerId)
      deps.announcements.onLinkDown(peerId)
      events.onLinkDown(peerId, ...details)
    },
  }
}

function edgeNodeEvents(edge: EdgeNode, deps: EdgeLinkDeps): PoolEvents {
  const { catalogs, clock, observers, peerStatuses, routing, scripts } = deps
  return {
    onLinkUp: (peerId, link) => {
      // The timeouts for the remaining links depend on the round-trip time.
      link.ping()
      peerStatuses.onLinkUp(peerId, clock.monotonicMs())
      catalogs.onDataLinkUp(peerId)
      scripts.onLinkUp(peerId)
      observers.onDataLinkUp(peerId)
      routing.blockingRequests.onLinkUp(peerId, link.peer.generation)
    },
    onLinkDown: (peerId) => {
      edge.onLinkDown(peerId)
      peerStatuses.onLinkDown(peerId, false)
      catalogs.onLinkDown(peerId)
      observers.onLinkDown(peerId)
      routing.blockingRequests.onLinkDown(peerId)
      edge.reconnect(peerId)
    },
    // Failed dials are retried. Only the time without a link determines whether a node is unreachable.
    onUnreachable: (_address, peerId, wasRefused) => {
      if (wasRefused && peerId !== '') routing.blockingRequests.undelivered.onRefused(peerId)
    },
  }
}

/** A data node's link handlers. Gossip is never notified of edge node links. */
function dataNodeEvents(deps: LinkDeps): PoolEvents {
  return {
    onLinkUp: (peerId, link) => {
      if (link.peer.isEdge) return onEdgeLinkUp(deps, link)
      deps.catalogs.onDataLinkUp(peerId)
      deps.scripts.onLinkUp(peerId)
      deps.observers.onDataLinkUp(peerId)
      deps.datagrams.onLinkUp(link)
      // A peer that returns only through a relay did not stall: its direct path has failed.
      if (!link.isRelayed) deps.failureDetection.onLinkUp(link.peer)
      deps.peerStatuses.onLinkUp(peerId, deps.clock.monotonicMs())
      deps.onMembers(false)
      deps.routing.primaryLease.onReconnected()
      deps.routing.blockingRequests.onLinkUp(peerId, link.peer.generation)
    },
    onLinkReplaced: (_peerId, link) => {
      if (!link.isRelayed) deps.failureDetection.onLinkUp(link.peer)
      if (link.peer.isEdge) return deps.edgeLinks.onLinkReplaced(link)
      if (link.isRenewal) return
      // The peer may have seen the old link close, and dropped the state that it had received on it.
      deps.datagrams.onLinkUp(link)
      deps.routing.primaryLease.onReconnected()
    },
    onLinkDown: (peerId, isLost) => {
      deps.observers.onLinkDown(peerId)
      if (deps.edgeLinks.has(peerId)) return onEdgeLinkDown(deps, peerId)
      deps.datagrams.onLinkDown(peerId)
      deps.peerStatuses.onLinkDown(peerId, isLost)
      deps.replication.grantedLeases.onLinkDown(peerId)
      deps.replication.heldLeases.end(peerId)
      deps.routing.forwardProtocol.backlog.forget(peerId)
      deps.routing.blockingRequests.onLinkDown(peerId)
      deps.catalogs.onLinkDown(peerId)
      deps.membership.onLinkDown(peerId)
      deps.onMembers(false)
      deps.routing.primaryLease.onDisconnected()
    },
    onUnreachable: (address, peerId, wasRefused) => onDialFailed(deps, address, peerId, wasRefused),
  }
}

function onEdgeLinkUp(deps: LinkDeps, link: Link): void {
  // Catalogs first: an edge node serves as soon as it has the member list.
  deps.catalogs.onEdgeLinkUp(link.peer.id)
  deps.scripts.onLinkUp(link.peer.id)
  deps.observers.onEdgeLinkUp(link.peer.id)
  deps.edgeLinks.onLinkUp(link)
}

function onEdgeLinkDown(deps: LinkDeps, peerId: string): void {
  deps.edgeLinks.onLinkDown(peerId)
  deps.catalogs.onLinkDown(peerId)
  deps.routing.forwardProtocol.backlog.forget(peerId)
  deps.routing.blockingRequests.served.forget(peerId)
}

function onDialFailed(deps: LinkDeps, address: string, peerId: string, wasRefused: boolean): void {
  deps.membership.onStreamFailed(address)
  if (peerId === '') return
  deps.peerStatuses.onDialFailed(peerId, wasRefused, deps.clock.pausableMs())
  if (wasRefused) {
    deps.membership.onLinkDown(peerId)
    deps.pubsub.broadcaster.witnesses.onRefused(peerId)
    deps.routing.blockingRequests.undelivered.onRefused(peerId)
  }
  deps.onMembers(false)
}
