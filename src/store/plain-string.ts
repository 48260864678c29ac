/**
 * Fast paths for GET and SET on plain strings (inline, no flags, with or without an expiry), where the key is new or the
 * value fits its cell. `Keyspace` and `Entries` need a dozen small calls for this. Working directly on views loaded once
 * takes two thirds of the time (npm run bench -- --only set,get). Replicated writes use the same fast path. If the
 * general path is required, functions return false or 0 without changing anything.
 */
import { copyBytes, type ReplyWriter } from '../../resp/index.ts'
import { supersedes } from './effects/replay-rule.ts'
import { type Entries, INLINE_VALUE_MAX } from './entries.ts'
import { HEADER_BYTES, KEY_INLINE_MAX, META_DATABASE_SHIFT, TYPE_STRING } from './entry.ts'
import type { ProtectedKeys } from './eviction/protected-keys.ts'
import type { Hlc } from './hybrid-logical-clock.ts'
import type { HashIndex } from './index/hash-index.ts'
import type { LookAhead } from './index/look-ahead.ts'
import type { KeyspaceObserver } from './keyspace-observer.ts'
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from './memory/arena.ts'
import type { SlotDigest } from './slot-digest.ts'
import type { SnapshotHooks } from './snapshot-hooks.ts'
import type { Tombstones } from './tombstones.ts'

/** The fields of a keyspace that are read and changed here; see `Keyspace` for their meaning. */
export interface PlainStrings {
  readonly lookAhead: LookAhead
  readonly arena: Arena
  readonly entries: Entries
  readonly index: HashIndex
  readonly digest: SlotDigest
  readonly expiries: {
    onChanged(slot: number, hash: number, database: number, before: number, after: number): void
  }
  readonly hlc: Hlc
  readonly stats: { hits: number }
  readonly keyCount: Float64Array
  readonly terms: Uint32Array
  readonly tombstones: Tombstones | null
  readonly protectedKeys: ProtectedKeys | null
  readonly observer: KeyspaceObserver | null
  readonly snapshots: SnapshotHooks | null
  /** Null unless an LFU eviction policy is set. The argument is -1 for a new entry. */
  readonly nextLfuState: ((access: number) => number) | null
  readonly accessClock: number
  readonly watcherCount: number
  readonly forcedVersion: number
  readonly nowMs: number
  readonly touchesAccess: boolean
  baseVersion: number
  baseTerm: number
  changes: number
  newSlot: number
  newTerm: number
  newVersion: number
  touch(ref: number): void
}

/** An `expiryMs` of 0 means no expiry. */
export interface Expiring {
  readonly expiryMs: number
}

export const NO_EXPIRY: Expiring = { expiryMs: 0 }

/** The key may have an entry, which only the general path can find or handle. */
const NOT_PLAIN = -1

/**
 * Returns the ref of a key's plain string, expired or not, 0 if the key has no entry, or NOT_PLAIN. Leaves the slot and hash in
 * `space.lookAhead`. Callers reload the arena views, which are in the CPU cache by then.
 */
function findPlain(
  space: PlainStrings,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
): number {
  if (end - start > KEY_INLINE_MAX) return NOT_PLAIN
  const lookAhead = space.lookAhead
  lookAhead.hashKey(key, start, end)
  const ref = space.index.seek(lookAhead.slot, lookAhead.hash)
  if (ref === 0) return 0
  // Type string, storage inline and no flags are all zero bits, so the expected word is known.
  const meta = space.arena.u32[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 2) + 7]
  if (meta !== end - start + (database << META_DATABASE_SHIFT)) return NOT_PLAIN
  return lookAhead.isInCell(ref, HEADER_BYTES, key, start, end) ? ref : NOT_PLAIN
}

/**
 * Creates the entry of a key for which `findPlain` has just returned 0, without a value or a version. Returns NOT_PLAIN if the
 * value would not be inline.
 */
function createPlain(
  space: PlainStrings,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  valueLength: number,
): number {
  if (valueLength > INLINE_VALUE_MAX) return NOT_PLAIN
  const { hash, slot } = space.lookAhead
  const ref = space.entries.create(database, TYPE_STRING, key, start, end, valueLength)
  space.entries.setAccess(ref, space.nextLfuState === null ? space.accessClock : space.nextLfuState(-1))
  space.index.insert(slot, hash, ref)
  space.keyCount[database]!++
  space.protectedKeys?.onCreated(slot, hash, ref)
  space.tombstones?.onEntryCreated(space, ref, slot, hash)
  return ref
}

function isExpired(space: PlainStrings, ref: number): boolean {
  const expiryMs = space.arena.f64[ref >>> SEGMENT_SHIFT]![((ref & SEGMENT_MASK) << 1) + 1]!
  return expiryMs !== 0 && expiryMs <= space.nowMs
}

/** Writes the value of a plain string. Returns false if it needs a different cell size. */
function replaceValue(
  space: PlainStrings,
  ref: number,
  keyLength: number,
  value: Uint8Array,
  start: number,
  end: number,
): boolean {
  const word = (ref & SEGMENT_MASK) << 2
  const isSameLength = space.arena.u32[ref >>> SEGMENT_SHIFT]![word + 6] === end - start
  if (!isSameLength && !space.entries.resizeInPlace(ref, keyLength, end - start, 0)) return false
  copyBytes(
    value,
    start,
    end,
    space.arena.bytes[ref >>> SEGMENT_SHIFT]!,
    (word << 2) + HEADER_BYTES + keyLength,
  )
  return true
}

