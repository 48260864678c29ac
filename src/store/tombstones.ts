/**
 * Records deleted keys with the version of the deletion, so an older value on another node cannot be resurrected. Used
 * only in a mesh; a standalone keyspace pays just a null check.
 *
 * A tombstone is an entry without a value, in a separate arena that does not count toward maxmemory (eviction itself
 * creates tombstones). Tombstones are indexed by slot and hash like keys, and linked from oldest to newest:
 *
 *    0 f64 version | 8 f64 removed ms | 16 u32 term | 20 u32 newer | 24 u32 older | 28 u32 meta | key bytes
 *
 * A key has an entry or a tombstone, never both. FLUSHDB creates no tombstones. Its version is recorded per database,
 * and all entries up to that version count as deleted. When a limit is exceeded, the oldest tombstones are dropped and
 * counted.
 *
 * `purgedUpTo` is the newest version among purged deletions: at or below it, a missing tombstone does not prove that a
 * key was never deleted. `purgeMarks` are per-slot GC watermarks: if a peer holds a version below the watermark for a
 * key that is unknown here, that key must have been deleted. `mayPurge` decides when a tombstone is no longer needed.
 */

import { equalBytes } from '../../resp/index.ts'
import { supersedes } from './conflict-rule.ts'
import { Entries } from './entries.ts'
import { DATABASE_COUNT, TYPE_TOMBSTONE } from './entry.ts'
import { type Hlc, wallMsOf } from './hybrid-logical-clock.ts'
import { HashIndex } from './index/hash-index.ts'
import { type HashSecret, hashOf, SLOT_COUNT } from './index/hash-slot.ts'
import type { KeyGroups } from './index/key-groups.ts'
import type { RemoveReason } from './keyspace-observer.ts'
import { Arena, SEGMENT_MASK, SEGMENT_SHIFT } from './memory/arena.ts'
import { PurgeMarks } from './purge-marks.ts'

const NEWER_WORD = 5
const OLDER_WORD = 6
/** `collect` starts a new pass over all tombstones at most this often. */
const PASS_PAUSE_MS = 10_000
const VISITS_PER_CLOCK_READING = 128
/** Added to the expiry time in a tombstone once the expiry was replicated to the other owners. */
const REPLICATED_MS = 0.5
/** Tombstones of expired keys are kept this long: an owner that misses writes for longer is known to be down. */
const EXPIRED_TTL_MS = 30_000

/** True if the tombstone is no longer needed and this node has missed no committed write before it. */
export type MayPurge = (slot: number, removedMs: number, hasExpired: boolean) => boolean

/** Longer than hint retention, and longer than owners need for an anti-entropy pass. */
export const TOMBSTONE_AGE_MS = 4 * 3_600_000

export interface TombstoneLimits {
  countMax: number
  bytesMax: number
  /**
   * Younger tombstones are dropped only when a limit is exceeded. Must match on all nodes, because anti-entropy skips
   * older ones.
   */
  ageMsMin: number
}

/** The keyspace fields that tombstones read, and those that record its latest change. */
interface ChangingKeyspace {
  readonly entries: Entries
  readonly hlc: Hlc
  readonly nowMs: number
  readonly terms: Uint32Array
  baseVersion: number
  baseTerm: number
  newVersion: number
  newTerm: number
}

