/**
 * The write-ahead log. Collects this node's changes in order, writes one record per event loop iteration, and reports
 * when they are durable. Records end only between requests, so a transaction or script is logged atomically.
 *
 *   change -> open record -> closed -> written -> synced
 *
 * One sync runs at a time and covers all earlier records. Callers wait on an LSN: the number of the record that
 * contains the latest change. There are two durability levels:
 *
 * - synced: required before other nodes depend on a change, such as that of a user or of the mesh's members.
 * - committed: required to reply to a write. With `appendfsync always` this equals synced. With `everysec` a written
 *   record suffices, but only while no unsynced record is older than a second; otherwise a slow disk would put more
 *   than a second of writes at risk.
 */
import { assertionFailed } from '../runtime/assertion.ts'
import type { Clock } from '../runtime/scheduling/clock.ts'
import type { Pause } from '../runtime/scheduling/pause.ts'
import { dropFirst } from '../runtime/scheduling/reused-lists.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { EffectRoute } from '../store/effects/effect-log.ts'
import { writeLiveEntry } from '../store/effects/full-entries.ts'
import type { Journal } from '../store/journal.ts'
import type { Keyspace } from '../store/keyspace.ts'
import { DROP_SLOT, FLUSH, FLUSH_SLOT, FORGET, RESET, type Section, writeSection } from './operations.ts'
import { beginRecord, HEADER_BYTES, type RecordWriter } from './records.ts'

export interface LogDeps extends Pick<Clock, 'after' | 'monotonicMs'> {
  readonly space: Keyspace
  readonly pause: Pause
  readonly sections: readonly Section[]
  readonly limits: { readonly zeroBytes: number }
  /** Calls `run` at the end of the current event loop iteration. */
  soon(run: () => void): void
  /** Called when a write fails for lack of space. Returns true if a retry may succeed. */
  reclaimSpace(): boolean
}

/** Applies to `appendfsync everysec`. */
const SYNC_INTERVAL_MS = 400
const UNSYNCED_AGE_MS_MAX = 1000
const NEVER = Number.POSITIVE_INFINITY

export class WriteAheadLog implements Journal, EffectRoute {
  syncsAlways = true
  /** True while a snapshot is scanning the keys. */
  isSnapshotScanning = false
  /** LSN watermarks. */
  committed = 0
  synced = 0
  syncing = 0
  /** Size of the records that the latest sync covers. */
  syncingBytes = 0
  /** Called after each sync, even during a long script. */
  onSynced: () => void = () => {}
  /**
   * Called when there is something to flush. A mesh flushes when it sends the effects, so that all owners sync in
   * parallel.
   */
  onWake = (): void => this.#deps.soon(this.#onIterationEnd)
  /** Called before a record ends, and may add to it. */
  beforeClose: () => void = () => {}
  readonly counters = { bytes: 0, syncs: 0, syncSeconds: 0, delays: 0 }
  readonly #deps: LogDeps
  #writer: RecordWriter | undefined
  /** The previous log, kept open until its last records are synced. */
  #retired: RecordWriter | undefined
  #open = new ByteWriter()
  /** A closed record that could not be written for lack of space. Empty if there is none. */
  #unwritten = new ByteWriter()
  #isDirty = false
  #isFlushDue = false
  #closed = 0
  /** The last record with changes, and the highest `synced` value written in a record header. */
  #lastChange = 0
  #recordedSyncLsn = 0
  /** Like `synced`, but ignoring `#holds`. */
  #onDisk = 0
  #requestedSyncLsn = 0
  #bytesAtSyncStart = 0
  #syncStartedMs = NEVER
  #stuckSinceMs = NEVER
  /** When the oldest unsynced record was written, and the oldest one that the running sync does not cover. */
  #oldestMs = NEVER
  #nextOldestMs = NEVER
  #isDelaying = false
  /** LSNs blocked by `hold`, in ascending order. */
  readonly #holds: number[] = []
  readonly #commitWaiters = new LsnWaiters()
  readonly #syncWaiters = new LsnWaiters()
  /** Keys passed to `onValueMoved` during the open record, each prefixed with its database number as one character. */
  readonly #movedKeys = new Set<string>()