function replaceExpiry(space: PlainStrings, ref: number, database: number, { expiryMs }: Expiring): void {
  const { lookAhead, expiries } = space
  const doubles = space.arena.f64[ref >>> SEGMENT_SHIFT]!
  const at = ((ref & SEGMENT_MASK) << 1) + 1
  const before = doubles[at]!
  doubles[at] = expiryMs
  // The expiry index keeps a lower bound on the earliest expiry, so extending a TTL (the common case) needs no update.
  const isIndexCurrent = before !== 0 ? expiryMs >= before : expiryMs === 0
  if (isIndexCurrent) return
  expiries.onChanged(lookAhead.slot, lookAhead.hash, database, before, expiryMs)
  space.protectedKeys?.onExpiryChanged(lookAhead.slot, lookAhead.hash, ref, before !== 0)
}

/**
 * Replaces `space.baseVersion` with the new version and term in `space`, and updates the digest and the other last-change
 * fields. Versions and times are passed in fields because V8 boxes any argument that is not a small integer.
 */
function restamp(space: PlainStrings, ref: number): void {
  const slot = space.lookAhead.slot
  const words = space.arena.u32[ref >>> SEGMENT_SHIFT]!
  const word = (ref & SEGMENT_MASK) << 2
  space.baseTerm = words[word + 4]!
  if (space.baseVersion !== 0) space.digest.subtract(slot, words, word)
  space.arena.f64[ref >>> SEGMENT_SHIFT]![word >> 1] = space.newVersion
  words[word + 4] = space.newTerm
  space.digest.add(slot, words, word)
  space.newSlot = slot
  space.changes++
}

/** Writes the value as the reply and counts a hit. Returns false if the key is not a plain string or has expired. */
export function replyPlain(
  space: PlainStrings,
  reply: ReplyWriter,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (space.nextLfuState !== null) return false
  const ref = findPlain(space, database, key, start, end)
  if (ref === 0 || ref === NOT_PLAIN || isExpired(space, ref)) return false
  const words = space.arena.u32[ref >>> SEGMENT_SHIFT]!
  const word = (ref & SEGMENT_MASK) << 2
  // Most reads fall into the same second as the last one: do not dirty the cache line then.
  if (space.touchesAccess && words[word + 5] !== space.accessClock) words[word + 5] = space.accessClock
  space.stats.hits++
  const at = ((ref & SEGMENT_MASK) << 4) + HEADER_BYTES + end - start
  reply.bulk(space.arena.bytes[ref >>> SEGMENT_SHIFT]!, at, at + words[word + 6]!)
  return true
}

/** Sets the value and the expiry, and stamps the change; returns the ref, or 0. */
export function setPlain(
  space: PlainStrings,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  value: Uint8Array,
  valueStart: number,
  valueEnd: number,
  expiring: Expiring,
): number {
  if (space.forcedVersion !== 0 || space.snapshots !== null) return 0
  const found = findPlain(space, database, key, start, end)
  if (found === 0 && space.observer?.onCreated) return 0
  const ref = found === 0 ? createPlain(space, database, key, start, end, valueEnd - valueStart) : found
  if (ref === NOT_PLAIN) return 0
  const doubles = space.arena.f64[ref >>> SEGMENT_SHIFT]!
  const word = (ref & SEGMENT_MASK) << 2
  // V8 does not inline every callee here, so skip two calls for keys without an expiry.
  const hasExpiry = doubles[(word >> 1) + 1] !== 0
  if (hasExpiry && isExpired(space, ref)) return 0
  if (!replaceValue(space, ref, end - start, value, valueStart, valueEnd)) return 0
  if (hasExpiry || expiring.expiryMs !== 0) replaceExpiry(space, ref, database, expiring)
  if (found !== 0) space.touch(ref)
  space.baseVersion = doubles[word >> 1]!
  space.hlc.stamp(space)
  space.newTerm = space.terms[space.lookAhead.slot]!
  restamp(space, ref)
  if (space.watcherCount !== 0) space.observer!.onChanged(database, ref)
  return ref
}

/** A string write replicated from another node. */
export interface PlainPut {
  readonly database: number
  readonly version: number
  readonly term: number
  readonly expiryMs: number
  readonly keyStart: number
  readonly keyEnd: number
}

/**
 * Applies a replicated write. The string at bytes[valueStart, valueEnd) either creates a new key, or replaces a plain
 * string if it is newer and fits the cell. On success, `space.baseVersion` and `baseTerm` hold the replaced version.
 */
export function applyPlain(
  space: PlainStrings,
  put: PlainPut,
  bytes: Uint8Array,
  valueStart: number,
  valueEnd: number,
): boolean {
  const { database, keyEnd, keyStart, term, version } = put
  if (space.watcherCount !== 0) return false
  const found = findPlain(space, database, bytes, keyStart, keyEnd)
  const ref =
    found === 0 ? createPlain(space, database, bytes, keyStart, keyEnd, valueEnd - valueStart) : found
  if (ref === NOT_PLAIN) return false
  const words = space.arena.u32[ref >>> SEGMENT_SHIFT]!
  const word = (ref & SEGMENT_MASK) << 2
  const localVersion = space.arena.f64[ref >>> SEGMENT_SHIFT]![word >> 1]!
  const isNewer = found === 0 || supersedes(version, term, localVersion, words[word + 4]!)
  if (!isNewer || !replaceValue(space, ref, keyEnd - keyStart, bytes, valueStart, valueEnd)) return false
  replaceExpiry(space, ref, database, put)
  space.baseVersion = localVersion
  space.newVersion = version
  space.newTerm = term
  restamp(space, ref)
  return true
}
