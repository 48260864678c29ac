/**
 * Implements read repair. After a read at consistency ALL, the primary compares the keys with every owner and sends its
 * entries or tombstones to those that are behind. The reply does not wait for this, because the primary already has
 * every committed write.
 */
import { assertionFailed } from '../../assertion.ts'
import { KeyState } from '../../store/key-state.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import { type OwnedKey, pushTo, queryVersions } from '../owner-queries/key-versions.ts'
import { KEY_STATE_ENTRY, KEY_STATE_UNKNOWN } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'

export class ReadRepair {
  /**
   * Keys beyond `keysMax` concurrent comparisons, or all keys if `isOn` is false, are left to a later read or to
   * anti-entropy.
   */
  limits = { isOn: true, keysMax: 4096 }
  readonly counters = { compared: 0, repaired: 0, dropped: 0 }
  /** Number of keys being compared. */
  count = 0
  readonly #deps: OwnerDeps
  readonly #keyState: KeyState
  #next: OwnedKey[] = []

  constructor(deps: OwnerDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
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

  /** Sends one request per owner at the end of an event loop iteration. */
  flush(): void {
    if (this.#next.length === 0) return
    const keys = this.#next
    this.#next = []
    const behind = new Map<string, KeyName[]>()
    const onVersion = (
      key: OwnedKey,
      peerId: string,
      peerState: number,
      version: number,
      term: number,
    ): void => {
      if (peerState < KEY_STATE_UNKNOWN && this.#isNewer(key, peerState, version, term))
        pushTo(behind, peerId, key)
    }
    queryVersions(this.#deps.peers, keys, onVersion, () => {
      this.count -= keys.length
      if (this.count < 0) assertionFailed('A read repair must complete only once.')
      for (const [peerId, missed] of behind) {
        this.counters.repaired += missed.length
        this.#deps.transfers.send(peerId, missed, () => {})
      }
    })
  }

  /** Whether the local version is newer than the owner's. An owner with no entry for a deleted key needs no repair. */
  #isNewer({ database, key }: KeyName, peerState: number, version: number, term: number): boolean {
    const own = this.#keyState
    own.load(database, key, 0, key.length)
    if (own.presence === 'nothing' || (own.presence === 'tombstone' && peerState !== KEY_STATE_ENTRY))
      return false
    return own.isNewerThan(version, term)
  }
}
