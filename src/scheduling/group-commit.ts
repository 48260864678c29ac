/**
 * Group commit [Machine]: decides when the writes so far leave together.
 *
 * A commit costs frames at all owners, and syncs if they have disks, however few writes it has. Clients that get their replies
 * together send their next requests one after the other, so the first round of the event loop finds only some of them. Therefore the
 * commit waits while each round brings more writes, up to a limit. It never sleeps: a lone write loses one empty round.
 *
 * For all other parts of a node, the rounds of a group are one long round.
 */

export interface GroupCommitPorts {
  /** Rises with each write. 0: no write waits for a commit. */
  writeCount(): number
  commit(): void
  /** Calls `run` at the end of this round of the event loop, or of the next one if this one is ending. */
  soon(run: () => void): void
  monotonicMs(): number
}

export const GATHER_MS = 0.5

export class GroupCommit {
  readonly #ports: GroupCommitPorts
  #isDue = false
  /** At the end of the last round; 0: this is the first round of the group. */
  #writeCount = 0
  #sinceMs = 0

  constructor(ports: GroupCommitPorts) {
    this.#ports = ports
  }

  /** There is something to commit. */
  readonly wake = (): void => {
    if (this.#isDue) return
    this.#isDue = true
    this.#ports.soon(this.#onRoundEnd)
  }

  readonly #onRoundEnd = (): void => {
    if (this.#waitsForMore()) return this.#ports.soon(this.#onRoundEnd)
    this.#isDue = false
    this.#writeCount = 0
    this.#ports.commit()
  }

  #waitsForMore(): boolean {
    const count = this.#ports.writeCount()
    if (count <= this.#writeCount) return false
    const nowMs = this.#ports.monotonicMs()
    if (this.#writeCount === 0) this.#sinceMs = nowMs
    this.#writeCount = count
    return nowMs - this.#sinceMs < GATHER_MS
  }
}
