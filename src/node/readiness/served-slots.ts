/**
 * Determines for which slots a request to this node would succeed, and from that, whether the node serves.
 *
 * THE PROBLEM. A node routes to the primary that it last heard of, or to the likely winner of an election. Its routes can
 * look healthy while every request fails, because that node was not elected, has no quorum or cannot commit. Counting failed
 * requests does not help: an idle node has none, and a node that a load balancer has removed would never get another.
 *
 * THE RULES.
 *   1. A primary serves a slot if it can commit writes to it. It reports these slots on each of its links
 *      (service-reports.ts).
 *   2. A slot is available through this node if the primary to which it would route a request serves the slot.
 *   3. This node does not serve if no slot is available. If only some are, it does not serve if its clients would do
 *      better elsewhere: a peer reports more, or most members are unreachable. Otherwise every node returns the same
 *      errors, and failing all health checks would turn a partial outage into a total one.
 *   4. Requests wait during a failover, so an unavailable slot counts only after a grace period. It counts immediately
 *      if no failover is possible, and on a node that has never served. A return always counts immediately.
 *
 * EXAMPLE. A is the primary, and B and C are its replicas. C loses every route to A, and expects B to be elected. B still
 * follows A, so its report lists no slots, and C stops serving after the grace period. A and B are unaffected.
 * When the link returns, A sends its report on it, and C serves again without having received a request.
 */

import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import { PENDING } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshRouting } from '../../mesh/routing/mesh-routing.ts'
import { majorityMargin } from '../../raft/majority.ts'
import type { DiskStatus } from '../../redis/session/disk.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { HEALTH_GRACE_MS } from '../../runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { addSlots, BITMAP_BYTES, hasSlot } from '../../store/index/slot-bitmap.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import type { ServiceReports } from './service-reports.ts'

export interface ServedSlotsDeps {
  readonly clock: MeshClock
  readonly members: MeshMembers
  readonly peerStatuses: PeerStatuses
  readonly roles: SlotRoles
  readonly selfId: string
  readonly routing: Pick<MeshRouting, 'router'>
}

export class ServedSlots {
  isServing = false
  /** The number of slots whose requests fail, by rule 4. */
  unservedCount = SLOT_COUNT
  /** The number of slots that are available right now, by rule 2. */
  availableCount = 0
  /** The first slot that is not available right now, or -1. */
  unavailableSlot = 0
  /** A bitmap of the slots of rule 1. It is replaced rather than modified. */
  primarySlots = EMPTY_BODY
  /** True if this node has failed to serve some of its primary slots for the whole grace period. */
  isStalled = false
  /** False while `availableCount` may still be rising. */
  isSettled = false
  readonly #deps: ServedSlotsDeps
  readonly #reports: ServiceReports
  readonly #outage = new GracePeriod()
  readonly #partialOutage = new GracePeriod()
  readonly #stall = new GracePeriod()
  readonly #unchangedAvailability = new GracePeriod()
  /** The sum of the change counters of the roles and the reports at the last update. */
  #changeCount = -1
  /** The inputs and results of the last scan. An outage can last long, and most updates in it change nothing. */
  readonly #inputs = new ChangeDetector()
  #servesOwnSlots = false
  #failedCount = 0

  constructor(deps: ServedSlotsDeps, reports: ServiceReports) {
    this.#deps = deps
    this.#reports = reports
  }

