/**
 * The local state of one key (an entry, a tombstone or nothing) with its version and term.
 */
import type { Keyspace } from './keyspace.ts'

export type KeyVersion = Readonly<Pick<KeyState, 'presence' | 'version' | 'term'>>

/** The version token: version and term as text, `none ...` after a removal. WATCH compares it to detect a change. */
export function tokenOf({ presence, term, version }: KeyVersion): string {
  return `${presence === 'entry' ? 'entry' : 'none'} ${version} ${term}`
}

export class KeyState {
  presence: 'nothing' | 'entry' | 'tombstone' = 'nothing'
  /** The entry, or 0. Valid until the next change, like any ref. */
  ref = 0
  /** Both 0 if there is neither entry nor tombstone. */
  version = 0
  term = 0
  readonly #space: Keyspace

  constructor(space: Keyspace) {
    this.#space = space
  }

  get token(): string {
    return tokenOf(this)
  }

  load(database: number, key: Uint8Array, start: number, end: number): void {
    const space = this.#space
    this.ref = space.peek(database, key, start, end)
    const { tombstones } = space
    const tombstone = this.ref === 0 && tombstones !== null ? tombstones.find(database, key, start, end) : 0
    const entries = tombstone === 0 ? space.entries : tombstones!.entries
    const found = this.ref || tombstone
    this.presence = this.ref !== 0 ? 'entry' : tombstone !== 0 ? 'tombstone' : 'nothing'
    this.version = found === 0 ? 0 : entries.versionOf(found)
    this.term = found === 0 ? 0 : entries.termOf(found)
  }
}
