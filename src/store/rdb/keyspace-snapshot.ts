/**
 * A point-in-time snapshot of some slots of a keyspace, read as RDB records while commands keep running.
 *
 * THE PROBLEM. Redis forks, and the kernel copies pages on write. Node.js cannot fork, and copying the keyspace would stop writers
 * and double the memory. So the snapshot copies single entries on write.
 *
 * THE RULES. A cursor scans the slots in order, and each slot in hash order. An entry is *pending* if it existed when the snapshot
 * began and has not been written yet. Every pending entry is written exactly once, before its first change:
 *   1. by the scan, when the cursor reaches it; or
 *   2. ahead of the cursor, when a command looks it up for writing, or when it is removed, evicted or expires. An RDB file has no
 *      key order, so this before-image goes into the same output buffer, and its memory is free after the next read.
 * An entry ahead of the cursor is not pending if this node has changed it since the start, which its version shows, so that costs no
 * memory. The others that are not pending are listed by name until the cursor passes them: entries that were looked up but not
 * changed, and changes that came from another primary, whose versions say nothing about when they arrived here.
 *
 * The number of entries is known at the start. If the count differs at the end, some write has bypassed these rules, and the
 * snapshot fails instead of being wrong.
 *
 * EXAMPLE. The keys a = 10 and b = 0 exist, and the scan has written a. A transaction moves 5 from a to b, and creates c.
 *   a   is behind the cursor: nothing happens.
 *   b   is pending: b = 0 is written. Then b gets a new version, so the scan skips it.
 *   c   has a new version, so the scan skips it. The snapshot holds a = 10 and b = 0.
 */
import { ByteWriter } from '../byte-writer.ts'
import { hashOf, SLOT_COUNT } from '../index/hash-slot.ts'
import type { Keyspace } from '../keyspace.ts'
import type { SnapshotHooks } from '../snapshot-hooks.ts'
import { writeLength, writeString, writeTime } from './rdb-bytes.ts'
import { OPCODE } from './rdb-types.ts'
import { writeTypeAndValue } from './write-value.ts'

/** The next bytes of a snapshot. A chunk may end in the middle of a record. */
export interface SnapshotChunk {
  readonly bytes: Buffer
  readonly isLast: boolean
}

/** One read scans this much at most. A single value is never split. */
const SCAN_BYTES = 512 * 1024
const SCAN_KEYS = 4096
const KEYS_PER_INDEX_WALK = 256
/** More than SCAN_BYTES, so that reads catch up with writers that produce many before-images. */
export const CHUNK_BYTES_MAX = 2 * 2 ** 20
/** Memory overhead of a name in a Set, excluding its characters. */
const NAME_OVERHEAD_BYTES = 64

export const OVERFLOW =
  'keys were changed faster than the snapshot was read, and their old values exceeded the limit snapshot-bytes: read faster, or retry under less write load'
const MISCOUNTED = 'a key was changed without being saved first, which is a bug: please report it'

export class KeyspaceSnapshot implements SnapshotHooks {
  /** Set if the snapshot has failed, in which case its memory has been released. */
  error: string | undefined
  readonly #space: Keyspace
  readonly #slots: Uint8Array
  readonly #bytesMax: () => number
  readonly #startMs: number
  readonly #startVersion: number
  readonly #startTerms: Uint32Array
  readonly #databaseMap: Uint8Array
  readonly #output = new RecordBuffer()
  /** Entries ahead of the cursor that are not pending, although their version does not show it. */
  readonly #skippedNames = new Set<string>()
  #skippedNameBytes = 0
  #pendingCount = 0
  #cursorSlot = 0
  #cursorHash = 0

  /** `slots` has a 1 for each slot of the snapshot. `bytesMax` limits `heldBytes`, not counting the largest value. */
  constructor(space: Keyspace, slots: Uint8Array, nowMs: number, bytesMax: () => number) {
    this.#space = space
    this.#slots = slots
    this.#bytesMax = bytesMax
    this.#startMs = space.isExpirySuspended ? 0 : nowMs
    this.#startVersion = space.hlc.last
    this.#startTerms = space.terms.slice()
    this.#databaseMap = space.databaseMap.slice()
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (slots[slot] === 1) this.#pendingCount += space.index.countOf(slot)
  }

  get heldBytes(): number {
    return this.#output.length + this.#skippedNameBytes
  }

  /** Prepends non-key records. Must be called before the keyspace changes. */
  addPrefix(records: Buffer): void {
    this.#output.addRaw(records)
  }