  /** Returns how many more of these owners can fail without losing quorum. */
  quorumMargin(owners: readonly string[]): number {
    return majorityMargin(owners, (id) => this.#deps.peerStatuses.mayHold(id))
  }

  /** How many more owners can fail before the writes to some slot stop committing. */
  get spareOwners(): number {
    const { lists } = this.#deps.roles
    let spareCount = Number.POSITIVE_INFINITY
    lists.forEachRange((start) => {
      spareCount = Math.min(spareCount, this.#commitMargin(start))
    })
    return spareCount
  }

  /** Like `quorumMargin`, but counts only the owners that can acknowledge writes to the slot. */
  #commitMargin(slot: number): number {
    return majorityMargin(this.#deps.roles.ownersOf(slot), (id) => this.#isWritable(id))
  }

  #isWritable(id: string): boolean {
    return this.#deps.peerStatuses.mayHold(id) && this.#storesWrites(id)
  }

  #storesWrites(id: string): boolean {
    return storesWrites(this.#deps.peerStatuses.diskOf(id))
  }

  /** Call when the status of a node has changed. That need not change any role. */
  invalidate(): void {
    this.#changeCount = -1
  }

  update(): void {
    const { clock, roles, routing } = this.#deps
    const changeCount = roles.counters.updates + this.#reports.changeCount
    const isSteady =
      !routing.router.isClosed &&
      !roles.hasQuorumLoss &&
      !(roles.hasWritePause && roles.shards.some(({ lacksWriteQuorum }) => lacksWriteQuorum)) &&
      roles.pendingSlot === -1
    if (isSteady && this.availableCount === SLOT_COUNT && changeCount === this.#changeCount) return
    this.#changeCount = changeCount
    // The deadlines of waiting requests use this clock too.
    const nowMs = clock.pausableMs()
    const previousCount = this.availableCount
    this.#scanIfChanged()
    const failedCount = this.#failedCount
    const missingCount = SLOT_COUNT - this.availableCount
    this.isStalled = this.#stall.hasExpired(!this.#servesOwnSlots, nowMs)
    this.isSettled =
      this.#unchangedAvailability.hasExpired(this.availableCount === previousCount, nowMs) ||
      missingCount === 0
    this.unservedCount = this.#partialOutage.hasExpired(missingCount > 0, nowMs) ? missingCount : failedCount
    this.isServing = !this.#outage.hasExpired(this.#shouldClientsLeave(), nowMs) && failedCount < SLOT_COUNT
    if (failedCount < SLOT_COUNT) return
    // When the owners return, wait until they serve.
    this.#outage.expire()
    this.#partialOutage.expire()
  }

  #scanIfChanged(): void {
    const { peerStatuses, roles, routing } = this.#deps
    const inputs = this.#inputs
    inputs.begin()
    inputs.add(roles.counters.updates)
    inputs.add(this.#reports.changeCount)
    inputs.add(routing.router.isClosed)
    inputs.add(routing.router.refusal)
    for (const id of roles.table.members) {
      inputs.add(peerStatuses.mayHold(id))
      inputs.add(this.#storesWrites(id))
    }
    if (!inputs.hasChanged) return
    this.#servesOwnSlots = this.#scanPrimarySlots()
    this.#failedCount = this.#scanAvailableSlots()
  }

  /** Rule 3. */
  #shouldClientsLeave(): boolean {
    const { members, peerStatuses } = this.#deps
    if (this.availableCount === SLOT_COUNT) return false
    if (this.availableCount === 0 || this.availableCount < this.#reports.availableCountMax) return true
    let reachableCount = 0
    for (const id of members.agreed.keys()) if (peerStatuses.mayHold(id)) reachableCount++
    return 2 * reachableCount < members.agreed.size
  }

  /** Rule 1. Returns true if this node serves all slots of which it is the primary. */
  #scanPrimarySlots(): boolean {
    const { roles, routing, selfId } = this.#deps
    let bitmap: Buffer | undefined
    let servesAll = true
    roles.lists.forEachRange((start, end) => {
      if (roles.primaryId(start) !== selfId) return
      const isPending = roles.roles[start] === PENDING
      const hasQuorum =
        this.#commitMargin(start) >= 0 && !roles.isQuorumLost(start) && !roles.lacksWriteQuorum(start)
      if (isPending || !hasQuorum || routing.router.refusal !== undefined) {
        servesAll = false
        return
      }
      bitmap ??= Buffer.alloc(BITMAP_BYTES)
      addSlots(bitmap, start, end)
    })
    this.primarySlots = bitmap ?? EMPTY_BODY
    return servesAll
  }

  /** Rule 2. Returns the number of unavailable slots that no failover can bring back. */
  #scanAvailableSlots(): number {
    const { roles, routing, selfId } = this.#deps
    const { isClosed, refusal } = routing.router
    const margins = roles.lists.all.map((owners) => this.quorumMargin(owners))
    // A stalled disk also holds up its node's reports, so use the disk conditions from gossip.
    const diskMargins = roles.lists.all.map((owners) =>
      majorityMargin(owners, (id) => this.#storesWrites(id)),
    )
    let failedCount = 0
    this.availableCount = 0
    this.unavailableSlot = -1
    roles.lists.forEachRange((start, end, list) => {
      const id = roles.primaryId(start)
      const bitmap = id === selfId ? this.primarySlots : this.#reports.of(id ?? '')?.primarySlots
      const haveDisks = id !== undefined && this.#storesWrites(id) && diskMargins[list]! >= 0
      if (!isClosed && haveDisks && hasSlot(bitmap, start)) {
        this.availableCount += end - start
        return
      }
      if (this.unavailableSlot === -1) this.unavailableSlot = start
      if (refusal !== undefined || id === undefined || margins[list]! < 0 || roles.isQuorumLost(start))
        failedCount += end - start
    })
    return failedCount
  }
}

/** A disk that is merely slow or full counts while its node uses it: writes are late, or get -OOM on every node. */
export function storesWrites({ condition, isWithdrawn }: DiskStatus): boolean {
  return condition !== 'stalled' && !isWithdrawn
}

/** Compares a sequence of values with the previous one, without allocating. */
class ChangeDetector {
  hasChanged = false
  readonly #values: unknown[] = []
  #index = 0

  begin(): void {
    this.hasChanged = false
    this.#index = 0
  }

  add(value: unknown): void {
    this.hasChanged ||= this.#values[this.#index] !== value
    this.#values[this.#index++] = value
  }
}

/** Measures how long a condition has held without interruption. One that holds from the start gets no grace. */
class GracePeriod {
  #sinceMs: number | undefined = Number.NEGATIVE_INFINITY

  hasExpired(holds: boolean, nowMs: number): boolean {
    this.#sinceMs = holds ? (this.#sinceMs ?? nowMs) : undefined
    return this.#sinceMs !== undefined && nowMs - this.#sinceMs >= HEALTH_GRACE_MS
  }

  expire(): void {
    this.#sinceMs = Number.NEGATIVE_INFINITY
  }
}
