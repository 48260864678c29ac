/**
 * The counterpart of a slot pull: offers one slot's versions to another owner page by page, and sends the entries and
 * removals that it lacks. One request is in flight at a time.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type ExchangeDeps, type OwnerDeps, urgentSlotsMax } from '../owner-queries/key-pull.ts'
import { writePage } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import type { TransferResult, Transfers } from '../writes/transfers.ts'

export class SlotPush {
  readonly slot: number
  readonly peerId: string
  /** Number of keys that the peer refused. */
  refused = 0
  readonly #deps: ExchangeDeps
  readonly #transfers: Transfers
  readonly #done: (isDone: boolean) => void
  readonly #page = new ByteWriter()
  #cursor = 0

  constructor(
    deps: ExchangeDeps,
    transfers: Transfers,
    peerId: string,
    slot: number,
    done: (isDone: boolean) => void,
  ) {
    this.#deps = deps
    this.#transfers = transfers
    this.peerId = peerId
    this.slot = slot
    this.#done = done
  }

  start(): void {
    this.#offer()
  }

  #offer(): void {
    const { counters, deadlineMs, peers, space, wallMs } = this.#deps
    const page = this.#page
    page.clear()
    const nowMs = wallMs()
    space.nowMs = nowMs
    const next = writePage(space, this.slot, this.#cursor, nowMs, page)
    if (next !== 0 && next <= this.#cursor)
      assertionFailed('A cursor must only advance.', { slot: this.slot, next })
    this.#cursor = next
    if (page.length === 0) return this.#done(true)
    counters.pages++
    const done = (outcome: Outcome) => this.#onReply(outcome)
    peers.request(this.peerId, verbs.offer, [], page.bytes, deadlineMs(), done, 0, page.length)
  }

  #onReply(outcome: Outcome): void {
    if (outcome.kind === 'failed') return this.#done(false)
    const keys = this.#requestedKeys(new ByteReader(outcome.bytes, outcome.start, outcome.end))
    if (keys === undefined) return this.#done(false)
    this.#transfers.send(this.peerId, keys, (result) => this.#onSent(result, keys.length))
  }

  /** Resolves the ascending page indexes requested by the peer to keys. Returns undefined if they are malformed. */
  #requestedKeys(indexes: ByteReader): KeyName[] | undefined {
    const keys: KeyName[] = []
    const list = new VersionList(new ByteReader(this.#page.bytes, 0, this.#page.length))
    let index = -1
    while (!indexes.isAtEnd) {
      const wanted = indexes.u32()
      if (indexes.isBroken || wanted <= index) return undefined
      for (; index < wanted; index++) if (!list.next()) return undefined
      const key = Buffer.from(list.bytes.subarray(list.start, list.end))
      keys.push({ database: list.database, key })
    }
    return keys
  }

  #onSent(result: TransferResult, count: number): void {
    if (!result.isDone) return this.#done(false)
    this.refused += result.refused
    this.#deps.counters.keysPushed += count - result.absent - result.refused
    if (this.#cursor === 0) this.#done(true)
    else this.#offer()
  }
}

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
  constructor({ exchange, transfers }: OwnerDeps, waitingSlots: () => Iterable<number> = () => []) {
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
    new SlotPush(this.#exchange, this.#transfers, peerId, slot, done).start()
  }
}
