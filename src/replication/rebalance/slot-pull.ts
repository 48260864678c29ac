/**
 * Brings one slot up to date from another owner's copy. Reads that owner's versions page by page, and after each page
 * fetches the newer entries and removals. One request is in flight at a time.
 *
 *   versions(cursor) -> select newer keys -> read(keys) until all have arrived -> next page
 *
 * Concurrent writes arrive as effects. They do not invalidate the cursor: each page starts where the previous one
 * ended.
 */
import { ByteReader } from '../../store/byte-writer.ts'
import { KeyState } from '../../store/key-state.ts'
import { nothing, type Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type ExchangeParts, type PulledKeys, pullKeys } from '../owner-queries/key-pull.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'

export class SlotPull {
  readonly slot: number
  readonly peerId: string
  /** Bytes of entries received so far. */
  bytes = 0
  readonly #parts: ExchangeParts
  readonly #done: (isDone: boolean) => void
  readonly #hasRoom: () => boolean
  readonly #keyState: KeyState
  #cursor = 0

  /** The pull fails if `hasCapacity` returns false. */
  constructor(
    parts: ExchangeParts,
    peerId: string,
    slot: number,
    done: (isDone: boolean) => void,
    hasRoom = () => true,
  ) {
    this.#hasRoom = hasRoom
    this.#parts = parts
    this.peerId = peerId
    this.slot = slot
    this.#done = done
    this.#keyState = new KeyState(parts.space)
  }

  start(): void {
    this.#fetchPage()
  }

  #fetchPage(): void {
    const { counters, deadlineMs, peers } = this.#parts
    counters.pages++
    const fields = [this.slot, this.#cursor]
    peers.request(this.peerId, verbs.versions, fields, nothing, deadlineMs(), (outcome) =>
      this.#onPage(outcome),
    )
  }

  #onPage(outcome: Outcome): void {
    if (outcome.kind === 'failed') return this.#done(false)
    const { bytes, start, end } = outcome
    const cursor = outcome.fields[0] as number
    if (cursor !== 0 && cursor <= this.#cursor) return this.#done(false)
    this.#cursor = cursor
    this.#parts.space.nowMs = this.#parts.wallMs()
    const wanted: KeyName[] = []
    const list = new VersionList(new ByteReader(bytes, start, end))
    while (list.next()) {
      if (!list.isNewerThanHere(this.#keyState)) continue
      wanted.push({ database: list.database, key: Buffer.from(bytes.subarray(list.start, list.end)) })
    }
    if (list.isBroken) return this.#done(false)
    const onPulled = ({ bytes: pulledBytes, isDone }: PulledKeys): void => {
      this.bytes += pulledBytes
      if (isDone && this.#cursor !== 0) this.#fetchPage()
      else this.#done(isDone)
    }
    pullKeys(this.#parts, this.peerId, wanted, onPulled, this.#hasRoom)
  }
}
