/**
 * Reconciles one slot with another owner. One side lists its versions page by page, the other selects rows, and the
 * selected keys are dealt with before the next page. One request is in flight at a time.
 *
 *           listed by   selected rows                        action
 *   pull    the peer    newer than the local state           fetch them
 *   push    this node   wanted by the peer                   send them
 *   check   this node   deleted and purged on the peer       drop them here
 *
 * A pull cannot replace a check: once the peer has purged a tombstone, it has nothing left to list, and only its purge
 * mark (store/purge-marks.ts) proves the deletion. Nor can the two sides compare a page of each, because a cursor is a
 * position in the hash order of the node that lists.
 *
 * Concurrent writes arrive as effects. They do not invalidate the cursor: each page starts where the previous one
 * ended.
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { KeyState } from '../../store/key-state.ts'
import { EMPTY_BODY, type Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { type ExchangeDeps, type PulledKeys, pullKeys } from '../owner-queries/key-pull.ts'
import { REMOVALS, writePage } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import type { Transfers } from '../writes/transfers.ts'

interface ListedKey extends KeyName {
  readonly version: number
  readonly term: number
}

/** Runs a single pull, push or check, and calls `done` exactly once. */
export class SlotExchange {
  /** Bytes of entries fetched and of pages sent so far. */
  bytes = 0
  /** Number of pushed keys that the peer refused. */
  refused = 0
  readonly #deps: ExchangeDeps
  readonly #peerId: string
  readonly #slot: number
  readonly #done: (isDone: boolean) => void
  readonly #keyState: KeyState
  #cursor = 0

  constructor(deps: ExchangeDeps, peerId: string, slot: number, done: (isDone: boolean) => void) {
    this.#deps = deps
    this.#peerId = peerId
    this.#slot = slot
    this.#done = done
    this.#keyState = new KeyState(deps.space)
  }

  /** Fails if `hasCapacity` returns false. */
  pull(hasCapacity: () => boolean): void {
    const onPulled = ({ bytes, isDone }: PulledKeys): void => {
      this.bytes += bytes
      if (isDone && this.#cursor !== 0) this.pull(hasCapacity)
      else this.#done(isDone)
    }
    this.#fetchPage((newer) => pullKeys(this.#deps, this.#peerId, newer, onPulled, hasCapacity))
  }

  push(transfers: Transfers): void {
    const page = this.#nextLocalPage()
    if (page.length === 0) return this.#done(true)
    this.#offer(page, 'wanted', (keys) => {
      transfers.send(this.#peerId, keys, ({ absent, isDone, refused }) => {
        if (!isDone) return this.#done(false)
        this.refused += refused
        this.#deps.counters.keysPushed += keys.length - absent - refused
        if (this.#cursor === 0) this.#done(true)
        else this.push(transfers)
      })
    })
  }

  check(): void {
    const { space, wallMs } = this.#deps
    this.#offer(this.#nextLocalPage(), 'deleted', (keys) => {
      const local = this.#keyState
      space.nowMs = wallMs()
      for (const { database, key, term, version } of keys) {
        local.load(database, key, 0, key.length)
        // The key may have been written again since it was listed.
        if (local.presence === 'entry' && local.version === version && local.term === term)
          space.forgetEntry(local.ref)
      }
      // The pages of tombstones contain nothing to drop.
      if (this.#cursor === 0 || this.#cursor >= REMOVALS) this.#done(true)
      else this.check()
    })
  }

  /** Fetches the peer's next page and selects the rows that are newer than the local state. */
  #fetchPage(onSelected: (keys: ListedKey[]) => void): void {
    const { counters, deadlineMs, peers, space, wallMs } = this.#deps
    counters.pages++
    const fields = [this.#slot, this.#cursor] as const
    peers.request(this.#peerId, verbs.versions, fields, EMPTY_BODY, deadlineMs(), (outcome) => {
      if (outcome.kind === 'failed') return this.#done(false)
      const [nextCursor] = outcome.fields
      if (!this.#advanceTo(nextCursor)) return this.#done(false)
      space.nowMs = wallMs()
      const keys: ListedKey[] = []
      const list = new VersionList(new ByteReader(outcome.bytes, outcome.start, outcome.end))
      while (list.next()) if (list.isNewerThanLocal(this.#keyState)) keys.push(copyRow(list))
      if (list.isBroken) this.#done(false)
      else onSelected(keys)
    })
  }

  #nextLocalPage(): ByteWriter {
    const { space, wallMs } = this.#deps
    const page = new ByteWriter()
    const nowMs = wallMs()
    space.nowMs = nowMs
    const next = writePage(space, this.#slot, this.#cursor, nowMs, page)
    if (!this.#advanceTo(next)) assertionFailed('A cursor must only advance.', { slot: this.#slot, next })
    return page
  }

  /** Sends a local page and lets the peer select rows. */
  #offer(page: ByteWriter, select: 'wanted' | 'deleted', onSelected: (keys: ListedKey[]) => void): void {
    const { counters, deadlineMs, peers } = this.#deps
    counters.pages++
    this.bytes += page.length
    const onOutcome = (outcome: Outcome): void => {
      if (outcome.kind === 'failed') return this.#done(false)
      const keys = rowsAt(page, new ByteReader(outcome.bytes, outcome.start, outcome.end))
      if (keys === undefined) this.#done(false)
      else onSelected(keys)
    }
    peers.request(this.#peerId, verbs.offer, [select], page.bytes, deadlineMs(), onOutcome, 0, page.length)
  }

  /** Returns false if the cursor would neither advance nor end the list, which could loop forever. */
  #advanceTo(cursor: number): boolean {
    if (cursor !== 0 && cursor <= this.#cursor) return false
    this.#cursor = cursor
    return true
  }
}

/** Returns undefined unless the indexes are ascending and within the page. */
function rowsAt(page: ByteWriter, indexes: ByteReader): ListedKey[] | undefined {
  const keys: ListedKey[] = []
  const list = new VersionList(new ByteReader(page.bytes, 0, page.length))
  let index = -1
  while (!indexes.isAtEnd) {
    const selected = indexes.u32()
    if (indexes.isBroken || selected <= index) return undefined
    for (; index < selected; index++) if (!list.next()) return undefined
    keys.push(copyRow(list))
  }
  return keys
}

function copyRow({ bytes, database, end, start, term, version }: VersionList): ListedKey {
  return { database, key: Buffer.from(bytes.subarray(start, end)), term, version }
}
