/**
 * Creates a node's link pool and dispatches link up and down events to its components.
 */

import type { MeshBusy } from '../membership/busy.ts'
import type { ClockReports } from '../replication/clocks/clock-reports.ts'
import type { MeshPubsub } from '../routing/mesh-wide/pubsub.ts'
import { IDLE_PEER_TIMEOUT_MS } from '../scheduling/idle-mode.ts'
import type { Zlib } from '../transport/compression.ts'
import type { MeshDatagrams } from '../transport/datagrams.ts'
import type { MeshCheck } from '../transport/link-ports.ts'
import { Pool } from '../transport/pool.ts'
import type { PoolEvents } from '../transport/pool-ports.ts'
import type { MeshPorts, Wires } from '../transport/wires.ts'
import type { EdgeLinks } from './edge/edge-links.ts'
import type { EdgeDeps, EdgeNode } from './edge/edge-node.ts'
import { edgePolicyOf } from './edge/edge-policy.ts'
import { linkCompression } from './link-compression.ts'

interface LinkDeps extends EdgeDeps {
  readonly busAddress: string
  readonly busy: MeshBusy
  readonly clockReports: ClockReports
  readonly datagrams: MeshDatagrams
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks
  readonly otherMeshes: MeshCheck
  readonly pubsub: MeshPubsub
}

export function makePool(mesh: LinkDeps, ports: MeshPorts, wires: Wires, zlib: Zlib | undefined): Pool {
  const { cluster, id, isEdge, keys, layout } = mesh.settings
  return new Pool({
    ports,
    wires,
    meshes: mesh.otherMeshes,
    edgePolicy: edgePolicyOf(mesh.node.state),
    verbs: mesh.handlers,
    pause: mesh.node.state.pause,
    pausableMs: mesh.clock.pausableMs,
    wake: mesh.wake,
    identity: {
      cluster,
      id,
      generation: mesh.node.state.startedMs,
      address: mesh.busAddress,
      isEdge,
      isTracing: mesh.node.state.spans !== null,
      keys,
      compression: linkCompression(mesh.settings, zlib),
      layout,
    },
    log: mesh.node.state.log,
    isBusy: (peerId) => mesh.busy.isBusy(peerId),
    hasHeartbeat: (peerId) =>
      mesh.clock.monotonicMs() - mesh.members.lastHeartbeatMs(peerId) < IDLE_PEER_TIMEOUT_MS,
    onFault: (error) => {
      throw error
    },
    events: mesh.edge ?? linkEvents(mesh),
  })
}

/** A data node's link handlers. Gossip and replication are never notified of edge node links. */
function linkEvents(mesh: LinkDeps): PoolEvents {
  return {
    onLinkUp: (peerId, link) => {
      mesh.clockReports.onLinkUp(peerId)
      // Scripts first: an edge node serves as soon as it has the member list.
      mesh.scripts.onLinkUp(peerId, link.peer.isEdge)
      mesh.observers.onLinkUp(peerId, link.peer.isEdge === true)
      if (link.peer.isEdge) {
        mesh.edgeLinks.onLinkUp(link)
        return mesh.pubsub.onMembers()
      }
      mesh.datagrams.onLinkUp(link)
      mesh.routing.requests.inDoubt.onLinkUp(peerId)
      mesh.replication.past.onLinkUp(peerId, link.peer.generation)
      mesh.peerStatuses.onLinkUp(peerId, mesh.clock.monotonicMs())
      mesh.onMembers(false)
      mesh.replication.hints.onPeerUp(peerId)
      mesh.eviction.onLinkUp(peerId)
      mesh.routing.scatterGather.databases.onLinkUp(peerId)
      mesh.routing.waits.onLinkUp(peerId, link.peer.generation)
    },
    onLinkReplaced: (_peerId, link) => link.peer.isEdge && mesh.edgeLinks.onLinkReplaced(link),
    onLinkDown: (peerId, isLost) => {
      mesh.clockReports.onLinkDown(peerId)
      mesh.observers.onLinkDown(peerId)
      if (mesh.edgeLinks.has(peerId)) {
        mesh.edgeLinks.onLinkDown(peerId)
        mesh.scripts.onLinkDown(peerId)
        mesh.routing.requests.backlog.forget(peerId)
        mesh.routing.waits.served.forget(peerId)
        return mesh.pubsub.onMembers()
      }
      mesh.datagrams.onLinkDown(peerId)
      mesh.peerStatuses.onLinkDown(peerId, isLost)
      mesh.replication.leases.onLinkDown(peerId)
      mesh.replication.held.end(peerId)
      mesh.batches.onPeerGone(peerId)
      mesh.eviction.onPeerGone(peerId)
      mesh.replication.atomic.incoming.onPeerGone(peerId)
      mesh.replication.hints.onPeerDown(peerId)
      mesh.routing.requests.backlog.forget(peerId)
      mesh.routing.waits.onLinkDown(peerId)
      mesh.scripts.onLinkDown(peerId)
      mesh.membership.onLinkDown(peerId)
      mesh.onMembers(false)
    },
    onUnreachable: (address, peerId, wasRefused) => {
      mesh.membership.onStreamFailed(address)
      if (peerId === '') return
      mesh.peerStatuses.onLinkDown(peerId, wasRefused)
      if (wasRefused) {
        mesh.membership.onLinkDown(peerId)
        mesh.routing.waits.undelivered.onRefused(peerId)
        mesh.routing.requests.inDoubt.onRefused(peerId)
      }
      mesh.onMembers(false)
    },
  }
}
