/**
 * Group commit: decides when to send the accumulated writes as one batch. Raft decides later when that is committed.
 *
 * However few writes it has, a flush costs a frame for every owner, plus an fsync if they use disks. Clients that got
 * their replies together send their next requests at slightly different times, so the first event loop iteration sees
 * only some of them. The flush is therefore delayed as long as each iteration adds writes, up to a limit. It never
 * sleeps, but finding out that no write follows takes an immediate and an empty iteration.
 *
 * A lone client would pay that for every write. So once several groups in a row have had work from only one input, a flush follows the
 * input that asks for it directly. An occasional group still waits, to notice when others have become active.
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

/** Is told when the node handles a chunk from a client or a peer. Calls may be nested, as for a link within a tunnel. */
export interface InputObserver {
  /** Whether a flush will follow. */
  readonly isScheduled: boolean
  onInputStart(): void
  onInputEnd(): void
}

export const NO_INPUT_OBSERVER: InputObserver = { isScheduled: false, onInputStart() {}, onInputEnd() {} }

export const GATHER_MS = 0.5
/** After so many groups without other input, only one in `RETRY_INTERVAL` waits. */
export const [LONE_GROUPS_MIN, RETRY_INTERVAL] = [16, 32]

export class GroupCommit implements InputObserver {
  isScheduled = false
  readonly #ports: GroupCommitPorts
  /** The write count at the end of the previous iteration, or 0 in the group's first iteration. */
  #writeCount = 0
  #sinceMs = 0
  #inputDepth = 0
  #followsInput = false
  /** The input that is being handled has arrived while a group was waiting. */
  #isLaterInput = false
  /** The groups since such input has last added to one. */
  #loneGroupCount = 0

  constructor(ports: GroupCommitPorts) {
    this.#ports = ports
  }

  /** Schedules a flush. */
  wake(): void {
    if (this.#isLaterInput) this.#loneGroupCount = 0
    if (this.isScheduled) return
    this.isScheduled = true
    const count = this.#inputDepth > 0 ? ++this.#loneGroupCount : 0
    this.#followsInput = count > LONE_GROUPS_MIN && count % RETRY_INTERVAL !== 0
    if (!this.#followsInput) this.#ports.soon(this.#onIterationEnd)
  }

  onInputStart(): void {
    if (this.#inputDepth++ === 0) this.#isLaterInput = this.isScheduled
  }

  onInputEnd(): void {
    if (--this.#inputDepth > 0) return
    this.#isLaterInput = false
    if (this.#followsInput) this.#flush()
  }

  readonly #onIterationEnd = (): void => {
    if (this.#shouldWait()) this.#ports.soon(this.#onIterationEnd)
    else this.#flush()
  }

  #flush(): void {
    this.isScheduled = this.#followsInput = false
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
