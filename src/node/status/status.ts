/**
 * Exposes the state of the mesh to commands, computed on demand from the mesh node's components. Only operator commands
 * (such as meet, forget, leave and repair) modify anything. Edge nodes refuse most of those (edge-status.ts).
 */

import { joinAddress, splitAddress } from '../../../gossip/index.ts'
import type { PlacementMode } from '../../config/placement-mode.ts'
import { BUS_OFFSET, HTTP_OFFSET } from '../../config/ports.ts'
import { DEFAULT_VIRTUAL_NODES, weightOf } from '../../mesh/membership/settings.ts'
import { PENDING, SERVING } from '../../mesh/replication/roles/slot-roles.ts'
import { OK } from '../../mesh/routing/forwarding/merge-replies.ts'
import { errorReply } from '../../mesh/routing/forwarding/refusals.ts'
import { SlotRanges } from '../../mesh/routing/slot-ranges.ts'
import { hostnameOf } from '../../redis/session/announced-address.ts'
import type {
  FailoverRequest,
  FailoverResult,
  FailureDomain,
  LinkStatus,
  LocalMeshView,
  MeshInterface,
  NodeHealth,
  NodeInfo,
  PlacementStatus,
  RebalanceStatus,
  RepairState,
  ServiceHealth,
  SlotRange,
  SlotState,
  SlotStatus,
} from '../../redis/session/mesh-interface.ts'
import { ReplyPlaceholder } from '../../redis/session/reply-placeholder.ts'
import type { Session } from '../../redis/session/session.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Faults } from '../../transport/fault-injection.ts'
import { resetNode } from '../control/node-reset.ts'
import { meshHealthOf } from '../management/health.ts'
import type { MeshNode } from '../wiring/mesh-node.ts'
import { failureDomainsOf } from './failure-domains.ts'
import { limitsOf } from './limits.ts'
import { rebalanceStatusOf, slotStateOf } from './rebalance-status.ts'
import { statsOf } from './stats.ts'

export class MeshStatus implements MeshInterface {
  readonly isOn = true
  readonly selfId: string
  readonly faults: Faults | null
  readonly #mesh: MeshNode
  readonly #ranges: SlotRanges
  #pendingFailovers = 0

  constructor(mesh: MeshNode, faults: Faults | null = null) {
    this.#mesh = mesh
    this.faults = faults
    this.#ranges = new SlotRanges(mesh.roles)
    this.selfId = mesh.settings.id
  }

