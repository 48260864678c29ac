/**
 * The health rule of a node, shared by /readyz, /primaryz, CLUSTER INFO, the replication role, Sentinel replies, the
 * metrics and the mesh health check (management/health.ts). A node is ready if it serves requests (served-slots.ts), has
 * caught up on its copies, and is not draining. Rolling updates rely on all three. `deps.edge` is set only on an edge
 * node.
 *
 * A starting node parks requests with keys only until it knows the slot owners. After that, other nodes can serve them
 * while it catches up.
 *
 * A peer's report or a gossip event only marks the result as stale. Answering each with a scan of all slots and a new
 * report would cost N^3 messages per membership change. Both wait for the next tick, but a health query never sees a
 * stale result.
 */

import type { Membership } from '../../../gossip/index.ts'
import { meshIdText } from '../../../gossip/index.ts'
import type { MemberSource } from '../../mesh/membership/member-source.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import { NO_PRIMARY, type SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { NO_OWNERS } from '../../mesh/routing/forwarding/parking.ts'
import {
  DOWN,
  OVERRULED,
  WAS_FORGOTTEN,
  WAS_RESET,
  waitingForData,
} from '../../mesh/routing/forwarding/refusals.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { majorityOf } from '../../raft/majority.ts'
import type {
  LocalMeshView,
  NamedNode,
  OtherMesh,
  ServiceHealth,
  ServiceProblem,
} from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { formatList } from '../../runtime/log/operator-log.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Pool } from '../../transport/pool.ts'
import { discoveryText, waitingFor } from '../management/health.ts'
import { ServedSlots, type ServedSlotsDeps } from './served-slots.ts'
import * as problems from './service-problems.ts'
import { ServiceReports, type ServiceReportsDeps } from './service-reports.ts'

export interface ReadinessDeps extends ServedSlotsDeps, ServiceReportsDeps {
  readonly memberSource: MemberSource
  readonly membership: Membership
  readonly node: NodeState
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly settings: MeshSettings
  readonly edge: { mustWait(solePrimaryId: string | undefined): boolean } | undefined
  readonly eventLog: MeshEventLog
  readonly disk: { readonly failover: { readonly isBreakingLinks: boolean } } | undefined
  readonly otherMeshes: { readonly first: OtherMesh | null; readonly refusal: string | undefined }

  readonly routing: Pick<MeshRouting, 'release' | 'router'>
  /** Brings the next tick forward if this node is idle. */
  expediteTick(): void
}

/** Delay before logging which nodes this node is waiting for. Until then they may still be starting. */
const WAIT_WARNING_DELAY_MS = 5000
export const NOT_SERVING = 'this node is not serving'

const DETACHED = { reset: WAS_RESET, forgotten: WAS_FORGOTTEN }

export class MeshReadiness {
  readonly reports: ServiceReports
  readonly #servedSlots: ServedSlots
  readonly #deps: ReadinessDeps
  #knowsOwners = false
  #hasBeenReady = false
  #isStale = false
  #hasReportedSinceTick = false
  #onReady: (() => void) | undefined
  /** Undefined until the first tick, because a node contacts no peers while it loads data from disk. */
  #lastServingMs: number | undefined
  #firstTickMs = Number.POSITIVE_INFINITY
  #lastWarning = ''

  constructor(deps: ReadinessDeps) {
    this.#deps = deps
    this.reports = new ServiceReports(deps, () => this.#markStale())
    this.#servedSlots = new ServedSlots(deps, this.reports)
    deps.routing.router.isClosed = true
  }

  #slots(): ServedSlots {
    if (this.#isStale) this.#evaluate()
    return this.#servedSlots
  }

  get health(): ServiceHealth {
    const { isReady, isServing } = this
    return {
      isServing,
      isReady,
      isDraining: this.#isDraining(),
      problem: isReady ? undefined : this.#problem(),
    }
  }

  get isServing(): boolean {
    const { disk, node } = this.#deps
    // A node that does not know the users yet admits no client from another machine.
    if (disk?.failover.isBreakingLinks || !node.users.isKnown) return false
    // Unlike with other long scripts, the peers take over from a node whose script is overdue.
    return this.#slots().isServing && !node.scripting.long?.isOverdue
  }

  get isReady(): boolean {
    return this.isServing && this.#hasCaughtUp() && !this.#isDraining()
  }

  /** The number of slots for which requests to this node fail. */
  get unservedSlots(): number {
    return this.#slots().unservedCount
  }

  /** True if this node is ready and no slot is unavailable, not even during a failover. */
  get isSteady(): boolean {
    return this.isReady && this.areAllSlotsAvailable
  }

  get areAllSlotsAvailable(): boolean {
    return this.#slots().availableCount === SLOT_COUNT
  }

  /** Slots that are gained later do not count, or rebalancing would make all nodes unready at the same time. */
  #hasCaughtUp(): boolean {
    return this.#hasBeenReady && this.#deps.members.hasCaughtUp
  }

