/**
 * Journal [Data]: is told of each change of the keyspace that is no effect of this node's own commands, in the order of the
 * changes. A node with a disk writes them to its log (disk/write-ahead-log.ts). Bytes are used during the call only.
 *
 * Expiries need no order, and are logged separately (disk/sections.ts).
 */
export interface Journal {
  /** An effect of another node, or a whole entry, was applied. */
  onApplied(bytes: Uint8Array, start: number, end: number): void
  /** The entry has taken the value of another key, and its effect was told. */
  onTaken(ref: number): void
  /** The entry or tombstone of the key is removed without a trace. */
  onForgotten(database: number, key: Uint8Array, start: number, end: number): void
  onSlotDropped(slot: number): void
  /** Everything up to this version is deleted in a physical database; -1: in all. */
  onFlushed(database: number, version: number): void
  /** All entries, tombstones and flush marks are removed without a trace. */
  onReset(): void
  /** Something else has changed that a reply may depend on, such as the order of the databases. */
  onChanged(): void
}