  get state(): 'ok' | 'fail' {
    if (!this.#mesh.readiness.isServing) return 'fail'
    return meshHealthOf(this.localView(), []).state === 'down' ? 'fail' : 'ok'
  }

  get health(): ServiceHealth {
    return this.#mesh.readiness.health
  }

  onNamedMaster(nodeId: string): void {
    this.#mesh.sentinelClients.onNamed(nodeId)
  }

  localView(): LocalMeshView {
    return this.#mesh.readiness.localView
  }

  placement(): PlacementStatus {
    return this.#mesh.placementController.status
  }

  failureDomains(): readonly FailureDomain[] {
    const { replication, members, placement, settings } = this.#mesh
    if (!members.isUp) return []
    const configurations = replication.host.shards.all.map(({ state }) => state.configuration)
    return failureDomainsOf([...this.#members()], placement, configurations, settings.membership.splitBrain)
  }

  get slotsServed(): number {
    return SLOT_COUNT - this.slotsFailed - this.slotsSuspect
  }

  get slotsSuspect(): number {
    return Math.min(this.#mesh.roles.countWithRole(PENDING), SLOT_COUNT - this.slotsFailed)
  }

  get slotsFailed(): number {
    return this.#mesh.readiness.unservedSlots
  }

  get fingerprint(): string {
    return this.#mesh.placement.fingerprint.toString(16).padStart(16, '0')
  }

  get epoch(): number {
    return Math.max(1, ...[...this.#members()].map(({ upNumber }) => upNumber))
  }

  nodes(): readonly NodeInfo[] {
    const others = this.#mesh.members.advertised.filter(({ id }) => id !== this.selfId)
    return [
      this.#self(),
      ...others.sort((a, b) => (a.id < b.id ? -1 : 1)).map((member) => this.#node(member)),
    ]
  }

  ranges(): readonly SlotRange[] {
    return this.#ranges.of(this.nodes().map(({ id }) => id))
  }

  links(): readonly LinkStatus[] {
    return this.#mesh.pool.describe().map((link) => ({
      direction: link.direction,
      nodeId: link.id,
      createdMs: link.createdMs,
      events: link.direction === 'to' ? 'rw' : 'r',
      sendBufferAllocated: link.allocatedBytes,
      sendBufferUsed: link.queuedBytes,
      via: link.via,
    }))
  }

  messageCounts(): ReturnType<MeshInterface['messageCounts']> {
    const { swim } = this.#mesh.membership.generation
    const { counters: gossip } = this.#mesh.membership.messenger
    const { counters: links } = this.#mesh.pool.context
    const { inbox, streams } = this.#mesh.pubsub.broadcaster
    const messages = { ...streams.counters, ...inbox.counters }
    return [
      { kind: 'ping', sent: swim.counters.probes, received: 0 },
      { kind: 'pong', sent: 0, received: swim.counters.acks },
      { kind: 'gossip', sent: gossip.messagesSent, received: gossip.messagesReceived },
      { kind: 'frames', sent: links.framesOut, received: links.framesIn },
      { kind: 'publish', sent: messages.sent, received: messages.received },
      { kind: 'publishshard', sent: messages.shardSent, received: messages.shardReceived },
    ]
  }

  replicationOffset(nodeId: string): number {
    return this.#mesh.replication.offsets.of(nodeId)
  }

  failureReports(nodeId: string): number | undefined {
    const member = this.#mesh.membership.snapshot().members.find(({ id }) => id === nodeId)
    return member?.observedBy.length ?? (this.#mesh.members.agreed.has(nodeId) ? 0 : undefined)
  }

  explainSlot(slot: number): SlotStatus {
    const { roles } = this.#mesh
    // An elected primary keeps its role whatever its rank.
    const primaryId = roles.primaryId(slot)
    const ranked = roles.ownersOf(slot).toSorted((a, b) => Number(b === primaryId) - Number(a === primaryId))
    const owners = ranked.map((id) => ({ id, name: this.#nameOf(id), health: this.#healthOf(id) }))
    const role = roles.roles[slot]!
    return {
      slot,
      owners,
      primaryId,
      isServedHere: role === SERVING && !roles.isQuorumLost(slot),
      explanation: this.#explain(slot, role, primaryId),
    }
  }

  slotState(slot: number): SlotState {
    return slotStateOf(this.#mesh.roles, this.#mesh.replication, slot)
  }

  rebalanceStatus(): RebalanceStatus {
    const { decommission } = this.#mesh.members
    return rebalanceStatusOf(this.#mesh.replication, decommission, (id) => this.#nameOf(id))
  }

  hints(): ReturnType<MeshInterface['hints']> {
    return this.#mesh.replication.hints()
  }

  repair(): number {
    return this.#mesh.replication.repairSchedule.enqueue()
  }

  repairState(): RepairState {
    return this.#mesh.replication.repairSchedule.state()
  }

  events(countMax: number): ReturnType<MeshInterface['events']> {
    return this.#mesh.eventLog.events.slice(-countMax).reverse()
  }

  explainPartition(): string {
    return this.#mesh.eventLog.names.replaceIds(this.#mesh.membership.explain())
  }

  limits(): ReturnType<MeshInterface['limits']> {
    return limitsOf(this.#mesh)
  }

  stats(): ReturnType<MeshInterface['stats']> {
    return statsOf(this.#mesh, this)
  }

  meet(host: string, busPort: number): string | undefined {
    const { edge, members, membership } = this.#mesh
    const address = joinAddress(host, busPort)
    if (members.decommission.state !== 'staying' && membership.detachment === undefined)
      return 'ERR this node is leaving its mesh: wait until CLUSTER RESET has finished, or restart the node'
    if (edge !== undefined) edge.seeds = [...new Set([...edge.seeds, address])]
    else if (!membership.invite(address))
      return 'ERR too many nodes have not replied to CLUSTER MEET: try again in a minute'
    this.#mesh.otherMeshes.seedCheck.invite(address)
    return undefined
  }

  forget(nodeId: string): string | undefined {
    if (nodeId === this.selfId) return "ERR I tried hard but I can't forget myself..."
    if (!this.#mesh.members.forget(nodeId)) return `ERR Unknown node ${nodeId}`
    this.#mesh.management.forgetEverywhere(nodeId, () => {})
    return undefined
  }

  leave(): string | undefined {
    const { members, node } = this.#mesh
    members.decommission.begin(node.state.config.number('shutdown-timeout') * 1000)
    return undefined
  }

  reset(done: (error: string | undefined) => void): void {
    const { clock, management, members, membership, node } = this.#mesh
    resetNode({ clock, management, members, membership, node: node.state }, done)
  }

  setPlacement(session: Session, mode: PlacementMode): void {
    const placeholder = new ReplyPlaceholder(session)
    this.#mesh.placementController.request(mode, (refusal) =>
      placeholder.fill(refusal === undefined ? OK : errorReply(`ERR ${refusal}`)),
    )
    placeholder.hold()
  }

  get isFailingOver(): boolean {
    return this.#pendingFailovers > 0
  }

  failover({ isForced, targetId, timeoutMs }: FailoverRequest, done: (result: FailoverResult) => void): void {
    const finish = (result: FailoverResult): void => {
      this.#pendingFailovers--
      done(result)
    }
    this.#pendingFailovers++
    this.#mesh.failover.request(targetId, isForced, finish, timeoutMs)
  }

  #members() {
    return this.#mesh.members.agreed.values()
  }

  #self(): NodeInfo {
    const { node, settings } = this.#mesh
    const member = this.#mesh.membership.generation.agreement.state.members.get(this.selfId)
    return {
      id: this.selfId,
      name: settings.name,
      host: settings.client.host,
      listensOnAll: settings.client.listensOnAll,
      hostname: settings.client.hostname,
      port: settings.client.port || node.state.port,
      busHost: settings.host,
      busPort: settings.announcedBusPort,
      httpPort: settings.httpPort,
      tlsPort: settings.client.tlsPort,
      httpsPort: settings.httpsPort,
      roles: settings.roles,
      status: member?.status ?? (this.#mesh.members.isUp ? 'up' : 'joining'),
      health: this.#mesh.hasCaughtUp ? 'online' : 'loading',
      isReady: this.#mesh.readiness.isReady,
      isSelf: true,
      isLinkUp: true,
      circuit: 'none',
      responseTimeMs: 0,
      weight: weightOf(settings.roles) * DEFAULT_VIRTUAL_NODES,
      upNumber: member?.upNumber ?? 0,
      pingSentMs: 0,
      pongReceivedMs: 0,
    }
  }

  #node(member: {
    id: string
    address: string
    roles: readonly string[]
    status: string
    upNumber: number
  }): NodeInfo {
    const peerStatus = this.#mesh.peerStatuses.get(member.id)
    const bus = splitAddress(member.address)
    const host = peerStatus?.nodeMeta.host || bus.host
    const { clientPort = 0, httpPort = 0, httpsPort = 0, tlsPort = 0 } = peerStatus?.nodeMeta ?? {}
    // Assume the default port offsets until the node has announced its ports.
    const isKnown = clientPort + tlsPort !== 0
    const port = isKnown ? clientPort : Math.max(0, bus.port - BUS_OFFSET)
    const nowMs = this.#mesh.clock.monotonicMs()
    const lastSeenMs = this.#mesh.peerStatuses.lastSeenMs(member.id)
    const wasSeen = Number.isFinite(lastSeenMs)
    const linkHealth = this.#mesh.pool.linkHealth(member.id)
    return {
      id: member.id,
      name: this.#nameOf(member.id),
      host,
      listensOnAll: peerStatus === undefined ? 0 : this.#mesh.members.listensOnAll(peerStatus.nodeMeta),
      hostname: peerStatus?.nodeMeta.hostname || hostnameOf(host),
      port,
      busHost: bus.host,
      busPort: bus.port,
      httpPort: isKnown ? httpPort : port + HTTP_OFFSET,
      tlsPort,
      httpsPort,
      roles: member.roles,
      status: member.status,
      health: this.#healthOf(member.id),
      isReady: this.#mesh.readiness.reports.of(member.id)?.isReady === true,
      isSelf: false,
      isLinkUp: peerStatus?.isLinkUp ?? false,
      circuit: linkHealth?.circuit ?? 'none',
      responseTimeMs: linkHealth?.replyLatencyMs ?? 0,
      weight: weightOf(member.roles) * DEFAULT_VIRTUAL_NODES,
      upNumber: member.upNumber,
      pingSentMs: 0,
      pongReceivedMs: wasSeen ? Math.floor(this.#mesh.clock.wallMs() - (nowMs - lastSeenMs)) : 0,
    }
  }

  #healthOf(id: string): NodeHealth {
    if (id === this.selfId) return this.#mesh.hasCaughtUp ? 'online' : 'loading'
    const peerStatus = this.#mesh.peerStatuses.get(id)
    const liveness = this.#mesh.membership.generation.swim.get(id)?.liveness
    if (!peerStatus?.isAlive || liveness === 'dead' || liveness === 'left') return 'failed'
    if (liveness === 'suspect' || peerStatus.isLost) return 'suspect'
    return peerStatus.nodeMeta.hasCaughtUp ? 'online' : 'loading'
  }

  #nameOf(id: string): string {
    return this.#mesh.eventLog.names.of(id)
  }

  #explain(slot: number, role: number, primaryId: string | undefined): string {
    const { roles } = this.#mesh
    if (role === SERVING && roles.isQuorumLost(slot))
      return 'this node is the primary of the slot, but too few other owners respond for a quorum'
    if (role === SERVING) return 'this node is the primary of the slot and serves it'
    if (role === PENDING)
      return 'this node is the primary of the slot, but has just been elected or is transferring its role: requests wait'
    if (primaryId === undefined)
      return 'no owner of the slot can be its primary: all are unreachable or not ready'
    return `requests are forwarded to ${this.#nameOf(primaryId)}, the primary of the slot`
  }
}
