/**
 * Determines whether this node is ready to serve clients, for the log, metrics, /readyz and `hypercache mesh`, and
 * collects its input to the mesh health check (management/health.ts). A node is ready if it is a member, has its share
 * of the keys, and could handle a write to any key. `deps.edge` is set only on a proxy node that stores no data.
 *
 * A starting node parks requests with keys only until it knows the slot owners. After that, other nodes can serve them
 * while it catches up.
 */

import { meshIdText } from '../../../gossip/index.ts'
import type { ColdStartRecovery } from '../../disk/cold-start-recovery.ts'
import type { MeshEventLog } from '../../membership/event-log.ts'
import type { MeshServices } from '../../membership/services.ts'
import { NO_PRIMARY, SERVING, type SlotRoles } from '../../replication/ownership/slot-roles.ts'
import { NO_OWNERS } from '../../routing/forwarding/parking.ts'
import type { LocalMeshView, NamedNode } from '../../session/mesh-interface.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { discoveryText, waitingFor } from '../management/health.ts'
import type { MeshRouting } from '../routing.ts'
import type { OtherMeshes } from './other-meshes.ts'

export interface ReadinessDeps
  extends Pick<
    MeshServices,
    'members' | 'membership' | 'node' | 'past' | 'peerStatuses' | 'recovery' | 'roles' | 'selfId'
  > {
  readonly edge: { readonly isLinking: boolean; readonly silentSeeds: readonly string[] } | undefined
  readonly eventLog: MeshEventLog
  readonly coldStart: Pick<ColdStartRecovery, 'awaited' | 'hasReplied' | 'refusal'>
  readonly otherMeshes: Pick<OtherMeshes, 'refusal' | 'first'>
  readonly replication: { readonly hasRecovered: boolean }
  readonly routing: Pick<MeshRouting, 'release' | 'router'>
}

/** Delay before logging which nodes this node is waiting for. Until then they may still be starting. */
const WAIT_WARNING_DELAY_MS = 5000
/** A primary counts as stalled if its recovery makes no progress for this long. Requests time out after three seconds. */
const STALLED_MS = 2000
export const NOT_SERVING = 'this node is not serving'

export class MeshReadiness {
  /** True if this node has been unable to serve some of its primary slots for a while. */
  isStalled = false
  readonly #deps: ReadinessDeps
  #knowsOwners = false
  #hasBeenReady = false
  #onReady: (() => void) | undefined
  #progress = { recovered: 0, atMs: 0 }
  /** Undefined until the first tick, because a node contacts no peers while it loads data from disk. */
  #lastServingMs: number | undefined
  #lastWarning = ''

  constructor(deps: ReadinessDeps) {
    this.#deps = deps
    deps.routing.router.isClosed = true
  }

  get isReady(): boolean {
    const { members, node, otherMeshes } = this.#deps
    const isResponsive = !node.scripting.long?.isOverdue && otherMeshes.refusal === undefined
    return (
      this.#hasBeenReady && isResponsive && members.isReady && this.hasQuorum && this.#stalledIds.length === 0
    )
  }

