/**
 * A replica's acknowledgment state for one sender on one link: the highest batch received, plus every exception, so
 * that the sender never counts an effect that was not applied.
 *
 * Batch numbers increase but have gaps (a batch goes only to the owners of its slots), so each batch carries its
 * predecessor's number. If the predecessor is missing, batches were lost. Acks can be lost too, so exceptions are
 * repeated until the sender's `floor` passes them. Beyond the limit, exceptions are coarsened conservatively: whole
 * batches are reported as lost, but a lost one is never reported as applied.
 */
import { assertionFailed } from '../../assertion.ts'

/**
 * Why a replica did not apply an effect: `gap` (base version missing), `ahead` (the replica has a newer version),
 * `outranked` (stale primary), `skewed` (impossible version or term), `broken` (malformed), `full` (out of memory),
 * `late` (the key may have been deleted since), `flushed` (older than the last FLUSHDB).
 */
export type RefusalReason = 'gap' | 'ahead' | 'outranked' | 'skewed' | 'broken' | 'full' | 'late' | 'flushed'

export interface Refusal {
  batch: number
  /** Index of the effect in the batch. With `broken`: this effect and all after it. */
  index: number
  /** -1, with an empty key, if the effect could not be decoded. */
  slot: number
  database: number
  key: Buffer
  reason: RefusalReason
}

export interface Acknowledgement {
  /** All batches up to this one are received and applied, except those listed below. 0: none. */
  upTo: number
  /** Batches with effects waiting for a full entry. A later ack reports their outcome. */
  waiting: readonly number[]
  refusals: readonly Refusal[]
  /** Batches in (after, upTo] that were sent to this replica have not arrived, or count as lost. */
  lost: readonly { after: number; upTo: number }[]
}

const NONE: readonly never[] = []

/** An acknowledgement without exceptions. */
export function cleanAckUpTo(upTo: number): Acknowledgement {
  return { upTo, waiting: NONE, refusals: NONE, lost: NONE }
}

export class ReceivedBatches {
  /** The highest batch received. */
  upTo = 0
  #withheldFrom = Number.POSITIVE_INFINITY
  readonly #exceptionsMax: number
  /** Number of waiting effects per batch. */
  readonly #waiting = new Map<number, number>()
  #refusals: Refusal[] = []
  #lost: { after: number; upTo: number }[] = []

  constructor(exceptionsMax: number) {
    this.#exceptionsMax = exceptionsMax
  }

  /** Returns false if batches were lost between the last one received and `previous`. */
  onBatch(number: number, previous: number): boolean {
    const isComplete = previous <= this.upTo
    if (!isComplete) this.markLost(this.upTo, previous)
    if (number > this.upTo) this.upTo = number
    return isComplete
  }

  /** Drops exceptions for batches below `floor`, which the sender no longer tracks. */
  forgetBefore(floor: number): void {
    if (this.#refusals.length !== 0) this.#refusals = this.#refusals.filter(({ batch }) => batch >= floor)
    if (this.#lost.length !== 0) this.#lost = this.#lost.filter(({ upTo }) => upTo >= floor)
  }

  wait(batch: number): void {
    this.#waiting.set(batch, (this.#waiting.get(batch) ?? 0) + 1)
  }

  /** Records that one of the batch's effects has stopped waiting. */
  endWait(batch: number): void {
    const left = (this.#waiting.get(batch) ?? 0) - 1
    if (left < 0) assertionFailed('A waiting effect must be resolved only once.', { batch })
    if (left === 0) this.#waiting.delete(batch)
    else this.#waiting.set(batch, left)
  }

  refuse(refusal: Refusal): void {
    if (this.#refusals.length < this.#exceptionsMax) this.#refusals.push(refusal)
    else this.markLost(refusal.batch - 1, refusal.batch)
  }

  /** Withholds acks for this and all later batches until `release`. */
  withhold(batch: number): void {
    this.#withheldFrom = Math.min(this.#withheldFrom, batch)
  }

  release(): void {
    this.#withheldFrom = Number.POSITIVE_INFINITY
  }

  /** Whether everything up to this batch can be acknowledged without exceptions. */
  isCleanUpTo(batch: number): boolean {
    return !this.#hasExceptions && batch <= this.upTo && batch < this.#withheldFrom
  }

  get #hasExceptions(): boolean {
    return this.#waiting.size + this.#refusals.length + this.#lost.length > 0
  }

  acknowledgement(): Acknowledgement {
    const upTo = this.upTo < this.#withheldFrom ? this.upTo : this.#withheldFrom - 1
    if (!this.#hasExceptions) return cleanAckUpTo(upTo)
    return {
      upTo,
      waiting: [...this.#waiting.keys()],
      refusals: this.#refusals.slice(),
      lost: this.#lost.slice(),
    }
  }

  /** Marks the batches in (after, upTo] as lost. */
  markLost(after: number, upTo: number): void {
    const last = this.#lost.at(-1)
    const isFull = this.#lost.length >= this.#exceptionsMax
    if (last === undefined || !(isFull || (after <= last.upTo && upTo >= last.after))) {
      this.#lost.push({ after, upTo })
      return
    }
    this.#lost[this.#lost.length - 1] = {
      after: Math.min(last.after, after),
      upTo: Math.max(last.upTo, upTo),
    }
  }
}
