/**
 * When a mesh node's components run, and in which order. They handle requests and frames as these arrive, and do the rest in two steps:
 *
 *   flush   at the end of each event loop iteration in which a component has asked for it, sends what has accumulated
 *   tick    every 50 ms, or less often on an idle node, handles timeouts and background work
 *
 * A flush visits only the parts that were woken: the forwards, the log and the services. The links are written in any case. The
 * components that every request passes wake only their own part, and all others use `wake`, which is right for any work.
 *
 * A comment on a call says what must come before or after it, and why. Replication and routing pass both steps on to their parts.
 */

import type { MeshDisk } from '../../disk/mesh-disk.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import type { MeshEviction } from '../../mesh/replication/writes/remote-eviction.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshBusy } from '../../mesh/services/busy.ts'
import type { MeshDirectives } from '../../mesh/services/catalogs/directives.ts'
import type { OrderedChanges } from '../../mesh/services/catalogs/ordered-changes.ts'
import type { MeshScripts } from '../../mesh/services/catalogs/scripts.ts'
import type { MeshUsers } from '../../mesh/services/catalogs/users.ts'
import type { ClockReports } from '../../mesh/services/clock-reports.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { MeshObservers } from '../../mesh/services/observers.ts'
import type { PrimaryAnnouncer } from '../../mesh/services/primary-announcer.ts'
import type { MeshPubsub } from '../../mesh/services/pubsub.ts'
import type { MeshTracking } from '../../mesh/services/tracking.ts'
import { assertionFailed } from '../../runtime/assertion.ts'
import { dueMs } from '../../runtime/scheduling/background-steps.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { GroupCommit } from '../../runtime/scheduling/group-commit.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { IDLE_INTERVAL_MS, IDLE_PEER_TIMEOUT_MS, TICK_MS } from '../../runtime/scheduling/timings.ts'
import type { Announcements } from '../../transport/announcements.ts'
import type { Pool } from '../../transport/pool.ts'
import type { AutomaticForget } from '../control/automatic-forget.ts'
import type { OtherMeshes } from '../control/other-meshes.ts'
import type { PlacementController } from '../control/placement-controller.ts'
import type { RelayedLinks } from '../control/relayed-links.ts'
import type { SentinelClients } from '../control/sentinel-clients.ts'
import type { EdgeLinks } from '../edge/edge-links.ts'
import type { EdgeNode } from '../edge/edge-node.ts'
import type { AutomaticFailover } from '../failover/automatic-failover.ts'
import type { MeshReadiness } from '../readiness/readiness.ts'
import type { Node } from '../standalone/node.ts'

/** The mesh node. It is still under construction when the loop is created, so the constructor must not read it. */
interface Components {
  readonly announcements: Announcements
  readonly automaticFailover: AutomaticFailover
  readonly automaticForget: AutomaticForget | undefined
  readonly busy: MeshBusy
  readonly clock: MeshClock
  readonly clockReports: ClockReports
  readonly directives: MeshDirectives
  readonly disk: MeshDisk | undefined
  readonly edge: EdgeNode | undefined
  readonly edgeLinks: EdgeLinks
  readonly eventLog: MeshEventLog
  readonly eviction: MeshEviction
  readonly members: MeshMembers
  readonly node: Node
  readonly observers: MeshObservers
  readonly orderedChanges: OrderedChanges
  readonly otherMeshes: OtherMeshes
  readonly pauses: PauseDetector
  readonly placementController: PlacementController
  readonly pool: Pool
  readonly primaryAnnouncer: PrimaryAnnouncer
  readonly pubsub: MeshPubsub
  readonly readiness: MeshReadiness
  readonly relayedLinks: RelayedLinks
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  readonly scripts: MeshScripts
  readonly sentinelClients: SentinelClients
  readonly tracking: MeshTracking
  readonly users: MeshUsers
}

export interface EventLoopPorts {
  soon(run: () => void): void
  /** See `MeshNodePorts`. */
  readonly checksDerivedState?: boolean | undefined
}

