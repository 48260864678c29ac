/**
 * The counterpart of a slot pull: offers one slot's versions to another owner page by page, and sends the entries and
 * removals that it lacks. One request is in flight at a time.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type ExchangeParts, type OwnerParts, urgentSlotsMax } from '../owner-queries/key-pull.ts'
import { writePage } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import type { TransferResult, Transfers } from '../writes/transfers.ts'

export class SlotPush {
  readonly slot: number
  readonly peerId: string
  /** Number of keys that the peer refused. */
  refused = 0
  readonly #parts: ExchangeParts
  readonly #transfers: Transfers
  readonly #done: (isDone: boolean) => void
  readonly #page = new ByteWriter()
  #cursor = 0

  constructor(
    parts: ExchangeParts,
    transfers: Transfers,
    peerId: string,
    slot: number,
    done: (isDone: boolean) => void,
  ) {
    this.#parts = parts
    this.#transfers = transfers
    this.peerId = peerId
    this.slot = slot
    this.#done = done
  }

  start(): void {
    this.#offer()
  }

  #offer(): void {
    const { counters, deadlineMs, peers, space, wallMs } = this.#parts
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
    const done = (outcome: Outcome) => this.#onAnswer(outcome)
    peers.request(this.peerId, verbs.offer, [], page.bytes, deadlineMs(), done, 0, page.length)
  }

  #onAnswer(outcome: Outcome): void {
    if (outcome.kind === 'failed') return this.#done(false)
    const keys = this.#chosen(new ByteReader(outcome.bytes, outcome.start, outcome.end))
    if (keys === undefined) return this.#done(false)
    this.#transfers.send(this.peerId, keys, (result) => this.#onSent(result, keys.length))
  }

  /** Resolves the ascending page indexes requested by the peer to keys. Returns undefined if they are malformed. */
  #chosen(numbers: ByteReader): KeyName[] | undefined {
    const keys: KeyName[] = []
    const list = new VersionList(new ByteReader(this.#page.bytes, 0, this.#page.length))
    let index = -1
    while (!numbers.isAtEnd) {
      const wanted = numbers.u32()
      if (numbers.isBroken || wanted <= index) return undefined
      for (; index < wanted; index++) if (!list.next()) return undefined
      const key = Buffer.from(list.bytes.subarray(list.start, list.end))
      keys.push({ database: list.database, key })
    }
    return keys
  }

  #onSent(result: TransferResult, count: number): void {
    if (!result.isDone) return this.#done(false)
    this.refused += result.refused
    this.#parts.counters.keysPushed += count - result.absent - result.refused
    if (this.#cursor === 0) this.#done(true)
    else this.#offer()
  }
}

interface PushLimits {
  /** Maximum concurrent background pushes. */
  pushesMax: number
  /** Maximum concurrent pushes started by `pushAwaited`. */
  bringsMax: number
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
  limits: PushLimits = { pushesMax: 8, bringsMax: 32, queuedMax: 65_536 }
  readonly counters = { pushes: 0, pushesFailed: 0, pushesDropped: 0 }
  /** Set when all client requests are blocked on the awaited pushes. */
  isUrgent = false
  readonly #exchange: ExchangeParts
  readonly #transfers: Transfers
  readonly #queue = new Map<string, Push>()
  readonly #awaited = new Set<AwaitedPush>()
  /** The latest awaited push for each slot. */
  readonly #awaitedBySlot = new Map<number, AwaitedPush>()
  readonly #waitingSlots: () => Iterable<number>
  #underWay = 0
  #awaitedUnderWay = 0

  /** `waitingSlots` returns the slots that block client requests. They are pushed first. */
  constructor({ exchange, transfers }: OwnerParts, waitingSlots: () => Iterable<number> = () => []) {
    this.#waitingSlots = waitingSlots
    this.#exchange = exchange
    this.#transfers = transfers
  }

  get queuedCount(): number {
    return this.#queue.size
  }

  get underWayCount(): number {
    return this.#underWay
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
  bring(peerId: string, slot: number, done: (isDone: boolean) => void): void {
    const push = { peerId, slot, done }
    this.#awaited.add(push)
    this.#awaitedBySlot.set(slot, push)
    this.#bringNext()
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

  #bringNext(): void {
    const { bringsMax } = this.limits
    const max = this.isUrgent ? urgentSlotsMax(this.#exchange, bringsMax) : bringsMax
    const next = this.#awaitedUnderWay < max ? this.#takeAwaited() : undefined
    if (next === undefined) return
    this.#awaitedUnderWay++
    this.#push(next, (isDone) => {
      if (--this.#awaitedUnderWay < 0)
        assertionFailed('An awaited push must complete only once.', { slot: next.slot })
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
        if (--this.#underWay < 0)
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
