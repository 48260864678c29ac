/**
 * Zombie check [Machine]: this node holds entries that another owner does not know, and that are as old as removals forgotten by
 * now. Were they deleted? All owners are asked for their versions of these keys. A quorum holds every confirmed write. So:
 *
 *   a quorum holds the entry        it was not deleted: owners that lack it are sent it, and take it
 *   an owner has a newer version    the newer version is fetched
 *   a quorum cannot hold the entry  it was deleted, or never confirmed: it is deleted here too
 *   else                            some owner cannot be reached: the entry stays, and the next comparison finds it again
 */
import { assertionFailed } from '../../assertion.ts'
import { supersedes } from '../../store/conflict-rule.ts'
import { KeyState } from '../../store/key-state.ts'
import { type OwnerParts, pullKeys } from '../owner-queries/key-pull.ts'
import { type OwnedKey, pushTo, queryVersions } from '../owner-queries/key-versions.ts'
import { STANDS_AS_ENTRY, STANDS_AS_TOMBSTONE, STANDS_NOWHERE } from '../owner-queries/owner-replies.ts'
import type { KeyName } from '../peer-port.ts'

/** Keys being checked at the same time. More are found again when their slots are compared next. */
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
  readonly #parts: OwnerParts
  readonly #keyState: KeyState
  #queriedCount = 0

  constructor(parts: OwnerParts) {
    this.#parts = parts
    this.#keyState = new KeyState(parts.exchange.space)
  }

  /** Keys that are being checked. */
  get count(): number {
    return this.#queriedCount
  }

  /** `areHeld`: a quorum holds all of these entries. `done` is called within the call if there is nothing to ask about. */
  resolve(keys: readonly KeyName[], done: (areHeld: boolean) => void = () => {}): void {
    const late = keys.slice(0, KEYS_MAX - this.#queriedCount).flatMap((name) => this.#lateKey(name) ?? [])
    if (late.length === 0) return done(false)
    this.#queriedCount += late.length
    this.counters.queried += late.length
    queryVersions(this.#parts.exchange.peers, late, noteVersion, () => {
      this.#decide(late)
      done(
        late.length === keys.length && late.every((key) => key.holders >= key.quorum && key.newerAt === ''),
      )
    })
  }

  #lateKey(name: KeyName): PossibleZombie | undefined {
    const { roles } = this.#parts
    const slot = this.#parts.exchange.space.groups.slotOf(name.key, 0, name.key.length)
    const group = roles.groups[roles.groupOf[slot]!]
    if (!this.#look(name) || group === undefined || group.peerIds.length === 0) return undefined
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

  /** Does this node hold an entry under this key? */
  #look({ database, key }: KeyName): boolean {
    const { space, wallMs } = this.#parts.exchange
    space.nowMs = wallMs()
    this.#keyState.look(database, key, 0, key.length)
    return this.#keyState.here === 'entry'
  }

  #decide(late: readonly PossibleZombie[]): void {
    this.#queriedCount -= late.length
    if (this.#queriedCount < 0) assertionFailed('A zombie check must complete only once.')
    const pushes = new Map<string, PossibleZombie[]>()
    const pulls = new Map<string, PossibleZombie[]>()
    for (const key of late) {
      if (2 * key.quorum <= key.peerIds.length + 1) assertionFailed('A quorum is a majority of the owners.')
      // The entry may have changed meanwhile.
      if (!this.#look(key) || this.#keyState.version !== key.version) continue
      if (key.newerAt !== '') {
        this.counters.outdated++
        pushTo(pulls, key.newerAt, key)
      } else if (key.holders >= key.quorum) {
        this.counters.confirmed++
        for (const peerId of key.lackedBy) pushTo(pushes, peerId, key)
      } else if (key.holders + key.unknown < key.quorum) this.#remove(key)
      else this.counters.undecided++
    }
    const { exchange, transfers } = this.#parts
    for (const [peerId, keys] of pushes) transfers.sendConfirmed(peerId, keys, () => {})
    for (const [peerId, keys] of pulls) pullKeys(exchange, peerId, keys, () => {})
  }

  /** Deletes the entry here, under its own version: the value cannot come back, and the removal is no news for other owners. */
  #remove({ database, key, term, version }: PossibleZombie): void {
    const { space } = this.#parts.exchange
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

function noteVersion(key: PossibleZombie, peerId: string, here: number, version: number, term: number): void {
  const isKnown = here === STANDS_NOWHERE || here === STANDS_AS_ENTRY || here === STANDS_AS_TOMBSTONE
  if (!isKnown) return
  if (--key.unknown < 0) assertionFailed('An owner must be counted only once per key.', { peerId })
  const isNewer = here !== STANDS_NOWHERE && supersedes(version, term, key.version, key.term)
  if (isNewer) key.newerAt = peerId
  else if (here === STANDS_AS_ENTRY && version === key.version && term === key.term) key.holders++
  else if (here === STANDS_NOWHERE) key.lackedBy.push(peerId)
}
