/**
 * Bucket digest [Rule]: a digest that is finer than a slot's. The keys of a slot are put into buckets, by a hash that all nodes
 * compute alike, and each bucket has a sum. Two owners that differ in one key of a million list only the keys in its bucket.
 *
 * Both owners count as of the same moment, which the request names. Both leave out what is just changing, even if one of them has
 * seen the change: versions so young that their effects may be on their way, entries that are about to expire, and removals old
 * enough to be forgotten. The moment is a mesh time, like the versions. Expiries are wall times, so the request also names the wall time
 * of the primary (docs/inside/clocks.md).
 */
import type { Entries } from '../../store/entries.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { Tombstones } from '../../store/tombstones.ts'

/** Younger versions are left to their effects and hints. */
export const FRESH_MS = 2000
/** Entries that expire within this time are left out. */
const EXPIRING_MS = 5000
export const BITS_MAX = 16
const KEYS_PER_BUCKET = 4
const REMOVED = 0x2545f491

/** log2 of the number of buckets for a slot with so many keys. */
export function bitsFor(keys: number): number {
  let bits = 0
  while (bits < BITS_MAX && KEYS_PER_BUCKET << bits < keys) bits++
  return bits
}

/** Hash of the key of an entry or a tombstone: 32 bits, unsigned, the same on every node. */
export function keyHash(entries: Entries, ref: number): number {
  const bytes = entries.keyBuffer(ref)
  const start = entries.keyStart(ref)
  const end = start + entries.keyLength(ref)
  let hash = 0x811c9dc5 ^ entries.databaseOf(ref)
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b)
  return (hash ^ (hash >>> 13)) >>> 0
}

export function bucketOf(hash: number, bits: number): number {
  return bits === 0 ? 0 : hash >>> (32 - bits)
}

/** Is the version so old that every owner has it, unless an effect was lost? */
export function isOldEnough(version: number, asOfMs: number): boolean {
  return wallMsOf(version) <= asOfMs - FRESH_MS
}

export function countsEntry(entries: Entries, ref: number, asOfMs: number, expiredUpToMs: number): boolean {
  const expiryMs = entries.expiryOf(ref)
  if (expiryMs !== 0 && expiryMs <= expiredUpToMs + EXPIRING_MS) return false
  return isOldEnough(entries.versionOf(ref), asOfMs)
}

/** Tombstones of expired keys do not count, because each owner makes its own. Nor do those that a flush mark covers. */
export function countsRemoval(
  tombstones: Tombstones,
  ref: number,
  asOfMs: number,
  oldestRemovalMs: number,
): boolean {
  if (tombstones.hasExpired(ref) || tombstones.isFlushed(ref)) return false
  if (tombstones.removedMsOf(ref) <= oldestRemovalMs) return false
  return isOldEnough(tombstones.entries.versionOf(ref), asOfMs)
}

/** Adds an entry, or a removal, to the sums of its slot's buckets: two per bucket, from `first` on. */
export function addToDigest(
  sums: Int32Array,
  first: number,
  bits: number,
  entries: Entries,
  ref: number,
  isEntry: boolean,
): void {
  const hash = keyHash(entries, ref)
  const version = entries.versionOf(ref)
  const own = (version % 0x100000000) ^ Math.imul(entries.termOf(ref), 0x165667b1) ^ (isEntry ? 0 : REMOVED)
  let word = Math.imul(own ^ hash, 0x85ebca6b) ^ Math.imul(Math.floor(version / 0x100000000), 0x9e3779b1)
  word = Math.imul(word ^ (word >>> 15), 0xc2b2ae35)
  const at = (first + bucketOf(hash, bits)) << 1
  sums[at] = (sums[at]! + word) | 0
  const second = Math.imul(word ^ (word >>> 13) ^ hash, 0x27d4eb2f)
  sums[at + 1] = (sums[at + 1]! + (second ^ (second >>> 16))) | 0
}
