/**
 * Reply barrier [Machine]: tells when the replies of one turn may leave: once as many owners as required hold the
 * turn's writes, and its reads are confirmed as current.
 *
 * A turn may write into several groups, so a barrier waits for several batches, and for the votes on what the turn has
 * read (read-index.ts). It reports once, when nothing is left to wait for.
 */
import { assertionFailed } from '../../assertion.ts'

export interface BarrierOwner {
  onConfirmed(): void
  /** `hasOpenWrites` and `hasRefusedReads` tell what has failed. */
  onUnconfirmed(): void
}

export class Barrier {
  readonly wantsAll: boolean
  /** Some owners may hold the writes, but too few have confirmed them: the outcome is open. */
  hasOpenWrites = false
  /** The primary cannot prove that a command without effects has read the latest data. */
  hasRefusedReads = false
  /** False: the barrier's owner only needs to hear of failures, so no peer has to hurry to confirm. */
  isAwaited = true
  readonly #owner: BarrierOwner
  #waitingFor = 0
  #isSealed = false

  /** `wantsAll`: every owner must confirm, not just a quorum. */
  constructor(wantsAll: boolean, owner: BarrierOwner) {
    this.wantsAll = wantsAll
    this.#owner = owner
  }

  expectOneMore(): void {
    if (this.#isSealed && this.#waitingFor === 0) assertionFailed('A barrier ends only once.')
    this.#waitingFor++
  }

  /** Nothing more will be added. A barrier never reports before this call. */
  seal(): void {
    if (this.#isSealed) assertionFailed('A barrier is sealed only once.', { waitingFor: this.#waitingFor })
    this.#isSealed = true
    if (this.#waitingFor === 0) this.#open()
  }

  onBatchConfirmed(): void {
    if (--this.#waitingFor < 0) assertionFailed('A barrier gets only the results that it waits for.')
    if (this.#isSealed && this.#waitingFor === 0) this.#open()
  }

  onBatchFailed(): void {
    this.hasOpenWrites = true
    this.onBatchConfirmed()
  }

  onReadRefused(): void {
    this.hasRefusedReads = true
    this.onBatchConfirmed()
  }

  #open(): void {
    if (this.hasOpenWrites || this.hasRefusedReads) this.#owner.onUnconfirmed()
    else this.#owner.onConfirmed()
  }
}
