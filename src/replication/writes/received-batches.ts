/**
 * Received batches [Machine]: what this replica acknowledges to one sender over one link: the highest batch received,
 * and every exception, so that the sender never counts an effect that is not applied here.
 *
 * Numbers rise but skip (a batch goes only to the owners of its slots), so each batch names the one sent before it. If
 * that one is not here, batches were lost. Exceptions are repeated, as acknowledgements may be lost too, until the
 * sender's `floor` says that it awaits nothing older. Beyond the limit exceptions get coarser: whole batches count as
 * lost, never the other way round.
 */
import { assertionFailed } from '../../assertion.ts'

/** `flushed`: this replica has emptied the database up to a later version. */
export type RefusalReason = 'gap' | 'ahead' | 'outranked' | 'skewed' | 'broken' | 'full' | 'late' | 'flushed'

export interface Refusal {
  batch: number
  /** Index of the effect in the batch. With `broken`: this effect and all after it. */
  index: number
  /** -1 and an empty key: the bytes are unreadable. */
  slot: number
  database: number
  key: Buffer
  reason: RefusalReason
}

export interface Acknowledgement {
  /** All batches up to this one are received and applied, except those listed below. 0: none. */
  upTo: number
  /** Batches with effects that wait for a whole entry; a later acknowledgement reports their outcome. */
  waiting: readonly number[]
  refusals: readonly Refusal[]
  /** Batches in (after, upTo] that were sent to this replica have not arrived, or count as lost. */
  lost: readonly { after: number; upTo: number }[]
}

const NONE: readonly never[] = []

/** An acknowledgement without exceptions. */
export function wholeUpTo(upTo: number): Acknowledgement {
  return { upTo, waiting: NONE, refusals: NONE, lost: NONE }
}

export class ReceivedBatches {
  /** The highest batch received. */
  upTo = 0
  #withheldFrom = Number.POSITIVE_INFINITY
  readonly #exceptionsMax: number
  /** Batch -> number of its effects that wait. */
  readonly #waiting = new Map<number, number>()
  #refusals: Refusal[] = []
  #lost: { after: number; upTo: number }[] = []

  constructor(exceptionsMax: number) {
    this.#exceptionsMax = exceptionsMax
  }

  /** False: batches between `previous` and the last one received were lost. */
  onBatch(number: number, previous: number): boolean {
    const isComplete = previous <= this.upTo
    if (!isComplete) this.lose(this.upTo, previous)
    if (number > this.upTo) this.upTo = number
    return isComplete
  }

  /** The sender no longer asks about batches below `floor`. */
  forgetBefore(floor: number): void {
    if (this.#refusals.length !== 0) this.#refusals = this.#refusals.filter(({ batch }) => batch >= floor)
    if (this.#lost.length !== 0) this.#lost = this.#lost.filter(({ upTo }) => upTo >= floor)
  }

  wait(batch: number): void {
    this.#waiting.set(batch, (this.#waiting.get(batch) ?? 0) + 1)
  }

  /** One effect of the batch no longer waits. */
  endWait(batch: number): void {
    const left = (this.#waiting.get(batch) ?? 0) - 1
    if (left < 0) assertionFailed('A waiting effect must be resolved only once.', { batch })
    if (left === 0) this.#waiting.delete(batch)
    else this.#waiting.set(batch, left)
  }

  refuse(refusal: Refusal): void {
    if (this.#refusals.length < this.#exceptionsMax) this.#refusals.push(refusal)
    else this.lose(refusal.batch - 1, refusal.batch)
  }

  /** From this batch on nothing is acknowledged, until `release`. */
  withhold(batch: number): void {
    this.#withheldFrom = Math.min(this.#withheldFrom, batch)
  }

  release(): void {
    this.#withheldFrom = Number.POSITIVE_INFINITY
  }

  /** Would an acknowledgement up to this batch name no exception? */
  isWholeUpTo(batch: number): boolean {
    return !this.#hasExceptions && batch <= this.upTo && batch < this.#withheldFrom
  }

  get #hasExceptions(): boolean {
    return this.#waiting.size + this.#refusals.length + this.#lost.length > 0
  }

  acknowledgement(): Acknowledgement {
    const upTo = this.upTo < this.#withheldFrom ? this.upTo : this.#withheldFrom - 1
    if (!this.#hasExceptions) return wholeUpTo(upTo)
    return {
      upTo,
      waiting: [...this.#waiting.keys()],
      refusals: this.#refusals.slice(),
      lost: this.#lost.slice(),
    }
  }

  /** Batches in (after, upTo] count as lost. */
  lose(after: number, upTo: number): void {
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
