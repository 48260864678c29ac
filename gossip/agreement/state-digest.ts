/**
 * Computes a digest of the membership state, so that two nodes can compare states by exchanging a few bytes.
 *
 * The digest is the sum of per-entry hashes, so it is order-independent and can be updated incrementally. It covers
 * members, settings, reachability and the vector clock, and so detects different members even under equal clocks. It
 * excludes the tombstones of removed members and the set of members that have seen the state. Each collection's digest
 * is cached for the lifetime of the collection.
 */
import type { MeshState, ReachabilityRecord, StateMember, VectorClock } from './mesh-state.ts'

/** 52 bits, so that the sum of two digests is still exact. */
export const DIGEST_LIMIT = 2 ** 52

/** Digest of the empty state, which every node starts with. */
export const EMPTY_DIGEST = 0

const memberDigests = new WeakMap<ReadonlyMap<string, StateMember>, number>()
const recordDigests = new WeakMap<readonly ReachabilityRecord[], number>()
const clockDigests = new WeakMap<VectorClock, number>()

export function stateDigest(state: MeshState): number {
  if (state.members.size === 0) return EMPTY_DIGEST
  let digest = addDigests(membersDigest(state.members), recordsDigest(state.reachability))
  for (const [name, { value, version }] of state.settings)
    digest = addDigests(digest, hashText(`s ${name} ${version} ${value}`))
  return addDigests(digest, clockDigest(state.version))
}

export function membersDigest(members: ReadonlyMap<string, StateMember>): number {
  let digest = memberDigests.get(members)
  if (digest !== undefined) return digest
  digest = 0
  for (const member of members.values()) digest = addDigests(digest, memberHash(member))
  memberDigests.set(members, digest)
  return digest
}

/** Caches a digest that the caller computed incrementally. */
export function cacheMembersDigest(members: ReadonlyMap<string, StateMember>, digest: number): void {
  memberDigests.set(members, digest)
}

export function recordsDigest(records: readonly ReachabilityRecord[]): number {
  let digest = recordDigests.get(records)
  if (digest !== undefined) return digest
  digest = 0
  for (const record of records) digest = addDigests(digest, recordHash(record))
  recordDigests.set(records, digest)
  return digest
}

export function cacheRecordsDigest(records: readonly ReachabilityRecord[], digest: number): void {
  recordDigests.set(records, digest)
}

function clockDigest(clock: VectorClock): number {
  let digest = clockDigests.get(clock)
  if (digest !== undefined) return digest
  digest = 0
  for (const [key, counter] of clock) digest = addDigests(digest, hashText('c ' + key + ' ' + counter))
  clockDigests.set(clock, digest)
  return digest
}

export function memberHash(member: StateMember): number {
  const prefix = 'm ' + member.id + ' ' + member.generation + ' ' + member.status + ' ' + member.upNumber
  return hashText(prefix + ' ' + member.address + ' ' + member.roles.join(' '))
}

export function recordHash(record: ReachabilityRecord): number {
  const pair = 'r ' + record.observerId + ' ' + record.subjectId
  return hashText(pair + ' ' + record.status + ' ' + record.version)
}

export function addDigests(a: number, b: number): number {
  const sum = a + b
  return sum >= DIGEST_LIMIT ? sum - DIGEST_LIMIT : sum
}

export function subtractDigests(a: number, b: number): number {
  const difference = a - b
  return difference < 0 ? difference + DIGEST_LIMIT : difference
}

/**
 * Two FNV-1a hashes with different constants, each passed through murmur3's finalizer, since sums need 52 well-mixed
 * bits.
 */
function hashText(text: string): number {
  let low = 0x811c9dc5
  let high = 0x9e3779b9
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at)
    low = Math.imul(low ^ unit, 0x01000193)
    high = Math.imul(high ^ unit, 0x85ebca6b)
  }
  return (mix(high) >>> 12) * 2 ** 32 + mix(low)
}

export function hashBytes(bytes: Uint8Array): number {
  let low = 0x811c9dc5
  let high = 0x9e3779b9
  for (let at = 0; at < bytes.length; at++) {
    low = Math.imul(low ^ bytes[at]!, 0x01000193)
    high = Math.imul(high ^ bytes[at]!, 0x85ebca6b)
  }
  return (mix(high) >>> 12) * 2 ** 32 + mix(low)
}

function mix(hash: number): number {
  let mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}
