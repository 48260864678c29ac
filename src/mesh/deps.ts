/**
 * The dependencies shared by a mesh node's components (node.ts creates them and passes itself), plus helpers that span
 * several components: role change notifications and idle detection.
 */

import type { Membership } from '../../gossip/index.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MeshSettings } from '../membership/settings.ts'
import type { Node } from '../node/node.ts'
import type { MeshTime } from '../replication/clocks/mesh-time.ts'
import type { RoleEvents, SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { MeshEviction } from '../replication/writes/remote-eviction.ts'
import type { Forwards } from '../routing/forwarding.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import type { MeshClock } from '../scheduling/clock.ts'
import { IDLE_PEER_TIMEOUT_MS } from '../scheduling/idle-mode.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import type { MeshReplication } from './replication.ts'
import type { MeshRouting } from './routing.ts'

/** A constructor may only read components that were created before it. */
export interface MeshDeps {
  readonly node: Node
  readonly settings: MeshSettings
  readonly membership: Membership
  readonly members: MeshMembers
  readonly peerStatuses: PeerStatuses
  readonly roles: SlotRoles
  readonly pool: Pool
  readonly handlers: Verbs
  readonly eviction: MeshEviction
  readonly batches: Batches
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  readonly forwards: Forwards
  readonly isReady: boolean
  readonly clock: MeshClock
  readonly meshTime: MeshTime
  /** Requests a flush at the end of the current event loop iteration. Safe to call unbound. */
  wake(): void
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
  /** The status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
}

/**
 * True if the mesh has no work for this node: all peers are alive and ready, no client is waiting for another node, and
 * no slot is changing owners. One tick per second is then enough (idle-mode.ts).
 */
export function isQuiescent(mesh: MeshDeps): boolean {
  const { peerStatuses, replication, members } = mesh
  if (hasPendingRequests(mesh)) return false
  for (const { id, isAlive, isLinkUp } of peerStatuses.all()) {
    const isResponsive =
      isAlive && isLinkUp && mesh.clock.monotonicMs() - peerStatuses.lastSeenMs(id) < IDLE_PEER_TIMEOUT_MS
    if (!isResponsive || !peerStatuses.mayBePrimary(id)) return false
  }
  return members.decommission.state === 'staying' && replication.hasRecovered
}

/** True if a request, a client or a reply is waiting for other nodes. */
export function hasPendingRequests({ batches, forwards, routing }: MeshDeps): boolean {
  return forwards.count + routing.parking.count + routing.waits.remote.count + batches.waitingCount > 0
}

/** Returns callbacks that notify the components when this node gains or loses the primary role for slots. */
export function roleEvents(mesh: MeshDeps): RoleEvents {
  return {
    onRecovering: (slots) => {
      mesh.node.state.tracking.onGap()
      mesh.replication.leases.revokeAll()
      mesh.replication.recovery.onRecovering(slots)
      mesh.routing.waits.onSlots(slots)
    },
    onLost: (slots) => {
      mesh.node.state.tracking.onGap()
      mesh.replication.leases.revokeAll()
      mesh.replication.recovery.onLost(slots)
      mesh.routing.release(slots)
      mesh.routing.waits.onSlots(slots)
    },
  }
}
