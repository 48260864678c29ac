/**
 * Group commit: decides when to send the accumulated writes as one batch. Raft decides later when that is committed.
 *
 * However few writes it has, a flush costs a frame for every owner, plus an fsync if they use disks. Clients that got
 * their replies together send their next requests at slightly different times, so the first event loop iteration sees
 * only some of them. The flush is therefore delayed as long as each iteration adds writes, up to a limit. It never
 * sleeps: an isolated write is delayed by one empty iteration.
 *
 * To all other components, the iterations of one group look like a single long iteration.
 */

export interface GroupCommitPorts {
  /** Increases with each write. 0 if no write is waiting for a flush. */
  writeCount(): number
  flush(): void
  /** Calls `run` at the end of this event loop iteration, or of the next one if this one is already ending. */
  soon(run: () => void): void
  monotonicMs(): number
}

export const GATHER_MS = 0.5

export class GroupCommit {
  readonly #ports: GroupCommitPorts
  #isScheduled = false
  /** The write count at the end of the previous iteration, or 0 in the group's first iteration. */
  #writeCount = 0
  #sinceMs = 0

  constructor(ports: GroupCommitPorts) {
    this.#ports = ports
  }

  /** Schedules a flush. */
  readonly wake = (): void => {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#ports.soon(this.#onIterationEnd)
  }

  readonly #onIterationEnd = (): void => {
    if (this.#shouldWait()) return this.#ports.soon(this.#onIterationEnd)
    this.#isScheduled = false
    this.#writeCount = 0
    this.#ports.flush()
  }

  #shouldWait(): boolean {
    const count = this.#ports.writeCount()
    if (count <= this.#writeCount) return false
    const nowMs = this.#ports.monotonicMs()
    if (this.#writeCount === 0) this.#sinceMs = nowMs
    this.#writeCount = count
    return nowMs - this.#sinceMs < GATHER_MS
  }
}