  constructor(deps: LogDeps) {
    this.#deps = deps
    beginRecord(this.#open)
  }

  /** All records up to `lastRecord` are synced. */
  begin(writer: RecordWriter, lastRecord: number): void {
    if (this.#writer !== undefined) assertionFailed('The log must be opened only once.')
    this.#writer = writer
    this.#closed = this.#lastChange = this.#recordedSyncLsn = this.#onDisk = lastRecord
    this.committed = this.synced = this.syncing = lastRecord
  }

  /** Called when the node stops. Nothing is written or committed afterward. */
  end(): void {
    this.#writer = undefined
  }

  /** Size of the changes buffered in memory. */
  get backlogBytes(): number {
    return this.#open.length - HEADER_BYTES + this.#unwritten.length
  }

  get isStuck(): boolean {
    return this.#unwritten.length > 0
  }

  /** Whether a record is waiting for disk space and nothing has changed since. */
  get isIdleWhileStuck(): boolean {
    return this.isStuck && !this.#isDirty
  }

  /** How long the current sync or failed write has been outstanding. */
  get stalledMs(): number {
    return Math.max(0, this.#deps.monotonicMs() - Math.min(this.#syncStartedMs, this.#stuckSinceMs))
  }

  /** How long the current sync has been running, or 0. */
  get runningSyncMs(): number {
    return Math.max(0, this.#deps.monotonicMs() - this.#syncStartedMs)
  }

  // Changes

  writerFor(): ByteWriter {
    return this.#out()
  }

  /** Only a standalone node records its effects here. A mesh writes whole entries (shard-section.ts). */
  haveSameOwners(): boolean {
    return true
  }

  onChanged(): void {
    this.#isDirty = true
    this.#wake()
  }

  onApplied(bytes: Uint8Array, start: number, end: number): void {
    this.#out().raw(bytes, start, end)
  }

  /**
   * Called when a value moves to another key. A snapshot may scan the new key before the move and the old key after it,
   * and so miss the value. The value is therefore appended to the record, once per key however often a transaction
   * renames it.
   */
  onValueMoved(ref: number): void {
    // The value may be one that the scan has missed, and that is not in the log yet.
    if (!this.isSnapshotScanning && this.#movedKeys.size === 0) return
    const { entries } = this.#deps.space
    const start = entries.keyStart(ref)
    const key = entries.keyBuffer(ref).toString('latin1', start, start + entries.keyLength(ref))
    this.#movedKeys.add(String.fromCharCode(entries.databaseOf(ref)) + key)
    this.onChanged()
  }

  #writeMovedKeys(): void {
    const { space } = this.#deps
    for (const name of this.#movedKeys) {
      const bytes = Buffer.from(name, 'latin1')
      // An ordinary lookup could expire the key, which is one more change.
      const ref = space.findStored(bytes[0]!, bytes, 1, bytes.length)
      if (ref !== 0) writeLiveEntry(space, ref, this.#open)
      // The key has been removed since, and the snapshot may have an older value of it.
      else this.onForgotten(bytes[0]!, bytes, 1, bytes.length)
    }
    this.#movedKeys.clear()
  }

  onForgotten(database: number, key: Uint8Array, start: number, end: number): void {
    const out = this.#out()
    out.u8(FORGET)
    out.u8(database)
    out.sized(key, start, end)
  }

  onSlotDropped(slot: number): void {
    this.#out().u8(DROP_SLOT)
    this.#out().u16(slot)
  }

  onSlotFlushed(slot: number, database: number): void {
    this.#out().u8(FLUSH_SLOT)
    this.#out().u8(database + 1)
    this.#out().u16(slot)
  }

  onFlushed(database: number, version: number): void {
    this.#out().u8(FLUSH)
    this.#out().u8(database + 1)
    this.#out().f64(version)
  }

  onReset(): void {
    this.#out().u8(RESET)
  }

  /** The caller writes the operands (operations.ts). */
  beginOperation(operation: number): ByteWriter {
    this.#out().u8(operation)
    return this.#open
  }

  /** Writes a section now instead of at the end of the record, because later operations depend on it. */
  appendSection(section: Section): void {
    writeSection(section, this.#out(), false)
  }

  #out(): ByteWriter {
    if (!this.#isDirty) this.onChanged()
    return this.#open
  }

  // LSNs

  /** The LSN that covers all key changes and everything reported through `onChanged`. */
  get lsn(): number {
    return this.#isDirty ? this.#closed + 1 : this.#lastChange
  }

  /** Starts a sync as soon as possible. The returned LSN also covers all section changes. */
  requestSync(): number {
    this.#pollSections()
    const { lsn } = this
    if (lsn <= this.#requestedSyncLsn || lsn <= this.syncing) return lsn
    this.#requestedSyncLsn = lsn
    this.#wake()
    return lsn
  }

  /** Callbacks run in registration order, possibly synchronously. */
  whenCommitted(run: () => void): void {
    const { lsn } = this
    if (lsn <= this.committed && this.#commitWaiters.isEmpty) run()
    else this.#commitWaiters.add(lsn, run)
  }

  whenSynced(run: () => void): void {
    const lsn = this.requestSync()
    if (lsn <= this.synced && this.#syncWaiters.isEmpty) run()
    else this.#syncWaiters.add(lsn, run)
  }

  /**
   * Keeps later changes from counting as committed or synced until the returned function is called. Holds are released
   * in FIFO order.
   */
  hold(): () => void {
    this.onChanged()
    const { lsn } = this
    this.#holds.push(lsn)
    return () => {
      if (this.#holds[0] !== lsn)
        assertionFailed('Holds must be released once, oldest first.', { lsn, oldest: this.#holds[0] })
      this.#holds.shift()
      this.#advance()
    }
  }

  // Writing and syncing

  /** Called a few times a second. */
  onTick(): void {
    this.#pollSections()
    if (this.isStuck) this.#wake()
    // Without a later record, damage in the last one would look like a torn tail.
    const isIdle = !this.#isDirty && !this.isStuck && !this.#deps.pause.isOn
    if (isIdle && this.#recordedSyncLsn < this.#lastChange && this.#onDisk >= this.#lastChange) this.#close()
  }

  /** Closes the open record and switches to `writer`, if given. Returns the next record's LSN, or 0 if the disk is full. */
  rotate(writer: RecordWriter | undefined): number {
    if (writer && this.#retired)
      assertionFailed('A log file must be synced before the file after its successor is started.')
    this.#pollSections()
    if (this.#isDirty && !this.isStuck) this.#close()
    if (this.isStuck) return 0
    if (writer !== undefined) [this.#retired, this.#writer] = [this.#writer, writer]
    this.onChanged()
    return this.requestSync()
  }

  /** Called at the end of an event loop iteration. */
  flush(): void {
    const { pause } = this.#deps
    if (!this.#isFlushDue || this.#writer === undefined || pause.isOn) return
    this.#isFlushDue = false
    const isSyncRunning = this.#syncStartedMs !== NEVER
    if (this.isStuck) this.#write()
    // While a sync is running, writing now would not commit anything sooner.
    if (this.#isDirty && !this.isStuck && !(this.syncsAlways && isSyncRunning)) this.#close()
    const written = this.#written()
    const isDue = this.syncsAlways ? this.#lastChange > this.#onDisk : this.#requestedSyncLsn > this.#onDisk
    if (!isSyncRunning && ((isDue && written > this.#onDisk) || this.#retired !== undefined))
      this.#sync(written)
    if (!this.syncsAlways) this.#advance()
  }

  get fileName(): string {
    return this.#writer!.name
  }

  #written(): number {
    return this.isStuck ? this.#closed - 1 : this.#closed
  }

  #pollSections(): void {
    if (this.#isDirty || this.#writer === undefined) return
    for (const section of this.#deps.sections) if (section.hasChanged) return this.onChanged()
  }

  #wake(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.onWake()
  }

  /** `pause` defers the flush until any long script has ended, because its partial changes are in the open record. */
  readonly #onIterationEnd = (): void => this.#deps.pause.run('data', this.#flush)
  readonly #flush = (): void => this.flush()

  #close(): void {
    if (this.isStuck) assertionFailed('Records must be written in order.')
    if (this.#deps.pause.isOn) assertionFailed('A record must not end in the middle of a script.')
    this.beforeClose()
    const record = this.#open
    if (this.#movedKeys.size > 0) this.#writeMovedKeys()
    for (const section of this.#deps.sections) if (section.hasChanged) writeSection(section, record, false)
    this.#closed++
    if (this.#isDirty) this.#lastChange = this.#closed
    this.#isDirty = false
    this.#open = this.#unwritten
    this.#unwritten = record
    beginRecord(this.#open)
    this.#write()
  }

  #write(): void {
    const { after, reclaimSpace, monotonicMs } = this.#deps
    const [record, writer] = [this.#unwritten, this.#writer!]
    const isWritten =
      writer.append(record, this.#closed, this.#onDisk) ||
      (reclaimSpace() && writer.append(record, this.#closed, this.#onDisk))
    this.#stuckSinceMs = isWritten ? NEVER : Math.min(this.#stuckSinceMs, monotonicMs())
    if (!isWritten) return
    if (this.syncsAlways) writer.preallocate(record.length, this.#deps.limits.zeroBytes)
    this.counters.bytes += record.length
    this.#recordedSyncLsn = this.#onDisk
    record.clear()
    if (this.syncsAlways || this.#nextOldestMs !== NEVER || this.#lastChange < this.#closed) return
    this.#nextOldestMs = monotonicMs()
    this.#oldestMs = Math.min(this.#oldestMs, this.#nextOldestMs)
    after(SYNC_INTERVAL_MS, () => this.#nextOldestMs !== NEVER && this.requestSync())
  }

  #sync(upTo: number): void {
    if (upTo < this.#onDisk)
      assertionFailed('The synced LSN must not decrease.', { upTo, onDisk: this.#onDisk })
    const [retired, { file }] = [this.#retired, this.#writer!]
    this.syncing = upTo
    this.syncingBytes = this.counters.bytes - this.#bytesAtSyncStart
    this.#bytesAtSyncStart = this.counters.bytes
    this.#syncStartedMs = this.#deps.monotonicMs()
    this.#nextOldestMs = NEVER
    if (retired === undefined) return file.sync(this.#onSyncEnd, this.syncsAlways)
    retired.file.sync(() => {
      retired.file.close()
      this.#retired = undefined
      file.sync(this.#onSyncEnd)
    })
  }

  readonly #onSyncEnd = (): void => {
    if (this.#syncStartedMs === NEVER) assertionFailed('Only a running sync may complete.')
    this.counters.syncs++
    this.counters.syncSeconds += (this.#deps.monotonicMs() - this.#syncStartedMs) / 1000
    this.#syncStartedMs = NEVER
    this.#onDisk = this.syncing
    this.#oldestMs = this.#nextOldestMs
    if (this.lsn > this.#onDisk || this.#retired !== undefined) this.#wake()
    this.#advance()
  }

  #advance(): void {
    if (this.#onDisk > this.#written())
      assertionFailed('A record must be written before it counts as synced.', {
        onDisk: this.#onDisk,
        written: this.#written(),
      })
    const limit = this.#holds.length === 0 ? NEVER : this.#holds[0]! - 1
    const isLagging =
      this.#oldestMs !== NEVER && this.#deps.monotonicMs() - this.#oldestMs > UNSYNCED_AGE_MS_MAX
    if (isLagging && !this.#isDelaying) this.counters.delays++
    this.#isDelaying = isLagging
    const committable = this.syncsAlways || isLagging ? this.#onDisk : this.#written()
    const synced = Math.min(this.#onDisk, limit)
    this.committed = Math.max(this.committed, Math.min(committable, limit))
    if (synced > this.synced) {
      this.synced = synced
      this.onSynced()
    }
    if (!this.#commitWaiters.isEmpty || !this.#syncWaiters.isEmpty)
      this.#deps.pause.run('data', this.#release)
  }

  readonly #release = (): void => {
    this.#commitWaiters.release(this.committed)
    this.#syncWaiters.release(this.synced)
  }
}

/** A queue of callbacks in nondecreasing LSN order. */
class LsnWaiters {
  readonly #lsns: number[] = []
  readonly #callbacks: (() => void)[] = []
  #next = 0

  get isEmpty(): boolean {
    return this.#next === this.#lsns.length
  }

  add(lsn: number, run: () => void): void {
    if (!this.isEmpty && lsn < this.#lsns[this.#lsns.length - 1]!)
      assertionFailed('Waiters must be queued in LSN order.', { lsn })
    this.#lsns.push(lsn)
    this.#callbacks.push(run)
  }

  /** A callback may add another one. */
  release(upTo: number): void {
    while (!this.isEmpty && this.#lsns[this.#next]! <= upTo) this.#callbacks[this.#next++]!()
    dropFirst(this.#lsns, this.#next)
    dropFirst(this.#callbacks, this.#next)
    this.#next = 0
  }
}
