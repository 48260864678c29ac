/**
 * Slot push [Machine]: the counterpart of a slot pull. It offers the versions of one slot to another owner page by page, and
 * sends the entries and removals that are news there. One request is under way at a time.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { ExchangeParts } from '../owner-queries/key-pull.ts'
import { writePage } from '../owner-queries/version-page.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import type { TransferResult, Transfers } from '../writes/transfers.ts'

export class SlotPush {
  readonly slot: number
  readonly peerId: string
  /** Keys the peer could not take. */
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
    if (next !== 0 && next <= this.#cursor) assertionFailed('A cursor only rises.', { slot: this.slot, next })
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

  /** The keys that the peer wants, by their numbers in the page, in rising order. */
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
