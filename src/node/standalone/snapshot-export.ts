/**
 * Streams an RDB file of the whole mesh to a client of this node. This implements SYNC, and therefore `redis-cli --rdb`
 * and `hypercache export`.
 *
 * It reads a snapshot from each primary in turn until all slots are covered. In single-primary mode there is only one,
 * so the file reflects a single point in time. The next chunk is only requested when the client has drained enough
 * output, so this node buffers a few megabytes at most. The EOF marker and checksum come last, so a failed export never
 * produces a valid file.
 *
 * A stale export reads only this node's own copy, so it works without a quorum. The file says so.
 */

import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { CONSISTENCY_FIELD, type Consistency, RdbFileWriter } from '../../store/rdb/rdb-file.ts'
import type { SnapshotReader, SnapshotSource } from './snapshots.ts'

export interface ExportClient {
  isConnected(): boolean
  /** The bytes that were written, but not yet sent. */
  queuedBytes(): number
  write(bytes: Buffer): void
  /** Called once. Without an error the file is complete. */
  end(error?: string): void
}

export interface ExportTimers {
  soon(run: () => void): void
  after(delayMs: number, run: () => void): unknown
}

export const QUEUED_BYTES_MAX = 4 * 2 ** 20
/** How long a client may leave its queue full: the default `repl-timeout` of Redis. */
export const STALL_MS = 60_000
const DRAIN_POLL_MS = 5
/** Refusals are retried for 30 s, which outlasts a failover or a placement switch. */
const OPEN_ATTEMPTS_MAX = 150
const OPEN_RETRY_MS = 200

/** Whether a snapshot was refused for a reason that a failover does not remove. */
export function isFinalRefusal(error: string): boolean {
  return /^(?:NOPERM|NOCOPY) /.test(error)
}

export class SnapshotExport {
  readonly #source: SnapshotSource
  readonly #client: ExportClient
  readonly #timers: ExportTimers
  readonly #isStale: boolean
  readonly #file = new RdbFileWriter(false)
  /** A 1 for each slot that no snapshot has covered yet. */
  readonly #wanted = new Uint8Array(SLOT_COUNT).fill(1)

  constructor(source: SnapshotSource, client: ExportClient, timers: ExportTimers, isStale = false) {
    this.#source = source
    this.#client = client
    this.#timers = timers
    this.#isStale = isStale
  }

  start(): void {
    this.#timers.soon(() => this.#open(1))
  }

  #open(attempt: number): void {
    if (!this.#client.isConnected()) return this.#client.end('the client has closed the connection')
    const done = (reader: SnapshotReader | string): void => {
      if (typeof reader !== 'string') this.#onOpened(reader)
      else if (attempt === OPEN_ATTEMPTS_MAX || isFinalRefusal(reader)) this.#client.end(reader)
      else this.#timers.after(OPEN_RETRY_MS, () => this.#open(attempt + 1))
    }
    if (this.#isStale) this.#source.openOwnCopy(done)
    else this.#source.open(this.#wanted, done)
  }

  #consistencyOf(firstReader: SnapshotReader): Consistency {
    if (this.#isStale) return 'stale'
    return firstReader.slots.includes(0) ? 'per-slot' : 'all-keys'
  }

  #onOpened(reader: SnapshotReader): void {
    const wanted = this.#wanted
    if (!wanted.includes(0)) this.#file.addAuxiliary(CONSISTENCY_FIELD, this.#consistencyOf(reader))
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (reader.slots[slot] === 1) wanted[slot] = 0
    this.#timers.soon(() => this.#read(reader, 0))
  }

  #read(reader: SnapshotReader, stalledMs: number): void {
    const client = this.#client
    if (!client.isConnected()) return this.#abort(reader, 'the client has closed the connection')
    if (stalledMs > STALL_MS) return this.#abort(reader, `the client has stalled for ${STALL_MS / 1000} s`)
    if (client.queuedBytes() > QUEUED_BYTES_MAX) {
      this.#timers.after(DRAIN_POLL_MS, () => this.#read(reader, stalledMs + DRAIN_POLL_MS))
      return
    }
    reader.read((chunk) => {
      if (typeof chunk === 'string') return this.#abort(reader, chunk)
      const isComplete = chunk.isLast && !this.#wanted.includes(1)
      this.#file.addRecords(chunk.bytes)
      client.write(this.#file.take(isComplete))
      if (isComplete) client.end()
      else this.#timers.soon(() => (chunk.isLast ? this.#open(1) : this.#read(reader, 0)))
    })
  }

  #abort(reader: SnapshotReader, error: string): void {
    reader.close()
    this.#client.end(error)
  }
}