  /** Returns the next chunk, or the error. */
  read(keysMax = SCAN_KEYS): SnapshotChunk | string {
    const output = this.#output
    for (let keyCount = 0; this.#isScanning() && keyCount < keysMax && output.length < SCAN_BYTES;)
      keyCount += this.#scan(SCAN_BYTES - output.length)
    if (this.error !== undefined) return this.error
    const bytes = output.take(CHUNK_BYTES_MAX)
    return { bytes, isLast: !this.#isScanning() && output.length === 0 }
  }

  fail(error: string): void {
    this.error ??= error
    this.#cursorSlot = SLOT_COUNT
    this.#output.clear()
    this.#skippedNames.clear()
    this.#skippedNameBytes = 0
  }

  beforeChange(ref: number): void {
    if (!this.#isAhead(ref) || this.#hasNewVersion(ref) || !this.#addSkipped(ref)) return
    this.#write(ref)
    this.#checkLimit()
  }

  afterChange(ref: number): void {
    if (!this.#isAhead(ref)) return
    if (this.#hasNewVersion(ref)) this.#deleteSkipped(ref)
    else if (this.#addSkipped(ref)) this.#checkLimit()
  }

  beforeRemove(ref: number): void {
    if (!this.#isAhead(ref)) return
    this.#writeIfPending(ref)
    this.#checkLimit()
  }

  beforeClear(): void {
    while (this.#isScanning()) {
      this.#scan(SCAN_BYTES)
      this.#checkLimit()
    }
  }

  #isScanning(): boolean {
    return this.#cursorSlot < SLOT_COUNT
  }

  /** Advances the cursor by about `bytes` worth of entries, within one slot. Returns the number of entries visited. */
  #scan(bytes: number): number {
    const { entries, index } = this.#space
    const slot = this.#cursorSlot
    const refs: number[] = []
    let nextHash = 0
    if (this.#slots[slot] === 1) nextHash = index.walk(slot, this.#cursorHash, KEYS_PER_INDEX_WALK, refs)
    let count = 0
    for (let left = bytes; count < refs.length && left > 0; count++) left -= entries.bytesOf(refs[count]!)
    if (count < refs.length) {
      refs.length = 0
      nextHash = index.walk(slot, this.#cursorHash, count, refs)
    }
    for (const ref of refs) this.#writeIfPending(ref)
    this.#cursorHash = nextHash
    if (nextHash === 0) this.#cursorSlot++
    if (!this.#isScanning() && this.#pendingCount !== 0) this.fail(MISCOUNTED)
    return refs.length
  }

  /** Only call this for an entry that the snapshot will not see again. */
  #writeIfPending(ref: number): void {
    if (!this.#hasNewVersion(ref) && !this.#deleteSkipped(ref)) this.#write(ref)
  }

  #write(ref: number): void {
    const space = this.#space
    this.#pendingCount--
    const expiryMs = space.entries.expiryOf(ref)
    if (expiryMs !== 0 && expiryMs <= this.#startMs) return
    this.#output.addEntry(this.#databaseMap.indexOf(space.entries.databaseOf(ref)), space, ref)
  }

  #checkLimit(): void {
    // Without this allowance, a mesh with one busy key above the limit could never be exported.
    if (this.heldBytes - this.#output.largestRecordBytes > this.#bytesMax()) this.fail(OVERFLOW)
  }

  /** Is the entry in one of the slots, and not yet passed by the cursor? */
  #isAhead(ref: number): boolean {
    const { entries, secret } = this.#space
    const slot = this.#space.slotOfRef(ref)
    if (slot < this.#cursorSlot || this.#slots[slot] !== 1) return false
    if (slot > this.#cursorSlot) return true
    const start = entries.keyStart(ref)
    const hash = hashOf(secret, entries.keyBuffer(ref), start, start + entries.keyLength(ref)) >>> 0
    return hash >= this.#cursorHash
  }

  /** True if the entry is being created, or if this node changed it after the snapshot started and within the same term. */
  #hasNewVersion(ref: number): boolean {
    const space = this.#space
    const version = space.entries.versionOf(ref)
    if (version === 0) return true
    return (
      version > this.#startVersion && space.entries.termOf(ref) === this.#startTerms[space.slotOfRef(ref)]
    )
  }

  /** False if the entry was listed already. */
  #addSkipped(ref: number): boolean {
    const name = this.#nameOf(ref)
    if (this.#skippedNames.has(name)) return false
    this.#skippedNames.add(name)
    this.#skippedNameBytes += name.length + NAME_OVERHEAD_BYTES
    return true
  }

  /** False if the entry was not listed. */
  #deleteSkipped(ref: number): boolean {
    if (this.#skippedNames.size === 0) return false
    const name = this.#nameOf(ref)
    if (!this.#skippedNames.delete(name)) return false
    this.#skippedNameBytes -= name.length + NAME_OVERHEAD_BYTES
    return true
  }

  #nameOf(ref: number): string {
    const { entries } = this.#space
    const start = entries.keyStart(ref)
    const key = entries.keyBuffer(ref).toString('latin1', start, start + entries.keyLength(ref))
    return String.fromCharCode(entries.databaseOf(ref)) + key
  }
}

/**
 * Buffers RDB records until they are read. They are grouped by database, because an import sends one pipeline per
 * group.
 */
class RecordBuffer {
  length = 0
  /** The largest record since the buffer was last empty. */
  largestRecordBytes = 0
  /** The run of records currently being appended to, for each database. */
  readonly #openRuns = new Map<number, ByteWriter>()
  /** `writer` owns the bytes of a large record, until they have been read. */
  #finished: { bytes: Buffer; readonly writer?: ByteWriter }[] = []

  addRaw(records: Buffer): void {
    this.#finished.push({ bytes: records })
    this.length += records.length
    this.largestRecordBytes = Math.max(this.largestRecordBytes, records.length)
  }

  addEntry(database: number, space: Keyspace, ref: number): void {
    if (space.entries.bytesOf(ref) >= SCAN_BYTES) return this.#addLargeEntry(database, space, ref)
    let run = this.#openRuns.get(database)
    if (run === undefined) this.#openRuns.set(database, (run = new ByteWriter()))
    const before = run.length
    if (before === 0) {
      run.u8(OPCODE.database)
      writeLength(run, database)
    }
    writeRecord(space, ref, run)
    this.length += run.length - before
    this.largestRecordBytes = Math.max(this.largestRecordBytes, run.length - before)
    if (run.length >= SCAN_BYTES) this.#finish(run)
  }

  /** Growing a run and then copying it would take four times the memory of the record, which a small node does not have. */
  #addLargeEntry(database: number, space: Keyspace, ref: number): void {
    const writer = new ByteWriter()
    writer.u8(OPCODE.database)
    writeLength(writer, database)
    writeRecord(space, ref, writer)
    this.#finished.push({ bytes: writer.bytes.subarray(0, writer.length), writer })
    this.length += writer.length
    this.largestRecordBytes = Math.max(this.largestRecordBytes, writer.length)
  }

  take(bytesMax: number): Buffer {
    for (const run of this.#openRuns.values()) this.#finish(run)
    const bytes = Buffer.allocUnsafe(Math.min(bytesMax, this.length))
    for (let at = 0; at < bytes.length;) {
      const first = this.#finished[0]!
      const count = first.bytes.copy(bytes, at)
      at += count
      first.bytes = first.bytes.subarray(count)
      if (first.bytes.length === 0) this.#finished.shift()!.writer?.release()
    }
    this.length -= bytes.length
    if (this.length === 0) this.largestRecordBytes = 0
    return bytes
  }

  clear(): void {
    this.#openRuns.clear()
    this.#finished = []
    this.length = this.largestRecordBytes = 0
  }

  #finish(run: ByteWriter): void {
    if (run.length > 0) this.#finished.push({ bytes: run.copy() })
    run.release()
  }
}

/** Writes `[expiry] type name value`. */
function writeRecord(space: Keyspace, ref: number, out: ByteWriter): void {
  const { entries } = space
  const expiryMs = entries.expiryOf(ref)
  if (expiryMs !== 0) {
    out.u8(OPCODE.expiryMs)
    writeTime(out, expiryMs)
  }
  const nameAt = out.length
  const keyStart = entries.keyStart(ref)
  writeString(out, entries.keyBuffer(ref), keyStart, keyStart + entries.keyLength(ref))
  const typeAt = out.length
  writeTypeAndValue(space, ref, out)
  // The type belongs in front of the name. Moving the name is cheaper than writing the value to a scratch buffer first.
  const type = out.bytes[typeAt]!
  out.bytes.copyWithin(nameAt + 1, nameAt, typeAt)
  out.bytes[nameAt] = type
}