export class Tombstones {
  /**
   * Expired entries leave tombstones too, with the version they had: an owner that missed the last writes may hold an
   * older value without an expiry. These tombstones are short-lived.
   */
  keepsExpired = false
  count = 0
  readonly limits: TombstoneLimits = { countMax: 2 ** 22, bytesMax: 2 ** 28, ageMsMin: TOMBSTONE_AGE_MS }
  readonly counters = { added: 0, superseded: 0, collected: 0, dropped: 0 }
  /** Per physical database: the version of its last flush; everything up to it is deleted. */
  readonly flushVersion = new Float64Array(DATABASE_COUNT)
  /** Per-slot running checksum of deletions, excluding expirations and those covered by a flush. */
  readonly sums = new Uint32Array(SLOT_COUNT)
  /** Per-slot running checksum of expirations. */
  readonly expirySums = new Uint32Array(SLOT_COUNT)
  /** Tombstones up to this version may have been purged. */
  purgedUpTo = 0
  readonly purgeMarks = new PurgeMarks()
  /** The highest version of any tombstone since the last `#reset`. */
  versionMax = 0
  /** Called when a tombstone is purged or dropped, unless a flush has covered it. */
  onPurged: ((slot: number, version: number) => void) | null = null
  /** Set by `lookup`. */
  version = 0
  term = 0
  readonly entries: Entries
  readonly arena = new Arena()
  readonly #index: HashIndex
  /** The keyspace passes in the hashes of its keys, so tombstones must follow when it replaces its secret. */
  readonly #space: { readonly secret: HashSecret }
  readonly #groups: KeyGroups
  readonly #monotonicUs: () => number
  #oldest = 0
  #newest = 0

  /** Where `collect` continues; 0 between two passes. */
  #cursor = 0
  #passEndedMs = Number.NEGATIVE_INFINITY

  constructor(space: { readonly groups: KeyGroups; readonly secret: HashSecret }, monotonicUs: () => number) {
    this.#space = space
    this.#groups = space.groups
    this.#monotonicUs = monotonicUs
    this.entries = new Entries(this.arena)
    this.#index = new HashIndex(this.arena, SLOT_COUNT)
  }

  usedBytes(): number {
    return this.arena.usedBytes + this.entries.outsideBytes
  }

  /** True once half of either limit is reached. */
  get isNearCapacity(): boolean {
    return 2 * this.count >= this.limits.countMax || 2 * this.usedBytes() >= this.limits.bytesMax
  }

  removedMsOf(ref: number): number {
    return this.entries.expiryOf(ref)
  }

  /**
   * True for a tombstone created by expiry. The removal time encodes this: for an explicit deletion it equals the
   * timestamp in the version, and for an expiry it is always later (`expiryTimeOf`).
   */
  hasExpired(ref: number): boolean {
    return this.removedMsOf(ref) > wallMsOf(this.entries.versionOf(ref))
  }

  /** Returns when the key expired, or 0 if it was deleted explicitly. */
  expiredMsOf(ref: number): number {
    return this.hasExpired(ref) ? this.removedMsOf(ref) : 0
  }

  /** Sets `version` and `term` to those of the key's tombstone; false if there is none. Ignores `flushVersion`. */
  lookup(database: number, key: Uint8Array, start: number, end: number): boolean {
    const ref = this.find(database, key, start, end)
    if (ref === 0) return false
    this.version = this.entries.versionOf(ref)
    this.term = this.entries.termOf(ref)
    return true
  }

  /** The key's tombstone, or 0. Valid until the next change of any tombstone. */
  find(database: number, key: Uint8Array, start: number, end: number): number {
    if (this.count === 0) return 0
    const slot = this.#groups.slotOf(key, start, end)
    if (this.countIn(slot) === 0) return 0
    return this.#find(slot, hashOf(this.#space.secret, key, start, end), database, key, start, end)
  }

  /** True if the key expired by this node's clock and no expiry was replicated. Clocks of other owners may be behind. */
  isUnreplicatedExpiry(database: number, key: Uint8Array, start: number, end: number): boolean {
    const ref = this.find(database, key, start, end)
    return ref !== 0 && this.hasExpired(ref) && this.removedMsOf(ref) % 1 === 0
  }

