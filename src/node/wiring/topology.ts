/**
 * The second step of the wiring: who the members are, and which of them serves each slot. A data node learns that from gossip, and
 * an edge node from the data nodes.
 */

import type { MemberSource } from '../../mesh/membership/member-source.ts'
import { GossipSource } from '../../mesh/membership/member-source.ts'
import type { MembersCallbacks } from '../../mesh/membership/members.ts'
import { MeshMembers } from '../../mesh/membership/members.ts'
import { planOf } from '../../mesh/placement/plan.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { applyOrder } from '../../mesh/replication/store/database-order.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { Announcements } from '../../transport/announcements.ts'
import type { OtherMeshes } from '../control/other-meshes.ts'
import type { PlacementController } from '../control/placement-controller.ts'
import { EdgeNode } from '../edge/edge-node.ts'
import type { Failover } from '../failover/failover.ts'
import type { MeshReadiness } from '../readiness/readiness.ts'
import type { Base } from './base.ts'

/** Constructed in later steps, so only callbacks may read them. */
interface LaterComponents {
  readonly eventLog: MeshEventLog
  readonly failover: Failover
  readonly otherMeshes: OtherMeshes
  readonly placementController: PlacementController
  readonly readiness: MeshReadiness
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  onGone(id: string): void
  forgetMesh(): void
}

export type Topology = ReturnType<typeof createTopology>

export function createTopology(base: Base, mesh: LaterComponents) {
  const { busAddress, datagrams, handlers, meshTime, node, pool, ports, selfId, settings, wake } = base
  const members = new MeshMembers(
    { busAddress, datagrams, handlers, meshTime, node, pool, settings, wake },
    membersCallbacks(base, mesh),
    ports,
  )
  const { membership, peerStatuses } = members
  const edge = settings.isEdge ? createEdgeNode(base, members, mesh) : undefined
  const isStandby = (): boolean => mesh.replication.isStandby
  const memberSource: MemberSource = edge ?? new GossipSource({ config: node.config, members, isStandby })
  const roles = new SlotRoles(selfId, edge ?? peerStatuses)
  const linkTo = edge ? () => undefined : (peerId: string) => pool.upLink(peerId)
  const announcements = new Announcements({ handlers, linkTo, wake })
  const isPeerAlive = (peerId: string): boolean =>
    peerStatuses.mayHold(peerId) && !peerStatuses.isWithdrawn(peerId)
  return { announcements, edge, isPeerAlive, members, membership, memberSource, peerStatuses, roles }
}

function membersCallbacks({ onMembers }: Base, mesh: LaterComponents): MembersCallbacks {
  return {
    shards: () => mesh.replication,
    owesReplies: () => mesh.routing.forwardProtocol.backlog.isBeingFetched,
    areAllSlotsAvailable: () => mesh.readiness.areAllSlotsAvailable,
    hasMeshConflict: () => mesh.otherMeshes.refusal !== undefined,
    verifyMesh: (meshId, address) => mesh.otherMeshes.seedCheck.verify(meshId, address),
    beforePlacement: () => mesh.placementController.onSettings(),
    onPlacement: (previous, next) => mesh.replication.rebalance.onPlaced(planOf(previous, next)),
    onMembers,
    onGone: (id) => mesh.onGone(id),
    onSettingsChanged: (replicationFactor, mode) => {
      mesh.eventLog.onFactor(replicationFactor)
      mesh.eventLog.onMode(mode)
      mesh.failover.onSettings()
    },
    onSettingsMismatch: (name, directives) => mesh.eventLog.onSettingsMismatch(name, directives),
    forgetMesh: () => mesh.forgetMesh(),
  }
}

function createEdgeNode(base: Base, members: MeshMembers, mesh: LaterComponents): EdgeNode {
  const { clock, handlers, node, onMembers, pauses, pool, ports } = base
  return new EdgeNode({
    clock,
    handlers,
    members,
    node,
    onMembers,
    pauses,
    pool,
    peerStatuses: members.peerStatuses,
    soon: ports.soon,
    report: (...args) => mesh.eventLog.report(...args),
    onDatabaseOrder: (order) => applyOrder(node, order),
    onMemberListed: (id) => mesh.eventLog.names.learn(id),
    onMemberRemoved: (id) => mesh.eventLog.memberMessages.onRemoved(id, 'the mesh'),
    announcedPrimaryId: () => mesh.replication.announcedPrimaryId,
  })
}
