/**
 * Read repair [Machine]: after a read at ALL the primary compares the keys with every owner, and sends its entries, or
 * removals, to owners that have older ones. The reply does not wait for this: the primary knows all that was confirmed.
 */
import { assertionFailed } from '../../assertion.ts'
import { KeyState } from '../../store/key-state.ts'
import type { OwnerParts } from '../owner-queries/key-pull.ts'
import { type OwnedKey, pushTo, queryVersions } from '../owner-queries/key-versions.ts'
import { STANDS_AS_ENTRY, STANDS_UNKNOWN } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'

export class ReadRepair {
  /** Keys being compared; more are left to the next read and to anti-entropy. With `isOn` false, all are. */
  limits = { isOn: true, keysMax: 4096 }
  readonly counters = { compared: 0, repaired: 0, dropped: 0 }
  /** Keys being compared. */
  count = 0
  readonly #parts: OwnerParts
  readonly #keyState: KeyState
  #next: OwnedKey[] = []

  constructor(parts: OwnerParts) {
    this.#parts = parts
    this.#keyState = new KeyState(parts.space)
  }

  compare(name: KeyName, peerIds: readonly string[]): void {
    if (!this.limits.isOn) return
    if (this.count >= this.limits.keysMax) {
      this.counters.dropped++
      return
    }
    this.count++
    this.counters.compared++
    this.#next.push({ ...name, peerIds })
  }

  /** Called at the end of a round of the event loop: one request to each owner. */
  flush(): void {
    if (this.#next.length === 0) return
    const keys = this.#next
    this.#next = []
    const behind = new Map<string, KeyName[]>()
    const heard = (key: OwnedKey, peerId: string, here: number, version: number, term: number): void => {
      if (here < STANDS_UNKNOWN && this.#isNewer(key, here, version, term)) pushTo(behind, peerId, key)
    }
    queryVersions(this.#parts.peers, keys, heard, () => {
      this.count -= keys.length
      if (this.count < 0) assertionFailed('A read repair must complete only once.')
      for (const [peerId, missed] of behind) {
        this.counters.repaired += missed.length
        this.#parts.transfers.send(peerId, missed, () => {})
      }
    })
  }

  /** Is this node's version newer than the owner's? An owner that does not know a removed key has missed nothing. */
  #isNewer({ database, key }: KeyName, here: number, version: number, term: number): boolean {
    const own = this.#keyState
    own.look(database, key, 0, key.length)
    if (own.here === 'nothing' || (own.here === 'tombstone' && here !== STANDS_AS_ENTRY)) return false
    return own.isNewerThan(version, term)
  }
}
