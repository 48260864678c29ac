/**
 * Implements WATCH: tracks watched keys and flags the sessions whose keys are touched.
 *
 * An expired key counts as missing from the moment it expires. Reading it removes it, and the removal touches its
 * watchers. WATCH therefore reads the key first, so that an earlier expiry does not flag the session later, and EXEC
 * reads it again. Keys are watched by logical database, so SWAPDB changes the data under a watch. Changes are frequent
 * and watches are rare, so a small counting filter on key length and last byte quickly rules out most changed keys.
 */
import { KeyState, tokenOf } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { type RemoteKey, type Session, WatchList } from './session.ts'

/** Limits for one client. */
const WATCHED_KEYS_MAX = 1048576
const WATCHED_BYTES_MAX = 64 * 1024 * 1024
const TOO_MANY_KEYS = 'ERR too many watched keys for one client'
const FILTER_SIZE = 1024

export class Watches {
  readonly #space: Keyspace
  /** Name (a character for the database, then the key as latin1) -> sessions. */
  readonly #watchers = new Map<string, Set<Session>>()
  /** The sessions that watch at least one key, here or on another node. */
  readonly #sessions = new Set<Session>()
  readonly #filter = new Uint32Array(FILTER_SIZE)
  readonly #keyState: KeyState

  constructor(space: Keyspace) {
    this.#keyState = new KeyState(space)
    this.#space = space
  }

  get keyCount(): number {
    return this.#watchers.size
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  /** Returns an error if the additional keys would exceed the session's limits. */
  refusal(session: Session, count: number, bytes: number): string | undefined {
    const list = session.watches
    const isTooMany = count + (list === null ? 0 : list.keyCount) > WATCHED_KEYS_MAX
    const isTooLong = bytes + (list === null ? 0 : list.bytes) > WATCHED_BYTES_MAX
    return isTooMany || isTooLong ? TOO_MANY_KEYS : undefined
  }

  watch(session: Session, key: Buffer, start: number, end: number): void {
    if (session.watches === null) session.watches = new WatchList()
    const list = session.watches
    if (list.isTouched) return
    this.#keyState.load(this.#space.databaseMap[session.database]!, key, start, end)
    const name = nameOf(session.database, key, start, end)
    if (list.isTouched || list.names.has(name)) return
    const { presence, term, version } = this.#keyState
    list.names.set(name, { presence, term, version })
    list.bytes += name.length
    this.#sessions.add(session)
    this.#filter[filterIndexOf(end - start, key[end - 1]!)]!++
    const watchers = this.#watchers.get(name)
    if (watchers !== undefined) watchers.add(session)
    else {
      this.#watchers.set(name, new Set<Session>().add(session))
      this.#space.watcherCount++
    }
  }

  watchRemote(session: Session, watched: RemoteKey): void {
    if (session.watches === null) session.watches = new WatchList()
    session.watches.remote.push(watched)
    session.watches.bytes += watched.key.length
    this.#sessions.add(session)
  }

  /** Replaces the session's local watches by the versions that their keys had, for another primary to compare. */
  makeRemote(session: Session): void {
    const list = session.watches
    if (list === null) return
    for (const [name, version] of list.names) {
      const [database, key] = parseName(name)
      list.remote.push({ database, key, token: tokenOf(version) })
    }
    this.#release(session, list)
  }

  /** The keys that are watched on this node for the session, with their logical databases. */
  keysOf(session: Session): readonly (readonly [database: number, key: Buffer])[] {
    return session.watches === null ? [] : [...session.watches.names.keys()].map(parseName)
  }

  /** Removes the session's watches and clears its touched flag. */
  unwatch(session: Session): void {
    if (session.watches === null) return
    this.#release(session, session.watches)
    session.watches = null
    this.#sessions.delete(session)
  }

  /** Was a watched key touched, expiry included? Called by EXEC. */
  isTouched(session: Session): boolean {
    const list = session.watches
    if (list === null) return false
    for (const name of list.names.keys()) {
      const [database, key] = parseName(name)
      this.#peek(database, key)
      if (list.isTouched) break
    }
    return list.isTouched
  }

  /** A key was changed or removed, for any reason. The database is the physical one, as in entries. */
  onTouched(physicalDatabase: number, key: Buffer, start: number, end: number): void {
    if (this.#watchers.size === 0 || this.#filter[filterIndexOf(end - start, key[end - 1]!)] === 0) return
    const watchers = this.#watchers.get(
      nameOf(this.#space.logicalDatabase(physicalDatabase), key, start, end),
    )
    if (watchers !== undefined) this.#touch(watchers)
  }

  /** Like `onTouched`, for an entry that is still readable. Called by the keyspace observer. */
  onEntryTouched(physicalDatabase: number, ref: number): void {
    if (this.#watchers.size === 0) return
    const entries = this.#space.entries
    const start = entries.keyStart(ref)
    this.onTouched(physicalDatabase, entries.keyBuffer(ref), start, start + entries.keyLength(ref))
  }

  /** Touches the existing watched keys before a logical database (-1 for all) is flushed. */
  onClearing(logicalDatabase: number): void {
    this.#touchWhere((database, key) => {
      return (logicalDatabase === -1 || database === logicalDatabase) && this.#peek(database, key) !== 0
    })
  }

  /** Two logical databases were swapped: touch the watched keys that exist on either side. */
  onSwapped(a: number, b: number): void {
    if (a === b) return
    this.#touchWhere((database, key) => {
      return (database === a || database === b) && (this.#peek(a, key) !== 0 || this.#peek(b, key) !== 0)
    })
  }

  /** This node has stopped being the primary. As a replica, it may miss that a key was created and removed again. */
  touchMissingKeys(): void {
    this.#touchWhere((database, key) => this.#peek(database, key) === 0)
  }

  /** First select, then touch: reading a key may let it expire, which touches sessions too. */
  #touchWhere(isTouched: (database: number, key: Buffer) => boolean): void {
    const touched: Set<Session>[] = []
    for (const [name, watchers] of this.#watchers) {
      const [database, key] = parseName(name)
      if (isTouched(database, key)) touched.push(watchers)
    }
    for (const watchers of touched) this.#touch(watchers)
  }

  #peek(logicalDatabase: number, key: Buffer): number {
    return this.#space.peek(this.#space.databaseMap[logicalDatabase]!, key, 0, key.length)
  }

  #touch(watchers: Set<Session>): void {
    for (const session of [...watchers]) {
      const list = session.watches!
      list.isTouched = true
      this.#release(session, list)
    }
  }

  #release(session: Session, list: WatchList): void {
    for (const name of list.names.keys()) {
      const watchers = this.#watchers.get(name)!
      watchers.delete(session)
      if (watchers.size === 0) {
        this.#watchers.delete(name)
        this.#space.watcherCount--
      }
      this.#filter[filterIndexOf(name.length - 1, name.charCodeAt(name.length - 1))]!--
    }
    list.names.clear()
    list.bytes = 0
    if (list.keyCount === 0) this.#sessions.delete(session)
  }
}

function filterIndexOf(keyLength: number, lastByte: number): number {
  return keyLength === 0 ? 0 : (keyLength * 37 + lastByte) & (FILTER_SIZE - 1)
}

function nameOf(database: number, key: Buffer, start: number, end: number): string {
  return String.fromCharCode(database) + key.toString('latin1', start, end)
}

function parseName(name: string): [database: number, key: Buffer] {
  return [name.charCodeAt(0), Buffer.from(name.slice(1), 'latin1')]
}
