/**
 * Records recently removed keys with the version of their removal. The primary needs that to tell whether a missing key was
 * created and removed again since a client of another node watched it (src/mesh/replication/reads/watch-history.ts). Until such a WATCH,
 * a keyspace has none, and pays just a null check.
 *
 * A tombstone is an entry without a value, in a separate arena that does not count toward maxmemory (eviction itself
 * creates tombstones). Tombstones are indexed by slot and hash like keys, and linked from oldest to newest:
 *
 *    0 f64 version | 8 f64 removed ms | 16 u32 term | 20 u32 newer | 24 u32 older | 28 u32 meta | key bytes
 *
 * A key has an entry or a tombstone, never both. A flush creates no tombstones. When a limit is exceeded, the oldest are dropped
 * and counted.
 */

import { equalBytes } from '../../resp/index.ts'
import { Entries } from './entries.ts'
import { TYPE_TOMBSTONE } from './entry.ts'
import type { Hlc } from './hybrid-logical-clock.ts'
import { HashIndex } from './index/hash-index.ts'
import { type HashSecret, hashOf, SLOT_COUNT } from './index/hash-slot.ts'
import type { KeyGroups } from './index/key-groups.ts'
import type { RemoveReason } from './keyspace-observer.ts'
import { Arena, SEGMENT_MASK, SEGMENT_SHIFT } from './memory/arena.ts'

const TERM_WORD = 4
const NEWER_WORD = 5
const OLDER_WORD = 6
const PURGES_PER_CLOCK_READING = 128

/** The keyspace fields that describe its latest change. */
interface ChangingKeyspace {
  readonly entries: Entries
  readonly hlc: Hlc
  readonly nowMs: number
  readonly newVersion: number
  readonly newTerm: number
}

export class Tombstones {
  count = 0
  readonly limits = { countMax: 2 ** 22, bytesMax: 2 ** 28 }
  readonly counters = { added: 0, superseded: 0, collected: 0, dropped: 0 }
  /** Called when a tombstone is purged because of its age, or dropped at a limit. */
  onPurged: ((slot: number, version: number) => void) | null = null
  readonly entries: Entries
  readonly arena = new Arena()
  readonly #index: HashIndex
  /** The keyspace passes in the hashes of its keys, so tombstones must follow when it replaces its secret. */
  readonly #space: { readonly groups: KeyGroups; readonly secret: HashSecret }
  readonly #monotonicUs: () => number
  #oldest = 0
  #newest = 0

  constructor(space: { readonly groups: KeyGroups; readonly secret: HashSecret }, monotonicUs: () => number) {
    this.#space = space
    this.#monotonicUs = monotonicUs
    this.entries = new Entries(this.arena)
    this.#index = new HashIndex(this.arena, SLOT_COUNT)
  }

  usedBytes(): number {
    return this.arena.usedBytes + this.entries.outsideBytes
  }

  countIn(slot: number): number {
    return this.#index.countOf(slot)
  }

  /** The key's tombstone in `entries`, or 0. Valid until the next change of any tombstone. */
  find(database: number, key: Uint8Array, start: number, end: number): number {
    if (this.count === 0) return 0
    const slot = this.#space.groups.slotOf(key, start, end)
    if (this.countIn(slot) === 0) return 0
    return this.#find(slot, hashOf(this.#space.secret, key, start, end), database, key, start, end)
  }

  /** Called when the keyspace removes an entry, while it is still readable. `slot` and `hash` are its key's. */
  onEntryRemoved(
    space: ChangingKeyspace,
    ref: number,
    slot: number,
    hash: number,
    reason: RemoveReason,
  ): void {
    const { entries } = space
    // An entry without a version was never visible, and a moved entry still exists elsewhere.
    if (entries.versionOf(ref) === 0 || reason === 'moved') return
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    const former =
      this.count === 0
        ? 0
        : this.#find(slot, hash, entries.databaseOf(ref), entries.keyBuffer(ref), start, end)
    // The entry was installed while the keyspace did not have these tombstones.
    if (former !== 0) this.#removeFound(former)
    const tombstone = this.entries.create(
      entries.databaseOf(ref),
      TYPE_TOMBSTONE,
      entries.keyBuffer(ref),
      start,
      end,
      0,
    )
    // An expiration has no version of its own.
    const isExpired = reason === 'expired'
    const doubles = this.arena.f64[tombstone >>> SEGMENT_SHIFT]!
    const at = (tombstone & SEGMENT_MASK) << 1
    doubles[at] = isExpired ? entries.versionOf(ref) : space.newVersion
    doubles[at + 1] = space.hlc.timeMs(space.nowMs)
    this.#setWord(tombstone, TERM_WORD, isExpired ? entries.termOf(ref) : space.newTerm)
    this.#index.insert(slot, hash, tombstone)
    this.#addToList(tombstone)
    this.count++
    this.counters.added++
    while (this.count > this.limits.countMax || (this.count > 0 && this.usedBytes() > this.limits.bytesMax)) {
      this.counters.dropped++
      this.#purgeOldest()
    }
  }