/** The parts of a flush, as bits. */
const [FORWARDS, LOG, SERVICES] = [1, 2, 4]
const EVERYTHING = FORWARDS | LOG | SERVICES

/** An idle mesh has little to check, and each tick wakes the process. */
const IDLE_TICK_MS = 200
const IDLE_AFTER_MS = 1000

export class EventLoop {
  /** Schedules a flush of everything at the end of this event loop iteration. */
  readonly wake = this.#wakerOf(EVERYTHING)
  readonly wakeForwards = this.#wakerOf(FORWARDS)
  readonly wakeLog = this.#wakerOf(LOG)
  readonly wakeLinks = this.#wakerOf(0)
  readonly #mesh: Components
  readonly #ports: EventLoopPorts
  readonly #groupCommit: GroupCommit
  /** The parts that were woken since the last flush began. */
  #wokenParts = 0
  #isStopped = false
  #workFrames = 0
  #lastActiveMs = 0
  #isIdle = false
  #usesLongTick = false
  #watchedMs = Number.NEGATIVE_INFINITY
  #nextTickMs = 0

  constructor(mesh: Components, ports: EventLoopPorts) {
    this.#mesh = mesh
    this.#ports = ports
    this.#groupCommit = new GroupCommit({
      writeCount: () => (mesh.replication.logWriter.hasOpen ? mesh.node.effects.count : 0),
      flush: () => this.#flush(this.#wokenParts),
      soon: ports.soon,
      monotonicMs: () => mesh.clock.monotonicMs(),
    })
  }

  #wakerOf(parts: number): () => void {
    return () => {
      this.#wokenParts |= parts
      this.#groupCommit.wake()
    }
  }

  /** Flushes every part now. */
  flush(): void {
    this.#flush(EVERYTHING)
  }

  /**
   * Called once for each group commit (group-commit.ts). A link delivers its frames in the order in which they are queued here. A part
   * may wake a later one, which then runs in the same flush.
   */
  #flush(parts: number): void {
    const mesh = this.#mesh
    const { pool, replication, routing } = mesh
    const { idleMode, pause, tracking } = mesh.node.state
    if (parts & SERVICES) this.#flushObservers()
    // `pause` is on while a long script runs. Its effects are sent together once it ends.
    if (pause.isOn) return pool.flush()
    this.#wokenParts = 0
    if (idleMode.isOn) this.#checkIdleMode()
    // Before the other frames are queued, each of which would schedule another flush.
    pool.context.expectFlush()
    // Before replication, so that it acknowledges what is on disk by now.
    mesh.disk?.flush()
    // Before the forwarded requests, because it may add reads to them.
    if (parts & SERVICES) routing.replyCache.flush()
    if ((parts | this.#wokenParts) & FORWARDS) routing.forwardProtocol.forwards.flush()
    if ((parts | this.#wokenParts) & LOG) this.#flushLog()
    // Any request may invalidate the keys that clients track.
    if ((parts | this.#wokenParts) & SERVICES || tracking.isOn) this.#flushServices()
    // After the services, which hand it the messages that must wait for the lease holders.
    if ((parts | this.#wokenParts) & LOG) replication.grantedLeases.flushDeferred()
    if (this.#ports.checksDerivedState && this.#wokenParts === 0) this.#assertFlushed()
    // Last: writes the queued frames to the sockets.
    pool.flush()
    if (!this.#isIdle || !this.#hasActivity()) return
    this.#isIdle = false
    this.#scheduleTick(TICK_MS)
  }

  /** Before the forwarded requests: these may publish to new subscribers, and monitors must see a script before its commands. */
  #flushObservers(): void {
    this.#mesh.observers.counts.flush()
    this.#mesh.pubsub.broadcaster.monitorLines.flush()
  }

  #flushLog(): void {
    const { eviction, replication, routing } = this.#mesh
    // Before replication, so that the evictions join this iteration's log entry.
    eviction.flush()
    // Turns this iteration's writes into log entries, and queues them for the replicas.
    replication.flush()
    // After the entries, because it asks the lease holders to acknowledge them.
    replication.grantedLeases.flush()
    // After the entries, so that a coordinator applies a write before it reads the early reply.
    routing.forwardProtocol.flush()
  }

  /** After the entries, so that a client which reacts to a reply, an invalidation or a message finds the write. */
  #flushServices(): void {
    const { pubsub, routing, tracking } = this.#mesh
    routing.blockingRequests.served.flush()
    tracking.flush()
    pubsub.flush()
  }

  /** A component that has work, but has not woken its part, would wait for the next tick. */
  #assertFlushed(): void {
    const { pool, replication, routing } = this.#mesh
    const { frameSerial } = pool.context
    this.#flushObservers()
    routing.replyCache.flush()
    routing.forwardProtocol.forwards.flush()
    routing.forwardProtocol.flush()
    this.#flushServices()
    if (pool.context.frameSerial !== frameSerial || replication.logWriter.hasOpen)
      assertionFailed('A component that has work must wake its part of the flush.')
  }

  #tickComponents(nowMs: number): void {
    const mesh = this.#mesh
    // First, because the others ask it how late this tick is.
    mesh.pauses.onTick(nowMs)
    // Second: it takes a stall off the pausable clock, which would otherwise expire the deadlines of requests and links.
    mesh.busy.onTick(nowMs)

    mesh.edge?.onTick(nowMs)
    mesh.edgeLinks.onTick(nowMs)
    mesh.routing.onTick(nowMs)
    mesh.clockReports.onTick(nowMs)
    // Before replication, which then knows of the links that have timed out.
    mesh.pool.onTick(nowMs)
    this.#dialLivePeers(nowMs)
    mesh.replication.onTick(nowMs, mesh.node.state.pressure.share)

    // After replication, because these act on the state of the shards.
    mesh.members.onTick(nowMs)
    mesh.disk?.onTick()
    mesh.placementController.onTick(nowMs)
    mesh.automaticFailover.onTick(nowMs)
    mesh.otherMeshes.onTick(nowMs)
    mesh.automaticForget?.onTick(nowMs)

    mesh.pubsub.onTick(nowMs)
    mesh.tracking.onTick(nowMs)
    mesh.observers.counts.onTick()
    mesh.scripts.onTick(nowMs)
    mesh.eventLog.onTick(nowMs)
    mesh.relayedLinks.onTick(nowMs)
    mesh.users.checkSynced()
    // After the users, because it waits until they are known.
    mesh.directives.onTick()
    mesh.orderedChanges.onTick()

    // After all that can change whether this node serves, and before the Sentinel clients, which are closed if it does not.
    mesh.readiness.onTick(nowMs)
    mesh.sentinelClients.onTick(nowMs)
    mesh.primaryAnnouncer.onTick(nowMs)
    mesh.announcements.onTick()
    // Last: sends what the tick has produced.
    this.flush()
  }

  /** Keeps a link to every live peer: a broken link is the fastest sign of a failure. */
  #dialLivePeers(nowMs: number): void {
    const { members, pool } = this.#mesh
    for (const { id, isAlive, isLinkUp } of members.peerStatuses.all()) {
      // The link may have come up before gossip knew the peer.
      if (isAlive && !isLinkUp && pool.to(id) !== undefined) members.peerStatuses.onLinkUp(id, nowMs)
    }
  }

  // The rest of this class decides how often to tick.

  start(): void {
    this.#lastActiveMs = this.#mesh.clock.monotonicMs()
    this.#tick()
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Installs the loop's hooks in the standalone node and the links. */
  attach(): void {
    const { idleMode, pause } = this.#mesh.node.state
    this.#mesh.node.inputObserver = this.#mesh.pool.context.inputObserver = this.#groupCommit
    pause.onEnd = () => this.flush()
    idleMode.mayBegin = () => this.#isIdle && this.#isQuiescent()
    idleMode.onEnd(() => {
      this.#isIdle = false
      this.#scheduleTick(TICK_MS)
    })
  }

  /** The watchdog thread notices a blocked event loop only by a missed tick, so ticks must be frequent when it matters. */
  followWatchers(): void {
    const { context } = this.#mesh.pool
    context.onWork = () => {
      if (this.#isIdle) this.#resumeFastTicks()
    }
    context.onWatched = () => {
      this.#watchedMs = this.#mesh.clock.monotonicMs()
      if (this.#usesLongTick) this.#scheduleTick(IDLE_TICK_MS)
    }
  }

  expediteTick(): void {
    this.#lastActiveMs = this.#mesh.clock.monotonicMs()
    this.#resumeFastTicks()
  }

  #tick(): void {
    if (this.#isStopped) return
    const nowMs = this.#mesh.clock.monotonicMs()
    this.#tickComponents(nowMs)
    if (this.#hasActivity()) this.#lastActiveMs = nowMs
    this.#workFrames = this.#mesh.pool.context.counters.workFrames
    this.#isIdle = nowMs - this.#lastActiveMs >= IDLE_AFTER_MS
    this.#scheduleTick(this.#isIdle && !this.#mesh.pool.context.isProbing ? IDLE_TICK_MS : TICK_MS)
  }

  /** Ends idle mode if there is work, or brings the next tick forward while anti-entropy is running. */
  #checkIdleMode(): void {
    if (this.#hasActivity() || this.#hasPendingRequests()) this.#mesh.node.state.idleMode.end()
    else if (this.#usesLongTick && this.#mesh.replication.repairSchedule.isActive)
      this.#scheduleTick(IDLE_TICK_MS)
  }

  #resumeFastTicks(): void {
    if (this.#mesh.node.state.idleMode.isOn) this.#mesh.node.state.idleMode.end()
    else if (this.#isIdle) this.#scheduleTick(TICK_MS)
    this.#isIdle = false
  }

  #scheduleTick(intervalMs: number): void {
    const { busy, clock, node, pauses, pool, replication } = this.#mesh
    const nowMs = clock.monotonicMs()
    const { isOn } = node.state.idleMode
    const isWatched = nowMs - this.#watchedMs < IDLE_INTERVAL_MS
    // Most anti-entropy runs find no difference and end after one or two ticks, so they do not end idle mode.
    this.#usesLongTick = isOn && !isWatched && !replication.repairSchedule.isActive
    const tickMs = dueMs(nowMs, this.#usesLongTick ? IDLE_INTERVAL_MS : intervalMs)
    this.#nextTickMs = tickMs
    const earliestMs = pauses.expectTick(tickMs)
    pool.context.tickDueMs = earliestMs
    pool.context.isIdle = isOn
    busy.expectTick(earliestMs)
    // Ignore the timer of a tick that was rescheduled.
    clock.after(tickMs - nowMs, () => tickMs === this.#nextTickMs && this.#tick())
  }

  /**
   * True if the mesh has no work for this node: all peers are alive and ready, no client is waiting for another node,
   * and no slot is changing owners. One tick per second is then enough (idle-mode.ts).
   */
  #isQuiescent(): boolean {
    const { clock, eventLog, members, readiness, replication } = this.#mesh
    const { decommission, peerStatuses } = members
    if (eventLog.memberMessages.isWaiting || this.#hasPendingRequests()) return false
    for (const { id, isAlive, isLinkUp } of peerStatuses.all()) {
      const isResponsive =
        isAlive && isLinkUp && clock.monotonicMs() - peerStatuses.lastSeenMs(id) < IDLE_PEER_TIMEOUT_MS
      if (!isResponsive || !peerStatuses.mayBePrimary(id)) return false
    }
    return decommission.state === 'staying' && replication.isSettled && readiness.isSteady
  }

  /** True if a request, a client or a reply is waiting for other nodes. */
  #hasPendingRequests(): boolean {
    const { replication, routing } = this.#mesh
    const { blockingRequests, forwardProtocol, parking } = routing
    const requestCount = forwardProtocol.forwards.count + parking.count + blockingRequests.remote.count
    return requestCount + replication.logWriter.waitingCount > 0
  }

  /** True if the links carried anything other than keepalives since the last tick. */
  #hasActivity(): boolean {
    return this.#mesh.pool.context.counters.workFrames !== this.#workFrames
  }
}
