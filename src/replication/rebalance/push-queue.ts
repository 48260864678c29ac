/**
 * Push queue [Machine]: pushes slots to owners whose copies lack something, as slot recovery has found.
 *
 *   offer(peer, slot)        -> queue in the background -> slot push
 *   bring(peer, slot, done)  -> a short queue of its own: a caller waits for it
 */
import { assertionFailed } from '../../assertion.ts'
import type { ExchangeParts, OwnerParts } from '../owner-queries/key-pull.ts'
import type { Transfers } from '../writes/transfers.ts'
import { SlotPush } from './slot-push.ts'

export interface PushLimits {
  /** Pushes under way. */
  pushesMax: number
  /** The same for pushes that a caller waits for (`bring`). */
  bringsMax: number
  /** Pushes that wait. More are dropped: the next comparison (anti-entropy/) finds those slots again. */
  queuedMax: number
}

interface Push {
  readonly peerId: string
  readonly slot: number
}

interface AwaitedPush extends Push {
  readonly done: (isDone: boolean) => void
}

export class PushQueue {
  limits: PushLimits = { pushesMax: 8, bringsMax: 32, queuedMax: 65_536 }
  readonly counters = { pushes: 0, pushesFailed: 0, pushesDropped: 0 }
  readonly #exchange: ExchangeParts
  readonly #transfers: Transfers
  readonly #queue = new Map<string, Push>()
  readonly #awaited: AwaitedPush[] = []
  #underWay = 0
  #awaitedUnderWay = 0

  constructor({ exchange, transfers }: OwnerParts) {
    this.#exchange = exchange
    this.#transfers = transfers
  }

  get queuedCount(): number {
    return this.#queue.size
  }

  get underWayCount(): number {
    return this.#underWay
  }

  /** Queues a push of the slot, because the owner lacks something there. */
  offer(peerId: string, slot: number): void {
    const name = `${slot} ${peerId}`
    if (this.#queue.has(name)) return
    if (this.#queue.size >= this.limits.queuedMax) this.counters.pushesDropped++
    else this.#queue.set(name, { peerId, slot })
    this.#pump()
  }

  /** Pushes the slot past the queue, for a caller that waits for it. */
  bring(peerId: string, slot: number, done: (isDone: boolean) => void): void {
    this.#awaited.push({ peerId, slot, done })
    this.#bringNext()
  }

  #bringNext(): void {
    const next = this.#awaitedUnderWay < this.limits.bringsMax ? this.#awaited.shift() : undefined
    if (next === undefined) return
    this.#awaitedUnderWay++
    this.#push(next, (isDone) => {
      if (--this.#awaitedUnderWay < 0) assertionFailed('An awaited push ends once.', { slot: next.slot })
      next.done(isDone)
      this.#bringNext()
    })
  }

  #pump(): void {
    for (const [name, push] of this.#queue) {
      if (this.#underWay >= this.limits.pushesMax) return
      this.#queue.delete(name)
      this.#underWay++
      this.counters.pushes++
      this.#push(push, (isDone) => {
        if (--this.#underWay < 0) assertionFailed('A queued push ends once.', { slot: push.slot })
        if (!isDone) this.counters.pushesFailed++
        this.#pump()
      })
    }
  }

  #push({ peerId, slot }: Push, done: (isDone: boolean) => void): void {
    new SlotPush(this.#exchange, this.#transfers, peerId, slot, done).start()
  }
}
