/**
 * Holds all keys of this node. Finds, creates, modifies and removes entries by (database, key), expires them lazily on
 * access, stamps every change with a version and keeps the slot digests up to date.
 *
 * The caller sets `nowMs` once per command. Every modification must end with exactly one call to `changed`, `remove` or
 * `setExpiry`. These stamp the version and record the transition (`baseVersion` -> `newVersion`) for the effect. A ref
 * (an entry's address in the arena) is valid until the next call that may move or remove its entry. Set `observer` to
 * be notified of changes.
 */

import { copyBytes } from '../../resp/index.ts'
import { defaultEncodingLimits, type EncodingLimits } from './collections/encoding-limits.ts'
import type { LargeValue } from './collections/large-value.ts'
import { Entries } from './entries.ts'
import * as E from './entry.ts'
import { DATABASE_COUNT } from './entry.ts'
import type { ProtectedKeys } from './eviction/protected-keys.ts'
import { Hlc } from './hybrid-logical-clock.ts'
import { ExpiryIndex } from './index/expiry-index.ts'
import { HashIndex } from './index/hash-index.ts'
import { type HashSecret, SLOT_COUNT } from './index/hash-slot.ts'
import { KeyGroups } from './index/key-groups.ts'
import { LookAhead } from './index/look-ahead.ts'
import type { Journal } from './journal.ts'
import type { DatabaseObserver, KeyspaceObserver, RemoveReason } from './keyspace-observer.ts'
import { Arena, SEGMENT_MASK, SEGMENT_SHIFT } from './memory/arena.ts'
import { NO_EXPIRY, setPlain } from './plain-string.ts'
import { SliceEncoders } from './slices/slice-encoders.ts'
import { SlotDigest } from './slot-digest.ts'
import type { SnapshotHooks } from './snapshot-hooks.ts'
import type { Tombstones } from './tombstones.ts'

/** Size of the per-slot arrays: table heads (doubled for growth), digest, expiry count, bounds and cell, term. */
export const FIXED_BYTES = SLOT_COUNT * (2 * 16 + 8 + 4 + 2 * 8 + 4 + 4)

/** In a mesh: the clock by which this node may remove the expired keys of a slot (primary-expiry.ts). */
export interface ExpiryClock {
  /** Returns the wall time of the slot's acting primary, or -Infinity if there is none. `wallMs` is the local wall time. */
  timeIn(slot: number, wallMs: number, isCommand: boolean): number
  /** An upper bound of `timeIn` over all slots. */
  latestMs(wallMs: number): number
}

