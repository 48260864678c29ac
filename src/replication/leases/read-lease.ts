/**
 * Decides whether this primary may serve ordinary reads without a quorum vote confirming that it is still the primary
 * (Raft's ReadIndex). It may do so while it stays in continuous contact with a quorum of owners. After a process pause,
 * buffered input makes the peers appear alive, so only the clock reveals the pause. There are two cases:
 *
 * - The whole process was suspended. Other nodes may have taken over, so all slots are recovered again.
 * - A command blocked the event loop. A background thread kept sending keepalives (busy-thread.ts), so this node is
 *   probably still the primary. It keeps serving, but ordinary reads wait for votes like QUORUM reads (read-index.ts)
 *   until a quorum has voted for each of its slots.
 */

import type { Clock } from '../../scheduling/clock.ts'
import { PAUSE_MS } from '../ownership/failover-timing.ts'
import { SERVING, type SlotRoles } from '../ownership/slot-roles.ts'
import type { ReadIndex } from '../reads/read-index.ts'

export interface LeaseDeps {
  readonly roles: SlotRoles
  readonly readIndex: Pick<ReadIndex, 'confirm'>
  readonly clock: Clock
  /** True if the background thread sent keepalives to the peers during the pause. */
  wasReportedBusy(pauseMs: number): boolean
  /** Called when the whole process resumes after being suspended. */
  onProcessResumed(): void
  /** Set on an edge (forwarding-only) node, which has no slots and detects process pauses itself in this callback. */
  readonly edge?: { onTurn(): void } | undefined
}

export class ReadLease {
  /** While true, ordinary reads need a quorum vote. */
  isExpired = false
  lastCheckMs: number
  readonly #deps: LeaseDeps
  #pauses = 0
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
    const { roles } = this.#deps
    const nowMs = this.#deps.clock.monotonicMs()
    const pauseMs = nowMs - this.lastCheckMs
    this.lastCheckMs = nowMs
    if (pauseMs > PAUSE_MS) {
      this.#pauses++
      if (this.#deps.wasReportedBusy(pauseMs)) this.#renew(nowMs)
      else {
        this.#deps.onProcessResumed()
        this.#recover()
      }
    }
    // In a suspended virtual machine the monotonic clock stops, and only the wall clock reveals the pause.
    const wallMs = this.#deps.clock.wallMs()
    if (wallMs - this.#lastCheckWallMs - pauseMs > PAUSE_MS) this.#deps.onProcessResumed()
    this.#lastCheckWallMs = wallMs
    roles.checkQuorums(nowMs)
  }

  #renew(nowMs: number): void {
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
