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
import { EMPTY_BODY, type OutcomeOf } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type ExchangeDeps, type PulledKeys, pullKeys } from '../owner-queries/key-pull.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'

export class SlotPull {
  readonly slot: number
  readonly peerId: string
  /** Bytes of entries received so far. */
  bytes = 0
  readonly #deps: ExchangeDeps
  readonly #done: (isDone: boolean) => void
  readonly #hasCapacity: () => boolean
  readonly #keyState: KeyState
  #cursor = 0

  /** The pull fails if `hasCapacity` returns false. */
  constructor(
    deps: ExchangeDeps,
    peerId: string,
    slot: number,
    done: (isDone: boolean) => void,
    hasCapacity = () => true,
  ) {
    this.#hasCapacity = hasCapacity
    this.#deps = deps
    this.peerId = peerId
    this.slot = slot
    this.#done = done
    this.#keyState = new KeyState(deps.space)
  }

  start(): void {
    this.#fetchPage()
  }

  #fetchPage(): void {
    const { counters, deadlineMs, peers } = this.#deps
    counters.pages++
    const fields = [this.slot, this.#cursor] as const
    peers.request(this.peerId, verbs.versions, fields, EMPTY_BODY, deadlineMs(), (outcome) =>
      this.#onPage(outcome),
    )
  }

  #onPage(outcome: OutcomeOf<'versions'>): void {
    if (outcome.kind === 'failed') return this.#done(false)
    const { bytes, start, end } = outcome
    const [cursor] = outcome.fields
    if (cursor !== 0 && cursor <= this.#cursor) return this.#done(false)
    this.#cursor = cursor
    this.#deps.space.nowMs = this.#deps.wallMs()
    const wanted: KeyName[] = []
    const list = new VersionList(new ByteReader(bytes, start, end))
    while (list.next()) {
      if (!list.isNewerThanLocal(this.#keyState)) continue
      wanted.push({ database: list.database, key: Buffer.from(bytes.subarray(list.start, list.end)) })
    }
    if (list.isBroken) return this.#done(false)
    const onPulled = ({ bytes: pulledBytes, isDone }: PulledKeys): void => {
      this.bytes += pulledBytes
      if (isDone && this.#cursor !== 0) this.#fetchPage()
      else this.#done(isDone)
    }
    pullKeys(this.#deps, this.peerId, wanted, onPulled, this.#hasCapacity)
  }
}
