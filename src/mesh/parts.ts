/**
 * Mesh parts [Rule]: the parts of a mesh node, as they see each other (node.ts creates and connects them), and what concerns
 * many of them at once: links that come up or end, and whether the mesh has any work for this node.
 */
import type { Membership } from '../../gossip/index.ts'
import type { Node } from '../node/node.ts'
import type { RoleEvents, SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Forwards } from '../routing/forwarding.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import type { Clock } from '../scheduling/clock.ts'
import { HEARD_WHILE_IDLE_MS } from '../scheduling/idle-mode.ts'
import type { PoolEvents } from '../transport/pool-ports.ts'
import type { MeshAtomicWrites } from './atomic-writes.ts'
import type { MeshBusy } from './busy.ts'
import type { MeshMembers } from './members.ts'
import type { MeshReadiness } from './readiness.ts'
import type { MeshReplication } from './replication.ts'
import type { MeshRequests } from './requests.ts'
import type { MeshRouting } from './routing.ts'
import type { MeshScripts } from './scripts.ts'
import type { MeshSettings } from './settings.ts'
import type { MeshWrites } from './writes.ts'

export interface MeshParts {
  readonly node: Node
  readonly settings: MeshSettings
  readonly membership: Membership
  readonly members: MeshMembers
  readonly peerStatuses: PeerStatuses
  readonly roles: SlotRoles
  readonly busy: MeshBusy
  readonly writes: MeshWrites
  readonly atomic: MeshAtomicWrites
  readonly batches: Batches
  readonly replication: MeshReplication
  readonly requests: MeshRequests
  readonly routing: MeshRouting
  readonly scripts: MeshScripts
  readonly forwards: Forwards
  readonly readiness: MeshReadiness
  readonly isReady: boolean
  readonly clock: Clock
}

/**
 * Tells the parts that a link has come up, has ended, or could not be opened. `onMembers`: called when the status of a peer has
 * changed.
 */
export function linkEvents(mesh: MeshParts, onMembers: () => void): PoolEvents {
  return {
    onLinkUp: (peerId, { peer }) => {
      mesh.scripts.onLinkUp(peerId)
      mesh.replication.past.onBirth(peerId, peer.birth)
      mesh.peerStatuses.onLinkUp(peerId, mesh.clock.monotonicMs())
      onMembers()
      mesh.replication.hints.onPeerUp(peerId)
      mesh.writes.eviction.onLinkUp(peerId)
      mesh.routing.onLinkUp(peerId)
    },
    onLinkDown: (peerId, isLost) => {
      mesh.peerStatuses.onLinkDown(peerId, isLost)
      mesh.writes.onPeerGone(peerId)
      mesh.atomic.incoming.onPeerGone(peerId)
      mesh.replication.hints.onPeerDown(peerId)
      mesh.requests.onLinkDown(peerId)
      mesh.routing.onLinkDown(peerId)
      mesh.scripts.onLinkDown(peerId)
      mesh.membership.onLinkDown(peerId)
      onMembers()
    },
    onUnreachable: (address, peerId, wasRefused) => {
      mesh.membership.onStreamFailed(address)
      if (peerId === '') return
      mesh.peerStatuses.onLinkDown(peerId, wasRefused)
      if (wasRefused) mesh.membership.onLinkDown(peerId)
      onMembers()
    },
  }
}

/**
 * True if the mesh has no work for this node: all peers are alive and ready, no client waits for another node, and no slot
 * changes its owners. Then one tick a second is enough (idle-mode.ts). `isTelling`: a message to the operator is pending.
 */
export function isCalm(mesh: MeshParts, isTelling: boolean): boolean {
  const { peerStatuses, replication, members, readiness } = mesh
  if (isAwaited(mesh) || isTelling) return false
  for (const { id, isAlive, isLinkUp } of peerStatuses.all()) {
    const isThere =
      isAlive && isLinkUp && mesh.clock.monotonicMs() - peerStatuses.heardMs(id) < HEARD_WHILE_IDLE_MS
    if (!isThere || !peerStatuses.mayBePrimary(id)) return false
  }
  return members.decommission.state === 'staying' && replication.hasRecovered && readiness.isReady
}

/** True if a request, a client or a reply waits for other nodes. */
export function isAwaited({ batches, forwards, routing }: MeshParts): boolean {
  return forwards.count + routing.parking.count + routing.waits.remote.count + batches.waitingCount > 0
}

/** Tells the parts that this node has become the primary of slots, or has lost them. */
export function roleEvents(mesh: MeshParts): RoleEvents {
  return {
    onRecovering: (slots) => {
      mesh.replication.recovery.onRecovering(slots)
      mesh.routing.waits.onSlots(slots)
    },
    onLost: (slots) => {
      mesh.replication.recovery.onLost(slots)
      mesh.routing.release(slots)
      mesh.routing.waits.onSlots(slots)
    },
  }
}
