/**
 * Handles the source key after its value has moved to another key (RENAME). The key gets a tombstone with its existing
 * version, identical on every owner, so no owner can resurrect the value. Its primary later deletes it with a new
 * version.
 */
import { wallMsOf } from './hybrid-logical-clock.ts'
import type { Keyspace } from './keyspace.ts'

/** Replaces the emptied entry of the key in bytes[start, end) by a tombstone. */
export function tombstoneMovedEntry(
  space: Keyspace,
  ref: number,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  const { entries, tombstones } = space
  const [database, version, term] = [entries.databaseOf(ref), entries.versionOf(ref), entries.termOf(ref)]
  space.removeUnstamped(ref, 'moved')
  tombstones?.addTombstone(database, bytes, start, end, version, term, wallMsOf(version))
}
