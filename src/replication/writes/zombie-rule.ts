/**
 * Detects zombies: incoming values for a locally unknown key that was deleted and whose tombstone has been purged. If
 * the slot's purge mark covers the value's version, the key is certainly deleted. Otherwise it is possibly deleted if
 * this node has fully synced the slot and the value is no newer than the latest tombstone purged from any slot. Such a
 * value is accepted only if a quorum of owners holds it (zombie-check.ts).
 */
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { TOMBSTONE_AGE_MS } from '../../store/tombstones.ts'

/** Minimum tombstone retention. Hints expire sooner, and an owner that was away longer has its slots compared. */
export function tombstoneAgeMs(space: Keyspace): number {
  return space.tombstones?.limits.ageMsMin ?? TOMBSTONE_AGE_MS
}

/** `keyState` must hold the lookup result for the key. */
export function isDeleted(
  space: Keyspace,
  keyState: KeyState,
  slot: number,
  version: number,
  term: number,
): boolean {
  return keyState.presence === 'nothing' && space.tombstones?.purgeMarks.covers(slot, version, term) === true
}

/** `keyState` must hold the lookup result for the key, and this node must have fully synced the slot. */
export function isPossiblyDeleted(space: Keyspace, keyState: KeyState, version: number): boolean {
  return keyState.presence === 'nothing' && version <= (space.tombstones?.purgedUpTo ?? 0)
}

/** Is an entry so old that other owners may have deleted it and purged the tombstone? */
export function predatesPurgeHorizon(space: Keyspace, version: number): boolean {
  const isOld = wallMsOf(version) < space.hlc.timeMs(space.nowMs) - tombstoneAgeMs(space)
  return isOld || version <= (space.tombstones?.purgedUpTo ?? 0)
}
