/**
 * Stores the shards in the node's write-ahead log, and rebuilds them at startup.
 *
 * An entry is written once, as an ENTRY operation. Replay applies it to the keys, and appends it to its shard's log. Everything
 * else is in this section, which is written whenever it has changed. A sync changes keys through ordinary operations
 * (entry-journal.ts), and ends by replacing the shard's log. So the WAL is never truncated for a rollback.
 *
 *   ENTRY     shard ID | f64 commit index | u32 bytes of effects that were applied | entry
 *   section   u8 1 if the lineage has changed | the lineage | u32 count | { hard state | u8 1 if the log was replaced | its tail }*
 *
 * The layouts are those of the messages (src/mesh/replication/wire/layouts.ts).
 */

import type { ShardHost } from '../mesh/replication/shard-host.ts'
import { effectsEndOf } from '../mesh/replication/store/batch-layout.ts'
import { readEffect } from '../mesh/replication/store/encoded-effect.ts'
import { borrowBatch, spanOf } from '../mesh/replication/store/payload-span.ts'
import { count, flag, list, nullable, record, reject, u32 } from '../mesh/replication/wire/codec.ts'
import * as layouts from '../mesh/replication/wire/layouts.ts'
import type { ShardId } from '../raft/descriptor.ts'
import type { Disk as ShardDisk } from '../raft/host.ts'
import { EMPTY_LINEAGE, type Lineage } from '../raft/lineage.ts'
import type { Entry } from '../raft/log/entry.ts'
import type { SlotSet } from '../raft/slot-set.ts'
import {
  type HardState,
  isStored,
  type LogTail,
  logOf,
  type StoredShard,
  storedShardOf,
  tailOf,
} from '../raft/stored-shard.ts'
import { ByteReader, type ByteWriter } from '../store/byte-writer.ts'
import { EFFECT_FLUSH } from '../store/effects/effect-header.ts'
import { ENTRY, type EntryReplay, type Section } from './operations.ts'
import type { WriteAheadLog } from './write-ahead-log.ts'

const lineageLayout = nullable(
  record<Lineage>({
    elections: layouts.forcedElections,
    overruledBy: nullable(layouts.forcedElections),
    discardedIds: list(layouts.shardId),
  }),
)

const shardsLayout = list(
  record<{ hardState: HardState; tail: LogTail | null }>({
    hardState: record<HardState>({
      descriptor: layouts.descriptor,
      term: u32,
      votedFor: nullable(layouts.member),
      isWhole: flag,
    }),
    tail: nullable(record<LogTail>({ base: layouts.logBase, uncommitted: list(layouts.entry) })),
  }),
)

export class ShardSection implements Section, EntryReplay, ShardDisk {
  readonly name = 'shards'
  /** As of the last time that the section was read or written. */
  lineage = EMPTY_LINEAGE
  readonly #host: ShardHost
  readonly #wal: WriteAheadLog
  /** As of the last time that the section was read or written. */
  #stored = new Map<ShardId, StoredShard>()

  constructor(host: ShardHost, wal: WriteAheadLog) {
    this.#host = host
    this.#wal = wal
  }

