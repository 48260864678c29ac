/**
 * Read lease [Machine]: decides if this primary may answer plain reads without votes. It may while it hears a quorum of
 * owners all the time. After a pause, data received meanwhile makes the peers look alive: only the clock shows the pause.
 *
 *   the whole process was stopped           other primaries may have taken over: all slots recover again
 *   a command blocked the event loop        a thread told the peers that this node lives (busy-thread.ts), so it is probably
 *                                           still the primary: it goes on, but plain reads wait for votes like reads at
 *                                           QUORUM (read-index.ts), until a quorum has voted for each of its slots
 */
import { PAUSE_MS } from '../replication/ownership/failover-timing.ts'
import { SERVING, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { ReadIndex } from '../replication/reads/read-index.ts'
import type { Clock } from '../scheduling/clock.ts'

export interface LeaseParts {
  readonly roles: SlotRoles
  readonly readIndex: Pick<ReadIndex, 'confirm'>
  readonly clock: Clock
  /** True if a thread told the peers during the pause that this process lives. */
  wasSpokenFor(pauseMs: number): boolean
  /** The whole process was paused. */
  onThaw(): void
  /** An edge node has no slots, and handles pauses by itself. */
  readonly edge?: { onTurn(): void } | undefined
}

export class ReadLease {
  /** True: plain reads need votes. */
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

  /** Called before each turn and at each tick: detects pauses of this process and checks if enough owners are heard. */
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
    // In a suspended virtual machine the monotonic clock stands still, and only the wall clock shows the pause.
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

  /** A recovery asks the owners too, so it takes the place of the votes that are still open. */
  #recover(): void {
    this.isOver = false
    this.#parts.roles.recoverAll()
  }
}