  /**
   * Gives an absent key a tombstone with a new version in the current term, and records it as the latest change of
   * `space`. Returns the expiry time, or 0 for a deletion. A replicated expiry is marked by a fractional 0.5 ms, which
   * no command can set.
   */
  renew(space: ChangingKeyspace, database: number, key: Uint8Array, start: number, end: number): number {
    const ref = this.find(database, key, start, end)
    const hasExpired = ref !== 0 && this.hasExpired(ref)
    space.baseVersion = ref === 0 ? 0 : this.entries.versionOf(ref)
    space.baseTerm = ref === 0 ? 0 : this.entries.termOf(ref)
    space.hlc.stamp(space)
    space.newTerm = space.terms[this.#groups.slotOf(key, start, end)]!
    const expiredMs = hasExpired ? wallMsOf(space.newVersion) + REPLICATED_MS : 0
    const removedMs = expiredMs || wallMsOf(space.newVersion)
    this.addTombstone(database, key, start, end, space.newVersion, space.newTerm, removedMs)
    return expiredMs
  }

  /** Records the deletion of a key that has no entry. Overwrites an older tombstone. */
  addTombstone(
    database: number,
    key: Uint8Array,
    start: number,
    end: number,
    version: number,
    term: number,
    removedMs: number,
  ): void {
    const slot = this.#groups.slotOf(key, start, end)
    this.#add(
      slot,
      hashOf(this.#space.secret, key, start, end),
      database,
      key,
      start,
      end,
      version,
      term,
      removedMs,
    )
  }

  #add(
    slot: number,
    hash: number,
    database: number,
    key: Uint8Array,
    start: number,
    end: number,
    version: number,
    term: number,
    removedMs: number,
  ): void {
    if (version <= this.flushVersion[database]!) return
    let ref = this.#find(slot, hash, database, key, start, end)
    if (ref !== 0 && !this.#isNewer(ref, version, term, removedMs)) return
    if (ref !== 0) {
      this.#addToSums(slot, ref, -1)
      this.#removeFromList(ref)
    } else {
      ref = this.entries.create(database, TYPE_TOMBSTONE, key, start, end, 0)
      this.#index.insert(slot, hash, ref)
      this.count++
      this.counters.added++
    }
    this.#write(ref, version, term, removedMs)
    this.#addToSums(slot, ref, 1)
    this.#addToList(ref)
    this.purgeMarks.onTombstone(slot, version, term)
    while (this.count > this.limits.countMax || (this.count > 0 && this.usedBytes() > this.limits.bytesMax)) {
      this.counters.dropped++
      this.notePurged(this.entries.versionOf(this.#oldest))
      this.#markPurged(this.#oldest, 0)
      this.#remove(this.#oldest)
    }
  }

  /** Called when the keyspace removes an entry, while it is still readable. `slot` and `hash` are its key's. */
  onEntryRemoved(
    space: ChangingKeyspace,
    ref: number,
    slot: number,
    hash: number,
    reason: RemoveReason,
  ): void {
    const entries = space.entries
    const entryVersion = entries.versionOf(ref)
    // An entry without a version was never visible, and a moved entry still exists elsewhere.
    if (entryVersion === 0 || reason === 'moved') return
    const isExpired = reason === 'expired'
    if (isExpired && !this.keepsExpired) return
    const version = isExpired ? entryVersion : space.newVersion
    const term = isExpired ? entries.termOf(ref) : space.newTerm
    const removedMs = isExpired ? expiryTimeOf(space, version) : wallMsOf(version)
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    this.#add(
      slot,
      hash,
      entries.databaseOf(ref),
      entries.keyBuffer(ref),
      start,
      end,
      version,
      term,
      removedMs,
    )
  }

  /** An entry got its first version: drop the tombstone of its key. */
  onEntryCreated({ entries }: ChangingKeyspace, ref: number, slot: number, hash: number): void {
    if (this.count === 0) return
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    const found = this.#find(slot, hash, entries.databaseOf(ref), entries.keyBuffer(ref), start, end)
    if (found === 0) return
    this.counters.superseded++
    this.#removeFound(slot, found)
  }

  drop(database: number, key: Uint8Array, start: number, end: number): void {
    const found = this.find(database, key, start, end)
    if (found === 0) return
    this.counters.superseded++
    this.#remove(found)
  }

  /** Records that tombstones up to `version` were purged, locally or on an anti-entropy peer. */
  notePurged(version: number): void {
    if (version > this.purgedUpTo) this.purgedUpTo = version
  }

  /** Deletes everything up to this version in a physical database (-1: in all). */
  onFlush(database: number, version: number): void {
    const flushVersions = this.flushVersion
    for (let other = 0; other < DATABASE_COUNT; other++)
      if ((database === -1 || database === other) && version > flushVersions[other]!)
        flushVersions[other] = version
    // If the flush covers every tombstone, drop all at once; otherwise `collect` finds the covered ones.
    if (database === -1 && version >= this.versionMax) this.#reset()
    else if (this.count > 0) this.#recomputeSums()
  }

  /** Forgets all removals and flushes, as after a restart. */
  clear(): void {
    this.#reset()
    this.flushVersion.fill(0)
    this.purgedUpTo = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.purgeMarks.clear(slot)
  }

  countIn(slot: number): number {
    return this.#index.countOf(slot)
  }

  /** Drops the tombstones of a slot that has moved to other owners. */
  dropSlot(slot: number): void {
    const refs: number[] = []
    this.each(slot, (ref) => void refs.push(ref))
    for (const ref of refs) this.#remove(ref)
  }

  each(slot: number, visit: (ref: number) => void): void {
    this.#index.each(slot, (_hash, ref) => visit(ref))
  }

  /** See HashIndex.walk: appends refs, returns the hash to continue from or 0. */
  walk(slot: number, fromHash: number, count: number, into: number[]): number {
    return this.#index.walk(slot, fromHash, count, into)
  }

  /**
   * Purges tombstones older than `ttlMs` that `mayPurge` allows, for at most `budgetUs`; the next call continues where
   * this one stopped. Returns the number purged.
   */
  collect(nowMs: number, ttlMs: number, budgetUs: number, mayPurge: MayPurge): number {
    if (this.count === 0) return 0
    if (this.#cursor === 0) {
      if (Math.abs(nowMs - this.#passEndedMs) < PASS_PAUSE_MS) return 0
      this.#cursor = this.#oldest
    }
    const startUs = this.#monotonicUs()
    const before = this.counters.collected
    for (let visits = 1; this.#cursor !== 0; visits++) {
      const ref = this.#cursor
      this.#cursor = this.#words(ref)[wordOffset(ref, NEWER_WORD)]!
      if (this.isFlushed(ref)) this.#purge(ref)
      else if (this.#isPurgeable(ref, nowMs, nowMs - ttlMs, mayPurge)) {
        if (!this.hasExpired(ref)) this.notePurged(this.entries.versionOf(ref))
        this.#markPurged(ref, this.removedMsOf(ref))
        this.#purge(ref)
      }
      if (visits % VISITS_PER_CLOCK_READING === 0 && this.#monotonicUs() - startUs > budgetUs) break
    }
    if (this.#cursor === 0) this.#passEndedMs = nowMs
    return this.counters.collected - before
  }

  slotOfRef(ref: number): number {
    const start = this.entries.keyStart(ref)
    return this.#groups.slotOf(this.entries.keyBuffer(ref), start, start + this.entries.keyLength(ref))
  }

  /** True if a later FLUSHDB or FLUSHALL has made this tombstone redundant. */
  isFlushed(ref: number): boolean {
    return this.entries.versionOf(ref) <= this.flushVersion[this.entries.databaseOf(ref)]!
  }

  #isPurgeable(ref: number, nowMs: number, untilMs: number, mayPurge: MayPurge): boolean {
    const removedMs = this.removedMsOf(ref)
    const hasExpired = this.hasExpired(ref)
    const isOld = removedMs <= untilMs || (hasExpired && removedMs <= nowMs - EXPIRED_TTL_MS)
    return isOld && mayPurge(this.slotOfRef(ref), removedMs, hasExpired)
  }

  #markPurged(ref: number, caughtUpMs: number): void {
    const { entries } = this
    const slot = this.slotOfRef(ref)
    this.purgeMarks.onPurged(slot, entries.versionOf(ref), entries.termOf(ref), caughtUpMs)
    this.onPurged?.(slot, entries.versionOf(ref))
  }

  #purge(ref: number): void {
    this.counters.collected++
    this.#remove(ref)
  }

  #addToSums(slot: number, ref: number, sign: 1 | -1): void {
    if (this.isFlushed(ref)) return
    const version = this.entries.versionOf(ref)
    const word = Math.imul(version ^ this.entries.termOf(ref), 0x9e3779b1)
    const addend = (Math.imul(word ^ (word >>> 15), 0x85ebca6b) + Math.floor(version / 0x100000000)) >>> 0
    const sums = this.hasExpired(ref) ? this.expirySums : this.sums
    sums[slot]! += sign * addend
  }

  #recomputeSums(): void {
    this.sums.fill(0)
    this.expirySums.fill(0)
    for (let ref = this.#oldest; ref !== 0; ref = this.#words(ref)[wordOffset(ref, NEWER_WORD)]!)
      this.#addToSums(this.slotOfRef(ref), ref, 1)
  }

  /** True for a newer version, or for the same one when the removal turns out to be an expiry. */
  #isNewer(ref: number, version: number, term: number, removedMs: number): boolean {
    const [ownVersion, ownTerm] = [this.entries.versionOf(ref), this.entries.termOf(ref)]
    if (version === ownVersion && term === ownTerm) return removedMs > this.removedMsOf(ref)
    return supersedes(version, term, ownVersion, ownTerm)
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

  #write(ref: number, version: number, term: number, removedMs: number): void {
    const doubles = this.arena.f64[ref >>> SEGMENT_SHIFT]!
    const double = (ref & SEGMENT_MASK) << 1
    doubles[double] = version
    doubles[double + 1] = removedMs
    this.#words(ref)[wordOffset(ref, 4)] = term
    if (version > this.versionMax) this.versionMax = version
  }

  #remove(ref: number): void {
    const start = this.entries.keyStart(ref)
    const end = start + this.entries.keyLength(ref)
    const key = this.entries.keyBuffer(ref)
    const slot = this.#groups.slotOf(key, start, end)
    this.#index.locate(slot, hashOf(this.#space.secret, key, start, end), ref)
    this.#removeFound(slot, ref)
  }

