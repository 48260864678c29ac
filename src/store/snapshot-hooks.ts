/**
 * Copy-on-write hooks that let open snapshots save an entry before it changes (rdb/keyspace-snapshot.ts). They run in
 * the middle of a command and must not modify the keyspace.
 */
export interface SnapshotHooks {
  /** The caller may be about to modify this entry. */
  beforeChange(ref: number): void
  /** The entry has just received a new version. */
  afterChange(ref: number): void
  /** The entry is about to be freed, for whatever reason. */
  beforeRemove(ref: number): void
  /** All entries are about to be freed at once, without calls of `beforeRemove`. */
  beforeClear(): void
}
