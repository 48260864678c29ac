/**
 * Withheld acknowledgements [Machine]: acknowledgements that a restarted owner holds back. The owner does not know what
 * it promised before the restart, and must not confirm a primary that was deposed meanwhile. So it applies effects, but
 * acknowledges nothing from the first of them on until it has learned what is promised in all of their slots
 * (claims.ts). One record per slot and primary is enough.
 */
import type { ReceivedBatches } from './received-batches.ts'

interface Owed {
  readonly sender: string
  readonly received: ReceivedBatches
  /** The first batch withheld, and the lowest term of its primary. */
  readonly batch: number
  term: number
}

export class WithheldAcknowledgements {
  readonly #bySlot = new Map<number, Owed[]>()
  readonly #waiting = new Map<ReceivedBatches, string>()

  add(slot: number, sender: string, received: ReceivedBatches, batch: number, term: number): void {
    const owed = this.#bySlot.get(slot) ?? []
    const known = owed.find((one) => one.received === received)
    if (known !== undefined) {
      known.term = Math.min(known.term, term)
      return
    }
    this.#bySlot.set(slot, [...owed, { sender, received, batch, term }])
    this.#waiting.set(received, sender)
    received.withhold(batch)
  }

  /** What is promised in the slot is known. Adds the senders that now get an acknowledgement to `ackDue`. */
  onPromiseKnown(slot: number, promisedTerm: number, ackDue: Set<string>): void {
    const owed = this.#bySlot.get(slot)
    if (owed === undefined) return
    this.#bySlot.delete(slot)
    // A deposed primary counts all its batches since then as lost, and finds out which writes have lasted.
    for (const { batch, received, term } of owed)
      if (term < promisedTerm) received.lose(batch - 1, received.upTo)
    if (this.#bySlot.size > 0) return
    for (const [received, sender] of this.#waiting) {
      received.release()
      ackDue.add(sender)
    }
    this.#waiting.clear()
  }
}
