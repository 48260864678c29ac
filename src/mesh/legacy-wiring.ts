/**
 * Connects the legacy core to the rest of a mesh node.
 */

import type { DiskMajority } from '../disk/disk-majority.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MeshServices } from '../membership/services.ts'
import type { Node } from '../node/node.ts'
import type { Placement } from '../placement/placement.ts'
import type { ClockReports } from '../replication/clocks/clock-reports.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { PRESENCE_MS } from '../replication/ownership/failover-timing.ts'
import { type MemberLiveness, type RoleEvents, SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Tombstones } from '../store/tombstones.ts'
import type { Pool } from '../transport/pool.ts'
import type { CoreEvents, CoreObservers } from './core-events.ts'
import { MeshReplication } from './replication.ts'

interface LegacyObservers
  extends CoreObservers,
    Pick<MeshServices, 'clock' | 'membership' | 'onMembers' | 'peerStatuses'> {
  readonly batches: Batches
  readonly clockReports: ClockReports
  readonly diskMajority: DiskMajority | undefined
  readonly placement: Placement
  readonly tombstones: Tombstones
}

export class LegacyWiring {
  readonly #mesh: LegacyObservers
  readonly #events: CoreEvents

  constructor(mesh: LegacyObservers, events: CoreEvents) {
    this.#mesh = mesh
    this.#events = events
  }

  attach(): void {
    const { effects, space } = this.#mesh.node
    const { atomic, tracer } = this.#mesh.replication
    // With persistence, effects go to the write-ahead log first.
    if (this.#mesh.legacyDisk === undefined) effects.route = tracer ?? this.#mesh.batches
    effects.onMultipleEffects = (before) => atomic.marker.onCommand(before)
    space.expiryClock = this.#mesh.clockReports
  }

  updateRoles(): void {
    // Any other member may be a former owner, whose old copy would bring deleted keys back.
    if (this.#mesh.members.hasOthers) this.#mesh.node.space.tombstones = this.#mesh.tombstones
    this.#mesh.legacyDisk?.refreshRoster()
    this.#mesh.diskMajority!.onMembers()

    const isNewPlacement = this.#mesh.placement !== this.#mesh.roles.table
    const { changes } = this.#mesh.roles.counters
    this.#mesh.roles.update(
      this.#mesh.placement,
      this.#mesh.clock.monotonicMs(),
      this.#mesh.members.preferredId,
    )
    if (this.#mesh.roles.counters.changes !== changes) this.#events.onPrimariesChanged()
    if (isNewPlacement) {
      this.#mesh.batches.onGroups(this.#mesh.roles.groups, this.#mesh.roles.groupOf)
      // Without other owners, effects are only needed for persistence.
      this.#mesh.node.effects.isOn = this.#mesh.roles.hasPeers || this.#mesh.legacyDisk !== undefined
      this.#mesh.replication.onOwners()
    }
    for (const status of this.#mesh.peerStatuses.all()) this.#mesh.replication.onPeerStatus(status)
    this.#mesh.replication.repair.antiEntropy.onMembers()
  }

  makeRoles(selfId: string, liveness: MemberLiveness): SlotRoles {
    return new SlotRoles(selfId, liveness, this.#roleEvents(), () => PRESENCE_MS, true)
  }

  #roleEvents(): RoleEvents {
    return {
      onRecovering: (slots) => {
        this.#mesh.node.state.tracking.onPrimaryInDoubt()
        this.#mesh.replication.leases.revokeAll()
        this.#mesh.replication.recovery.onRecovering(slots)
        this.#mesh.routing.waits.onSlots(slots)
      },
      onLost: (slots) => {
        this.#mesh.node.state.tracking.onPrimaryInDoubt()
        this.#mesh.replication.leases.revokeAll()
        this.#mesh.replication.recovery.onLost(slots)
        this.#mesh.routing.release(slots)
        this.#mesh.routing.waits.onSlots(slots)
      },
    }
  }

  makeReplication(node: Node, context: MeshContext, pool: Pool, members: MeshMembers): MeshReplication {
    return new MeshReplication({
      ...context,
      pool,
      replay: node.replay,
      eviction: node.eviction,
      isAnyUnreachable: () => members.isAnyUnavailable,
      isAnyMissing: () => members.isAnyMissing,
      isMember: (id) => members.isMember(id),
      isWritten: () => this.#mesh.membership.identity.stage === 'written',
      onReady: (peerId) => this.#mesh.peerStatuses.onReady(peerId) && this.#mesh.onMembers(false),
      waitingSlots: () => this.#mesh.routing.awaitedSlots,
      mayBeReplaced: () => !this.#mesh.routing.lease.outlastsReplicaLease(),
      onDatabasesChanged: () => this.#events.onDatabasesChanged(),
      onEpoch: () => members.onAgreed(),
      onRecovered: (slots) => {
        const { placementSwitch } = this.#mesh.replication
        this.#events.beforeServing(slots)
        this.#mesh.replication.orphans.onRecovered()
        if (placementSwitch.isSealed) return placementSwitch.onRecovered()
        this.#mesh.replication.leases.onRecovered()
        this.#mesh.roles.noteEachRecovered(slots)
        this.#mesh.replication.uncommitted.onTick(this.#mesh.clock.pausableMs())
        this.#mesh.routing.release(slots)
        this.#events.updateRouting()
        if (this.#mesh.roles.recoveringSlot === -1) this.#mesh.readiness.onRecovered()
      },
      onAllComplete: () => this.#events.onCaughtUp(),
    })
  }
}
