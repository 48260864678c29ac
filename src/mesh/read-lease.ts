/**
 * Decides whether this primary may serve ordinary reads without a quorum vote. It may while it stays in continuous
 * contact with a quorum of owners. After a process pause, buffered input makes the peers appear alive, so only the
 * clock reveals the pause. There are two cases:
 *
 * - The whole process was suspended. Other nodes may have taken over, so all slots are recovered again.
 * - A command blocked the event loop. A background thread kept sending keepalives (busy-thread.ts), so this node is
 *   probably still the primary. It keeps serving, but ordinary reads wait for votes like QUORUM reads (read-index.ts)
 *   until a quorum has voted for each of its slots.
 */
import { PAUSE_MS } from '../replication/ownership/failover-timing.ts'
import { SERVING, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { ReadIndex } from '../replication/reads/read-index.ts'
import type { Clock } from '../scheduling/clock.ts'

export interface LeaseParts {
  readonly roles: SlotRoles
  readonly readIndex: Pick<ReadIndex, 'confirm'>
  readonly clock: Clock
  /** True if the background thread sent keepalives to the peers during the pause. */
  wasSpokenFor(pauseMs: number): boolean
  /** Called when the whole process resumes after being suspended. */
  onThaw(): void
  /** An edge node has no slots, and handles pauses by itself. */
  readonly edge?: { onTurn(): void } | undefined
}

export class ReadLease {
  /** While true, ordinary reads need a quorum vote. */
  isOver = false
  lookedMs: number
  readonly #parts: LeaseParts
  #pauses = 0
  #lookedWallMs: number

  constructor(parts: LeaseParts) {
    this.#parts = parts
    this.lookedMs = parts.clock.monotonicMs()
    this.#lookedWallMs = parts.clock.wallMs()
  }

  /**
   * Detects process pauses and checks that enough owners are in contact. Called on each tick and before processing a
   * connection's requests.
   */
  look(): void {
    this.#parts.edge?.onTurn()
    const { roles } = this.#parts
    const nowMs = this.#parts.clock.monotonicMs()
    const pauseMs = nowMs - this.lookedMs
    this.lookedMs = nowMs
    if (pauseMs > PAUSE_MS) {
      this.#pauses++
      if (this.#parts.wasSpokenFor(pauseMs)) this.#renew(nowMs)
      else {
        this.#parts.onThaw()
        this.#recover()
      }
    }
    // In a suspended virtual machine the monotonic clock stops, and only the wall clock reveals the pause.
    const wallMs = this.#parts.clock.wallMs()
    if (wallMs - this.#lookedWallMs - pauseMs > PAUSE_MS) this.#parts.onThaw()
    this.#lookedWallMs = wallMs
    roles.look(nowMs)
  }

  #renew(nowMs: number): void {
    const { readIndex, roles } = this.#parts
    const pauses = this.#pauses
    this.isOver = true
    roles.onPause(nowMs)
    const slots: number[] = []
    roles.roles.forEach((role, slot) => {
      if (role === SERVING && roles.peersOf(slot).length > 0) slots.push(slot)
    })
    readIndex.confirm(slots, (isConfirmed) => {
      if (pauses !== this.#pauses) return
      if (isConfirmed) this.isOver = false
      else this.#recover()
    })
  }

  /** Recovery also queries the owners, so it supersedes any outstanding votes. */
  #recover(): void {
    this.isOver = false
    this.#parts.roles.recoverAll()
  }
}
