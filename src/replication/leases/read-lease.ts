/**
 * Decides whether this primary may serve ordinary reads without a quorum vote confirming that it is still the primary
 * (Raft's ReadIndex).
 *
 * THE PROBLEM. Peers replace a silent primary after 400 ms, but an idle primary hears from them only once a second. If
 * it is cut off, it would return an old value after its successor has acknowledged a new one. Recent input from the
 * peers is no proof either: it may have waited in a buffer during a pause, or the network may have failed in one
 * direction only.
 *
 * THE RULES.
 *   1. The reply to a ping grants a grace period, in which that peer will not declare this node failed
 *      (transport/failure-detector.ts). It is measured from when the ping was sent.
 *   2. The lease lasts while this node and the owners whose grace periods are running form a quorum. A primary renews
 *      it unless it is idle.
 *   3. While the lease has lapsed, the primary keeps serving, but the replies to ordinary reads wait for votes. The
 *      first read after an idle period therefore costs one round trip.
 *   4. A replica's lease (granted-leases.ts) must end within the primary's.
 *   5. An owner that reconnects may have voted for another primary in the meantime, so its grace periods prove
 *      nothing. Unless the lease holds without that owner, the slots are recovered again. A flapping replica would
 *      then cause endless elections wherever the lease keeps lapsing. If the other owners are a quorum, the lease is
 *      therefore only suspended until a quorum has confirmed this primary, in two cases: one of them is relayed, and so
 *      grants no grace, or the returning owner has announced that it is slow, and so will flap again.
 *
 * EXAMPLE. A is an idle primary, and is cut off from B and C.
 *   client -> B   SET k new. B and C declare A failed and elect B, which acknowledges the write.
 *   client -> A   GET k. A has noticed nothing, but has no lease. It gets no votes, so it never sends the old value.
 *
 * A pause longer than PAUSE_MS also outlasts the timeouts of links and gossip. There are two cases:
 *
 * - The whole process was suspended. Other nodes may have taken over, so all slots are recovered again.
 * - A command blocked the event loop. A background thread kept sending keepalives (busy-thread.ts), so this node is
 *   probably still the primary. It keeps serving, but ordinary reads wait for votes like QUORUM reads (read-index.ts)
 *   until a quorum has voted for each of its slots.
 */

import type { Clock } from '../../scheduling/clock.ts'
import type { IdleMode } from '../../scheduling/idle-mode.ts'
import { LEASE_MS, PAUSE_MS, SUSPENSION_MS } from '../ownership/failover-timing.ts'
import type { Group } from '../ownership/owners-table.ts'
import { ELSEWHERE, SERVING, type SlotRoles } from '../ownership/slot-roles.ts'
import type { LeasePorts, ReadConfirmations, ServingLease } from '../ports.ts'
import { type GracePeriods, quorumGraceUntilMs } from './quorum-grace.ts'

export interface LeaseDeps extends LeasePorts {
  readonly roles: SlotRoles
  readonly readIndex: Pick<ReadConfirmations, 'confirm'>
  readonly clock: Clock
  readonly pool: GracePeriods
  readonly node: { readonly idleMode: IdleMode }
}

const RENEW_INTERVAL_MS = 100

export class ReadLease implements ServingLease {
  /** True from a long command until a quorum has confirmed this primary. Meanwhile, all reads need votes. */
  isExpired = false
  /** Whether the lease of any slot had lapsed at the last check. */
  hasLapsed = false
  lastCheckMs: number
  readonly #deps: LeaseDeps
  /** The end of the lease for each group of owners, and the earliest of them. */
  #untilMsByGroup: readonly number[] = []
  #untilMs = Number.POSITIVE_INFINITY
  /** The versions of the inputs from which those were computed. */
  #graceSerial = -1
  #roleUpdates = -1
  #renewAtMs = Number.NEGATIVE_INFINITY
  #pauses = 0
  /** The groups whose lease is suspended under rule 5, once for each confirmation in flight. */
  readonly #suspended: Group[] = []
  #lastCheckWallMs: number

  constructor(deps: LeaseDeps) {
    this.#deps = deps
    this.lastCheckMs = deps.clock.monotonicMs()
    this.#lastCheckWallMs = deps.clock.wallMs()
  }

