/**
 * Makes a Node part of a mesh: creates membership, links, placement, replication and routing in a fixed order, and
 * wires them together.
 *
 *   gossip -> peer statuses + agreed members -> placement -> slot roles -> router <- client requests
 *   effects -> log entries -> links -> replicas -> acknowledgments -> client replies
 *
 * A component receives only components that are already constructed, so the compiler rejects a wrong order. Calls in
 * the other direction go through the callbacks at the end of this file, which no constructor may invoke.
 *
 * Each event loop iteration ends with `flush`, which sends log entries, forwarded requests and acknowledgments. The
 * simulator and the real server build the same mesh node. `meshTime` is the cluster-wide clock behind write versions.
 */

import type { Address, Membership } from '../../../gossip/index.ts'
import type { Disk } from '../../disk/disk.ts'
import type { MeshDisk } from '../../disk/mesh-disk.ts'
import { GossipSource, type MemberSource } from '../../mesh/membership/member-source.ts'
import type { MembersCallbacks } from '../../mesh/membership/members.ts'
import { type MembersPorts, MeshMembers } from '../../mesh/membership/members.ts'
import type { MeshTime } from '../../mesh/membership/mesh-time.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { Placement } from '../../mesh/placement/placement.ts'
import { planOf } from '../../mesh/placement/plan.ts'
import type { MeshContext } from '../../mesh/replication/context.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { applyOrder, INITIAL_ORDER } from '../../mesh/replication/store/database-order.ts'
import { MeshEviction } from '../../mesh/replication/writes/remote-eviction.ts'
import type { Forwards } from '../../mesh/routing/forwarding/forwards.ts'
import { type BusyPort, MeshBusy } from '../../mesh/services/busy.ts'
import { MeshCatalogs } from '../../mesh/services/catalogs/catalogs.ts'
import { MeshDirectives } from '../../mesh/services/catalogs/directives.ts'
import { OrderedChanges } from '../../mesh/services/catalogs/ordered-changes.ts'
import { MeshScripts } from '../../mesh/services/catalogs/scripts.ts'
import { UsedSignatures } from '../../mesh/services/catalogs/used-signatures.ts'
import { MeshUsers } from '../../mesh/services/catalogs/users.ts'
import { ClockReports } from '../../mesh/services/clock-reports.ts'
import { MeshEventLog } from '../../mesh/services/event-log.ts'
import { FailureDetection } from '../../mesh/services/failure-detection.ts'
import { MeshObservers } from '../../mesh/services/observers.ts'
import { PrimaryAnnouncer } from '../../mesh/services/primary-announcer.ts'
import { MeshPubsub } from '../../mesh/services/pubsub.ts'
import { ReplicaWaits } from '../../mesh/services/replica-waits.ts'
import { MeshTracking } from '../../mesh/services/tracking.ts'
import { notifyBeforeFlush } from '../../redis/session/database-changes.ts'
import type { MissCount } from '../../redis/stats/miss-reasons.ts'
import { dueMs } from '../../runtime/scheduling/background-steps.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { GroupCommit } from '../../runtime/scheduling/group-commit.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { IDLE_INTERVAL_MS, IDLE_PEER_TIMEOUT_MS, TICK_MS } from '../../runtime/scheduling/timings.ts'
import { ALL_DATABASES } from '../../store/entry.ts'
import type { Tombstones } from '../../store/tombstones.ts'
import type { Zlib } from '../../transport/compression.ts'
import type { DatagramCallbacks } from '../../transport/datagrams.ts'
import { MeshDatagrams } from '../../transport/datagrams.ts'
import type { MeshCheck } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import type { PoolEvents } from '../../transport/pool-ports.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import type { WireLayer, Wires } from '../../transport/wires.ts'
import { AutomaticForget } from '../control/automatic-forget.ts'
import { OtherMeshes } from '../control/other-meshes.ts'
import { PlacementController } from '../control/placement-controller.ts'
import { MeshReadiness } from '../control/readiness.ts'
import { RelayedLinks } from '../control/relayed-links.ts'
import { SentinelClients } from '../control/sentinel-clients.ts'
import { EdgeLinks } from '../edge/edge-links.ts'
import { EdgeMeshCheck } from '../edge/edge-mesh-check.ts'
import type { EdgeCallbacks } from '../edge/edge-node.ts'
import { EdgeNode } from '../edge/edge-node.ts'
import { EdgeReporter, EdgeReports } from '../edge/edge-reports.ts'
import { AutomaticFailover } from '../failover/automatic-failover.ts'
import { Failover } from '../failover/failover.ts'
import type { CacheReport } from '../management/cache-reports.ts'
import { Management } from '../management/management.ts'
import { UdpProbes } from '../management/udp-probes.ts'
import { MeshSnapshots } from '../standalone/mesh-snapshots.ts'
import type { Node } from '../standalone/node.ts'
import { cacheReportOf, missCountsOf } from '../status/cache-status.ts'
import { createBase, createContext, createDisk, dataPathOf } from './deps.ts'
import type { PoolCallbacks } from './links.ts'
import { linkEvents, makePool } from './links.ts'
import { registerDataMemoryConsumers, registerMeshMemoryConsumers } from './memory-consumers.ts'
import { DATA_NODE, EDGE_NODE, type NodeProfile } from './profiles.ts'
import { ReplicationEvents } from './replication-events.ts'
import { MeshRouting } from './routing.ts'

