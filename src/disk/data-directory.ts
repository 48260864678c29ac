/**
 * File system interface for a node's data directory. process/disk-directory.ts is the real implementation; the simulator's
 * loses, tears and reorders unsynced writes.
 *
 * Running out of space is expected and reported by return value. Any other write or sync error throws a `DiskFailure`,
 * which stops the node. A failed sync is never retried: the kernel may have dropped the dirty pages and report success
 * the next time.
 *
 * Client connections can use up all file descriptors. `names`, `open` and `create` then throw `OutOfDescriptors`, which
 * a serving node must catch.
 */

export interface DiskFile {
  readonly size: number
  /** Reads into the start of `into`. Returns false if the bytes cannot be read. */
  read(into: Buffer, length: number, position: number): boolean
  /** Returns false if the disk is full, in which case the write may be partial. */
  write(bytes: Buffer, length: number, position: number): boolean
  truncate(size: number): void
  /**
   * Calls `done`, always asynchronously, once all earlier writes are durable. `isUrgent` means that replies are
   * waiting, so the latency of waking another thread matters.
   */
  sync(done: () => void, isUrgent?: boolean): void
  close(): void
}

export interface DataDirectory {
  /** Used in log and error messages. */
  readonly path: string
  names(): string[]
  /**
   * Returns undefined if the file does not exist. `isUrgent` means that writes may be waiting, so the file may briefly
   * use a descriptor that is kept in reserve.
   */
  open(name: string, isUrgent?: boolean): DiskFile | undefined
  /** Creates an empty file, replacing any existing one. Returns undefined if the disk is full. */
  create(name: string): DiskFile | undefined
  remove(name: string): void
  rename(name: string, newName: string): void
  /** Makes the directory entries durable. Same contract as `DiskFile.sync`. */
  sync(done: () => void): void
  freeBytes(): number
  /** Returns the longest time that one operation has blocked the event loop since the last call. */
  takeBlockedMs(): number
}

/** A fatal disk error. The message states the cause and the remedy. */
export class DiskFailure extends Error {}

/** The operation had no effect and can be retried. It is fatal only at startup. */
export class OutOfDescriptors extends DiskFailure {}

/** Returns the result of `run`, or null if it ran out of file descriptors. */
export function unlessOutOfDescriptors<Result>(run: () => Result): Result | null {
  try {
    return run()
  } catch (error) {
    if (error instanceof OutOfDescriptors) return null
    throw error
  }
}