  /** Removes the tombstone that the last search of the index found. */
  #removeFound(slot: number, ref: number): void {
    this.#addToSums(slot, ref, -1)
    this.#removeFromList(ref)
    this.#index.removeFound()
    this.entries.free(ref)
    this.count--
  }

  /** Appends the tombstone as the newest. */
  #addToList(ref: number): void {
    const newest = this.#newest
    this.#words(ref)[wordOffset(ref, NEWER_WORD)] = 0
    this.#words(ref)[wordOffset(ref, OLDER_WORD)] = newest
    if (newest !== 0) this.#words(newest)[wordOffset(newest, NEWER_WORD)] = ref
    else this.#oldest = ref
    this.#newest = ref
  }

  #removeFromList(ref: number): void {
    const newer = this.#words(ref)[wordOffset(ref, NEWER_WORD)]!
    const older = this.#words(ref)[wordOffset(ref, OLDER_WORD)]!
    if (newer !== 0) this.#words(newer)[wordOffset(newer, OLDER_WORD)] = older
    else this.#newest = older
    if (older !== 0) this.#words(older)[wordOffset(older, NEWER_WORD)] = newer
    else this.#oldest = newer
    if (ref === this.#cursor) this.#cursor = newer
  }

  #reset(): void {
    const isUnused = this.versionMax === 0
    if (isUnused) return
    this.entries.reset()
    this.#index.reset()
    this.sums.fill(0)
    this.expirySums.fill(0)
    this.count = 0
    this.#oldest = 0
    this.#newest = 0
    this.#cursor = 0
    this.versionMax = 0
  }

  #words(ref: number): Uint32Array {
    return this.arena.u32[ref >>> SEGMENT_SHIFT]!
  }
}

/**
 * Returns the tombstone time for an entry with this version that expires now. The entry's own expiry is unsuitable: it
 * is a wall time, which may be far from the cluster-wide clock by which tombstones age, or even precede the version.
 */
export function expiryTimeOf(
  { hlc, nowMs }: Pick<ChangingKeyspace, 'hlc' | 'nowMs'>,
  version: number,
): number {
  return Math.max(Math.floor(hlc.timeMs(nowMs)), wallMsOf(version) + 1)
}

function wordOffset(ref: number, word: number): number {
  return ((ref & SEGMENT_MASK) << 2) + word
}
