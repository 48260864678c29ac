/**
 * Listener that receives, in order, every keyspace change other than those that this node's own commands record for
 * replication. With persistence enabled, these are written to the WAL (disk/write-ahead-log.ts). Buffers are valid only
 * during the call.
 *
 * Expirations need no ordering and are logged separately (disk/sections.ts).
 */
export interface Journal {
  /** A replicated change from another node, or a full entry, was applied. */
  onApplied(bytes: Uint8Array, start: number, end: number): void
  /** Another key's value was moved into this entry, and the move has been recorded for replication. */
  onValueMoved(ref: number): void
  /** The key's entry was dropped without leaving a tombstone. */
  onForgotten(database: number, key: Uint8Array, start: number, end: number): void
  onSlotDropped(slot: number): void
  /** The keys of one slot were deleted from a physical database, or from all if `database` is -1. */
  onSlotFlushed(slot: number, database: number): void
  /** All keys were deleted from a physical database, or from all if `database` is -1. `version` is the latest so far. */
  onFlushed(database: number, version: number): void
  /** All entries were dropped. */
  onReset(): void
  /** Something else has changed that a reply may depend on, such as the SWAPDB mapping. */
  onChanged(): void
}
