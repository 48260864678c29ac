/**
 * Mesh node [Machine]: makes a Node part of a mesh: creates membership, links, placement, replication and routing, in a fixed
 * order, and connects them.
 *
 *   gossip -> peer statuses + agreed members -> placement -> slot roles -> router <- client requests
 *   effects of commands -> batches -> links -> replicas of other owners -> acknowledgements -> barriers -> replies
 *
 * Each round of the event loop ends with `flush`, which sends batches, forwards and acknowledgements. The simulator and main
 * build the same mesh node.
 */

import {
  type Address,
  type GossipPorts,
  joinAddress,
  type LeasePort,
  type Membership,
} from '../../gossip/index.ts'
import type { Node } from '../node/node.ts'
import type { Placement } from '../placement/placement.ts'
import { PRESENCE_MS } from '../replication/ownership/failover-timing.ts'
import { SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Replica } from '../replication/writes/replica.ts'
import type { Forwards } from '../routing/forwarding.ts'
import type { PeerStatuses } from '../routing/peer-status.ts'
import { dueMs } from '../scheduling/background-steps.ts'
import type { PatientClock } from '../scheduling/clock.ts'
import { IDLE_INTERVAL_MS } from '../scheduling/idle-mode.ts'
import { Tombstones } from '../store/tombstones.ts'
import type { Pool } from '../transport/pool.ts'
import { Verbs } from '../transport/verb-handlers.ts'
import { verbs } from '../transport/verbs.ts'
import type { Wires } from '../transport/wires.ts'
import { MeshAtomicWrites } from './atomic-writes.ts'
import { type BusyPort, MeshBusy } from './busy.ts'
import { EdgeLinks } from './edge/edge-links.ts'
import { EdgeNode } from './edge/edge-node.ts'
import { MeshEventLog } from './event-log.ts'
import { makePool } from './links.ts'
import { Management } from './management/management.ts'
import { UdpProbes } from './management/udp-probes.ts'
import { MeshMembers } from './members.ts'
import { isAwaited, isCalm, type MeshParts, roleEvents } from './parts.ts'
import { MeshPubsub } from './pubsub.ts'
import { MeshReadiness } from './readiness.ts'
import { MeshReplication } from './replication.ts'
import { MeshRequests } from './requests.ts'
import { MeshRouting } from './routing.ts'
import { MeshScripts } from './scripts.ts'
import type { MeshSettings } from './settings.ts'
import { traceMesh } from './tracing/trace-mesh.ts'
import { MeshWrites } from './writes.ts'

export interface MeshNodePorts extends Omit<GossipPorts, 'sendStream'> {
  readonly wires: Wires
  readonly speaker: BusyPort
  /** External lease that decides a split, if the split-brain strategy uses one. */
  readonly lease?: LeasePort | undefined
  /** Addresses with equal results count as one place (a machine has several). Default: each address is its own place. */
  readonly placeOf?: (address: Address) => string
  /** True if `host` is an address of this machine. Default: none is. */
  isThisMachine?(host: string): boolean
  /** Calls `run` when this round of the event loop has ended. */
  soon(run: () => void): void
}

const TICK_MS = 50
/** An idle mesh has little to check, and each tick wakes the process. */
const IDLE_TICK_MS = 200
const IDLE_AFTER_MS = 1000

export class MeshNode implements MeshParts {
  readonly node: Node
  readonly settings: MeshSettings
  readonly members: MeshMembers
  /** Undefined on a data node. */
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks = new EdgeLinks(this)
  readonly busy: MeshBusy
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly replication: MeshReplication
  readonly atomic: MeshAtomicWrites
  readonly routing: MeshRouting
  readonly pubsub: MeshPubsub
  readonly scripts: MeshScripts
  readonly eventLog: MeshEventLog
  readonly management: Management
  readonly udpProbes: UdpProbes
  readonly readiness: MeshReadiness
  readonly clock: PatientClock
  readonly #ports: MeshNodePorts
  readonly #bound = new Verbs()
  readonly writes: MeshWrites
  readonly requests: MeshRequests
  readonly tombstones: Tombstones
  #isFlushAsked = false
  #isStopped = false
  #workFrames = 0
  #workedMs = 0
  #isIdle = false
  #isTickFar = false
  #tickMs = 0
  /** First planned time of the next tick. A later tick was delayed by this process, so no peer is blamed for the delay. */
  #awaitedMs = Number.POSITIVE_INFINITY