export interface MeshNodePorts extends MembersPorts {
  readonly wires: Wires
  /** Encrypts relayed links end to end. Present if `wires` encrypts. */
  readonly relayEncryption?: WireLayer | undefined
  readonly busyNotifier: BusyPort
  /** Present with `appendonly yes`. Its contents have not been loaded yet. */
  readonly disk?: Disk | undefined
  /** Needed only with link-compression. */
  readonly zlib?: Zlib | undefined
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
}

/** An idle mesh has little to check, and each tick wakes the process. */
const IDLE_TICK_MS = 200
const IDLE_AFTER_MS = 1000

export class MeshNode {
  readonly node: Node
  readonly settings: MeshSettings
  readonly profile: NodeProfile
  readonly busAddress: Address
  readonly datagrams: MeshDatagrams
  readonly members: MeshMembers
  readonly memberSource: MemberSource
  /** Set only on an edge node. */
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks
  readonly otherMeshes: OtherMeshes
  readonly #automaticForget: AutomaticForget | undefined
  readonly #meshCheck: MeshCheck
  readonly busy: MeshBusy
  readonly failureDetection: FailureDetection
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly replication: MeshReplication
  /** Undefined if persistence is off. */
  readonly disk: MeshDisk | undefined

  readonly eviction: MeshEviction
  readonly routing: MeshRouting
  readonly pubsub: MeshPubsub
  readonly observers: MeshObservers
  readonly catalogs: MeshCatalogs
  readonly orderedChanges: OrderedChanges
  readonly directives: MeshDirectives
  readonly users: MeshUsers
  readonly usedSignatures: UsedSignatures
  readonly scripts: MeshScripts
  readonly replicaWaits: ReplicaWaits
  readonly tracking: MeshTracking
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly relayedLinks: RelayedLinks
  readonly udpProbes: UdpProbes
  readonly readiness: MeshReadiness
  readonly sentinelClients: SentinelClients
  readonly placementController: PlacementController
  readonly failover: Failover

  readonly clock: MeshClock
  readonly pauses: PauseDetector
  readonly meshTime: MeshTime
  readonly clockReports: ClockReports
  readonly tombstones: Tombstones
  readonly soon: MeshNodePorts['soon']
  readonly #context: MeshContext
  readonly #automaticFailover: AutomaticFailover
  readonly #primaryAnnouncer: PrimaryAnnouncer
  readonly #linkEvents: PoolEvents
  readonly #events: ReplicationEvents = new ReplicationEvents(this)
  #isStopped = false
  #workFrames = 0
  #lastActiveMs = 0
  #isIdle = false
  #usesLongTick = false
  #watchedMs = Number.NEGATIVE_INFINITY
  #nextTickMs = 0

