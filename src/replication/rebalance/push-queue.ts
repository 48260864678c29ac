/** Schedules slot pushes (slot-exchange.ts) and limits how many run concurrently. */
import { assertionFailed } from '../../assertion.ts'
import { type ExchangeDeps, type OwnerDeps, urgentSlotsMax } from '../owner-queries/key-pull.ts'
import type { Transfers } from '../writes/transfers.ts'
import { SlotExchange } from './slot-exchange.ts'

interface PushLimits {
  /** Maximum concurrent background pushes. */
  pushesMax: number
  /** Maximum concurrent pushes started by `pushAwaited`. */
  awaitedMax: number
  /** Maximum queued pushes. Further ones are dropped, and anti-entropy finds those slots later. */
  queuedMax: number
}

interface Push {
  readonly peerId: string
  readonly slot: number
}

interface AwaitedPush extends Push {
  readonly done: (isDone: boolean) => void
}

/**
 * Pushes slots to owners that slot recovery found to be behind. `offer` queues a background push. `pushAwaited` uses a
 * separate, short queue for callers that wait for the result.
 */
export class PushQueue {
  limits: PushLimits = { pushesMax: 8, awaitedMax: 32, queuedMax: 65_536 }
  readonly counters = { pushes: 0, pushesFailed: 0, pushesDropped: 0 }
  /** Set when all client requests are blocked on the awaited pushes. */
  isUrgent = false
  readonly #exchange: ExchangeDeps
  readonly #transfers: Transfers
  readonly #queue = new Map<string, Push>()
  readonly #awaited = new Set<AwaitedPush>()
  /** The latest awaited push for each slot. */
  readonly #awaitedBySlot = new Map<number, AwaitedPush>()
  readonly #waitingSlots: () => Iterable<number>
  #inFlight = 0
  #awaitedInFlight = 0

  /** `waitingSlots` returns the slots that block client requests. They are pushed first. */
  constructor({ exchange, transfers }: OwnerDeps, waitingSlots: () => Iterable<number>) {
    this.#waitingSlots = waitingSlots
    this.#exchange = exchange
    this.#transfers = transfers
  }

  get queuedCount(): number {
    return this.#queue.size
  }

  get inFlightCount(): number {
    return this.#inFlight
  }

  /** Queues a background push of the slot to an owner that is behind. */
  offer(peerId: string, slot: number): void {
    const name = `${slot} ${peerId}`
    if (this.#queue.has(name)) return
    if (this.#queue.size >= this.limits.queuedMax) this.counters.pushesDropped++
    else this.#queue.set(name, { peerId, slot })
    this.#pump()
  }

  /** Pushes the slot, bypassing the background queue, and reports the result. */
  pushAwaited(peerId: string, slot: number, done: (isDone: boolean) => void): void {
    const push = { peerId, slot, done }
    this.#awaited.add(push)
    this.#awaitedBySlot.set(slot, push)
    this.#startNextAwaited()
  }

  #takeAwaited(): AwaitedPush | undefined {
    let push: AwaitedPush | undefined
    if (!this.isUrgent) for (const slot of this.#waitingSlots()) push ??= this.#awaitedBySlot.get(slot)
    push ??= this.#awaited.values().next().value
    if (push === undefined) return undefined
    this.#awaited.delete(push)
    if (this.#awaitedBySlot.get(push.slot) === push) this.#awaitedBySlot.delete(push.slot)
    return push
  }

  #startNextAwaited(): void {
    const { awaitedMax } = this.limits
    const max = this.isUrgent ? urgentSlotsMax(this.#exchange, awaitedMax) : awaitedMax
    const next = this.#awaitedInFlight < max ? this.#takeAwaited() : undefined
    if (next === undefined) return
    this.#awaitedInFlight++
    this.#push(next, (isDone) => {
      if (--this.#awaitedInFlight < 0)
        assertionFailed('An awaited push must complete only once.', { slot: next.slot })
      next.done(isDone)
      this.#startNextAwaited()
    })
  }

  #pump(): void {
    for (const [name, push] of this.#queue) {
      if (this.#inFlight >= this.limits.pushesMax) return
      this.#queue.delete(name)
      this.#inFlight++
      this.counters.pushes++
      this.#push(push, (isDone) => {
        if (--this.#inFlight < 0)
          assertionFailed('A queued push must complete only once.', { slot: push.slot })
        if (!isDone) this.counters.pushesFailed++
        this.#pump()
      })
    }
  }

  #push({ peerId, slot }: Push, done: (isDone: boolean) => void): void {
    new SlotExchange(this.#exchange, peerId, slot, done).push(this.#transfers)
  }
}
