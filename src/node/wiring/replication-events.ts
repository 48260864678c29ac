/**
 * Tells the components that are built on replication when the role of this node or its databases change.
 */

import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { MeshTime } from '../../mesh/membership/mesh-time.ts'
import type { MeshReplication, ReplicationListeners } from '../../mesh/replication/mesh-replication.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import type { Forwards } from '../../mesh/routing/forwarding/forwards.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshCatalogs } from '../../mesh/services/catalogs/catalogs.ts'
import type { OrderedChanges } from '../../mesh/services/catalogs/ordered-changes.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { ReplicaWaits } from '../../mesh/services/replica-waits.ts'
import type { MeshTracking } from '../../mesh/services/tracking.ts'
import {
  conflictingHistories,
  FIXED_RULE,
  forcedElection,
  HISTORY_DISCARDED,
  UNCONFIRMED_WRITES,
} from '../../runtime/log/failover-messages.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { Pool } from '../../transport/pool.ts'
import type { OtherMeshes } from '../control/other-meshes.ts'
import type { MeshReadiness } from '../readiness/readiness.ts'
import type { Node } from '../standalone/node.ts'

/** The mesh node. It is still under construction when the listeners are created, so they must not read it before they are called. */
export interface ReplicationObservers {
  readonly clock: MeshClock
  readonly forwards: Forwards
  readonly members: MeshMembers
  readonly meshTime: MeshTime
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly node: Node
  readonly replication: MeshReplication
  readonly catalogs: MeshCatalogs
  readonly orderedChanges: OrderedChanges
  readonly tracking: MeshTracking
  readonly eventLog: MeshEventLog
  readonly otherMeshes: OtherMeshes
  readonly readiness: MeshReadiness
  readonly replicaWaits: ReplicaWaits
  readonly routing: MeshRouting
  wake(): void
  forgetOrderedCatalogs(): void
}

export class ReplicationEvents {
  readonly #mesh: ReplicationObservers

  constructor(mesh: ReplicationObservers) {
    this.#mesh = mesh
  }

  #onPrimariesChanged(): void {
    this.#mesh.forwards.order.onPrimariesChanged()
    this.#mesh.replicaWaits.onPrimariesChanged()
    this.#mesh.tracking.onPrimariesChanged()
    this.#mesh.routing.replyCache.onPrimariesChanged()
    this.#mesh.routing.cacheSubscribers.onPrimariesChanged()
  }

  #onDatabasesChanged(): void {
    this.#mesh.routing.replyCache.onDatabasesChanged()
    this.#mesh.routing.cacheSubscribers.onGap()
  }

  #beforeServing(slots: readonly number[]): void {
    this.#mesh.meshTime.start()
    this.#mesh.routing.replyCache.beforeServing()
    this.#mesh.routing.cacheSubscribers.beforeServing(slots)
    this.#mesh.routing.forwardProtocol.fencing.beforeServing(slots)
  }

  #reportPossibleLoss(
    event: 'forced-election' | 'history-discarded' | 'unconfirmed-writes',
    text: string,
    nodes: string[],
  ): void {
    const { decommission, placement } = this.#mesh.members
    // The whole mesh is stopping, and no node is left for which the writes could be missing.
    if (decommission.state !== 'staying' && placement.copies === 0) return
    this.#mesh.members.notePossibleLoss(this.#mesh.clock.wallMs())
    this.#mesh.eventLog.report('warning', event, text, { nodes })
  }

  #onConflictingHistory(nodeId: string): void {
    const { replication, eventLog, members, orderedChanges, readiness } = this.#mesh
    const conflict = replication.historyConflict!
    const name = eventLog.names.of(nodeId)
    const { advice, text } = conflictingHistories(conflict, (id) => [
      id === conflict.historyId ? 'this node' : name,
    ])
    const isUnattended = replication.host.directory.mayDiscardHistory()
    eventLog.report('warning', 'conflicting-history', `${text} ${isUnattended ? FIXED_RULE : advice}`, {
      nodes: [name],
    })
    // The conflict keeps this node out from now on, and its resolution needs the links.
    members.membership.waiveBan()
    orderedChanges.onConflictingHistory()
    readiness.refresh()
  }

  #beforeDiscard(): void {
    const { members, pool } = this.#mesh
    this.#reportPossibleLoss('history-discarded', HISTORY_DISCARDED, [])
    members.markBehind()
    // The peers drop the catalogs that they are holding, and send their own again (catalogs/held-updates.ts).
    pool.closeLinks()
    this.#mesh.forgetOrderedCatalogs()
  }

  #onCaughtUp(): void {
    this.#mesh.members.markCaughtUp()
    this.#mesh.readiness.onCaughtUp()
  }

  /** Whether this node is the only owner of every slot, and nothing else needs the router. */
  #isAlone(): boolean {
    // The router tracks remote blocked clients until they are served, even if their keys are local by now.
    const isQuiet = this.#mesh.replication.isSettled && this.#mesh.routing.blockingRequests.remote.count === 0
    return this.#mesh.members.isAlone && isQuiet && this.#mesh.otherMeshes.refusal === undefined
  }

  /** Enables the router only while other nodes may own slots, so that a single node has no routing overhead. */
  updateRouting(): void {
    const { replication, node, roles, routing } = this.#mesh
    const { isUnlogged } = replication.host
    node.state.router = isUnlogged ? null : routing.router
    node.state.servedSlots = isUnlogged ? null : roles.roles
  }

  listeners(): ReplicationListeners {
    return {
      needsLog: () => !this.#isAlone(),
      beforeServing: (slots) => this.#beforeServing([...slots]),
      onSuspended: (slots) => {
        this.#mesh.node.state.tracking.onPrimaryInDoubt()
        this.#mesh.node.state.watches.touchMissingKeys()
        this.#mesh.routing.blockingRequests.onSlots([...slots])
      },
      onRolesChanged: (hasPrimaryChanged) => {
        if (hasPrimaryChanged) this.#onPrimariesChanged()
        this.updateRouting()
        this.#mesh.eventLog.onMembersChanged()
        this.#mesh.readiness.refresh()
        const { roles, routing } = this.#mesh
        routing.parking.releaseWhere((slot) => roles.isServed(slot))
        if (roles.pendingSlot === -1 && roles.shards.some(({ role }) => role === SERVING))
          this.#mesh.readiness.onServing()
        this.#mesh.wake()
      },
      onDatabasesChanged: () => this.#onDatabasesChanged(),
      onForcedElection: (winnerId) => {
        const name = this.#mesh.eventLog.names.of(winnerId)
        this.#reportPossibleLoss('forced-election', forcedElection(name), [name])
      },
      onCompatibleHistory: (nodeId) => this.#mesh.catalogs.onCompatibleHistory(nodeId),
      onConflictingHistory: (nodeId) => this.#onConflictingHistory(nodeId),
      beforeDiscard: () => this.#beforeDiscard(),
      onUnconfirmedLoss: () => this.#reportPossibleLoss('unconfirmed-writes', UNCONFIRMED_WRITES, []),
      onCaughtUp: () => this.#onCaughtUp(),
    }
  }
}
