/**
 * Zombie rule [Rule]: is an incoming value a deleted key whose tombstone was purged? The key is unknown here. If the purge
 * mark of its slot covers the value, it is deleted for certain. Otherwise it may be, if this node has a complete copy of the
 * slot and the value is as old as tombstones purged by now, anywhere. Such a value is not taken from one node alone: a quorum
 * of the owners has to hold it (zombie-check.ts).
 */
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { TOMBSTONE_AGE_MS } from '../../store/tombstones.ts'

/** Tombstones are kept at least this long. Hints are kept for less: an owner away for longer compares its slots. */
export function tombstoneAgeMs(space: Keyspace): number {
  return space.tombstones?.limits.ageMsMin ?? TOMBSTONE_AGE_MS
}

/** `keyState`: of the key. */
export function isDeleted(
  space: Keyspace,
  keyState: KeyState,
  slot: number,
  version: number,
  term: number,
): boolean {
  return keyState.here === 'nothing' && space.tombstones?.purgeMarks.covers(slot, version, term) === true
}

/** `keyState`: of the key. This node must have a complete copy of the slot. */
export function isPossiblyDeleted(space: Keyspace, keyState: KeyState, version: number): boolean {
  return keyState.here === 'nothing' && version <= (space.tombstones?.purgedUpTo ?? 0)
}

/** Is an entry so old that other owners may have deleted it and purged the tombstone? */
export function isForgettable(space: Keyspace, version: number): boolean {
  const isOld = wallMsOf(version) < space.hlc.timeMs(space.nowMs) - tombstoneAgeMs(space)
  return isOld || version <= (space.tombstones?.purgedUpTo ?? 0)
}
