/**
 * The persistence interface used by commands and stats. Implemented in src/disk/.
 */
import type { Session } from './session.ts'

/**
 * From best to worst. A `recovering` disk is healthy, but on probation. A `full` disk still has space for deletions.
 * A `stalled` disk completes no write in time, because it hangs or has no space at all.
 */
export const DISK_CONDITIONS = ['ok', 'recovering', 'slow', 'full', 'stalled'] as const
export type DiskCondition = (typeof DISK_CONDITIONS)[number]

/** What a node announces about its disk (disk/disk-failover.ts). */
export interface DiskStatus {
  readonly condition: DiskCondition
  /** The node stores no writes and casts no votes. */
  readonly isWithdrawn: boolean
}

export interface DiskStats extends DiskStatus {
  readonly path: string
  /** Progress while the node is loading from disk, otherwise null. */
  readonly loading: {
    readonly sinceMs: number
    readonly bytes: number
    readonly totalBytes: number
    readonly percent: number
  } | null
  readonly loadedKeys: number
  readonly snapshotBytes: number
  readonly logBytes: number
  readonly freeBytes: number
  /** Changes that are only in memory. */
  readonly backlogBytes: number
  /** Writes that need more disk space are being refused. */
  readonly isFull: boolean
  /** The log cannot be written at all. */
  readonly isStuck: boolean
  readonly isSyncPending: boolean
  /** How long the current fsync has been running. */
  readonly stalledMs: number
  readonly writtenBytes: number
  readonly syncs: number
  readonly syncSeconds: number
  /** How often `everysec` has held replies back. */
  readonly delays: number
  /** The snapshot that is being written. */
  readonly saving: { readonly sinceMs: number; readonly keys: number } | null
  readonly saves: number
  readonly savedMs: number
  /** -1 if there has been no save since startup. */
  readonly lastSaveSeconds: number
  readonly failuresInARow: number
  readonly changesSinceSave: number
  /**
   * Returns the corrupt files that were quarantined. Lists the directory on each call, because an operator may have
   * removed them.
   */
  damagedFiles(): readonly string[]
}

export interface NodeDisk {
  readonly isLoading: boolean
  /** The local disk is low on space. */
  readonly isFull: boolean
  /** Because of its disk, this node is not a candidate for primary. */
  readonly hasSteppedDown: boolean
  /** It is not a replica either: its copies are stale, and nothing may wait for its disk. */
  readonly isWithdrawn: boolean
  /** Another owner's disk is low on space. */
  isPeerFull: boolean
  /** The error for all writes while the log is unwritable. */
  readonly writeRefusal: string | undefined
  /** The error for requests that need data, while the node loads. */
  readonly loadingError: string
  readonly stats: DiskStats
  /** On a standalone node, holds the reply at offset `length` until all changes so far are committed. */
  holdReply(session: Session, length: number): void
  /** Both methods run their callbacks in call order, possibly synchronously. */
  whenCommitted(run: () => void): void
  whenSynced(run: () => void): void
  /** Starts a snapshot. Returns false without calling `done` if one is already in progress. */
  save(done?: (failure?: string) => void): boolean
}
