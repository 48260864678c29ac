/**
 * The local state of one key (an entry, a tombstone or nothing) with its version and term. Replicated changes are
 * compared against it, other owners query it, and it is sent to owners that missed a write. FLUSHDB is tracked
 * separately: it has a version too, and deletes all entries up to that version, regardless of term.
 */
import { type LocalState, supersedes } from './conflict-rule.ts'
import type { Keyspace } from './keyspace.ts'

export type KeyVersion = Readonly<Pick<KeyState, 'presence' | 'version' | 'term'>>

/** The version token: version and term as text, `none ...` after a removal. WATCH and RENAME compare it to detect a change. */
export function tokenOf({ presence, term, version }: KeyVersion): string {
  return `${presence === 'entry' ? 'entry' : 'none'} ${version} ${term}`
}

export class KeyState {
  presence: LocalState = 'nothing'
  /** The entry, or 0. Valid until the next change, like any ref. */
  ref = 0
  /** Both 0 if there is neither entry nor tombstone. */
  version = 0
  term = 0
  /** Version of the last flush of the database: everything up to it is deleted. */
  flushed = 0
  readonly #space: Keyspace

  constructor(space: Keyspace) {
    this.#space = space
  }

  load(database: number, key: Uint8Array, start: number, end: number): void {
    this.loadRef(this.#space.peek(database, key, start, end), database, key, start, end)
  }

  /** Like `load`, for a key that has already been looked up. `ref` is the result of `peek`. */
  loadRef(ref: number, database: number, key: Uint8Array, start: number, end: number): void {
    const { entries, tombstones } = this.#space
    this.ref = ref
    this.flushed = tombstones === null ? 0 : tombstones.flushVersion[database]!
    if (ref !== 0) {
      this.presence = 'entry'
      this.version = entries.versionOf(ref)
      this.term = entries.termOf(ref)
      return
    }
    this.presence = tombstones?.lookup(database, key, start, end) ? 'tombstone' : 'nothing'
    this.version = this.presence === 'tombstone' ? tombstones!.version : 0
    this.term = this.presence === 'tombstone' ? tombstones!.term : 0
    if (this.version > this.flushed) return
    this.presence = 'nothing'
    this.version = 0
    this.term = 0
  }

  get token(): string {
    return tokenOf(this)
  }

  /** True if this version, received from another node, is newer than the local one. */
  isOlderThan(version: number, term: number): boolean {
    return version > this.flushed && supersedes(version, term, this.version, this.term)
  }

  /**
   * True if the local entry has exactly this version and an expiry. A removal with the same version means it expired by
   * another node's clock.
   */
  isExpiredBy(version: number, term: number): boolean {
    const isSameVersion = this.presence === 'entry' && version === this.version && term === this.term
    return isSameVersion && this.#space.entries.expiryOf(this.ref) !== 0
  }

  /** True if the key has a tombstone created by expiry. The key must be the one loaded last. */
  isExpiredTombstone(database: number, key: Uint8Array, start: number, end: number): boolean {
    const tombstones = this.#space.tombstones!
    return this.presence === 'tombstone' && tombstones.hasExpired(tombstones.find(database, key, start, end))
  }

  /**
   * True if the given version is older than the local one, or flushed. If `isOlderThan` is also false, the versions are
   * equal.
   */
  isNewerThan(version: number, term: number): boolean {
    return version <= this.flushed || supersedes(this.version, this.term, version, term)
  }
}