  get shards(): StoredShard[] {
    return [...this.#stored.values()]
  }

  get lsn(): number {
    if (this.#isOutdated()) this.#wal.onChanged()
    return this.#wal.lsn
  }

  get durableLsn(): number {
    return this.#wal.committed
  }

  /** The open batch is proposed before a record ends, so that no record or snapshot has effects without their entry. */
  get hasChanged(): boolean {
    return this.#host.writer.hasOpen || this.#isOutdated()
  }

  writeEntry(shardId: ShardId, entry: Entry): void {
    const { state } = this.#host.table.shardWithId(shardId)!
    if (this.#stored.get(shardId)?.log !== state.log) this.#wal.appendSection(this)
    const out = this.#wal.beginOperation(ENTRY)
    out.sizedText(shardId)
    count.write(out, state.log.commitIndex)
    out.u32(this.#appliedBytesOf(entry))
    layouts.entry.write(out, entry)
  }

  write(out: ByteWriter, isFull: boolean): void {
    const previous = this.#stored
    const shards = Array.from(this.#host.table.shards, ({ state }) => storedShardOf(state))
    const needsTail = ({ descriptor, log }: StoredShard): boolean =>
      isFull || previous.get(descriptor.id)?.log !== log
    const { lineage } = this.#host.table
    lineageLayout.write(out, isFull || lineage !== this.lineage ? lineage : null)
    this.lineage = lineage
    shardsLayout.write(
      out,
      shards.map((shard) => ({ hardState: shard, tail: needsTail(shard) ? tailOf(shard.log) : null })),
    )
    this.#stored = new Map(shards.map((shard) => [shard.descriptor.id, shard]))
  }

  read(input: ByteReader): void {
    const previous = this.#stored
    const lineage = lineageLayout.read(input)
    const shards = shardsLayout.read(input)
    if (input.isBroken) return
    this.lineage = lineage ?? this.lineage
    this.#stored = new Map()
    for (const { hardState, tail } of shards) {
      const { id } = hardState.descriptor
      const log =
        tail === null
          ? previous.get(id)?.log
          : logOf(this.#host, { ...tail, uncommitted: tail.uncommitted.map(borrowed) })
      if (log === undefined) return reject(input)
      this.#stored.set(id, { ...hardState, log })
    }
  }

  replayEntry(input: ByteReader, applyEffect: (effects: ByteReader) => boolean): boolean {
    const shard = this.#stored.get(layouts.shardId.read(input))
    const commitIndex = count.read(input)
    const appliedBytes = input.u32()
    const entry = layouts.entry.read(input)
    if (input.isBroken || !shard?.log.isContinuedBy([entry]) || commitIndex >= entry.index) return false
    if (entry.kind === 'batch') {
      const { bytes, start } = spanOf(entry.bytes)
      if (
        !this.#replayEffects(
          new ByteReader(bytes, start, start + appliedBytes),
          shard.descriptor.slots,
          applyEffect,
        )
      )
        return false
    }
    shard.log.append(borrowed(entry))
    shard.log.commitThrough(commitIndex)
    // Hints would cost more time at every start than they could save in one sync.
    shard.log.trimToFit(this.#host.limits, Number.POSITIVE_INFINITY)
    return true
  }

  onLoaded(): void {}

  #isOutdated(): boolean {
    let shardCount = 0
    for (const { state } of this.#host.table.shards) {
      if (!isStored(state, this.#stored.get(state.descriptor.id))) return true
      shardCount++
    }
    return shardCount !== this.#stored.size || this.#host.table.lineage !== this.lineage
  }

  /** A damaged copy stops at the effect that does not fit. The sync that repairs it sees only the memory, so the disk must agree. */
  #appliedBytesOf(entry: Entry): number {
    if (entry.kind !== 'batch') return 0
    const { failure } = this.#host.store
    const batch = spanOf(entry.bytes)
    return failure?.batch === batch ? failure.appliedBytes : effectsEndOf(batch) - batch.start
  }

  #replayEffects(
    effects: ByteReader,
    slots: SlotSet,
    applyEffect: (effects: ByteReader) => boolean,
  ): boolean {
    while (!effects.isAtEnd) {
      if (effects.bytes[effects.position]! < EFFECT_FLUSH) {
        if (!applyEffect(effects)) return false
        continue
      }
      const databaseChange = readEffect(effects)
      if (databaseChange === undefined) return false
      this.#host.store.applyEffect(databaseChange, slots)
    }
    return true
  }
}

/** The loader reuses its buffer. */
function borrowed(entry: Entry): Entry {
  if (entry.kind !== 'batch') return entry
  const { bytes, end, start } = spanOf(entry.bytes)
  return { ...entry, bytes: borrowBatch(bytes, start, end) }
}
