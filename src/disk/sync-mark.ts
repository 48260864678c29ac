/**
 * The sync mark: a file that holds the number of a log record that was synced.
 *
 *   f64 record number | u32 hash of these 8 bytes
 *
 * A log that was truncated, or whose end was overwritten, looks like one that a power loss interrupted (scan.ts). Only
 * evidence from outside the log shows that it lacks acknowledged writes and must not count toward a majority of disks.
 *
 * The mark is a lower bound, so no write waits for it, and a missing or torn mark is not an error.
 */
import { hashBytes } from '../store/xxhash.ts'
import { type DataDirectory, DiskFailure, type DiskFile } from './data-directory.ts'

const FILE_NAME = 'synced'
const NUMBER_BYTES = 8
const FILE_BYTES = NUMBER_BYTES + 4
/** Each update costs an fsync. */
const UPDATE_INTERVAL_MS = 1000

export class SyncMark {
  readonly #directory: DataDirectory
  readonly #salt: number
  #lsn: number
  #isSaving = false
  #nextUpdateMs = 0

  constructor(directory: DataDirectory, salt: number) {
    this.#directory = directory
    this.#salt = salt
    const bytes = Buffer.alloc(FILE_BYTES)
    const file = directory.open(FILE_NAME)
    const isValid =
      file?.read(bytes, FILE_BYTES, 0) && bytes.readUInt32LE(NUMBER_BYTES) === this.#hashOf(bytes)
    file?.close()
    this.#lsn = isValid ? bytes.readDoubleLE(0) : 0
  }

  /** A log that ends before this record has lost synced records. */
  get lsn(): number {
    return this.#lsn
  }

  /** Skips the update if the last one is recent or the disk is full, so call it periodically. */
  update(syncedLsn: number, nowMs: number): void {
    if (syncedLsn === this.#lsn || this.#isSaving || nowMs < this.#nextUpdateMs) return
    this.#nextUpdateMs = nowMs + UPDATE_INTERVAL_MS
    const bytes = Buffer.alloc(FILE_BYTES)
    bytes.writeDoubleLE(syncedLsn, 0)
    bytes.writeUInt32LE(this.#hashOf(bytes), NUMBER_BYTES)
    const file = this.#tryOpen()
    if (!file?.write(bytes, FILE_BYTES, 0)) return file?.close()
    const isNewFile = this.#lsn === 0
    const onSaved = (): void => {
      this.#isSaving = false
      this.#lsn = syncedLsn
    }
    this.#isSaving = true
    file.sync(() => {
      file.close()
      if (isNewFile) this.#directory.sync(onSaved)
      else onSaved()
    })
  }

  /** Client connections may have used up all file descriptors, which must not stop the node. */
  #tryOpen(): DiskFile | undefined {
    try {
      return this.#directory.open(FILE_NAME) ?? this.#directory.create(FILE_NAME)
    } catch (error) {
      if (error instanceof DiskFailure) return undefined
      throw error
    }
  }

  #hashOf(bytes: Buffer): number {
    return hashBytes(bytes.subarray(0, NUMBER_BYTES), this.#salt)
  }
}