  /**
   * Detects process pauses and checks that enough owners are in contact. Called on each tick and before processing a
   * connection's requests.
   */
  check(): void {
    this.#deps.edge?.onTurn()
    const { node, pool, roles } = this.#deps
    const nowMs = this.#deps.clock.monotonicMs()
    const pauseMs = nowMs - this.lastCheckMs
    this.lastCheckMs = nowMs
    if (pauseMs > PAUSE_MS) {
      this.#pauses++
      if (this.#deps.wasReportedBusy(pauseMs)) this.#confirmAfterPause(nowMs)
      else {
        this.#deps.onProcessResumed()
        this.#recover()
      }
    }
    // In a suspended virtual machine the monotonic clock stops, and only the wall clock reveals the pause.
    const wallMs = this.#deps.clock.wallMs()
    const suspendedMs = wallMs - this.#lastCheckWallMs - pauseMs
    if (suspendedMs > PAUSE_MS) this.#deps.onProcessResumed()
    if (suspendedMs > SUSPENSION_MS) {
      pool.discardGrace()
      this.#update()
    }
    this.#lastCheckWallMs = wallMs
    roles.checkQuorums(nowMs)
    if (nowMs >= this.#renewAtMs && !node.idleMode.isOn) this.#renew()
    const mayBeExtended = nowMs + LEASE_MS >= this.#untilMs && pool.graceSerial !== this.#graceSerial
    if (mayBeExtended || roles.counters.updates !== this.#roleUpdates) this.#update()
    this.hasLapsed = nowMs >= this.#untilMs
  }

  /** Rule 3. Valid after `check`. */
  needsVotes(slot: number): boolean {
    const { groupOf, roles } = this.#deps.roles
    return roles[slot] === SERVING && this.lastCheckMs >= this.#untilMsByGroup[groupOf[slot]!]!
  }

  /** Whether the lease covers all slots at this time. Unlike `check`, this has no side effects. */
  holdsAt(nowMs: number): boolean {
    return nowMs < this.#untilMs
  }

  /** Rule 4, for a replica lease that is granted now. */
  outlastsReplicaLease(): boolean {
    this.check()
    return !this.isExpired && this.lastCheckMs + LEASE_MS < this.#untilMs
  }

  /** Renews the lease with the remaining owners, so that the peer's return does not cause a needless election. */
  onDisconnected(): void {
    this.#renew()
  }

  /** Rule 5. Call before any frame of the new link is handled. */
  onReconnected(peerId: string, isPeerSlow: boolean, isRelayed: (id: string) => boolean): void {
    const { clock, roles } = this.#deps
    const nowMs = clock.monotonicMs()
    this.#update()
    const lapsed = new Set<number>()
    for (const [group, { acksForQuorum, peerIds }] of roles.groups.entries()) {
      if (!peerIds.includes(peerId) || nowMs < this.#untilMsByGroup[group]!) continue
      const others = peerIds.filter((id) => id !== peerId && roles.mayBePrimary(id))
      const isRecurring = isPeerSlow || others.some(isRelayed)
      if (others.length >= acksForQuorum && isRecurring) this.#suspendUntilConfirmed(group)
      else lapsed.add(group)
    }
    if (lapsed.size > 0) roles.recoverGroups(lapsed)
  }

  #suspendUntilConfirmed(index: number): void {
    const { readIndex, roles } = this.#deps
    const group = roles.groups[index]!
    const slots: number[] = []
    roles.roles.forEach((role, slot) => {
      if (role === SERVING && roles.groupOf[slot] === index) slots.push(slot)
    })
    if (slots.length === 0) return
    this.#suspended.push(group)
    this.hasLapsed = true
    readIndex.confirm(slots, (isConfirmed) => {
      // A change of owners replaces the groups, and has already started a recovery.
      if (!isConfirmed && roles.groups[index] === group) roles.recoverGroups(new Set([index]))
      this.#suspended.splice(this.#suspended.indexOf(group), 1)
      this.#update()
    })
  }

  get #needsLease(): boolean {
    const { isSinglePrimary, roles } = this.#deps.roles
    return !isSinglePrimary || roles[0] !== ELSEWHERE
  }

  #renew(): void {
    const { pool, roles } = this.#deps
    this.#renewAtMs = this.lastCheckMs + RENEW_INTERVAL_MS
    if (!this.#needsLease) return
    for (const { peerIds } of roles.groups) for (const id of peerIds) pool.renewGrace(id)
  }

  #update(): void {
    const { pool, roles } = this.#deps
    this.#graceSerial = pool.graceSerial
    this.#roleUpdates = roles.counters.updates
    this.#untilMsByGroup = roles.groups.map((group) => {
      if (!this.#needsLease) return Number.POSITIVE_INFINITY
      return this.#suspended.includes(group) ? Number.NEGATIVE_INFINITY : quorumGraceUntilMs(group, pool)
    })
    this.#untilMs = Math.min(...this.#untilMsByGroup)
  }

  #confirmAfterPause(nowMs: number): void {
    const { readIndex, roles } = this.#deps
    const pauses = this.#pauses
    this.isExpired = true
    roles.onPause(nowMs)
    const slots: number[] = []
    roles.roles.forEach((role, slot) => {
      if (role === SERVING && roles.peersOf(slot).length > 0) slots.push(slot)
    })
    readIndex.confirm(slots, (isConfirmed) => {
      if (pauses !== this.#pauses) return
      if (isConfirmed) this.isExpired = false
      else this.#recover()
    })
  }

  /** Recovery also queries the owners, so it supersedes any outstanding votes. */
  #recover(): void {
    this.isExpired = false
    this.#deps.roles.recoverAll()
  }
}
