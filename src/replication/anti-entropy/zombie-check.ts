/**
 * Prevents deleted keys from being resurrected. If this node has an entry that another owner lacks, and the entry is as
 * old as tombstones that have since been purged, it may have been deleted. All owners are then queried for their
 * version of the key. Every committed write is on a quorum, so:
 *
 *   a quorum has the entry          it was not deleted: push it to the owners that lack it
 *   an owner has a newer version    fetch the newer version
 *   a quorum cannot have the entry  it was deleted or never committed: delete it here too
 *   otherwise                       an owner is unreachable: keep the entry until the next comparison
 */
import { assertionFailed } from '../../assertion.ts'
import { supersedes } from '../../store/conflict-rule.ts'
import { KeyState } from '../../store/key-state.ts'
import { type OwnerDeps, pullKeys } from '../owner-queries/key-pull.ts'
import { type OwnedKey, pushTo, queryVersions } from '../owner-queries/key-versions.ts'
import { KEY_STATE_ABSENT, KEY_STATE_ENTRY, KEY_STATE_TOMBSTONE } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'

/** Limit on keys checked concurrently. The rest are found again by the next comparison. */
const KEYS_MAX = 16_384

interface PossibleZombie extends OwnedKey {
  readonly version: number
  readonly term: number
  readonly quorum: number
  /** Owners that hold the entry, this node included. */
  holders: number
  unknown: number
  newerAt: string
  readonly lackedBy: string[]
}

export class ZombieCheck {
  readonly counters = { queried: 0, confirmed: 0, outdated: 0, removed: 0, undecided: 0 }
  readonly #deps: OwnerDeps
  readonly #keyState: KeyState
  #queriedCount = 0

  constructor(deps: OwnerDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.exchange.space)
  }

  /** Keys that are being checked. */
  get count(): number {
    return this.#queriedCount
  }

  /**
   * `areHeld` is true if a quorum has all of these entries. `done` is called synchronously if there is nothing to
   * query.
   */
  resolve(keys: readonly KeyName[], done: (areHeld: boolean) => void = () => {}): void {
    const candidates = keys
      .slice(0, KEYS_MAX - this.#queriedCount)
      .flatMap((name) => this.#candidateFor(name) ?? [])
    if (candidates.length === 0) return done(false)
    this.#queriedCount += candidates.length
    this.counters.queried += candidates.length
    queryVersions(this.#deps.exchange.peers, candidates, noteVersion, () => {
      this.#decide(candidates)
      done(
        candidates.length === keys.length &&
          candidates.every((key) => key.holders >= key.quorum && key.newerAt === ''),
      )
    })
  }

  #candidateFor(name: KeyName): PossibleZombie | undefined {
    const { roles } = this.#deps
    const slot = this.#deps.exchange.space.groups.slotOf(name.key, 0, name.key.length)
    const group = roles.groups[roles.groupOf[slot]!]
    if (!this.#lookup(name) || group === undefined || group.peerIds.length === 0) return undefined
    const { term, version } = this.#keyState
    const { peerIds } = group
    const quorum = group.acksForQuorum + 1
    return {
      ...name,
      version,
      term,
      peerIds,
      quorum,
      holders: 1,
      unknown: peerIds.length,
      newerAt: '',
      lackedBy: [],
    }
  }

  /** Looks up the key into `#keyState`. Returns true if this node has an entry for it. */
  #lookup({ database, key }: KeyName): boolean {
    const { space, wallMs } = this.#deps.exchange
    space.nowMs = wallMs()
    this.#keyState.load(database, key, 0, key.length)
    return this.#keyState.presence === 'entry'
  }

  #decide(candidates: readonly PossibleZombie[]): void {
    this.#queriedCount -= candidates.length
    if (this.#queriedCount < 0) assertionFailed('A zombie check must complete only once.')
    const pushes = new Map<string, PossibleZombie[]>()
    const pulls = new Map<string, PossibleZombie[]>()
    for (const key of candidates) {
      if (2 * key.quorum <= key.peerIds.length + 1) assertionFailed('A quorum is a majority of the owners.')
      // The entry may have changed meanwhile.
      if (!this.#lookup(key) || this.#keyState.version !== key.version) continue
      if (key.newerAt !== '') {
        this.counters.outdated++
        pushTo(pulls, key.newerAt, key)
      } else if (key.holders >= key.quorum) {
        this.counters.confirmed++
        for (const peerId of key.lackedBy) pushTo(pushes, peerId, key)
      } else if (key.holders + key.unknown < key.quorum) this.#remove(key)
      else this.counters.undecided++
    }
    const { exchange, transfers } = this.#deps
    for (const [peerId, keys] of pushes) transfers.sendCommitted(peerId, keys, () => {})
    for (const [peerId, keys] of pulls) pullKeys(exchange, peerId, keys, () => {})
  }

  /**
   * Deletes the entry locally using its own version, so the value cannot return and the tombstone supersedes nothing on
   * other owners.
   */
  #remove({ database, key, term, version }: PossibleZombie): void {
    const { space } = this.#deps.exchange
    this.counters.removed++
    space.journal?.onForgotten(database, key, 0, key.length)
    space.forcedVersion = version
    space.forcedTerm = term
    space.onUnreplicated?.(space.slotOfRef(this.#keyState.ref))
    space.remove(this.#keyState.ref)
    space.forcedVersion = 0
    space.forcedTerm = 0
  }
}

function noteVersion(
  key: PossibleZombie,
  peerId: string,
  state: number,
  version: number,
  term: number,
): void {
  const isKnown = state === KEY_STATE_ABSENT || state === KEY_STATE_ENTRY || state === KEY_STATE_TOMBSTONE
  if (!isKnown) return
  if (--key.unknown < 0) assertionFailed('An owner must be counted only once per key.', { peerId })
  const isNewer = state !== KEY_STATE_ABSENT && supersedes(version, term, key.version, key.term)
  if (isNewer) key.newerAt = peerId
  else if (state === KEY_STATE_ENTRY && version === key.version && term === key.term) key.holders++
  else if (state === KEY_STATE_ABSENT) key.lackedBy.push(peerId)
}
