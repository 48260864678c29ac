/**
 * Drops the entries of one slot that another owner has deleted and whose tombstones it has purged
 * (store/purge-marks.ts). A pull cannot do this, because the other owner has nothing left to send. Instead, this node
 * lists its entries page by page, and the other owner returns those that it lacks and that its purge mark covers.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { ExchangeDeps } from '../owner-queries/key-pull.ts'
import { REMOVALS, writePage } from '../owner-queries/owner-replies.ts'
import { VersionList } from '../writes/entry-transfer.ts'

export class SlotCheck {
  /** Bytes of the pages sent so far. */
  bytes = 0
  readonly #deps: ExchangeDeps
  readonly #peerId: string
  readonly #slot: number
  readonly #done: (isDone: boolean) => void

  constructor(deps: ExchangeDeps, peerId: string, slot: number, done: (isDone: boolean) => void) {
    this.#deps = deps
    this.#peerId = peerId
    this.#slot = slot
    this.#done = done
  }

  start(cursor = 0): void {
    const { counters, deadlineMs, peers, space, wallMs } = this.#deps
    const page = new ByteWriter()
    const next = writePage(space, this.#slot, cursor, wallMs(), page)
    counters.pages++
    this.bytes += page.length
    const onEnd = (outcome: Outcome): void => {
      if (outcome.kind === 'failed' || !this.#drop(outcome.body)) this.#done(false)
      else if (next === 0 || next >= REMOVALS) this.#done(true)
      else this.start(next)
    }
    peers.request(this.#peerId, verbs.removed, [], page.bytes, deadlineMs(), onEnd, 0, page.length)
  }

  /** Returns false if the list is malformed. */
  #drop(bytes: Buffer): boolean {
    const { space, wallMs } = this.#deps
    const keyState = new KeyState(space)
    const list = new VersionList(new ByteReader(bytes, 0, bytes.length))
    space.nowMs = wallMs()
    while (list.next()) {
      keyState.load(list.database, bytes, list.start, list.end)
      const { presence: here, ref, term, version } = keyState
      if (here === 'entry' && version === list.version && term === list.term) space.forgetEntry(ref)
    }
    return !list.isBroken
  }
}
