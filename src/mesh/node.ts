/**
 * Makes a Node part of a mesh: creates membership, links, placement, replication and routing in a fixed order, and
 * wires them together.
 *
 *   gossip -> peer statuses + agreed members -> placement -> slot roles -> router <- client requests
 *   command effects -> batches -> links -> replicas -> acknowledgments -> barriers -> replies
 *
 * Each event loop iteration ends with `flush`, which sends batches, forwarded requests and acknowledgments. The
 * simulator and the real server build the same mesh node.
 */

import { type Address, joinAddress, type Membership } from '../../gossip/index.ts'
import { MeshCatalogs } from '../catalogs/catalogs.ts'
import { MeshDirectives } from '../catalogs/directives.ts'
import { MeshScripts } from '../catalogs/scripts.ts'
import { UsedSignatures } from '../catalogs/used-signatures.ts'
import { MeshUsers } from '../catalogs/users.ts'
import { ColdStartRecovery } from '../disk/cold-start-recovery.ts'
import type { Disk } from '../disk/disk.ts'
import { MeshDisk } from '../disk/mesh-disk.ts'
import { type BusyPort, MeshBusy } from '../membership/busy.ts'
import { MeshEventLog } from '../membership/event-log.ts'
import { type MembersPorts, MeshMembers } from '../membership/members.ts'
import type { MeshSettings } from '../membership/settings.ts'
import { MeshSnapshots } from '../node/mesh-snapshots.ts'
import type { Node } from '../node/node.ts'
import type { Placement } from '../placement/placement.ts'
import type { AtomicWrites } from '../replication/atomic/atomic-writes.ts'
import { ClockReports } from '../replication/clocks/clock-reports.ts'
import { MeshTime } from '../replication/clocks/mesh-time.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import { PRESENCE_MS } from '../replication/ownership/failover-timing.ts'
import { SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import { MeshEviction } from '../replication/writes/remote-eviction.ts'
import type { Replica } from '../replication/writes/replica.ts'
import type { Forwards } from '../routing/forwarding.ts'
import { ChangedKeys } from '../routing/mesh-wide/changed-keys.ts'
import { MeshObservers } from '../routing/mesh-wide/observers.ts'
import { PrimaryAnnouncer } from '../routing/mesh-wide/primary-announcer.ts'
import { MeshPubsub } from '../routing/mesh-wide/pubsub.ts'
import { ReplicaWaits } from '../routing/mesh-wide/replica-waits.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import { dueMs } from '../scheduling/background-steps.ts'
import type { MeshClock } from '../scheduling/clock.ts'
import { GroupCommit } from '../scheduling/group-commit.ts'
import { IDLE_INTERVAL_MS } from '../scheduling/idle-mode.ts'
import { ALL_DATABASES } from '../store/entry.ts'
import { Tombstones } from '../store/tombstones.ts'
import type { Zlib } from '../transport/compression.ts'
import { MeshDatagrams } from '../transport/datagrams.ts'
import type { Pool } from '../transport/pool.ts'
import { Verbs } from '../transport/verb-handlers.ts'
import type { Wires } from '../transport/wires.ts'
import { ForgottenNodes } from './control/forgotten-nodes.ts'
import { OtherMeshes } from './control/other-meshes.ts'
import { PlacementController } from './control/placement-controller.ts'
import { MeshReadiness } from './control/readiness.ts'
import { hasPendingRequests, isQuiescent, type MeshDeps, roleEvents } from './deps.ts'
import { EdgeLinks } from './edge/edge-links.ts'
import { EdgeNode } from './edge/edge-node.ts'
import { makePool } from './links.ts'
import { Management } from './management/management.ts'
import { UdpProbes } from './management/udp-probes.ts'
import { MeshReplication } from './replication.ts'
import { MeshRouting } from './routing.ts'

export interface MeshNodePorts extends MembersPorts {
  readonly wires: Wires
  readonly busyNotifier: BusyPort
  /** Present with `appendonly yes`. Its contents have not been loaded yet. */
  readonly disk?: Disk | undefined
  /** Needed only with link-compression. */
  readonly zlib?: Zlib | undefined
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
}

const TICK_MS = 50
/** An idle mesh has little to check, and each tick wakes the process. */
const IDLE_TICK_MS = 200
const IDLE_AFTER_MS = 1000

export class MeshNode implements MeshDeps {
  readonly node: Node
  readonly settings: MeshSettings
  readonly datagrams: MeshDatagrams
  readonly members: MeshMembers
  /** Undefined on a data node. */
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks = new EdgeLinks(this)
  readonly otherMeshes: OtherMeshes = new OtherMeshes(this)
  readonly forgotten: ForgottenNodes = new ForgottenNodes(this)
  readonly busy: MeshBusy
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly replication: MeshReplication
  readonly eviction: MeshEviction
  readonly routing: MeshRouting
  readonly pubsub: MeshPubsub
  readonly observers: MeshObservers
  readonly catalogs: MeshCatalogs = new MeshCatalogs(this)
  readonly directives: MeshDirectives
  readonly users: MeshUsers
  readonly signatures: UsedSignatures
  readonly scripts: MeshScripts
  readonly replicaWaits: ReplicaWaits
  readonly changedKeys: ChangedKeys
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly udpProbes: UdpProbes
  readonly readiness: MeshReadiness
  readonly placementController: PlacementController
  readonly coldStart: ColdStartRecovery
  /** Undefined if persistence is off. */
  readonly disk: MeshDisk | undefined
  readonly clock: MeshClock
  readonly meshTime: MeshTime
  readonly clockReports: ClockReports
  readonly handlers = new Verbs()
  readonly tombstones: Tombstones
  readonly soon: MeshNodePorts['soon']
  readonly #announcer = new PrimaryAnnouncer(this)
  #isStopped = false
  #workFrames = 0
  #lastActiveMs = 0
  #isIdle = false
  #usesLongTick = false
  #nextTickMs = 0
  /** Earliest time for which the next tick was scheduled. Any delay beyond it is local and must not count against peers. */
  #earliestTickMs = Number.POSITIVE_INFINITY

  constructor(node: Node, settings: MeshSettings, ports: MeshNodePorts) {
    this.node = node
    this.settings = settings
    this.soon = ports.soon
    const { monotonicMs, wallMs } = ports
    const after = node.state.pause.timers('data', ports.after)
    this.clock = { after, monotonicMs, wallMs, pausableMs: () => this.busy.clock.nowMs() }
    this.meshTime = new MeshTime(this.clock, node.space.hlc)
    this.clockReports = new ClockReports(this)
    this.tombstones = new Tombstones(node.space, () => monotonicMs() * 1000)
    this.tombstones.keepsExpired = true
    this.tombstones.limits.ageMsMin = node.state.config.number('tombstones-min-age') * 1000
    this.datagrams = new MeshDatagrams(this, ports)
    this.members = new MeshMembers(this, ports)
    this.edge = settings.isEdge ? new EdgeNode(this) : undefined
    const peerView = this.edge ?? this.peerStatuses
    this.roles = new SlotRoles(settings.id, peerView, roleEvents(this), () => PRESENCE_MS, true)
    this.busy = new MeshBusy(this, ports.busyNotifier, ports.after)
    this.pool = makePool(this, ports, ports.wires, ports.zlib)
    const context: MeshContext = {
      selfId: settings.id,
      isEdge: settings.isEdge,
      node: node.state,
      space: node.space,
      effects: node.effects,
      roles: this.roles,
      peers: this.pool,
      handlers: this.handlers,
      clock: this.clock,
      wake: this.wake,
      fingerprint: () => this.placement.fingerprint,
      isPeerAlive: (peerId) => this.peerStatuses.mayHold(peerId),
      isServing: () => node.state.statistics.isServing,
    }
    this.eviction = new MeshEviction(node.eviction, context)
    this.replication = this.#makeReplication(context)
    this.routing = this.#makeRouting(context)
    this.pubsub = new MeshPubsub(this)
    this.observers = new MeshObservers(this, ports.after)
    // Catalogs are sent in this order: configuration before ACLs, so a peer never has users without requirepass.
    this.directives = new MeshDirectives(this)
    this.users = new MeshUsers(this)
    this.signatures = new UsedSignatures(wallMs, this)
    this.scripts = new MeshScripts(this, context)
    this.replicaWaits = new ReplicaWaits(this)
    this.changedKeys = new ChangedKeys(this)
    this.eventLog = new MeshEventLog(this)
    this.udpProbes = new UdpProbes(this, { sendDatagram: this.datagrams.send })
    this.management = new Management(node.state, this, ports)
    this.readiness = new MeshReadiness(this)
    this.placementController = new PlacementController(this)
    this.coldStart = new ColdStartRecovery(this, { roll: () => ports.disk?.manifest.current?.roll ?? null })
    this.disk = ports.disk && new MeshDisk(this, ports.disk)
    this.#attach()
  }

  /** Installs the mesh's hooks in the Node, which is created first and also works standalone. */
  #attach(): void {
    const { effects, eviction, state } = this.node
    const { idleMode, pause, pressure, scripting, spans } = state
    const { atomic, tracer } = this.replication
    // With persistence, effects go to the write-ahead log first.
    if (this.disk === undefined) effects.route = tracer ?? this.batches
    effects.onMultipleEffects = (before) => atomic.marker.onCommand(before)
    this.node.space.expiryClock = this.clockReports
    eviction.remote = this.eviction
    scripting.peers = this.scripts
    state.replicas = this.replicaWaits
    state.tracking.peers = this.changedKeys
    state.clients.idBase = Number.parseInt(state.runId.slice(0, 12), 16)
    state.slowLog.offsetUs = state.clients.idBase % 1000
    state.directivePeers = this.directives
    state.userPeers = this.users
    this.node.snapshotSource = new MeshSnapshots(this)
    pause.onEnd = () => this.flush()
    if (spans !== null) {
      spans.nodeName = this.settings.name
      spans.peerName = (peerId) => this.eventLog.names.of(peerId)
    }
    // From now on requests go through the router, because other nodes may own slots.
    this.#updateRouting()
    idleMode.mayBegin = () => this.#isIdle && this.#isQuiescent
    idleMode.onEnd(() => {
      this.#isIdle = false
      this.#scheduleTick(TICK_MS)
    })
    pressure.onLag = (lagMs) => {
      this.membership.onLoopLag(lagMs)
      this.eventLog.onLag(lagMs)
    }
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

  get batches(): Batches {
    return this.replication.writes.batches
  }

  get replica(): Replica {
    return this.replication.writes.replica
  }

  get atomic(): AtomicWrites {
    return this.replication.atomic
  }

  get forwards(): Forwards {
    return this.routing.requests.forwards
  }

  get busAddress(): Address {
    return joinAddress(this.settings.host, this.settings.announcedBusPort)
  }

  onDatagram(from: Address, datagram: Uint8Array): void {
    const bytes = this.datagrams.open(datagram)
    if (bytes === undefined || this.udpProbes.onDatagram(bytes)) return
    if (!this.busy.onDatagram(bytes)) this.membership.onDatagram(from, bytes)
  }

  onDatagramKeys(): void {
    this.busy.onMembers()
  }

  start(seeds: readonly Address[]): void {
    if (this.edge === undefined) this.membership.start(seeds)
    else this.edge.start(seeds)
    const { silentSeeds } = this.membership
    const logFields = { seeds: silentSeeds.join(', ') }
    if (silentSeeds.length > 0) this.node.state.log.notice('discovering the nodes of the mesh', logFields)
    this.disk?.onStarted()
    this.#lastActiveMs = this.clock.monotonicMs()
    this.#tick()
  }

  stop(): void {
    this.#isStopped = true
    this.membership.stop()
    this.pool.close()
  }

  /** Called once for each group commit (group-commit.ts). */
  flush(): void {
    this.observers.counts.flush()
    this.pubsub.relay.flushLines()
    // The effects of a long script are sent together once it ends.
    if (this.node.state.pause.isOn) return this.pool.flush()
    if (this.node.state.idleMode.isOn) this.#checkIdleMode()
    this.pool.context.expectFlush()
    this.clockReports.reportStep()
    this.disk?.disk.log.flush()
    this.forwards.flush()
    this.eviction.flush()
    this.replication.writes.flush()
    this.replication.leases.flush()
    this.routing.requests.flush()
    this.routing.waits.served.flush()
    this.replication.flush()
    this.changedKeys.flush()
    this.pubsub.flush()
    this.replication.leases.flushDeferred()
    this.pool.flush()
    if (!this.#isIdle || !this.#hasActivity) return
    this.#isIdle = false
    this.#scheduleTick(TICK_MS)
  }

  /** Ends idle mode if there is work, or brings the next tick forward while anti-entropy is running. */
  #checkIdleMode(): void {
    if (this.#hasActivity || hasPendingRequests(this)) this.node.state.idleMode.end()
    else if (this.#usesLongTick && this.replication.repair.isActive) this.#scheduleTick(IDLE_TICK_MS)
  }

  #tick(): void {
    if (this.#isStopped) return
    const nowMs = this.clock.monotonicMs()
    this.#earliestTickMs = Number.POSITIVE_INFINITY
    this.busy.onTick(nowMs)
    this.edge?.refresh()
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
    this.otherMeshes.onTick(nowMs)
    this.forgotten.onTick()
    this.pubsub.onTick(nowMs)
    this.changedKeys.onTick(nowMs)
    this.observers.counts.onTick()
    this.scripts.onTick(nowMs)
    this.eventLog.onTick(nowMs)
    this.users.checkSynced()
    this.directives.onTick()
    this.readiness.onTick(nowMs)
    this.#announcer.onTick(nowMs)
    this.flush()
    if (this.#hasActivity) this.#lastActiveMs = nowMs
    this.#workFrames = this.pool.context.counters.workFrames
    this.#isIdle = nowMs - this.#lastActiveMs >= IDLE_AFTER_MS
    this.#scheduleTick(this.#isIdle ? IDLE_TICK_MS : TICK_MS)
  }

  #scheduleTick(intervalMs: number): void {
    const nowMs = this.clock.monotonicMs()
    const { isOn } = this.node.state.idleMode
    // Most anti-entropy runs find no difference and end after one or two ticks, so they do not end idle mode.
    this.#usesLongTick = isOn && !this.replication.repair.isActive
    const tickMs = dueMs(nowMs, this.#usesLongTick ? IDLE_INTERVAL_MS : intervalMs)
    this.#nextTickMs = tickMs
    this.#earliestTickMs = Math.min(this.#earliestTickMs, tickMs)
    this.pool.context.tickDueMs = this.#earliestTickMs
    this.pool.context.isIdle = isOn
    this.replication.repair.antiEntropy.tickDueMs = this.#earliestTickMs
    this.busy.expectTick(this.#earliestTickMs)
    // Ignore the timer of a tick that was rescheduled.
    this.clock.after(tickMs - nowMs, () => tickMs === this.#nextTickMs && this.#tick())
  }

  get #isQuiescent(): boolean {
    return !this.eventLog.memberMessages.isWaiting && isQuiescent(this) && this.readiness.isReady
  }

  /** True if the links carried anything other than keepalives since the last tick. */
  get #hasActivity(): boolean {
    return this.pool.context.counters.workFrames !== this.#workFrames
  }

  readonly wake = new GroupCommit({
    writeCount: () => (this.batches.hasOpen ? this.node.effects.count : 0),
    commit: () => this.flush(),
    soon: (run) => this.soon(run),
    monotonicMs: () => this.clock.monotonicMs(),
  }).wake

  onGone(id: string): void {
    this.replica.forget(id)
    this.eviction.forget(id)
    this.busy.peers.forget(id)
    this.replication.onGone(id)
    this.routing.requests.inDoubt.forget(id)
  }

  onDissolving(meshId: string): void {
    this.management.requestAll(this.node.state.mesh.nodes(), 'dissolve', { meshId }, () => {})
  }

  /**
   * Clears all state, as a restart would. The node no longer owns any slots, and only has keys if its mesh was
   * dissolved.
   */
  forgetMesh(): void {
    const { space, state } = this.node
    const nowMs = this.clock.wallMs()
    this.replication.forgetMesh()
    state.watches.onClearing(ALL_DATABASES)
    state.waiters.onClearing()
    state.tracking.onGap()
    space.reset()
    this.disk?.onMeshChanged()
    this.routing.scatterGather.databases.order.forgetMesh()
    for (const { catalog } of [state.scripting.cache, state.scripting.libraries]) catalog.clear(nowMs)
    this.directives.onMeshChanged(nowMs)
    this.users.onMeshChanged(nowMs)
    this.otherMeshes.onMeshChanged()
    this.placementController.onMeshChanged()
    this.readiness.onMeshChanged()
  }

  onMembers(canDialChanged: boolean): void {
    if (canDialChanged) {
      this.roles.onTopologyChange(this.clock.monotonicMs())
      const peers = [...this.peerStatuses.all()].map(({ id, record }) => ({ id, address: record.address }))
      this.pool.onMembers(peers)
      this.busy.onMembers()
    }
    // Any other member may be a former owner, whose old copy would bring deleted keys back.
    if (this.members.hasOthers) this.node.space.tombstones = this.tombstones
    this.disk?.refreshRoster()
    const isNewPlacement = this.placement !== this.roles.table
    const { changes } = this.roles.counters
    this.roles.update(this.placement, this.clock.monotonicMs())
    if (this.roles.counters.changes !== changes) {
      this.forwards.order.onPrimariesChanged()
      this.replicaWaits.onPrimariesChanged()
      this.changedKeys.onPrimariesChanged()
    }
    if (isNewPlacement) {
      this.batches.onGroups(this.roles.groups, this.roles.groupOf)
      // Without other owners, effects are only needed for persistence.
      this.node.effects.isOn = this.roles.hasPeers || this.disk !== undefined
      this.replication.onOwners()
    }
    this.replication.repair.antiEntropy.onMembers()
    this.pubsub.onMembers()
    this.edgeLinks.onMembers()
    this.eventLog.onMembersChanged()
    this.users.checkSynced()
    this.readiness.refresh()
    if (this.node.state.idleMode.isOn && !this.#isQuiescent) this.node.state.idleMode.end()
    this.#updateRouting()
    this.wake()
  }

  /** Enables the router only while other nodes may own slots, so that a single node has no routing overhead. */
  #updateRouting(): void {
    const { replication, members, node, routing } = this
    // The router tracks remote blocked clients until they are served, even if their keys are local by now.
    const isQuiet = replication.hasRecovered && routing.waits.remote.count === 0
    const isAlone = members.isAlone && isQuiet && this.otherMeshes.refusal === undefined
    node.state.router = isAlone ? null : routing.router
    node.state.servedSlots = isAlone ? null : this.roles.roles
    if (this.disk !== undefined)
      this.disk.disk.log.route = isAlone ? null : (replication.tracer ?? this.batches)
  }

  #makeReplication(context: MeshContext): MeshReplication {
    return new MeshReplication({
      ...context,
      pool: this.pool,
      replay: this.node.replay,
      eviction: this.node.eviction,
      isAnyUnreachable: () => this.members.isAnyUnavailable,
      isAnyMissing: () => this.members.isAnyMissing,
      isMember: (id) => this.members.isMember(id),
      isWritten: () => this.membership.identity.stage === 'written',
      onReady: (peerId) => this.peerStatuses.onReady(peerId) && this.onMembers(false),
      waitingSlots: () => this.routing.awaitedSlots,
      mayBeReplaced: () => {
        this.routing.lease.check()
        return this.routing.lease.isExpired
      },
      onEpoch: () => this.members.onAgreed(),
      onRecovered: (slots) => {
        const { placementSwitch } = this.replication
        this.meshTime.start()
        this.disk?.onRecovered()
        this.routing.requests.fencing.onRecovered(slots)
        this.replication.orphans.onRecovered()
        if (placementSwitch.isSealed) return placementSwitch.onRecovered()
        this.replication.leases.onRecovered()
        this.roles.noteEachRecovered(slots)
        this.replication.uncommitted.onTick(this.clock.pausableMs())
        this.routing.release(slots)
        this.#updateRouting()
      },
      onAllComplete: () => this.members.becomeReady(),
    })
  }

  #makeRouting(context: MeshContext): MeshRouting {
    const { batches, edge, eviction, members, pool, replica } = this
    const { dispatch, executor, state } = this.node
    return new MeshRouting({
      ...context,
      batches,
      dispatch,
      edge,
      eviction,
      executor,
      members,
      pool,
      replica,
      memberIds: () => [...members.agreed.keys(), ...members.reachableIds],
      claims: this.replication.claims,
      readIndex: this.replication.readIndex,
      copies: this.atomic.copies,
      leases: this.replication.leases,
      held: this.replication.held,
      evictionSettings: this.node.eviction.settings,
      soon: (run) => this.soon(() => state.pause.run('data', run)),
      wasReportedBusy: (pauseMs) => this.busy.wasReportedBusy(pauseMs),
      onDatabasesSwapped: () => this.edgeLinks.onMembers(),
    })
  }
}
