/**
 * Slot stream [Machine]: fetches many slots in a row from one other owner, when next to nothing of them is here. Frames carry
 * whole entries and removals; one request is under way at a time. Each slot is reported as soon as all of it is here, so that
 * requests for it wait no longer. After a failure, the remaining slots are reported as failed.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { ExchangeParts } from '../owner-queries/key-pull.ts'

export interface SlotStreamEvents {
  /** The stream is about to request its next frame. False: it pauses, and `goOn` is called at the end of the pause. */
  admitRequest(): boolean
  /** `isServing`: the node that sent the frame has clients to serve. */
  onFrame(bytes: number, isServing: boolean): void
  onSlot(slot: number, isDone: boolean): void
  /** All slots have been reported. */
  onEnd(): void
}

export class SlotStream {
  readonly peerId: string
  readonly #parts: ExchangeParts
  readonly #slots: readonly number[]
  readonly #events: SlotStreamEvents
  #next = 0
  #cursor = 0
  #isPending = false

  constructor(parts: ExchangeParts, peerId: string, slots: readonly number[], events: SlotStreamEvents) {
    this.#parts = parts
    this.peerId = peerId
    this.#slots = slots
    this.#events = events
  }

  goOn(): void {
    if (this.#isPending || this.#next >= this.#slots.length || !this.#events.admitRequest()) return
    this.#isPending = true
    const { counters, deadlineMs, peers } = this.#parts
    counters.pages++
    const body = new ByteWriter()
    for (let at = this.#next; at < this.#slots.length; at++) body.u16(this.#slots[at]!)
    const done = (outcome: Outcome) => this.#onAnswer(outcome)
    peers.request(this.peerId, verbs.stream, [this.#cursor], body.bytes, deadlineMs(), done, 0, body.length)
  }

  #onAnswer(outcome: Outcome): void {
    if (!this.#isPending) assertionFailed('A slot stream gets one result for each request.')
    this.#isPending = false
    if (outcome.kind === 'failed') return this.#fail()
    const [sentCount, cursor, isServing] = outcome.fields as [number, number, boolean]
    const left = this.#slots.length - this.#next
    const hasMoved = sentCount > 0 || cursor > this.#cursor
    if (sentCount > left || (sentCount === left && cursor !== 0) || !hasMoved) return this.#fail()
    const { counters, replica, wallMs } = this.#parts
    const bytes = outcome.end - outcome.start
    const { applied, refusals } = replica.onTransfer(outcome.body, wallMs())
    counters.keysPulled += applied
    counters.bytesPulled += bytes
    this.#events.onFrame(bytes, isServing)
    if (refusals.some(({ reason }) => reason !== 'ahead')) return this.#fail()
    const from = this.#next
    this.#next += sentCount
    this.#cursor = cursor
    for (let at = from; at < from + sentCount; at++) this.#events.onSlot(this.#slots[at]!, true)
    if (this.#next >= this.#slots.length) this.#events.onEnd()
    else this.goOn()
  }

  #fail(): void {
    const from = this.#next
    this.#next = this.#slots.length
    for (let at = from; at < this.#slots.length; at++) this.#events.onSlot(this.#slots[at]!, false)
    this.#events.onEnd()
  }
}
