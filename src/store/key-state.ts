/**
 * Key state [Machine]: the state of one key on this node: its entry, the tombstone of its removal, or nothing; with
 * version and term. Effects are compared with this state, other owners query it, and owners that missed it receive it. A
 * flush is known separately: it covers every version up to its own, whatever the term.
 */
import { type Here, supersedes } from './conflict-rule.ts'
import type { Keyspace } from './keyspace.ts'

export class KeyState {
  here: Here = 'nothing'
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

  look(database: number, key: Uint8Array, start: number, end: number): void {
    this.take(this.#space.peek(database, key, start, end), database, key, start, end)
  }

  /** Like `look`, for a key that was looked up already: `ref` is the result of `peek`. */
  take(ref: number, database: number, key: Uint8Array, start: number, end: number): void {
    const { entries, tombstones } = this.#space
    this.ref = ref
    this.flushed = tombstones === null ? 0 : tombstones.flushVersion[database]!
    if (ref !== 0) {
      this.here = 'entry'
      this.version = entries.versionOf(ref)
      this.term = entries.termOf(ref)
      return
    }
    this.here = tombstones?.look(database, key, start, end) ? 'tombstone' : 'nothing'
    this.version = this.here === 'tombstone' ? tombstones!.version : 0
    this.term = this.here === 'tombstone' ? tombstones!.term : 0
    if (this.version > this.flushed) return
    this.here = 'nothing'
    this.version = 0
    this.term = 0
  }

  /** The version token: version and term as text, `none ...` after a removal. WATCH and RENAME compare it to detect a change. */
  get token(): string {
    return `${this.here === 'entry' ? 'entry' : 'none'} ${this.version} ${this.term}`
  }

  /** True if this version, received from another node, is newer than the local one. */
  isOlderThan(version: number, term: number): boolean {
    return version > this.flushed && supersedes(version, term, this.version, this.term)
  }

  /** True if the local entry has exactly this version and an expiry: a removal of it means that it expired on another clock. */
  isExpiredBy(version: number, term: number): boolean {
    const isThis = this.here === 'entry' && version === this.version && term === this.term
    return isThis && this.#space.entries.expiryOf(this.ref) !== 0
  }

  /** True if the key, which was looked up last, has the tombstone of an expiry. */
  isExpiredTombstone(database: number, key: Uint8Array, start: number, end: number): boolean {
    const tombstones = this.#space.tombstones!
    return this.here === 'tombstone' && tombstones.hasExpired(tombstones.find(database, key, start, end))
  }

  /** True if this version is older than the local one or flushed. If `isOlderThan` is false too, both are the same. */
  isNewerThan(version: number, term: number): boolean {
    return version <= this.flushed || supersedes(this.version, this.term, version, term)
  }
}
