/**
 * Writes all keys to a file incrementally while commands keep running, so that the older log can be deleted.
 *
 *   add a new log to the manifest -> switch to it -> scan all slots -> sync snapshot and log
 *                                 -> add the snapshot to the manifest -> delete the older files
 *
 * There is no fork and no copy-on-write. The snapshot is fuzzy, and replaying the log from the start of the scan makes
 * it consistent (operations.ts). After a power loss at any step, the files in the manifest form a consistent state.
 */
import { writeLiving, writeRemovalOf } from '../replication/writes/entry-transfer.ts'
import { empty } from '../scheduling/reused-lists.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import type { Folder } from './folder.ts'
import { logName, type ManifestCopies, snapshotName } from './manifest.ts'
import { writeSection } from './operations.ts'
import { beginRecord, RecordWriter } from './records.ts'
import type { LogParts, WriteAheadLog } from './write-ahead-log.ts'

export interface SnapshotParts extends Pick<LogParts, 'space' | 'pause' | 'sections' | 'soon'> {
  readonly folder: Folder
  readonly manifest: ManifestCopies
  readonly log: WriteAheadLog
  readonly limits: SnapshotLimits
  wallMs(): number
}

export interface SnapshotLimits {
  /** One step takes about half a millisecond. A key is never split. */
  stepBytes: number
  /** The scan waits for a sync after this many bytes, which bounds how much data a log sync can queue behind. */
  syncBytes: number
}

const KEYS_AT_ONCE = 16

export class Snapshot {
  keyCount = 0
  /** The log's `counters.bytes` when the scan started. */
  logBytesBefore = 0
  readonly #parts: SnapshotParts
  /** Called with false if the disk was full. */
  readonly #done: (isSaved: boolean) => void
  readonly #record = new ByteWriter()
  readonly #refs: number[] = []
  #writer: RecordWriter | undefined
  #generation = 0
  #firstRecord = 0
  #recordCount = 0
  #syncedBytes = 0
  #slot = 0
  #cursor = 0
  #isAtTombstones = false
  /** False once an append has failed for lack of space. */
  #hasRoom = true

  constructor(parts: SnapshotParts, done: (isSaved: boolean) => void) {
    this.#parts = parts
    this.#done = done
    this.#later(() => this.#addLog())
  }

  get bytes(): number {
    return this.#writer?.size ?? 0
  }

  /** Defers `run` until no command or long script is executing. */
  #later(run: () => void): void {
    this.#parts.soon(() => this.#parts.pause.run('data', run))
  }

  #addLog(): void {
    const { folder, log, manifest } = this.#parts
    const { logs, salt } = manifest.current!
    // Reuse the log of an earlier attempt.
    this.#generation = logs.length > 1 ? logs.at(-1)! : logs[0]! + 1
    const name = logName(this.#generation)
    if (logs.length === 1) folder.create(name)?.close()
    const begin = (): void => {
      const file = folder.open(name)!
      const isInUse = log.fileName === name
      const writer = isInUse ? undefined : new RecordWriter(file, name, salt)
      this.#firstRecord = log.rotate(writer)
      if (isInUse || this.#firstRecord === 0) file.close()
      this.#begin()
    }
    if (!folder.names().includes(name)) this.#done(false)
    else folder.sync(() => manifest.save({ logs: [logs[0]!, this.#generation] }, () => this.#later(begin)))
  }

  #begin(): void {
    const { folder, log, manifest, sections } = this.#parts
    const name = snapshotName(this.#generation)
    const file = this.#firstRecord === 0 ? undefined : folder.create(name)
    if (file === undefined) return this.#done(false)
    this.#writer = new RecordWriter(file, name, manifest.current!.salt)
    this.logBytesBefore = log.counters.bytes
    log.isWalking = true
    beginRecord(this.#record)
    for (const section of sections) writeSection(section, this.#record, true)
    this.#step()
  }

  readonly #step = (): void => {
    const { limits, log } = this.#parts
    const [record, writer] = [this.#record, this.#writer!]
    while (record.length < limits.stepBytes && this.#slot < SLOT_COUNT) this.#walk()
    this.#endRecord()
    const isWritten = this.#hasRoom
    log.isWalking = isWritten && this.#slot < SLOT_COUNT
    if (!isWritten) this.#giveUp()
    else if (!log.isWalking) this.#finish(log.requestSync())
    else if (writer.size - this.#syncedBytes < limits.syncBytes) this.#later(this.#step)
    else {
      this.#syncedBytes = writer.size
      writer.file.sync(() => this.#later(this.#step))
    }
  }

  #endRecord(): void {
    this.#hasRoom &&= this.#writer!.append(this.#record, ++this.#recordCount, 0)
    beginRecord(this.#record)
  }

  #walk(): void {
    const { limits, space } = this.#parts
    const { index, tombstones } = space
    const [out, refs] = [this.#record, this.#refs]
    empty(refs)
    if (!this.#isAtTombstones) {
      this.#cursor = index.walk(this.#slot, this.#cursor, KEYS_AT_ONCE, refs)
      for (let at = 0; at < refs.length; at++) {
        // Large keys get a record each, so at most one is duplicated in memory at a time.
        if (out.length > limits.syncBytes) this.#endRecord()
        writeLiving(space, refs[at]!, out)
      }
      this.keyCount += refs.length
    } else if (tombstones !== null) {
      this.#cursor = tombstones.walk(this.#slot, this.#cursor, KEYS_AT_ONCE, refs)
      for (const ref of refs)
        if (!tombstones.isFlushed(ref))
          writeRemovalOf(tombstones.entries, ref, tombstones.expiredMsOf(ref), out)
    }
    if (this.#cursor !== 0) return
    if (this.#isAtTombstones) this.#slot++
    this.#isAtTombstones = !this.#isAtTombstones
  }

  #giveUp(): void {
    this.#writer!.file.close()
    this.#parts.folder.remove(snapshotName(this.#generation))
    this.#done(false)
  }

  /** The snapshot may reflect any change up to `lastRecord`, so it is committed only after those records are synced. */
  #finish(lastRecord: number): void {
    const { folder, log, manifest, wallMs } = this.#parts
    const { file, size: bytes } = this.#writer!
    const [generation, firstRecord, recordCount] = [this.#generation, this.#firstRecord, this.#recordCount]
    const commit = (): void => {
      const { logs, snapshot: former } = manifest.current!
      const snapshot = { generation, recordCount, bytes, savedMs: wallMs(), firstRecord, lastRecord }
      manifest.save({ snapshot, logs: [generation] }, () => {
        if (former !== null) folder.remove(snapshotName(former.generation))
        folder.remove(logName(logs[0]!))
        this.#done(true)
      })
    }
    file.sync(() => {
      file.close()
      folder.sync(() => log.whenSynced(commit))
    })
  }
}
