/**
 * Mesh links [Rule]: creates the pool of links of a node, and tells the parts of the node when a link comes up or ends.
 */
import { HEARD_WHILE_IDLE_MS } from '../scheduling/idle-mode.ts'
import { Pool, type PoolOptions } from '../transport/pool.ts'
import type { PoolEvents } from '../transport/pool-ports.ts'
import type { EdgeLinks } from './edge/edge-links.ts'
import type { EdgeNode, EdgeParts } from './edge/edge-node.ts'
import { linkEvents } from './parts.ts'
import type { MeshPubsub } from './pubsub.ts'

interface LinkParts extends EdgeParts {
  readonly busAddress: string
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks
  readonly pubsub: MeshPubsub
}

type LinkPorts = Pick<PoolOptions, 'patientMs' | 'ports' | 'verbs' | 'wake' | 'wires'>

/** `onMembers`: called when the status of a peer has changed. */
export function makePool(mesh: LinkParts, ports: LinkPorts, onMembers: () => void): Pool {
  const { cluster, id, isEdge, layout, secret } = mesh.settings
  return new Pool({
    ...ports,
    identity: {
      cluster,
      id,
      birth: mesh.node.state.startedMs,
      address: mesh.busAddress,
      isEdge,
      isTracing: mesh.node.state.spans !== null,
      secret,
      layout,
    },
    log: mesh.node.state.log,
    isBusy: (peerId) => mesh.busy.isBusy(peerId),
    isBeating: (peerId) => mesh.clock.monotonicMs() - mesh.members.beatMs(peerId) < HEARD_WHILE_IDLE_MS,
    onFault: (error) => {
      throw error
    },
    events: mesh.edge ?? withEdgeLinks(mesh, linkEvents(mesh, onMembers)),
  })
}

/** Gossip and replication never hear of the links of edge nodes. */
function withEdgeLinks(mesh: LinkParts, ofMembers: PoolEvents): PoolEvents {
  return {
    ...ofMembers,
    onLinkUp: (peerId, link) => {
      if (!link.peer.isEdge) return ofMembers.onLinkUp(peerId, link)
      // Scripts first: the edge node serves as soon as it has the member list.
      mesh.scripts.onLinkUp(peerId, true)
      mesh.edgeLinks.onLinkUp(link)
      mesh.pubsub.onMembers()
    },
    onLinkDown: (peerId, isLost) => {
      if (!mesh.edgeLinks.has(peerId)) return ofMembers.onLinkDown(peerId, isLost)
      mesh.edgeLinks.onLinkDown(peerId)
      mesh.scripts.onLinkDown(peerId)
      mesh.requests.onLinkDown(peerId)
      mesh.routing.waits.served.forget(peerId)
      mesh.pubsub.onMembers()
    },
  }
}
