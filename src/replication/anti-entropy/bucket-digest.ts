/**
 * Digests at a finer granularity than a slot. A slot's keys are divided into buckets by a hash that is the same on all
 * nodes, and each bucket has a checksum. Two owners that differ in one key out of a million only need to list the keys
 * in its bucket.
 *
 * Both owners compute their digests as of the same time, given in the request. Both exclude data that is in flux, even
 * if one of them has already seen the change: versions recent enough that they may still be replicating, entries about
 * to expire, and tombstones old enough to be purged. That time is read from the cluster-wide clock that versions are
 * based on. Expiries use wall time, so the request also carries the primary's wall time (docs/internals/clocks.md).
 */
import type { Entries } from '../../store/entries.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { Tombstones } from '../../store/tombstones.ts'

/** Versions newer than this are left to normal replication and hinted handoff. */
export const RECENT_WRITE_MS = 2000
/** Entries that expire within this time are left out. */
const EXPIRING_MS = 5000
export const BITS_MAX = 16
const KEYS_PER_BUCKET = 4
const REMOVED = 0x2545f491

/** Returns log2 of the bucket count for a slot with this many keys. */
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

/** True if the version is old enough that every owner should have it, unless a replication message was lost. */
export function isOldEnough(version: number, asOfMs: number): boolean {
  return wallMsOf(version) <= asOfMs - RECENT_WRITE_MS
}

export function includesEntry(entries: Entries, ref: number, asOfMs: number, expiredUpToMs: number): boolean {
  const expiryMs = entries.expiryOf(ref)
  if (expiryMs !== 0 && expiryMs <= expiredUpToMs + EXPIRING_MS) return false
  return isOldEnough(entries.versionOf(ref), asOfMs)
}

/** Excludes tombstones of expired keys, which each owner creates independently, and those older than the last FLUSHDB. */
export function includesTombstone(
  tombstones: Tombstones,
  ref: number,
  asOfMs: number,
  oldestRemovalMs: number,
): boolean {
  if (tombstones.hasExpired(ref) || tombstones.isFlushed(ref)) return false
  if (tombstones.removedMsOf(ref) <= oldestRemovalMs) return false
  return isOldEnough(tombstones.entries.versionOf(ref), asOfMs)
}

/** Adds an entry or tombstone to its bucket's two checksum words. `first` is the index of the slot's first bucket. */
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
  const versionBits =
    (version % 0x100000000) ^ Math.imul(entries.termOf(ref), 0x165667b1) ^ (isEntry ? 0 : REMOVED)
  let word =
    Math.imul(versionBits ^ hash, 0x85ebca6b) ^ Math.imul(Math.floor(version / 0x100000000), 0x9e3779b1)
  word = Math.imul(word ^ (word >>> 15), 0xc2b2ae35)
  const at = (first + bucketOf(hash, bits)) << 1
  sums[at] = (sums[at]! + word) | 0
  const second = Math.imul(word ^ (word >>> 13) ^ hash, 0x27d4eb2f)
  sums[at + 1] = (sums[at + 1]! + (second ^ (second >>> 16))) | 0
}