  #isDraining(): boolean {
    const { members, node } = this.#deps
    return members.isStopping || node.isShuttingDown || node.handoff.isLeaving
  }

  #isServedElsewhere(): boolean {
    return this.reports.availableCountMax > this.#slots().availableCount
  }

  /** Why this node is not ready. */
  #problem(): ServiceProblem {
    const { members, node, routing, selfId, settings } = this.#deps
    const { name } = settings
    const { refusal } = routing.router
    const { detachment } = members.membership
    if (detachment !== undefined) return problems.detached(name, detachment)
    if (this.#isDraining()) return problems.draining(name)
    if (refusal !== undefined) return problems.refusing(name, refusal)
    if (node.scripting.long?.isOverdue) return problems.overdueScript(name)
    if (!members.isUp) return problems.notJoined(name)
    if (this.#slots().isServing) return problems.badDisks(this.#deps, [selfId]) ?? problems.catchingUp(name)
    return problems.slotProblem(this.#deps, this.#slots().unavailableSlot, this.#isServedElsewhere())
  }

  /** True if each slot has a primary and enough reachable owners to commit a write. */
  get hasQuorum(): boolean {
    const { roles } = this.#deps
    return (
      areAllServed(roles) &&
      !roles.hasQuorumLoss &&
      roles.lists.all.every((owners) => this.#servedSlots.quorumMargin(owners) >= 0)
    )
  }

  get silentSeeds(): readonly string[] {
    return this.#deps.memberSource.silentSeeds
  }

  /** The absent nodes without which this node cannot join its mesh, or cannot serve some slot. */
  get awaited(): LocalMeshView['awaited'] {
    const { replication, edge, eventLog, members, membership, peerStatuses, roles } = this.#deps
    const { agreement } = membership.generation
    const named = (id: string): NamedNode => ({ id, name: eventLog.names.of(id) })
    if (membership.detachment !== undefined || replication.historyConflict?.isOverruled) return []
    if (replication.lostDiskIds.length > 0)
      return replication.lostDiskIds.map((id) => ({ ...named(id), isEmpty: true }))
    if (edge === undefined && !agreement.isMember) {
      const { members: absent } = membership.awaited
      return absent.map(({ address, id }) => ({ id, name: eventLog.names.of(id, address) }))
    }
    // The nodes that only this one cannot reach are working, and must not be offered to `hypercache forget`.
    const hasCopies = members.hasCaughtUp || this.#deps.node.disk?.hasSteppedDown === true
    if (hasCopies && this.reports.availableCountMax === SLOT_COUNT) return []
    const owners = roles.lists.all.filter((list) => this.#slots().quorumMargin(list) < 0).flat()
    const isWaiting = this.#slots().isStalled || !members.hasCaughtUp
    const needed = isWaiting ? [...replication.awaitedIds, ...roles.table.members] : []
    return [...new Set([...owners, ...needed])].filter((id) => !peerStatuses.mayHold(id)).map(named)
  }

  /** Like `awaited`, but empty if a reachable node serves all keys. Giving up one of these nodes may lose writes. */
  get indispensable(): LocalMeshView['awaited'] {
    return this.reports.availableCountMax === SLOT_COUNT ? [] : this.awaited
  }

  get localView(): LocalMeshView {
    const { eventLog, members, membership, otherMeshes, peerStatuses, roles } = this.#deps
    const { agreement } = membership.generation
    const { spareOwners } = this.#slots()
    // A shard that is moving has more owners than the others.
    const fewestOwners = Math.min(...roles.lists.all.map(({ length }) => length))
    const lost = agreement.formerMembers.filter(({ hasLeft }) => !hasLeft)
    return {
      isOn: true,
      meshId: meshIdText(membership.identity.meshId),
      unservedSlots: this.unservedSlots,
      problem: this.health.problem,
      awaited: this.awaited,
      discovery: this.#discovery(),
      peerIds: members.isUp ? [] : members.reachableIds,
      replicationFactor: members.replicationFactor,
      copies: spareOwners + majorityOf(fewestOwners),
      spareOwners,
      lost: lost.flatMap(({ address, id }) =>
        peerStatuses.mayHold(id) ? [] : { id, address, name: eventLog.names.of(id, address) },
      ),
      otherMesh: otherMeshes.first,
      historyConflict: this.#deps.replication.historyConflict,
    }
  }

  /** Calls `run` once, as soon as this node is ready for the first time. */
  whenReady(run: () => void): void {
    if (this.#hasBeenReady) run()
    else this.#onReady = run
  }

  /** Parks requests again until this node knows the owners in its new mesh. */
  onMeshChanged(): void {
    this.#knowsOwners = false
    this.refresh()
  }

  /** Called when peer statuses, owners or slot states may have changed. */
  refresh(): void {
    this.#updateRouter()
    this.#servedSlots.invalidate()
    this.#markStale()
  }

  #markStale(): void {
    this.#isStale = true
    this.#deps.expediteTick()
  }

  /** Applies only with persistence. Requests are parked at first, because the other nodes may be about to start. */
  #missingDataRefusal(): string | undefined {
    const { clock, replication, disk, eventLog } = this.#deps
    if (disk === undefined || this.#knowsOwners) return undefined
    if (clock.monotonicMs() - this.#firstTickMs < WAIT_WARNING_DELAY_MS) return undefined
    const names = [...replication.awaitedIds, ...replication.lostDiskIds].map((id) => eventLog.names.of(id))
    return names.length === 0 ? undefined : waitingForData(formatList(names.sort()))
  }

  /** A shard without a majority must not keep a node that has just started from serving the other shards. */
  #servesSomeShards(): boolean {
    const { clock, roles } = this.#deps
    const hasWaited = clock.monotonicMs() - this.#firstTickMs >= WAIT_WARNING_DELAY_MS
    return hasWaited && roles.shards.some(({ primaryId }) => primaryId !== undefined)
  }

  #updateRouter(): void {
    const { edge, members, otherMeshes, replication, roles, routing } = this.#deps
    const { router } = routing
    const wasClosed = router.isClosed
    this.#knowsOwners ||=
      edge === undefined ? areAllServed(roles) || this.#servesSomeShards() : members.hasCaughtUp
    const { detachment } = members.membership
    // Once the node rejoins, it parks requests as at startup.
    if (detachment !== undefined) this.#knowsOwners = false
    router.refusal =
      (detachment && DETACHED[detachment]) ??
      otherMeshes.refusal ??
      this.#missingDataRefusal() ??
      (replication.isOverruled ? OVERRULED : undefined) ??
      (replication.isDowned ? DOWN : undefined)
    const isLinking = edge?.mustWait(roles.isSinglePrimary ? roles.primaryId(0) : undefined) === true
    router.isClosed = !this.#knowsOwners || isLinking || router.refusal !== undefined
    if (wasClosed && !router.isClosed) routing.release([NO_OWNERS])
  }

  /** Called when this node serves the last of its primary slots, so that peers need not wait for a tick. */
  onServing(): void {
    if (this.#hasReportedSinceTick) return this.#markStale()
    this.#hasReportedSinceTick = true
    this.#report()
  }

  /** Called when this node has all its copies, so that its startup need not wait for a tick. */
  onCaughtUp(): void {
    if (this.#isStale && !this.#hasBeenReady) this.#evaluate()
  }

  #report(): void {
    this.#evaluate()
    const { availableCount, primarySlots } = this.#servedSlots
    this.reports.publish({ availableCount, primarySlots, isReady: this.isReady })
  }

  #evaluate(): void {
    const { replication, members, node } = this.#deps
    const slots = this.#servedSlots
    this.#isStale = false
    slots.update()
    if (slots.availableCount < SLOT_COUNT) node.idleMode.end()
    const hasData = members.hasCaughtUp && replication.isSettled && node.users.isKnown
    const isFirstReady = !this.#hasBeenReady && hasData && slots.isServing && slots.isSettled
    this.#hasBeenReady ||= isFirstReady
    if (isFirstReady) this.#onReady?.()
  }

  onTick(nowMs: number): void {
    const { members } = this.#deps
    this.#firstTickMs = Math.min(this.#firstTickMs, nowMs)
    this.#updateRouter()
    this.#report()
    this.#hasReportedSinceTick = false
    this.#lastServingMs ??= nowMs
    // A node that gossip has removed, or has not admitted yet, serves if it reaches most voters.
    const isTakingPart = members.isUp ? members.hasCaughtUp : members.isDowned || this.isReady
    if (isTakingPart && !this.#slots().isStalled && this.isServing) {
      this.#lastServingMs = nowMs
      this.#lastWarning = ''
    } else if (nowMs - this.#lastServingMs >= WAIT_WARNING_DELAY_MS) this.#logWaitReason(nowMs)
  }

  /** Logs which nodes this node is waiting for, whenever that changes. */
  #logWaitReason(nowMs: number): void {
    const { eventLog, members } = this.#deps
    this.#lastServingMs = nowMs
    if (members.isStopping) return
    const reason = this.#waitReason()
    if (reason === undefined || reason.text === this.#lastWarning) return
    this.#lastWarning = reason.text
    eventLog.report('warning', 'waiting', `${reason.text} ${reason.advice}`.trimEnd())
  }

  #discovery(): LocalMeshView['discovery'] {
    const { members, memberSource, membership } = this.#deps
    if (members.isUp || membership.detachment !== undefined) return undefined
    return memberSource.discovery
  }

  #waitReason(): Pick<ServiceProblem, 'text' | 'advice'> | undefined {
    const { awaited, discovery, problem } = this.localView
    if (awaited.length > 0) return waitingFor(awaited, NOT_SERVING)
    if (discovery !== undefined) return discoveryText(discovery, NOT_SERVING)
    return problem?.cause === 'link' ? problem : undefined
  }
}

function areAllServed({ roles, table }: SlotRoles): boolean {
  return table.copies > 0 && !roles.includes(NO_PRIMARY)
}