  constructor(node: Node, settings: MeshSettings, ports: MeshNodePorts) {
    const profile = (this.profile = settings.isEdge ? EDGE_NODE : DATA_NODE)
    const base = {
      ...createBase(node, settings, ports),
      ...profile,
      wake: this.wake,
      onMembers: this.onMembers,
    }
    this.node = node
    this.settings = settings
    this.soon = ports.soon
    this.busAddress = base.busAddress
    this.clock = base.clock
    this.pauses = base.pauses
    this.meshTime = base.meshTime
    this.tombstones = base.tombstones

    const pool = (this.pool = makePool({ ...base, ...this.#poolCallbacks() }, ports))
    this.datagrams = new MeshDatagrams({ ...base, pool, ...this.#datagramCallbacks() }, ports)
    const network = { ...base, pool, datagrams: this.datagrams }
    const members = (this.members = new MeshMembers({ ...network, ...this.#memberCallbacks() }, ports))
    const view = { ...network, members, membership: members.membership, peerStatuses: members.peerStatuses }
    this.edge = settings.isEdge ? new EdgeNode({ ...view, ...this.#edgeCallbacks() }) : undefined
    const { edge } = this
    const isStandby = (): boolean => this.replication.isStandby
    const memberSource = (this.memberSource =
      edge ?? new GossipSource({ config: node.state.config, members, isStandby }))
    this.roles = new SlotRoles(settings.id, edge ?? members.peerStatuses)
    const announcementLinkTo = edge ? () => undefined : (peerId: string) => pool.upLink(peerId)
    const context = (this.#context = createContext({ ...view, roles: this.roles }, announcementLinkTo))
    const sharesEvictions = (): boolean => this.replication.localCopies.sharesEvictions
    const eviction = (this.eviction = new MeshEviction(node.eviction, context, sharesEvictions))
    const replicationDeps = {
      ...view,
      ...context,
      eviction: node.eviction,
      replay: node.replay,
    }
    const replication = (this.replication = new profile.Replication(
      replicationDeps,
      this.#events.listeners(),
    ))
    this.routing = this.#makeRouting(
      node,
      { ...context, ...profile },
      { replication, eviction, members, pool },
    )
    const deps = {
      ...view,
      ...context,
      ...dataPathOf(replication, this.routing),
      edge,
      eviction,
      memberSource,
    }

    const edgeLinks = (this.edgeLinks = new EdgeLinks(deps))
    const busy = (this.busy = new MeshBusy({ ...deps, edgeLinks }, ports.busyNotifier, ports.after))
    const hasBlockedClients = (peerId: string): boolean => this.routing.blockingRequests.involves(peerId)
    const failureDetection = (this.failureDetection = new FailureDetection({
      ...deps,
      busy,
      hasBlockedClients,
    }))
    const observers = (this.observers = new MeshObservers(deps, ports.after))
    const pubsub = (this.pubsub = new MeshPubsub({ ...deps, ...this.#pubsubPorts() }))
    const catalogs = (this.catalogs = new MeshCatalogs(deps))
    const order = (this.orderedChanges = new OrderedChanges({ ...deps, catalogs }))
    this.directives = new MeshDirectives({ ...deps, catalogs, order })
    this.users = new MeshUsers({ ...deps, catalogs }) // Second, so logins never precede requirepass.
    this.usedSignatures = new UsedSignatures(deps.node.memory, ports.wallMs, { ...deps, catalogs })
    const scripts = (this.scripts = new MeshScripts({ ...deps, busy, catalogs }))
    this.replicaWaits = new ReplicaWaits(deps)
    this.tracking = new MeshTracking({ ...deps, observers })
    this.#primaryAnnouncer = new PrimaryAnnouncer(deps)

    const eventLog = (this.eventLog = new MeshEventLog({ ...deps, ...this.#controlCallbacks() }))
    const clockReports = (this.clockReports = new ClockReports({ ...deps, eventLog }))
    const relayedLinks = (this.relayedLinks = new RelayedLinks({ ...deps, eventLog }))
    const udpProbes = (this.udpProbes = new UdpProbes(deps))
    const control = { ...deps, clockReports, eventLog, udpProbes, ...this.#controlCallbacks() }
    this.disk = ports.disk && createDisk({ ...control, directives: this.directives }, ports.disk)
    const otherMeshes = (this.otherMeshes = new OtherMeshes({ ...control, disk: this.disk }))
    const readiness = (this.readiness = new MeshReadiness({ ...control, disk: this.disk, otherMeshes }))
    this.sentinelClients = new SentinelClients({ ...deps, readiness })
    this.#meshCheck = edge ? new EdgeMeshCheck(otherMeshes.seedCheck) : otherMeshes
    const edgeReports = edge
      ? new EdgeReporter({ ...control, edge }, ports)
      : new EdgeReports({ ...deps, edgeLinks }, ports)
    this.management = new Management(
      node.state,
      { ...control, edgeReports, otherMeshes, readiness, relayedLinks },
      ports,
    )
    this.#automaticForget = edge
      ? undefined
      : new AutomaticForget({ ...control, management: this.management, readiness })
    this.placementController = new PlacementController({ ...control, management: this.management, readiness })
    this.failover = new Failover(control)
    this.#automaticFailover = new AutomaticFailover({ ...control, failover: this.failover })
    this.#linkEvents = linkEvents({
      ...control,
      catalogs,
      failureDetection,
      edgeLinks,
      observers,
      pubsub,
      scripts,
    })
    node.snapshotSource = new MeshSnapshots(deps)
    this.#attach()
  }

  /** Installs the mesh's hooks in the Node, which is created first and also works standalone. */
  #attach(): void {
    const { eviction, state } = this.node
    const { idleMode, pause, pressure, scripting, spans } = state
    this.replication.attach()
    eviction.remote = this.eviction
    scripting.peers = this.scripts
    state.replicas = this.replicaWaits
    state.tracking.peers = this.tracking
    state.tracking.caches = this.routing.cacheSubscribers
    state.clients.idBase = Number.parseInt(state.runId.slice(0, 12), 16)
    state.slowLog.offsetUs = state.clients.idBase % 1000
    state.directivePeers = this.directives
    state.catalogOrder = this.orderedChanges
    pause.onEnd = () => this.flush()
    if (spans !== null) {
      spans.nodeName = this.settings.name
      spans.peerName = (peerId) => this.eventLog.names.of(peerId)
    }
    // From now on requests go through the router, because other nodes may own slots.
    this.#events.updateRouting()
    idleMode.mayBegin = () => this.#isIdle && this.#isQuiescent
    idleMode.onEnd(() => {
      this.#isIdle = false
      this.#scheduleTick(TICK_MS)
    })
    registerMeshMemoryConsumers(state, this)
    if (this.edge === undefined) {
      registerDataMemoryConsumers(state, this)
      this.#attachDetection()
    }
    pressure.onLag = (lagMs) => this.membership.onLoopLag(lagMs)
  }

  /** The watchdog thread notices a blocked event loop only by a missed tick, so ticks must be frequent when it matters. */
  #attachDetection(): void {
    const { context } = this.pool
    context.detection = this.failureDetection
    context.onWork = () => {
      if (this.#isIdle) this.#resumeFastTicks()
    }
    context.onWatched = () => {
      this.#watchedMs = this.clock.monotonicMs()
      if (this.#usesLongTick) this.#scheduleTick(IDLE_TICK_MS)
    }
  }

  get handlers(): Verbs {
    return this.#context.handlers
  }

  get membership(): Membership {
    return this.members.membership
  }

  get peerStatuses(): PeerStatuses {
    return this.members.peerStatuses
  }

  get placement(): Placement {
    return this.members.placement
  }

  get isReady(): boolean {
    return this.members.isReady
  }

  get forwards(): Forwards {
    return this.routing.forwardProtocol.forwards
  }

  onDatagram(from: Address, datagram: Uint8Array): void {
    const bytes = this.datagrams.open(datagram)
    if (bytes === undefined || this.udpProbes.onDatagram(bytes) || this.failureDetection.onDatagram(bytes))
      return
    if (!this.busy.onDatagram(bytes)) this.membership.onDatagram(from, bytes)
  }

  start(seeds: readonly Address[]): void {
    this.memberSource.start(seeds)
    const { silentSeeds } = this.membership
    const logFields = { seeds: silentSeeds.join(', ') }
    if (silentSeeds.length > 0) this.node.state.log.notice('discovering the nodes of the mesh', logFields)
    this.disk?.raftDisk.onStarted()
    this.#lastActiveMs = this.clock.monotonicMs()
    this.#tick()
  }

  stop(): void {
    this.#isStopped = true
    this.pubsub.broadcaster.setLeaving(true)
    this.membership.stop()
    this.pool.close()
  }

  /** Called once for each group commit (group-commit.ts). */
  flush(): void {
    this.observers.counts.flush()
    this.pubsub.broadcaster.monitorLines.flush()
    // `pause` is on while a long script runs. Its effects are sent together once it ends.
    if (this.node.state.pause.isOn) return this.pool.flush()
    if (this.node.state.idleMode.isOn) this.#checkIdleMode()
    this.pool.context.expectFlush()
    this.disk?.flush()
    this.routing.replyCache.flush()
    this.forwards.flush()
    this.eviction.flush()
    this.replication.flush()
    this.replication.grantedLeases.flush()
    this.routing.forwardProtocol.flush()
    this.routing.blockingRequests.served.flush()
    this.tracking.flush()
    this.pubsub.flush()
    this.replication.grantedLeases.flushDeferred()
    this.replication.host.outbox.flush()
    this.pool.flush()
    if (!this.#isIdle || !this.#hasActivity) return
    this.#isIdle = false
    this.#scheduleTick(TICK_MS)
  }

  /** Ends idle mode if there is work, or brings the next tick forward while anti-entropy is running. */
  #checkIdleMode(): void {
    if (this.#hasActivity || this.#hasPendingRequests) this.node.state.idleMode.end()
    else if (this.#usesLongTick && this.replication.repairSchedule.isActive) this.#scheduleTick(IDLE_TICK_MS)
  }

  #tick(): void {
    if (this.#isStopped) return
    const nowMs = this.clock.monotonicMs()
    this.pauses.onTick(nowMs)
    this.busy.onTick(nowMs)
    this.edge?.onTick(nowMs)
    this.edgeLinks.onTick(nowMs)
    this.routing.onTick(nowMs)
    this.clockReports.onTick(nowMs)
    this.pool.onTick(nowMs)
    // Keep a link to every live peer: a broken link is the fastest sign of a failure.
    for (const { id, isAlive, isLinkUp } of this.peerStatuses.all()) {
      // The link may have come up before gossip knew the peer.
      if (isAlive && !isLinkUp && this.pool.to(id) !== undefined) this.peerStatuses.onLinkUp(id, nowMs)
    }
    this.replication.onTick(nowMs, this.node.state.pressure.share)
    this.members.onTick(nowMs)
    this.disk?.onTick()
    this.placementController.onTick(nowMs)
    this.#automaticFailover.onTick(nowMs)
    this.otherMeshes.onTick(nowMs)
    this.#automaticForget?.onTick(nowMs)
    this.pubsub.onTick(nowMs)
    this.tracking.onTick(nowMs)
    this.observers.counts.onTick()
    this.scripts.onTick(nowMs)
    this.eventLog.onTick(nowMs)
    this.relayedLinks.onTick(nowMs)
    this.users.checkSynced()
    this.directives.onTick()
    this.orderedChanges.onTick()
    this.readiness.onTick(nowMs)
    this.sentinelClients.onTick(nowMs)
    this.#primaryAnnouncer.onTick(nowMs)
    this.#context.announcements.onTick()
    this.flush()
    if (this.#hasActivity) this.#lastActiveMs = nowMs
    this.#workFrames = this.pool.context.counters.workFrames
    this.#isIdle = nowMs - this.#lastActiveMs >= IDLE_AFTER_MS
    this.#scheduleTick(this.#isIdle && !this.pool.context.isProbing ? IDLE_TICK_MS : TICK_MS)
  }

  #resumeFastTicks(): void {
    if (this.node.state.idleMode.isOn) this.node.state.idleMode.end()
    else if (this.#isIdle) this.#scheduleTick(TICK_MS)
    this.#isIdle = false
  }

  #scheduleTick(intervalMs: number): void {
    const nowMs = this.clock.monotonicMs()
    const { isOn } = this.node.state.idleMode
    const isWatched = nowMs - this.#watchedMs < IDLE_INTERVAL_MS
    // Most anti-entropy runs find no difference and end after one or two ticks, so they do not end idle mode.
    this.#usesLongTick = isOn && !isWatched && !this.replication.repairSchedule.isActive
    const tickMs = dueMs(nowMs, this.#usesLongTick ? IDLE_INTERVAL_MS : intervalMs)
    this.#nextTickMs = tickMs
    const earliestMs = this.pauses.expectTick(tickMs)
    this.pool.context.tickDueMs = earliestMs
    this.pool.context.isIdle = isOn
    this.busy.expectTick(earliestMs)
    // Ignore the timer of a tick that was rescheduled.
    this.clock.after(tickMs - nowMs, () => tickMs === this.#nextTickMs && this.#tick())
  }

  /**
   * True if the mesh has no work for this node: all peers are alive and ready, no client is waiting for another node,
   * and no slot is changing owners. One tick per second is then enough (idle-mode.ts).
   */
  get #isQuiescent(): boolean {
    const { decommission, peerStatuses } = this.members
    if (this.eventLog.memberMessages.isWaiting || this.#hasPendingRequests) return false
    for (const { id, isAlive, isLinkUp } of peerStatuses.all()) {
      const isResponsive =
        isAlive && isLinkUp && this.clock.monotonicMs() - peerStatuses.lastSeenMs(id) < IDLE_PEER_TIMEOUT_MS
      if (!isResponsive || !peerStatuses.mayBePrimary(id)) return false
    }
    return decommission.state === 'staying' && this.replication.isSettled && this.readiness.isSteady
  }

  /** True if a request, a client or a reply is waiting for other nodes. */
  get #hasPendingRequests(): boolean {
    const { parking, blockingRequests } = this.routing
    return (
      this.forwards.count +
        parking.count +
        blockingRequests.remote.count +
        this.replication.logWriter.waitingCount >
      0
    )
  }

  /** True if the links carried anything other than keepalives since the last tick. */
  get #hasActivity(): boolean {
    return this.pool.context.counters.workFrames !== this.#workFrames
  }

  readonly wake = new GroupCommit({
    writeCount: () => (this.replication.logWriter.hasOpen ? this.node.effects.count : 0),
    commit: () => this.flush(),
    soon: (run) => this.soon(run),
    monotonicMs: () => this.clock.monotonicMs(),
  }).wake

  #onGone(id: string): void {
    this.eviction.forget(id)
    this.busy.peers.forget(id)
    this.failureDetection.forget(id)
    this.replication.offsets.forget(id)
    this.replication.grantedLeases.forget(id)
  }

  /**
   * Clears all state, as a restart would. The node no longer owns any slots, and only has keys if its mesh was
   * dissolved.
   */
  #forgetMesh(): void {
    const { space, state } = this.node
    const nowMs = this.clock.wallMs()
    this.replication.forgetMesh()
    notifyBeforeFlush(state, ALL_DATABASES)
    space.reset()
    this.disk?.raftDisk.onMeshChanged()
    applyOrder(state, INITIAL_ORDER)
    state.scripting.cache.catalog.clear(nowMs)
    this.directives.onMeshChanged(nowMs)
    this.forgetOrderedCatalogs()
    this.otherMeshes.onMeshChanged()
    this.readiness.onMeshChanged()
  }

  /** The users and functions belong to the history that this node gives up. */
  forgetOrderedCatalogs(): void {
    this.node.state.scripting.libraries.catalog.clear()
    this.users.onMeshChanged(this.clock.wallMs())
  }

  readonly onMembers = (canDialChanged: boolean): void => {
    if (canDialChanged) {
      this.roles.onTopologyChange(this.clock.monotonicMs())
      const peers = [...this.peerStatuses.all()].map(({ id, record }) => ({ id, address: record.address }))
      this.pool.onMembers(peers)
      this.busy.onMembers()
    }
    this.replication.onMembers()
    this.pubsub.onMembers()
    this.edgeLinks.onMembers()
    this.eventLog.onMembersChanged()
    this.users.checkSynced()
    this.readiness.refresh()
    this.#events.updateRouting()
    this.wake()
  }

  // The methods below run during construction, so they use `this` only inside callbacks.

  #poolCallbacks(): PoolCallbacks {
    return {
      events: {
        onLinkUp: (peerId, link) => this.#linkEvents.onLinkUp(peerId, link),
        onLinkReplaced: (peerId, link) => this.#linkEvents.onLinkReplaced?.(peerId, link),
        onLinkDown: (...args) => this.#linkEvents.onLinkDown(...args),
        onUnreachable: (...args) => this.#linkEvents.onUnreachable(...args),
      },
      meshes: {
        describeTo: (peer, dialedAddress) => this.#meshCheck.describeTo(peer, dialedAddress),
        admits: (peer, mesh) => this.#meshCheck.admits(peer, mesh),
      },
      isBusy: (peerId) => this.busy.isBusy(peerId),
      lastHeartbeatMs: (peerId) => this.members.lastHeartbeatMs(peerId),
    }
  }

  #datagramCallbacks(): DatagramCallbacks {
    return {
      onTunneled: (from, bytes) => {
        this.membership.onTurn()
        this.membership.onDatagram(from, bytes)
      },
      onDropped: (reason) => this.membership.messenger.counters.dropped[reason]++,
      onDatagramKeys: () => this.busy.onMembers(),
    }
  }

  #memberCallbacks(): MembersCallbacks {
    return {
      epoch: () => this.replication.modeSwitch.epoch,
      isSettled: () => this.replication.isSettled,
      migratingCount: () => this.replication.migratingCount,
      droppingCount: () => this.replication.droppingCount,
      owesReplies: () => this.routing.forwardProtocol.backlog.isBeingFetched,
      reachesMember: () => this.replication.host.reachesMember,
      leadsMajority: () => this.replication.leadsMajority,
      areAllSlotsAvailable: () => this.readiness.areAllSlotsAvailable,
      hasMeshConflict: () => this.otherMeshes.refusal !== undefined,
      verifyMesh: (meshId, address) => this.otherMeshes.seedCheck.verify(meshId, address),
      shardMemberIds: () => this.replication.memberIds,
      forgettingOf: (id) => this.replication.forgettingOf(id),
      onForget: (forgetting) => this.replication.forget(forgetting),
      onListedEpoch: (epoch) => this.replication.modeSwitch.follow(epoch),
      beforePlacement: () => this.placementController.onSettings(),
      onPlacement: (previous, next) => this.replication.rebalance.onPlaced(planOf(previous, next)),
      onMembers: (canDialChanged) => this.onMembers(canDialChanged),
      onGone: (id) => this.#onGone(id),
      onSelfRemoved: () => {
        // Only a reset has handed the data over. A node that was removed or forgotten may have the last copy.
        if (this.membership.detachment === 'reset') this.replication.forgetMesh()
      },
      onSettingsChanged: (replicationFactor, mode) => {
        this.eventLog.onFactor(replicationFactor)
        this.eventLog.onMode(mode)
        this.failover.onSettings()
      },
      onSettingsMismatch: (name, directives) => this.eventLog.onSettingsMismatch(name, directives),
      forgetMesh: () => this.#forgetMesh(),
    }
  }

  #pubsubPorts() {
    const { logWriter, host } = this.replication
    return {
      counts: this.observers.counts,
      log: logWriter.messages,
      term: (): number => host.shards.at(0)?.descriptor.configuration.term ?? 0,
      nameOf: (id: string): string => this.eventLog.names.of(id),
    }
  }

  #edgeCallbacks(): EdgeCallbacks {
    return {
      report: (...args) => this.eventLog.report(...args),
      onDatabaseOrder: (order) => applyOrder(this.node.state, order),
      onMemberListed: (id) => this.eventLog.names.learn(id),
      onMemberRemoved: (id) => this.eventLog.memberMessages.onRemoved(id, 'the mesh'),
      announcedPrimaryId: () => this.replication.announcedPrimaryId,
    }
  }

  #controlCallbacks() {
    return {
      hasQuorum: (): boolean => this.readiness.hasQuorum,
      areAllSlotsAvailable: (): boolean => this.readiness.areAllSlotsAvailable,
      expediteTick: (): void => {
        this.#lastActiveMs = this.clock.monotonicMs()
        this.#resumeFastTicks()
      },
      cacheReport: (): CacheReport => cacheReportOf(this),
      missCounts: (): MissCount[] => missCountsOf(this),
      syncMs: (): number => this.disk?.failover.monitor.syncMs ?? 0,
      possibleLossMs: (): number => this.members.possibleLossMs,
      onDissolving: (meshId: string): void => this.management.dissolveEverywhere(meshId, () => {}),
    }
  }

  #makeRouting(
    node: Node,
    context: MeshContext & NodeProfile,
    components: Pick<MeshNode, 'replication' | 'eviction' | 'members' | 'pool'>,
  ): MeshRouting {
    const { replication, eviction, members, pool } = components
    const { logWriter, heldLeases, grantedLeases, readRounds, receipts, replicaView, watchHistory } =
      replication
    const { dispatch, executor, state } = node
    return new MeshRouting({
      ...context,
      logWriter,
      dispatch,
      eviction,
      executor,
      members,
      pool,
      replicaView,
      readRounds,
      grantedLeases,
      heldLeases,
      receipts,
      watchHistory,
      primaryLease: replication.primaryLease,
      evictionSettings: node.eviction.settings,
      soon: (run) => this.soon(() => state.pause.run('data', run)),
    })
  }
}
