/**
 * Reply barrier [Machine]: tells when the replies of one turn may leave: once as many owners as required hold the
 * turn's writes, and its reads are confirmed as current.
 *
 * A turn may write into several groups, so a barrier waits for several batches, and for the votes on what the turn has
 * read (read-index.ts). It reports once, when nothing is left to wait for.
 *
 * The writes of a turn may have different levels: a forwarded frame holds those of many clients. So those at level ALL have
 * a barrier of their own inside the turn's. A quorum never confirms them, and their failure never fails the others.
 */
import { assertionFailed } from '../../assertion.ts'

const IS_WRITE = 1
const WANTS_ALL = 2
/** A read that waits for batches in place of votes. */
const JOINS_BATCHES = 4

export interface BarrierOwner {
  onConfirmed(): void
  /** `hasFailed` says which replies are wrong. */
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
  /** Until when it waits for writes that are made again (unconfirmed-writes.ts). */
  deadlineMs: number | undefined = undefined
  readonly #owner: BarrierOwner
  #forAll: Barrier | null = null
  #waitingFor = 0
  #isSealed = false

  /** `wantsAll`: every owner must confirm, not just a quorum. */
  constructor(wantsAll: boolean, owner: BarrierOwner) {
    this.wantsAll = wantsAll
    this.#owner = owner
  }

  /** Makes a barrier that was confirmed ready for the next turn. */
  reset(): void {
    if (this.#waitingFor !== 0 || this.#hasFailures)
      assertionFailed('Only a committed barrier may be reused.')
    this.isAwaited = true
    this.deadlineMs = undefined
    this.#forAll = null
    this.#isSealed = false
  }

  /** The barrier that a reply joins (`waitOf`): this one, or the one inside it for level ALL. */
  at(wait: number): Barrier {
    if ((wait & WANTS_ALL) === 0) return this
    return (this.#forAll ??= this.#makeForAll())
  }

  /** Not part of `at`: a function with a closure in any branch allocates at each call. */
  #makeForAll(): Barrier {
    const ended = (): void => this.onBatchConfirmed()
    this.expectOneMore()
    return new Barrier(true, { onConfirmed: ended, onUnconfirmed: ended })
  }

  /** Is a reply wrong that has waited for this (`waitOf`)? */
  hasFailed(wait: number): boolean {
    const barrier = (wait & WANTS_ALL) === 0 ? this : (this.#forAll ?? this)
    return (wait & (IS_WRITE | JOINS_BATCHES)) === 0 ? barrier.hasRefusedReads : barrier.hasOpenWrites
  }

  expectOneMore(): void {
    if (this.#isSealed && this.#waitingFor === 0) assertionFailed('A barrier must complete only once.')
    this.#waitingFor++
  }

  /** Nothing more will be added. A barrier never reports before this call. */
  seal(): void {
    if (this.#isSealed) assertionFailed('A barrier is sealed only once.', { waitingFor: this.#waitingFor })
    this.#isSealed = true
    if (this.#forAll !== null) this.#forAll.seal()
    else if (this.#waitingFor === 0) this.#open()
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
    if (this.#hasFailures) this.#owner.onUnconfirmed()
    else this.#owner.onConfirmed()
  }

  get #hasFailures(): boolean {
    if (this.hasOpenWrites || this.hasRefusedReads) return true
    return this.#forAll === null ? false : this.#forAll.#hasFailures
  }
}

/** What a reply waits for, as one number. */
export function waitOf(wantsAll: boolean, isWrite: boolean, joinsBatches = false): number {
  return (wantsAll ? WANTS_ALL : 0) | (isWrite ? IS_WRITE : 0) | (joinsBatches ? JOINS_BATCHES : 0)
}

export function isWriteWait(wait: number): boolean {
  return (wait & IS_WRITE) !== 0
}