export class Keyspace {
  readonly entries: Entries
  readonly index: HashIndex
  readonly arena = new Arena()
  readonly groups = new KeyGroups()
  readonly digest = new SlotDigest()
  readonly hlc = new Hlc()
  readonly stats = createKeyspaceStats()
  readonly keyCount = new Float64Array(DATABASE_COUNT)
  readonly expiries: SlotExpiries
  /** Finds hashes by their first field expiry. Null until a field gets an expiry. */
  fieldExpiries: ExpiryBounds | null = null
  readonly lookAhead: LookAhead
  /** Set only by `replaceSecret`. The object never changes, so a table that keeps it is not affected. */
  secret: HashSecret
  /** Logical database (SELECT) -> physical database (stored in entries). SWAPDB changes only this. */
  readonly databaseMap = Uint8Array.from({ length: DATABASE_COUNT }, (_, database) => database)
  readonly limits: EncodingLimits = defaultEncodingLimits()
  /** The large values that syncs are reading, and that should not be changed meanwhile. */
  readonly encoders = new SliceEncoders()
  observer: KeyspaceObserver | null = null
  databaseObserver: DatabaseObserver | null = null
  /** Called before a flush or swap. */
  beforeDatabasesChange: (() => void) | null = null
  /** Called before an expired entry is removed. Null unless expirations are logged. */
  onExpired: ((ref: number) => void) | null = null
  /** Null if persistence is disabled. */
  journal: Journal | null = null
  /** The removed keys; null unless a WATCH through another node needs them. */
  tombstones: Tombstones | null = null
  /** Null unless some keys must not be evicted. */
  protectedKeys: ProtectedKeys | null = null
  /** Null while no point-in-time snapshot is open. */
  snapshots: SnapshotHooks | null = null
  /** Number of watched keys and blocked clients, plus 1 for snapshots. While 0, `observer.onChanged` is not called. */
  watcherCount = 0
  /** Wall time of the running command. */
  nowMs = 0
  /** The value that `lookupRead`/`lookupWrite` stamp into entries; the eviction clock sets it (LRU seconds). */
  accessClock = 0
  /** Set by LFU eviction policies: (old access word) -> new access word. */
  nextLfuState: ((access: number) => number) | null = null
  /** False for clients in NO-TOUCH mode and for replayed effects. */
  touchesAccess = true
  /** The term in which this node is primary of each slot (mesh only). Stored with every version it writes to that slot. */
  readonly terms = new Uint32Array(SLOT_COUNT)
  /** Changes since start; commands compare it before and after. */
  changes = 0
  /** Describes the last change: the replaced version (0 = none), the new version and the slot. */
  baseVersion = 0
  baseTerm = 0
  newVersion = 0
  newTerm = 0
  newSlot = 0
  /** While replaying an effect: the version to stamp. 0 = make a new one. */
  forcedVersion = 0
  forcedTerm = 0
  /** True while expired entries must stay readable: only for replay of effects, never for clients. */
  ignoresExpiry = false
  /** True during an import, when the source server decides when keys expire. */
  isExpirySuspended = false
  /** True while a read runs during CLIENT PAUSE: it does not see expired entries, but leaves them in place. */
  keepsExpired = false
  /** Null outside a mesh: keys expire by `nowMs`. */
  expiryClock: ExpiryClock | null = null
  /** The kind of the command that is running. */
  running: 'nothing' | 'read' | 'write' = 'nothing'
  /** Times the removal of large expired values. Small ones take negligible time. */
  expiryTimer: { start(): void; stop(): void } | null = null
  /** Caches the most recently found or created entry (or 0) with its slot and hash. The entry is always in the index. */
  #foundRef = 0
  #foundSlot = 0
  #foundHash = 0

  constructor(secret: HashSecret) {
    this.secret = secret
    this.entries = new Entries(this.arena)
    this.index = new HashIndex(new Arena(), SLOT_COUNT)
    this.expiries = new SlotExpiries(this.index)
    this.lookAhead = new LookAhead(this.index, this.entries, secret, this.groups, this.digest)
  }

  /** The keyspace must be empty. The secret is copied, because the caller may reuse its object. */
  replaceSecret({ key0, key1 }: HashSecret): void {
    this.secret = { key0, key1 }
    this.tombstones?.clear()
    this.lookAhead.replaceSecret(this.secret)
  }

  /** Number of keys across all databases. */
  totalKeyCount(): number {
    return this.keyCount.reduce((sum, count) => sum + count)
  }

  /** Bytes the store uses. Includes its fixed tables, so a maxmemory smaller than those refuses writes. */
  usedBytes(): number {
    return FIXED_BYTES + this.arena.usedBytes + this.index.arena.usedBytes + this.entries.outsideBytes
  }

  /** The entry of a key, or 0. Removes an expired entry. Leaves statistics and access clock alone. */
  peek(database: number, key: Uint8Array, start: number, end: number): number {
    const ref = this.#lookup(database, key, start, end)
    if (this.snapshots !== null && ref !== 0) this.snapshots.beforeChange(ref)
    return ref
  }

  /** Finds an entry even if it has expired, and changes nothing. */
  findStored(database: number, key: Uint8Array, start: number, end: number): number {
    const { ignoresExpiry } = this
    this.ignoresExpiry = true
    const ref = this.#lookup(database, key, start, end)
    this.ignoresExpiry = ignoresExpiry
    return ref
  }

