/**
 * Group commit: decides when to send the accumulated writes as one batch. Raft decides later when that is committed.
 *
 * However few writes it has, a flush costs a frame for every owner, plus an fsync if they use disks. Clients that got
 * their replies together send their next requests at slightly different times, so the first event loop iteration sees
 * only some of them. The flush is therefore delayed as long as each iteration adds writes, up to a limit. It never
 * sleeps, but finding out that no write follows takes an empty iteration. A lone client would pay that for every write, so once
 * several groups in a row have gained nothing, only an occasional one still tries.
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
/** After so many groups that have gained nothing, only one in `RETRY_INTERVAL` waits. */
export const [FRUITLESS_GROUPS_MAX, RETRY_INTERVAL] = [4, 16]

export class GroupCommit {
  readonly #ports: GroupCommitPorts
  #isScheduled = false
  /** The write count at the end of the previous iteration, or 0 in the group's first iteration. */
  #writeCount = 0
  #sinceMs = 0
  /** The groups since a wait has last gained a write. */
  #groupsSinceGain = 0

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
    const isFirstIteration = this.#writeCount === 0
    if (!isFirstIteration) this.#groupsSinceGain = 0
    else if (++this.#groupsSinceGain > FRUITLESS_GROUPS_MAX && this.#groupsSinceGain % RETRY_INTERVAL !== 0)
      return false
    const nowMs = this.#ports.monotonicMs()
    if (isFirstIteration) this.#sinceMs = nowMs
    this.#writeCount = count
    return nowMs - this.#sinceMs < GATHER_MS
  }
}