  /** Called when an entry gets its first version. Drops the tombstone of its key. */
  onEntryCreated({ entries }: ChangingKeyspace, ref: number, slot: number, hash: number): void {
    if (this.count === 0) return
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    const found = this.#find(slot, hash, entries.databaseOf(ref), entries.keyBuffer(ref), start, end)
    if (found === 0) return
    this.counters.superseded++
    this.#removeFound(found)
  }

  /** Purges the tombstones of the keys that were removed up to `untilMs`, for at most `budgetUs`. */
  collect(untilMs: number, budgetUs: number): void {
    if (this.count === 0) return
    const startUs = this.#monotonicUs()
    for (let purges = 1; this.count > 0 && this.entries.expiryOf(this.#oldest) <= untilMs; purges++) {
      this.counters.collected++
      this.#purgeOldest()
      if (purges % PURGES_PER_CLOCK_READING === 0 && this.#monotonicUs() - startUs > budgetUs) return
    }
  }

  /** Drops the tombstones of a slot that this node no longer serves. */
  dropSlot(slot: number): void {
    const refs: number[] = []
    this.#index.each(slot, (_hash, ref) => void refs.push(ref))
    for (const ref of refs) this.#remove(ref)
  }

  clear(): void {
    if (this.counters.added === 0) return
    this.entries.reset()
    this.#index.reset()
    this.count = this.#oldest = this.#newest = 0
  }

  #purgeOldest(): void {
    const version = this.entries.versionOf(this.#oldest)
    const slot = this.#remove(this.#oldest)
    this.onPurged?.(slot, version)
  }

  #find(slot: number, hash: number, database: number, key: Uint8Array, start: number, end: number): number {
    let ref = this.#index.seek(slot, hash)
    while (ref !== 0 && !this.#keyEquals(ref, database, key, start, end)) ref = this.#index.seekNext()
    return ref
  }

  #keyEquals(ref: number, database: number, key: Uint8Array, start: number, end: number): boolean {
    const { entries } = this
    if (entries.databaseOf(ref) !== database || entries.keyLength(ref) !== end - start) return false
    return equalBytes(entries.keyBuffer(ref), entries.keyStart(ref), key, start, end - start)
  }

  /** Returns the tombstone's slot. */
  #remove(ref: number): number {
    const start = this.entries.keyStart(ref)
    const end = start + this.entries.keyLength(ref)
    const key = this.entries.keyBuffer(ref)
    const slot = this.#space.groups.slotOf(key, start, end)
    this.#index.locate(slot, hashOf(this.#space.secret, key, start, end), ref)
    this.#removeFound(ref)
    return slot
  }

  /** Removes the tombstone that the last search of the index found. */
  #removeFound(ref: number): void {
    this.#removeFromList(ref)
    this.#index.removeFound()
    this.entries.free(ref)
    this.count--
  }

  /** Appends the tombstone as the newest. */
  #addToList(ref: number): void {
    this.#setWord(ref, NEWER_WORD, 0)
    this.#setWord(ref, OLDER_WORD, this.#newest)
    if (this.#newest === 0) this.#oldest = ref
    else this.#setWord(this.#newest, NEWER_WORD, ref)
    this.#newest = ref
  }

  #removeFromList(ref: number): void {
    const newer = this.#word(ref, NEWER_WORD)
    const older = this.#word(ref, OLDER_WORD)
    if (newer === 0) this.#newest = older
    else this.#setWord(newer, OLDER_WORD, older)
    if (older === 0) this.#oldest = newer
    else this.#setWord(older, NEWER_WORD, newer)
  }

  #word(ref: number, word: number): number {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + word]!
  }

  #setWord(ref: number, word: number, value: number): void {
    this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + word] = value
  }
}