  #lookup(database: number, key: Uint8Array, start: number, end: number): number {
    let ref = this.#foundRef
    // Scripts, replays and hot keys repeat lookups. Comparing the key is cheaper than hashing it, unless the hash was
    // prefetched.
    if (ref === 0 || this.lookAhead.keys.bytes === key || !this.#keyEquals(ref, database, key, start, end)) {
      this.#hashKey(key, start, end)
      ref = this.index.seek(this.#foundSlot, this.#foundHash)
      while (ref !== 0 && !this.#keyEquals(ref, database, key, start, end)) ref = this.index.seekNext()
      this.#foundRef = ref
    }
    if (ref === 0) return 0
    const expiry = this.arena.f64[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 1) + 1]!
    if (expiry === 0 || expiry > this.nowMs || !this.isPast(expiry)) return ref
    // As in Redis, a replica hides the key from its clients by its own clock, but only the primary's clock removes it.
    if (!this.hasExpired(this.#foundSlot, expiry)) return this.running === 'read' ? 0 : ref
    if (!this.keepsExpired) this.removeUnstamped(ref, 'expired')
    return 0
  }

  /** The time up to which keys of the slot may be removed as expired. */
  expiryTimeIn(slot: number): number {
    if (this.expiryClock === null) return this.nowMs
    return this.expiryClock.timeIn(slot, this.nowMs, this.running !== 'nothing')
  }

  /** True if `expiryMs` (0 = never) has passed on both the local clock and that of the slot's primary. */
  hasExpired(slot: number, expiryMs: number): boolean {
    return this.isPast(expiryMs) && expiryMs <= this.expiryTimeIn(slot)
  }

  /** True if `expiryMs` (0 = never) has passed on the local clock. */
  isPast(expiryMs: number): boolean {
    return expiryMs !== 0 && expiryMs <= this.nowMs && !this.ignoresExpiry && !this.isExpirySuspended
  }

  /**
   * Lookup for read commands: counts a hit or miss and updates the access clock. Unlike the other lookups, it does not
   * save the entry for open snapshots, so a caller that then modifies it must call `snapshots.beforeChange`.
   */
  lookupRead(database: number, key: Uint8Array, start: number, end: number): number {
    const ref = this.#lookup(database, key, start, end)
    if (ref === 0) this.stats.misses++
    else {
      this.stats.hits++
      this.touch(ref)
    }
    return ref
  }

  /** Lookup for write commands: updates the access clock but, as in Redis, not the hit and miss counters. */
  lookupWrite(database: number, key: Uint8Array, start: number, end: number): number {
    const ref = this.peek(database, key, start, end)
    if (ref !== 0) this.touch(ref)
    return ref
  }

  touch(ref: number): void {
    if (!this.touchesAccess) return
    const access =
      this.nextLfuState === null ? this.accessClock : this.nextLfuState(this.entries.accessOf(ref))
    this.entries.setAccess(ref, access)
  }

  /** Creates an entry for a key whose lookup just returned 0. The caller fills in the value and calls `changed`. */
  create(
    database: number,
    type: number,
    key: Uint8Array,
    start: number,
    end: number,
    valueLength: number,
  ): number {
    const ref = this.entries.create(database, type, key, start, end, valueLength)
    this.#addToIndex(ref, database, key, start, end)
    return ref
  }

  /** Creates or overwrites a string. Keeps the expiry only when asked. Calls `changed` itself. */
  setString(
    database: number,
    key: Uint8Array,
    start: number,
    end: number,
    value: Uint8Array,
    valueStart: number,
    valueEnd: number,
    keepsExpiry: boolean,
  ): number {
    const plain = keepsExpiry
      ? 0
      : setPlain(this, database, key, start, end, value, valueStart, valueEnd, NO_EXPIRY)
    if (plain !== 0) return plain
    let ref = this.lookupWrite(database, key, start, end)
    const length = valueEnd - valueStart
    if (ref === 0) ref = this.create(database, E.TYPE_STRING, key, start, end, length)
    else ref = this.makeString(ref, length, keepsExpiry)
    copyBytes(value, valueStart, valueEnd, this.entries.valueBuffer(ref), this.entries.valueStart(ref))
    this.changed(ref)
    return ref
  }

  /** Converts an entry of any type to a string of `length` uninitialized bytes and clears its flags. */
  makeString(ref: number, length: number, keepsExpiry: boolean): number {
    if (!keepsExpiry && this.entries.expiryOf(ref) !== 0) this.setExpiryUnstamped(ref, 0)
    if (this.entries.isLarge(ref)) {
      const inline = this.entries.becomeInline(ref, 0)
      if (inline !== ref) this.#moved(ref, inline)
      ref = inline
    }
    ref = this.resizeValue(ref, length, 0)
    this.entries.setTypeAndFlags(ref, E.TYPE_STRING, 0)
    return ref
  }

  /** Resizes the value, which may move the entry. Returns the new ref. */
  resizeValue(ref: number, length: number, slackBytes: number): number {
    const moved = this.entries.resizeValue(ref, length, slackBytes)
    if (moved !== ref) this.#moved(ref, moved)
    return moved
  }

  convertToObject(ref: number, object: LargeValue): number {
    const moved = this.entries.becomeObject(ref, object)
    if (moved !== ref) this.#moved(ref, moved)
    return moved
  }

  convertToInline(ref: number, length: number): number {
    const moved = this.entries.becomeInline(ref, length)
    if (moved !== ref) this.#moved(ref, moved)
    return moved
  }

  /**
   * Moves the value and expiry of `ref` to a key that has no entry (RENAME, MOVE); `ref` is left empty. The caller then
   * removes `ref` and calls `changed` for the returned ref.
   */
  transfer(ref: number, database: number, key: Uint8Array, start: number, end: number): number {
    const target = this.entries.transfer(ref, database, key, start, end)
    this.#addToIndex(target, database, key, start, end)
    const expiryMs = this.entries.expiryOf(ref)
    if (expiryMs !== 0) this.setExpiryUnstamped(target, expiryMs)
    return target
  }

  /** Stamps the change just made to the entry. Once per key and command, after its last change. */
  changed(ref: number): void {
    const entries = this.entries
    this.restamp(ref)
    if (entries.isLarge(ref)) this.#onLargeChanged(ref)
    this.changes++
    if (this.watcherCount !== 0) this.observer!.onChanged(entries.databaseOf(ref), ref)
  }

  /** Removes an entry on behalf of a command. The removal gets its own version. */
  remove(ref: number): void {
    this.changes++
    this.#removeStamped(ref, 'command')
  }

  /** Whether the index still has this entry. If so, a removal that follows need not hash its key. */
  isIndexed(slot: number, hash: number, ref: number): boolean {
    if (!this.index.has(slot, hash, ref)) return false
    this.#foundRef = ref
    this.#foundSlot = slot
    this.#foundHash = hash
    return true
  }

  /** Removes an entry to free memory; counted as evicted, otherwise like `remove`. */
  evict(ref: number): void {
    this.#removeStamped(ref, 'evicted')
  }

  /** Removes an entry without generating a new version, for example because it expired or its slot migrated. */
  removeUnstamped(ref: number, reason: RemoveReason): void {
    if (reason === 'expired') {
      this.stats.expired++
      this.onExpired?.(ref)
    } else if (reason === 'evicted') this.stats.evicted++
    this.#find(ref)
    this.tombstones?.onEntryRemoved(this, ref, this.#foundSlot, this.#foundHash, reason)
    this.index.locate(this.#foundSlot, this.#foundHash, ref)
    this.index.removeFound()
    this.#foundRef = 0
    if (reason === 'expired') this.expiries.lastExpiredMs[this.#foundSlot] = this.nowMs
    const timer = reason === 'expired' && this.entries.isLarge(ref) ? this.expiryTimer : null
    timer?.start()
    this.#discard(this.#foundSlot, this.#foundHash, ref, reason)
    timer?.stop()
  }

  /** Drops an entry without leaving a tombstone, for example because a sync or a rollback replaces it. */
  forgetEntry(ref: number): void {
    const { entries } = this
    const start = entries.keyStart(ref)
    this.journal?.onForgotten(
      entries.databaseOf(ref),
      entries.keyBuffer(ref),
      start,
      start + entries.keyLength(ref),
    )
    this.removeUnstamped(ref, 'moved')
  }

  /** Drops a key's entry, leaving no record of it. */
  forget(database: number, key: Uint8Array, start: number, end: number): void {
    const ref = this.peek(database, key, start, end)
    if (ref !== 0) return this.forgetEntry(ref)
    this.journal?.onForgotten(database, key, start, end)
  }

  /** Drops all entries and tombstones of a slot. */
  dropSlot(slot: number): void {
    this.journal?.onSlotDropped(slot)
    this.clearSlot(slot, -1, 'moved')
    this.tombstones?.dropSlot(slot)
  }

  /** Drops all entries and tombstones, like a restart without persistence. */
  reset(): void {
    this.clear(-1)
    this.tombstones?.clear()
    this.journal?.onReset()
  }

  /** Sets the absolute expiry (0 = never) and stamps the change. */
  setExpiry(ref: number, expiryMs: number): void {
    this.setExpiryUnstamped(ref, expiryMs)
    this.changed(ref)
  }

  /** Sets the expiry without assigning a new version, for commands that go on to call `changed` for the same key. */
  setExpiryUnstamped(ref: number, expiryMs: number): void {
    const f64 = this.arena.f64[ref >>> SEGMENT_SHIFT]!
    const at = ((ref & SEGMENT_MASK) << 1) + 1
    const beforeMs = f64[at]!
    f64[at] = expiryMs
    const isIndexCurrent = beforeMs !== 0 ? expiryMs >= beforeMs : expiryMs === 0
    if (isIndexCurrent) return
    this.#find(ref)
    this.expiries.onChanged(
      this.#foundSlot,
      this.#foundHash,
      this.entries.databaseOf(ref),
      beforeMs,
      expiryMs,
    )
    this.protectedKeys?.onExpiryChanged(this.#foundSlot, this.#foundHash, ref, beforeMs !== 0)
  }

  /** A lower bound on the expiry times of a hash's fields. 0 if there are none, or if the entry is not a hash. */
  fieldExpiryBoundOf(ref: number): number {
    if ((this.entries.flagsOf(ref) & E.FLAG_FIELD_EXPIRY) === 0) return 0
    return this.entries.objectOf(ref).firstExpiryMs!
  }

  /** Moves the entry in this cell to another cell and changes nothing else; false if the cell holds no entry. */
  relocate(ref: number): boolean {
    if (!this.entries.mayBeEntry(ref)) return false
    this.#find(ref)
    const isEntry = this.index.has(this.#foundSlot, this.#foundHash, ref)
    this.#foundRef = isEntry ? this.entries.relocate(ref) : 0
    if (isEntry) this.index.moveFound(this.#foundRef)
    return isEntry
  }

  /** Drops all keys of a database (-1: all databases). When no other database has keys, frees all memory at once. */
  clear(database: number): void {
    this.databaseObserver?.beforeClear()
    const others = this.keyCount.reduce((sum, count, other) => (other === database ? sum : sum + count), 0)
    this.journal?.onFlushed(database, this.hlc.last)
    this.beforeDatabasesChange?.()
    if (database === -1 || others === 0) this.#reset()
    else this.#clearDatabase(database)
    this.changes++
  }

  /** Like `clear`, for the slots of one shard. */
  clearSlots(slots: Iterable<number>, database: number): void {
    this.databaseObserver?.beforeClear()
    this.beforeDatabasesChange?.()
    for (const slot of slots) {
      if (this.index.countOf(slot) === 0) continue
      this.journal?.onSlotFlushed(slot, database)
      this.clearSlot(slot, database)
    }
    this.changes++
  }

  #clearDatabase(database: number): void {
    const { index, keyCount } = this
    for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1)) {
      if (keyCount[database] === 0) return
      this.clearSlot(slot, database)
    }
  }

  /** Drops the keys of one slot. Rebuilds its table from the remaining keys, which is faster than removing pairs one by one. */
  clearSlot(slot: number, database: number, reason: RemoveReason = 'command'): void {
    const toRemove: number[] = []
    const kept: number[] = []
    this.index.each(slot, (hash, ref) => {
      if (database === -1 || this.entries.databaseOf(ref) === database) toRemove.push(hash, ref)
      else kept.push(hash, ref)
    })
    if (toRemove.length === 0) return
    for (let i = 0; i < toRemove.length; i += 2) this.#discard(slot, toRemove[i]!, toRemove[i + 1]!, reason)
    this.index.clear(slot)
    for (let i = 0; i < kept.length; i += 2) this.#reinsert(slot, kept[i]!, kept[i + 1]!)
  }

  #reinsert(slot: number, hash: number, ref: number): void {
    this.index.insert(slot, hash, ref)
    this.expiries.noteExpiry(slot, hash, this.entries.expiryOf(ref))
    this.fieldExpiries?.noteExpiry(slot, hash, this.fieldExpiryBoundOf(ref))
  }

  swapDatabases(a: number, b: number): void {
    this.databaseObserver?.beforeSwap(a, b)
    this.beforeDatabasesChange?.()
    const map = this.databaseMap
    ;[map[a], map[b]] = [map[b]!, map[a]!]
    this.journal?.onChanged()
    this.changes++
  }

  /** The logical number of a physical database, as events and INFO show it. */
  logicalDatabase(physical: number): number {
    return this.databaseMap.indexOf(physical)
  }

  slotOfRef(ref: number): number {
    const start = this.entries.keyStart(ref)
    return this.groups.slotOf(this.entries.keyBuffer(ref), start, start + this.entries.keyLength(ref))
  }

  #onLargeChanged(ref: number): void {
    this.entries.account(ref)
    if ((this.entries.flagsOf(ref) & E.FLAG_FIELD_EXPIRY) === 0) return
    const hash = this.entries.objectOf(ref)
    const firstMs = hash.firstExpiryMs!
    this.entries.large.countFieldExpiry(hash, firstMs === 0 ? undefined : this.entries.databaseOf(ref))
    this.fieldExpiries ??= new ExpiryBounds(this.index)
    this.#find(ref)
    this.fieldExpiries.noteExpiry(this.#foundSlot, this.#foundHash, firstMs)
  }

  #reset(): void {
    this.snapshots?.beforeClear()
    if (this.fieldExpiries !== null) this.index.removeObserver(this.fieldExpiries.index)
    this.fieldExpiries = null
    this.entries.reset()
    this.index.eachUsedSpan((start, end) => {
      this.digest.reset(start, end)
      this.expiries.perSlot.fill(0, start, end)
    })
    this.index.reset()
    this.keyCount.fill(0)
    this.protectedKeys?.reset()
    this.expiries.earliestMs = Number.POSITIVE_INFINITY
    this.expiries.perDatabase.fill(0)
    this.#foundRef = 0
  }

  #addToIndex(ref: number, database: number, key: Uint8Array, start: number, end: number): void {
    this.#hashKey(key, start, end)
    this.index.insert(this.#foundSlot, this.#foundHash, ref)
    this.keyCount[database]!++
    this.protectedKeys?.onCreated(this.#foundSlot, this.#foundHash, ref)
    this.entries.setAccess(ref, this.nextLfuState === null ? this.accessClock : this.nextLfuState(-1))
    this.#foundRef = ref
    if (this.observer !== null && this.observer.onCreated !== null) this.observer.onCreated(database, ref)
  }

  #keyEquals(ref: number, database: number, key: Uint8Array, start: number, end: number): boolean {
    const meta = this.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 7]!
    if (((meta >>> E.META_DATABASE_SHIFT) & 15) !== database) return false
    const length = end - start
    if ((meta & 0xffff) !== length || length > E.KEY_INLINE_MAX)
      return this.entries.holdsLongKey(ref, meta, key, start, end)
    return this.lookAhead.isInCell(ref, E.HEADER_BYTES, key, start, end)
  }

  #removeStamped(ref: number, reason: RemoveReason): void {
    this.baseVersion = this.entries.versionOf(ref)
    this.baseTerm = this.entries.termOf(ref)
    if (this.forcedVersion !== 0) this.newVersion = this.forcedVersion
    else this.hlc.stamp(this)
    this.#find(ref)
    this.newTerm = this.forcedVersion !== 0 ? this.forcedTerm : this.terms[this.#foundSlot]!
    this.removeUnstamped(ref, reason)
  }

  /** Gives the entry a new version under the current term. Does not count as a change and does not call the observer. */
  restamp(ref: number): void {
    const base = this.entries.versionOf(ref)
    const slot = ref === this.#foundRef ? this.#foundSlot : this.slotOfRef(ref)
    const version = this.forcedVersion !== 0 ? this.forcedVersion : this.hlc.next(this.nowMs, base)
    const term = this.forcedVersion !== 0 ? this.forcedTerm : this.terms[slot]!
    const u32 = this.arena.u32[ref >>> SEGMENT_SHIFT]!
    const word = (ref & SEGMENT_MASK) << 2
    this.baseVersion = base
    this.baseTerm = base === 0 ? 0 : u32[word + 4]!
    this.newVersion = version
    this.newTerm = term
    this.newSlot = slot
    if (base !== 0) this.digest.subtract(slot, u32, word)
    else if (this.tombstones !== null) {
      this.#find(ref)
      this.tombstones.onEntryCreated(this, ref, slot, this.#foundHash)
    }
    this.arena.f64[ref >>> SEGMENT_SHIFT]![word >> 1] = version
    u32[word + 4] = term
    this.digest.add(slot, u32, word)
    if (this.snapshots !== null) this.snapshots.afterChange(ref)
  }

  /** Performs every step of a removal except updating the index. */
  #discard(slot: number, hash: number, ref: number, reason: RemoveReason): void {
    const entries = this.entries
    const database = entries.databaseOf(ref)
    if (this.snapshots !== null) this.snapshots.beforeRemove(ref)
    if (this.observer !== null) this.observer.onRemoved(database, ref, reason)
    if (entries.expiryOf(ref) !== 0) this.expiries.onRemoved(slot, database)
    const u32 = this.arena.u32[ref >>> SEGMENT_SHIFT]!
    const word = (ref & SEGMENT_MASK) << 2
    if (entries.versionOf(ref) !== 0) this.digest.subtract(slot, u32, word)
    this.keyCount[database]!--
    this.protectedKeys?.onRemoved(slot, hash, ref)
    entries.free(ref)
    this.#foundRef = 0
  }

  #moved(from: number, to: number): void {
    if (from === this.#foundRef) this.#foundRef = to
    else this.#find(to)
    this.index.locate(this.#foundSlot, this.#foundHash, from)
    this.index.moveFound(to)
  }

  #find(ref: number): void {
    if (ref === this.#foundRef) return
    const start = this.entries.keyStart(ref)
    this.#foundRef = ref
    this.#hashKey(this.entries.keyBuffer(ref), start, start + this.entries.keyLength(ref))
  }

  #hashKey(key: Uint8Array, start: number, end: number): void {
    this.lookAhead.hashKey(key, start, end)
    this.#foundSlot = this.lookAhead.slot
    this.#foundHash = this.lookAhead.hash
  }
}

/** Counters of the keyspace since start or CONFIG RESETSTAT. */
interface KeyspaceStats {
  hits: number
  misses: number
  expired: number
  expiredFields: number
  evicted: number
}

export function createKeyspaceStats(): KeyspaceStats {
  return { hits: 0, misses: 0, expired: 0, expiredFields: 0, evicted: 0 }
}

/** An expiry index, with a lower bound over all slots so that nothing is visited while nothing is due. */
export class ExpiryBounds {
  readonly index: ExpiryIndex
  earliestMs = Number.POSITIVE_INFINITY

  constructor(tables: HashIndex) {
    this.index = new ExpiryIndex(tables)
  }

  /** Does nothing if `expiryMs` is 0. */
  noteExpiry(slot: number, hash: number, expiryMs: number): void {
    if (expiryMs === 0) return
    this.index.add(slot, hash, expiryMs)
    if (expiryMs < this.earliestMs) this.earliestMs = expiryMs
  }

  /** Recomputes `earliestMs` after a cycle has visited every slot. */
  raiseEarliest(): void {
    let earliestMs = Number.POSITIVE_INFINITY
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const boundMs = this.index.boundOf(slot)
      if (boundMs < earliestMs) earliestMs = boundMs
    }
    this.earliestMs = earliestMs
  }
}

/** Expiry bounds plus counts of entries with an expiry, per database and per slot. */
class SlotExpiries extends ExpiryBounds {
  readonly perDatabase = new Float64Array(DATABASE_COUNT)
  readonly perSlot = new Uint32Array(SLOT_COUNT)
  /** Per slot, when an expired entry was last removed. */
  readonly lastExpiredMs = new Float64Array(SLOT_COUNT)

  /** The expiry of an entry changed; 0 = no expiry. */
  onChanged(slot: number, hash: number, database: number, before: number, after: number): void {
    if (before !== 0 && after === 0) {
      this.perSlot[slot]!--
      this.perDatabase[database]!--
    } else if (before === 0 && after !== 0) {
      this.perSlot[slot]!++
      this.perDatabase[database]!++
    }
    this.noteExpiry(slot, hash, after)
  }

  /** An entry with an expiry was removed. */
  onRemoved(slot: number, database: number): void {
    this.perDatabase[database]!--
    this.perSlot[slot]!--
  }
}