  constructor(node: Node, settings: MeshSettings, ports: MeshNodePorts) {
    this.node = node
    this.settings = settings
    this.#ports = ports
    const { monotonicMs, wallMs } = ports
    const after = node.state.pause.timers('data', ports.after)
    this.clock = { after, monotonicMs, wallMs, patientMs: () => this.busy.clock.nowMs() }
    this.tombstones = new Tombstones(node.space, () => monotonicMs() * 1000)
    this.tombstones.keepsExpired = true
    this.tombstones.limits.ageMsMin = node.state.config.number('tombstones-min-age') * 1000
    this.members = this.#makeMembers()
    const onChanged = (): void => this.#onMembers(false)
    this.edge = settings.isEdge ? new EdgeNode(this, { soon: ports.soon, onChanged }) : undefined
    this.roles = new SlotRoles(
      settings.id,
      this.edge ?? this.peerStatuses,
      roleEvents(this),
      () => PRESENCE_MS,
    )
    this.roles.isTogether = settings.isTogether
    this.busy = this.#makeBusy()
    this.writes = this.#makeWrites()
    const links = { ports, wires: ports.wires, verbs: this.#bound, patientMs: this.clock.patientMs }
    this.pool = makePool(this, { ...links, wake: () => this.#wake() }, onChanged)
    this.pool.context.pause = node.state.pause
    node.state.pause.onEnd = () => this.flush()
    this.replication = this.#makeReplication()
    this.replication.follow(node.state.config)
    this.atomic = new MeshAtomicWrites(this)
    this.requests = this.#makeRequests()
    this.routing = this.#makeRouting()
    this.routing.scatterGather.databases.order.onChanged = () => this.edgeLinks.onMembers()
    this.pubsub = this.#makePubsub()
    this.scripts = new MeshScripts(this)
    this.eventLog = new MeshEventLog(this)
    this.udpProbes = new UdpProbes(this, ports)
    this.management = new Management(node.state, this, ports)
    this.#bindVerbs()
    traceMesh(this, this.pool, this.#bound, this.eventLog.names)
    this.readiness = new MeshReadiness(this, {
      log: node.state.log,
      clock: this.clock,
      hasRecovered: () => this.replication.hasRecovered,
      isSilent: () => node.state.pause.stage === 'silent',
    })
    // From here on requests pass the router, because other nodes may own slots.
    this.#route()
    const { idleMode } = node.state
    idleMode.mayBegin = () => this.#isIdle && isCalm(this, this.eventLog.memberMessages.isWaiting)
    idleMode.onEnd(() => {
      this.#isIdle = false
      this.#expectTick(TICK_MS)
    })
    node.state.pressure.onLag = (lagMs) => {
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
    return this.writes.batches
  }

  get replica(): Replica {
    return this.writes.replica
  }

  get forwards(): Forwards {
    return this.requests.forwards
  }

  get busAddress(): Address {
    return joinAddress(this.settings.host, this.settings.announcedBusPort)
  }

  onDatagram(from: Address, bytes: Uint8Array): void {
    if (this.node.state.pause.holds('control') || this.udpProbes.onDatagram(bytes)) return
    if (!this.busy.onDatagram(bytes)) this.membership.onDatagram(from, bytes)
  }

  start(seeds: readonly Address[]): void {
    if (this.edge === undefined) this.membership.start(seeds)
    else this.edge.start(seeds)
    const { silentSeeds } = this.membership
    const awaited = { seeds: silentSeeds.join(', ') }
    if (silentSeeds.length > 0) this.node.state.log.notice('looking for the nodes of the mesh', awaited)
    this.#workedMs = this.clock.monotonicMs()
    this.#tick()
  }

  stop(): void {
    this.#isStopped = true
    this.membership.stop()
    this.pool.close()
  }

  /** Called at the end of each round of the event loop. */
  flush(): void {
    this.#isFlushAsked = false
    // The effects of a long script leave together, when it has ended.
    if (this.node.state.pause.isOn) return this.pool.flush()
    if (this.node.state.idleMode.isOn) this.#lookWhileIdle()
    this.pool.context.expectFlush()
    this.forwards.flush()
    this.writes.flush()
    this.requests.flush()
    this.replication.flush()
    this.pubsub.flush()
    this.pool.flush()
    if (!this.#isIdle || !this.#hasWorked) return
    this.#isIdle = false
    this.#expectTick(TICK_MS)
  }

  /** Ends idle mode if there is work, or brings the next tick forward for a running comparison. */
  #lookWhileIdle(): void {
    if (this.#hasWorked || isAwaited(this)) this.node.state.idleMode.end()
    else if (this.#isTickFar && this.replication.repair.isAtWork) this.#expectTick(IDLE_TICK_MS)
  }

  #tick(): void {
    if (this.#isStopped) return
    const nowMs = this.clock.monotonicMs()
    this.#awaitedMs = Number.POSITIVE_INFINITY
    this.busy.onTick(nowMs)
    this.edge?.look()
    this.edgeLinks.onTick(nowMs)
    this.routing.onTick(nowMs)
    this.requests.backlog.onTick(nowMs)
    this.pool.onTick(nowMs)
    // Keep a link to every live peer: a broken link is the fastest sign of a failure.
    for (const { id, isAlive, isLinkUp } of this.peerStatuses.all()) {
      // The link may have come up before gossip knew the peer.
      if (isAlive && !isLinkUp && this.pool.to(id) !== undefined) this.peerStatuses.onLinkUp(id, nowMs)
    }
    this.batches.onTick(this.clock.patientMs())
    this.replication.onTick(nowMs, this.node.state.pressure.share)
    this.atomic.onTick()
    this.members.onTick(nowMs)
    this.pubsub.onTick(nowMs)
    this.scripts.onTick(nowMs)
    this.eventLog.onTick(nowMs)
    this.readiness.look()
    this.flush()
    if (this.#hasWorked) this.#workedMs = nowMs
    this.#workFrames = this.pool.context.counters.workFrames
    this.#isIdle = nowMs - this.#workedMs >= IDLE_AFTER_MS
    this.#expectTick(this.#isIdle ? IDLE_TICK_MS : TICK_MS)
  }

  #expectTick(shortMs: number): void {
    const nowMs = this.clock.monotonicMs()
    const { isOn } = this.node.state.idleMode
    // Most anti-entropy runs find no difference and end after one or two ticks, so they do not end idle mode.
    this.#isTickFar = isOn && !this.replication.repair.isAtWork
    const tickMs = dueMs(nowMs, this.#isTickFar ? IDLE_INTERVAL_MS : shortMs)
    this.#tickMs = tickMs
    this.#awaitedMs = Math.min(this.#awaitedMs, tickMs)
    this.pool.context.tickDueMs = this.#awaitedMs
    this.pool.context.isIdle = isOn
    this.replication.repair.antiEntropy.tickDueMs = this.#awaitedMs
    this.busy.expectTick(this.#awaitedMs)
    // Ignore the timer of a tick that was rescheduled.
    this.clock.after(tickMs - nowMs, () => tickMs === this.#tickMs && this.#tick())
  }

  /** True if the links carried more than routine signs of life since the last tick. */
  get #hasWorked(): boolean {
    return this.pool.context.counters.workFrames !== this.#workFrames
  }

  #wake(): void {
    if (this.#isFlushAsked) return
    this.#isFlushAsked = true
    this.#ports.soon(() => this.flush())
  }

  #makeMembers(): MeshMembers {
    const ports = {
      ...this.#ports,
      after: this.node.state.pause.timers('control', this.#ports.after),
      pause: this.node.state.pause,
      sendStream: (to: Address, bytes: Uint8Array) => {
        // Copy the bytes: all packers share one buffer, and the frame header is packed before the body is read.
        this.pool.sendToAddress(to, verbs.gossip, [], Buffer.from(bytes))
        this.#wake()
      },
    }
    return new MeshMembers(this.settings, this.busAddress, ports, {
      onChanged: (canDialChanged) => this.#onMembers(canDialChanged),
      onDiffering: (name, directives) => this.eventLog.onDiffering(name, directives),
      onPlaced: (plan) => {
        for (const { id, record } of this.peerStatuses.all()) this.replication.past.onBirth(id, record.birth)
        this.replication.onPlaced(plan)
      },
      onGone: (id) => {
        this.writes.forget(id)
        this.busy.peers.forget(id)
        this.replication.onGone(id)
      },
      onExited: (id) => this.replication.markDataLost(id),
      onOut: () => this.replication.onOut(),
      onHeartbeatMissed: () => this.node.state.idleMode.end(),
      linkHeardMs: (id) => this.pool.to(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY,
      gossipReceiverAt: (address) => this.pool.idAt(address),
      clientPort: () => this.settings.client.port || this.node.state.port,
      isThisMachine: (host) => this.#ports.isThisMachine?.(host) ?? false,
      pendingCount: () => this.replication.migrating.pendingCount,
    })
  }

  #onMembers(canDialChanged: boolean): void {
    if (canDialChanged) {
      this.roles.onNews(this.clock.monotonicMs())
      const peers = [...this.peerStatuses.all()].map(({ id, record }) => ({ id, address: record.address }))
      this.pool.onMembers(peers)
      this.busy.onMembers()
    }
    const isAdopted = this.placement !== this.roles.table
    this.roles.update(this.placement, this.clock.monotonicMs())
    if (isAdopted) {
      this.batches.onGroups(this.roles.groups, this.roles.groupOf)
      // A node without other owners needs neither effects nor tombstones.
      const hasPeers = this.roles.groups.some(({ peerIds }) => peerIds.length > 0)
      this.node.effects.isOn = hasPeers
      if (hasPeers) this.node.space.tombstones = this.tombstones
      this.atomic.copies.forget()
      this.replication.onOwners()
    }
    this.replication.repair.antiEntropy.onMembers()
    this.pubsub.onMembers()
    this.edgeLinks.onMembers()
    this.eventLog.onNews()
    this.readiness.look()
    if (this.node.state.idleMode.isOn && !isCalm(this, this.eventLog.memberMessages.isWaiting))
      this.node.state.idleMode.end()
    this.#route()
    this.#wake()
  }

  /** Requests pass the router only while other nodes may own slots, so a node that is alone does not pay for the mesh. */
  #route(): void {
    const { replication, members, node, routing } = this
    // The router tracks remote blocked clients until they are served, even if their keys are local by now.
    const isAlone = members.isAlone && replication.hasRecovered && routing.waits.remote.count === 0
    node.state.router = isAlone ? null : routing.router
    node.state.servedSlots = isAlone ? null : this.roles.roles
  }

  #makeBusy(): MeshBusy {
    const { peerStatuses, membership, node, settings } = this
    node.state.config.onChange('busy-timeout', () => this.busy.onMembers())
    return new MeshBusy(settings, this.#ports.speaker, {
      peerStatuses,
      membership,
      clock: this.clock,
      busyTimeoutMs: () => node.state.config.number('busy-timeout') * 1000,
      onSignOfLife: (id) => this.pool.onSignOfLife(id),
      relay: (notice) => this.edgeLinks.relayBusyNotice(notice),
    })
  }

  #bindVerbs(): void {
    this.#bound.bind('gossip', (from, arrival) => {
      this.membership.onStream(from.peer.address, arrival.body)
    })
    this.edge?.bind(this.#bound)
    this.writes.bind(this.#bound)
    this.atomic.bind(this.#bound)
    this.requests.bind(this.#bound)
    this.replication.bind(this.#bound)
    this.routing.bind(this.#bound)
    this.pubsub.bind(this.#bound)
    this.scripts.bind(this.#bound)
  }

  #makeWrites(): MeshWrites {
    return new MeshWrites(this.node, {
      roles: this.roles,
      clock: this.clock,
      wake: () => this.#wake(),
      pool: () => this.pool,
      onMissed: (peerId, bytes, length) => this.replication.hints.remember(peerId, bytes, length),
      onRefused: (peerId, refusal) => this.replication.onRefused(peerId, refusal),
      onUnconfirmed: (...words) => this.replication.unconfirmed.open(...words),
      onLost: (bytes, length) => this.replication.readIndex.onLost(bytes, length),
      pull: (owner, database, key) => this.replication.pull(owner, database, key),
      noteTerm: (slot, term) => this.replication.noteTerm(slot, term),
      isInformed: (slot) => this.replication.claims.isInformed(slot),
      isComplete: (slot) => this.replication.recovery.isComplete(slot),
    })
  }

  #makePubsub(): MeshPubsub {
    const { peerStatuses, members, pool, settings } = this
    return new MeshPubsub(this.node.state, {
      settings,
      peerStatuses,
      pool,
      edge: this.edge,
      edgeLinks: this.edgeLinks,
      membership: members.membership,
      clock: this.clock,
      wake: () => this.#wake(),
    })
  }

  #makeReplication(): MeshReplication {
    const { batches, pool, replica, roles } = this
    const { config } = this.node.state
    return new MeshReplication(
      { selfId: this.settings.id, node: this.node, roles, batches, replica, pool },
      {
        clock: this.clock,
        random32: () => this.node.state.ports.random32(),
        isRepairing: () => config.is('repair'),
        repairIntervalMs: () => (config.is('repair') ? config.number('repair-interval') * 1000 : 0),
        isAnyAway: () => this.members.isAnyAway,
        wake: () => this.#wake(),
        fingerprint: () => this.placement.fingerprint,
        mayAnswer: (peerId) => this.peerStatuses.mayHold(peerId),
        onReady: (peerId) => this.peerStatuses.onReady(peerId) && this.#onMembers(false),
        waitingSlots: () => this.routing.parking.slots,
        isServing: () => this.node.state.statistics.isServing,
        onRecovered: (slots) => {
          slots.forEach(this.roles.noteRecovered, this.roles)
          this.replication.unconfirmed.onTick(this.clock.patientMs())
          this.routing.release(slots)
          this.#route()
        },
        onAllComplete: () => this.members.becomeReady(),
      },
    )
  }

  #makeRequests(): MeshRequests {
    return new MeshRequests(this.node, {
      clock: this.clock,
      soon: (run) => this.#ports.soon(() => this.node.state.pause.run('data', run)),
      selfId: this.settings.id,
      wake: () => this.#wake(),
      pool: () => this.pool,
      fingerprint: () => this.placement.fingerprint,
      primaryId: (slot) => this.roles.primaryId(slot),
      router: () => this.routing.router,
      scatterGather: () => this.routing.scatterGather,
      hasApplied: (peerId, batch) => this.replica.hasApplied(peerId, batch),
    })
  }

  #makeRouting(): MeshRouting {
    const { batches, forwards, replication, members, pool, replica, roles } = this
    return new MeshRouting(
      this.node,
      {
        selfId: this.settings.id,
        roles,
        batches,
        claims: replication.claims,
        readIndex: replication.readIndex,
        copies: this.atomic.copies,
        replica,
        forwards,
        host: this.requests.host,
        peers: pool,
        eviction: this.writes.eviction,
        clientAddressOf: (peerId, session) => members.clientAddressOf(peerId, session),
        reachablePeers: () => members.reachableIds,
      },
      { clock: this.clock, edge: this.edge, wasSpokenFor: (pauseMs) => this.busy.wasSpokenFor(pauseMs) },
    )
  }
}
