/**
 * Passes to the write-ahead log those changes of the keyspace that are in no entry of a shard's log: the work of syncs and
 * rollbacks. An entry is written as a whole instead (shard-section.ts).
 */
import type { ShardHost } from '../mesh/replication/shard-host.ts'
import type { Journal } from '../store/journal.ts'
import type { Disk } from './disk.ts'
import type { Section } from './operations.ts'
import type { WriteAheadLog } from './write-ahead-log.ts'

export class EntryJournal implements Journal {
  readonly #wal: WriteAheadLog
  readonly #host: ShardHost
  readonly #memberSection: Section
  readonly #databasesSection: Section

  constructor(disk: Disk, host: ShardHost) {
    this.#wal = disk.log
    this.#host = host
    this.#memberSection = disk.sectionNamed('member')
    this.#databasesSection = disk.sectionNamed('databases')
  }

  onApplied(bytes: Uint8Array, start: number, end: number): void {
    if (!this.#host.store.isApplyingBatch) this.#wal.onApplied(bytes, start, end)
  }

  onFlushed(database: number, version: number): void {
    if (!this.#isFlushInEntry(0)) this.#wal.onFlushed(database, version)
  }

  onSlotFlushed(slot: number, database: number): void {
    if (!this.#isFlushInEntry(slot)) this.#wal.onSlotFlushed(slot, database)
  }

  /** Ahead of its entry, a flush would remove keys that the earlier effects of that entry read. */
  #isFlushInEntry(slot: number): boolean {
    const { shards, store } = this.#host
    return store.isApplyingBatch || shards.at(slot)?.primary?.mayPropose === true
  }

  /** The hash secret can change only while there are no keys, so replay must get it here, and not at the end of the record. */
  onReset(): void {
    this.#wal.onReset()
    this.#wal.appendSection(this.#memberSection)
  }

  onValueMoved(ref: number): void {
    this.#wal.onValueMoved(ref)
  }

  onForgotten(database: number, key: Uint8Array, start: number, end: number): void {
    this.#wal.onForgotten(database, key, start, end)
  }

  onSlotDropped(slot: number): void {
    this.#wal.onSlotDropped(slot)
  }

  /** A sync may undo the swap of an entry in the same record, whose end would then see no change. */
  onChanged(): void {
    if (!this.#host.store.isApplyingBatch) this.#wal.appendSection(this.#databasesSection)
  }
}
