/**
 * Folder [Data]: the port through which a node reaches its files. process/disk-folder.ts is the real one; the simulator has one
 * that loses, tears and reorders what was not synced.
 *
 * A lack of room is an expected failure, and so a value. Every other error of a write or a sync is thrown as a `DiskFailure`, and
 * ends the node. A failed sync is never tried again: the kernel may have dropped the pages, and report success the next time.
 */

export interface DiskFile {
  readonly size: number
  /** Fills `into` from its beginning. False: the bytes cannot be read. */
  read(into: Buffer, length: number, position: number): boolean
  /** False: there is no room, and any part of the bytes may have been written. */
  write(bytes: Buffer, length: number, position: number): boolean
  truncate(size: number): void
  /**
   * `done` follows when all earlier writes would survive a power loss, and never within the call.
   * `isUrgent`: replies wait for it, and the time to wake another thread counts.
   */
  sync(done: () => void, isUrgent?: boolean): void
  close(): void
}

export interface Folder {
  /** For messages. */
  readonly path: string
  names(): string[]
  /** Undefined: there is no such file. */
  open(name: string): DiskFile | undefined
  /** An empty file, which replaces any other of this name. Undefined: there is no room. */
  create(name: string): DiskFile | undefined
  remove(name: string): void
  rename(name: string, newName: string): void
  /** As the sync of a file, for the names in the folder. */
  sync(done: () => void): void
  freeBytes(): number
}

/** The node cannot start or go on with this disk. The message names the cause and the cure. */
export class DiskFailure extends Error {}
