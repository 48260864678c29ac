/**
 * Mesh parts [Rule]: the parts of a mesh node, as they see each other (node.ts creates them, and passes itself), and what
 * concerns many of them at once: roles that change, and whether the mesh has any work for this node.
 */

import type { Membership } from '../../gossip/index.ts'
import type { Node } from '../node/node.ts'
import type { RoleEvents, SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Forwards } from '../routing/forwarding.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import type { MeshClock } from '../scheduling/clock.ts'
import { HEARD_WHILE_IDLE_MS } from '../scheduling/idle-mode.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import type { MeshEviction } from './eviction.ts'
import type { MeshMembers } from './members.ts'
import type { MeshTime } from './mesh-time.ts'
import type { MeshReplication } from './replication.ts'
import type { MeshRouting } from './routing.ts'
import type { MeshSettings } from './settings.ts'

/** A constructor may read only the parts that were created before it. */
export interface MeshParts {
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
  /** Requests a flush at the end of this round of the event loop. It may be called without its object. */
  wake(): void
  /** Calls `run` when this round of the event loop has ended. */
  soon(run: () => void): void
  /** The status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
}

/**
 * True if the mesh has no work for this node: all peers are alive and ready, no client waits for another node, and no slot
 * changes its owners. Then one tick a second is enough (idle-mode.ts).
 */
export function isCalm(mesh: MeshParts): boolean {
  const { peerStatuses, replication, members } = mesh
  if (isAwaited(mesh)) return false
  for (const { id, isAlive, isLinkUp } of peerStatuses.all()) {
    const isThere =
      isAlive && isLinkUp && mesh.clock.monotonicMs() - peerStatuses.heardMs(id) < HEARD_WHILE_IDLE_MS
    if (!isThere || !peerStatuses.mayBePrimary(id)) return false
  }
  return members.decommission.state === 'staying' && replication.hasRecovered
}

/** True if a request, a client or a reply waits for other nodes. */
export function isAwaited({ batches, forwards, routing }: MeshParts): boolean {
  return forwards.count + routing.parking.count + routing.waits.remote.count + batches.waitingCount > 0
}

/** Tells the parts that this node has become the primary of slots, or has lost them. */
export function roleEvents(mesh: MeshParts): RoleEvents {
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