  /** True if each slot has a primary and enough reachable owners to commit a write. */
  get hasQuorum(): boolean {
    const { roles } = this.#deps
    return (
      areAllServed(roles) &&
      !roles.hasQuorumLoss &&
      roles.lists.all.every((owners) => this.#quorumMargin(owners) >= 0)
    )
  }

  get silentSeeds(): readonly string[] {
    return (this.#deps.edge ?? this.#deps.members.membership).silentSeeds
  }

  /** The absent nodes without which this node cannot join its mesh, or cannot recover some slot. */
  get awaited(): LocalMeshView['awaited'] {
    const { edge, eventLog, members, membership, past, peerStatuses, roles } = this.#deps
    const { agreement } = membership.generation
    const named = (id: string): NamedNode => ({ id, name: eventLog.names.of(id) })
    const { coldStart } = this.#deps
    const formerOwners = coldStart.awaited
    if (formerOwners.length > 0)
      return formerOwners.map(({ id, name }) => ({
        id,
        name,
        ...(coldStart.hasReplied(id) && { isEmpty: true }),
      }))
    if (edge === undefined && !agreement.isMember) {
      const { members: absent } = membership.awaited
      return absent.map(({ address, id }) => ({ id, name: eventLog.names.of(id, address) }))
    }
    const owners = roles.lists.all.filter((list) => this.#quorumMargin(list) < 0).flat()
    const isWaiting = this.isStalled || !members.isReady
    const recovering = isWaiting ? [...past.awaitedIds, ...roles.table.members] : []
    return [...new Set([...owners, ...recovering])].filter((id) => !peerStatuses.mayHold(id)).map(named)
  }

  get localView(): LocalMeshView {
    const { edge, eventLog, members, membership, otherMeshes, peerStatuses, roles } = this.#deps
    const { agreement } = membership.generation
    const margins = roles.lists.all.map((owners) => this.#quorumMargin(owners))
    let unservedSlots = 0
    roles.lists.forEachRange((start, end, list) => {
      const hasLostQuorum = roles.roles[start] === SERVING && roles.isQuorumLost(start)
      if (margins[list]! < 0 || roles.roles[start] === NO_PRIMARY || hasLostQuorum)
        unservedSlots += end - start
    })
    const spareOwners = margins.reduce((min, margin) => Math.min(min, margin))
    const lost = agreement.formerMembers.filter(({ hasLeft }) => !hasLeft)
    return {
      isOn: true,
      meshId: meshIdText(membership.identity.meshId),
      unservedSlots: otherMeshes.refusal === undefined ? unservedSlots : SLOT_COUNT,
      stalled: this.#stalledIds,
      awaited: this.awaited,
      discovery: members.isUp ? undefined : edge ? { count: 0, seeds: edge.silentSeeds } : membership.awaited,
      peerIds: members.isUp ? [] : members.reachableIds,
      replicationFactor: members.replicationFactor,
      copies: spareOwners + (roles.table.copies >> 1) + 1,
      spareOwners,
      lost: lost.flatMap(({ address, id }) =>
        peerStatuses.mayHold(id) ? [] : { id, address, name: eventLog.names.of(id, address) },
      ),
      otherMesh: otherMeshes.first,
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
    const { edge, members, otherMeshes, roles, coldStart, routing } = this.#deps
    const { router } = routing
    const wasClosed = router.isClosed
    this.#knowsOwners ||= edge === undefined ? areAllServed(roles) : members.isReady
    router.refusal = otherMeshes.refusal ?? coldStart.refusal
    router.isClosed = !this.#knowsOwners || edge?.isLinking === true || router.refusal !== undefined
    if (wasClosed && !router.isClosed) routing.release([NO_OWNERS])
    if (this.#hasBeenReady || router.isClosed || !this.#deps.node.users.isKnown) return
    // Not ready while local slots are still recovering, because requests for them would block.
    if (!members.isReady || !this.#deps.replication.hasRecovered || !this.hasQuorum) return
    this.#hasBeenReady = true
    this.#onReady?.()
  }

  onTick(nowMs: number): void {
    const { members, recovery, roles } = this.#deps
    const { recovered } = recovery.counters
    const hasLostQuorum =
      roles.hasQuorumLoss && roles.roles.some((role, slot) => role === SERVING && roles.isQuorumLost(slot))
    const isServing = roles.recoveringSlot === -1 && !hasLostQuorum
    if (isServing || recovered !== this.#progress.recovered) {
      this.#progress.recovered = recovered
      this.#progress.atMs = nowMs
    }
    this.isStalled = nowMs - this.#progress.atMs >= STALLED_MS
    members.announceStalled(this.isStalled)
    this.refresh()
    this.#lastServingMs ??= nowMs
    if (members.isUp && members.isReady && !this.isStalled) {
      this.#lastServingMs = nowMs
      this.#lastWarning = ''
    } else if (nowMs - this.#lastServingMs >= WAIT_WARNING_DELAY_MS) this.#logWaitReason(nowMs)
  }

  /** Logs which nodes this node is waiting for, whenever that changes. */
  #logWaitReason(nowMs: number): void {
    const { eventLog, members } = this.#deps
    this.#lastServingMs = nowMs
    if (members.decommission.state !== 'staying') return
    const { awaited, discovery } = this.localView
    const reason =
      awaited.length > 0
        ? waitingFor(awaited, NOT_SERVING)
        : discovery && discoveryText(discovery, NOT_SERVING)
    if (reason === undefined || reason.text === this.#lastWarning) return
    this.#lastWarning = reason.text
    eventLog.report('warning', 'waiting', `${reason.text} ${reason.advice}`.trimEnd())
  }

  get #stalledIds(): string[] {
    const { peerStatuses, roles, selfId } = this.#deps
    const isStalled = (id: string): boolean =>
      id === selfId
        ? this.isStalled
        : peerStatuses.mayBePrimary(id) && peerStatuses.get(id)!.nodeMeta.isStalled === true
    return roles.table.members.filter(isStalled)
  }

  /** Returns how many more of these owners can fail without losing quorum. */
  #quorumMargin(owners: readonly string[]): number {
    return owners.filter((id) => this.#deps.peerStatuses.mayHold(id)).length - (owners.length >> 1) - 1
  }
}

function areAllServed({ roles, table }: SlotRoles): boolean {
  return table.copies > 0 && !roles.includes(NO_PRIMARY)
}
