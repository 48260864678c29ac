/**
 * The node's keyspace, as Raft sees it (src/raft/store.ts).
 *
 * An image is an effect without a base, so one decoder serves batches and syncs. Expired keys count like any other here: only
 * the primary decides when a key is removed, and it logs that.
 */

import { viewOf } from '../../../../resp/index.ts'
import type { Range, SlotSet } from '../../../raft/slot-set.ts'
import {
  ABSENT,
  type Chunk,
  type Effect,
  type Image,
  isSameVersion,
  type Key,
  type Payload,
  type Slices,
  type Store,
  type Summary,
  type Version,
} from '../../../raft/store.ts'
import type { Replay } from '../../../redis/commands/replay.ts'
import { notifyBeforeFlush } from '../../../redis/session/database-changes.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { areBlindWrites } from '../../../store/effects/blind-writes.ts'
import { EFFECT_DATABASE_ORDER, EFFECT_FLUSH } from '../../../store/effects/effect-header.ts'
import { writeDatabaseChange } from '../../../store/effects/effect-log.ts'
import { EffectScan } from '../../../store/effects/effect-scan.ts'
import { writeLiveEntry, writeRemoval } from '../../../store/effects/full-entries.ts'
import { ALL_DATABASES } from '../../../store/entry.ts'
import type { Eviction } from '../../../store/eviction/eviction.ts'
import { isPossibleVersion } from '../../../store/hybrid-logical-clock.ts'
import { type HashSecret, SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { canSlice } from '../../../store/slices/slice-codec.ts'
import { removePartialValues } from '../../../store/slices/slice-effect.ts'
import { SliceEncoder } from '../../../store/slices/slice-encoder.ts'
import { nameOf } from '../peer-port.ts'
import { effectsEndOf, finishBatch } from './batch-layout.ts'
import { applyOrder, INITIAL_ORDER, ORDER_KEY, orderWithRank, versionOfOrder } from './database-order.ts'
import { argumentOf, type EncodedEffect, effectsIn, flushedDatabaseOf, readEffect } from './encoded-effect.ts'
import { LogSlabPool, LogStorage } from './log-storage.ts'
import { NO_BYTES, type PayloadSpan, Slabs, spanOf } from './payload-span.ts'
import { pointOfName, refsIn, summarizeRange } from './point-ranges.ts'

export interface KeyspaceStoreDeps {
  readonly node: NodeState
  readonly replay: Replay
  readonly eviction: Pick<Eviction, 'isOverCeiling'>
  wallMs(): number
  /** The index of the entry that is being applied. */
  nextIndex(): number
}

/** About five milliseconds of work. */
const REMOVALS_PER_TICK = 16_384

export class KeyspaceStore implements Store {
  /** For each slot, the last entry from a primary that changed it (replication/leases/held-leases.ts). */
  readonly lastChangeIndexes = new Float64Array(SLOT_COUNT)
  readonly counters = { applied: 0, bytes: 0 }
  /** While this is set, the changes to the keyspace are those of a log entry. */
  isApplyingBatch = false
  /** The last batch that did not fit, and the length of its effects before the one that failed. */
  failure: { readonly batch: Payload; readonly appliedBytes: number } | undefined
  readonly slabPool = new LogSlabPool()
  readonly #deps: KeyspaceStoreDeps
  readonly #space: Keyspace
  readonly #batchReader = new ByteReader(NO_BYTES, 0, 0)
  readonly #scan = new EffectScan()
  readonly #scratch = new ByteWriter()
  readonly #slabs = new Slabs()
  #isOrderFixed = false
  /** How many more keys `clearGradually` may remove in this tick. */
  #removalsLeft = REMOVALS_PER_TICK

  constructor(deps: KeyspaceStoreDeps) {
    this.#deps = deps
    this.#space = deps.node.space
  }

  get isFull(): boolean {
    return this.#deps.eviction.isOverCeiling()
  }

  get databaseOrder(): number {
    return versionOfOrder(this.#space.databaseMap).timestamp
  }

  /** With undefined, the order is a key again, which the log of the only shard changes. */
  fixDatabaseOrder(rank: number | undefined): void {
    this.#isOrderFixed = rank !== undefined
    if (rank !== undefined) applyOrder(this.#deps.node, orderWithRank(rank))
  }

  onTick(): void {
    this.#removalsLeft = REMOVALS_PER_TICK
    // These refer to the last batch, which may be large.
    this.#batchReader.reset(NO_BYTES, 0, 0)
    this.#scan.bytes = null
    this.#deps.replay.release()
  }

  /** Makes the points of keys equal to the primary's. Returns false if keys are already indexed under another secret. */
  adoptSecret(secret: HashSecret): boolean {
    const space = this.#space
    if (secret.key0 === space.secret.key0 && secret.key1 === space.secret.key1) return true
    if (space.totalKeyCount() > 0) return false
    space.replaceSecret(secret)
    space.journal?.onReset()
    return true
  }

  createPayloadStorage(): LogStorage {
    return new LogStorage(this.slabPool)
  }

  applyBatch(payload: Payload, slots: SlotSet): boolean {
    const batch = spanOf(payload)
    const { replay } = this.#deps
    const { lookAhead } = this.#space
    const input = this.#batchReader
    input.reset(batch.bytes, batch.start, effectsEndOf(batch))
    const index = this.#deps.nextIndex()
    const nowMs = this.#deps.wallMs()
    const scan = this.#scan
    let isComplete = true
    this.isApplyingBatch = true
    this.failure = undefined
    this.counters.bytes += input.end - batch.start
    scan.until = lookAhead.shouldScan() ? 0 : input.end
    while (input.position < input.end && isComplete) {
      const appliedBytes = input.position - batch.start
      if (input.position >= scan.until) {
        scan.scan(input)
        lookAhead.expect(scan)
      }
      if (input.bytes[input.position]! >= EFFECT_FLUSH)
        isComplete = this.#applyDatabaseChange(readEffect(input), slots)
      else if (replay.read(input)) {
        isComplete = this.#applyRead(nowMs)
        this.lastChangeIndexes[replay.slot] = index
      } else isComplete = false
      if (!isComplete) this.failure = { batch, appliedBytes }
      this.counters.applied++
    }
    this.isApplyingBatch = false
    lookAhead.forget()
    return isComplete
  }

  fitsAnyCopy(payload: Payload): boolean {
    const batch = spanOf(payload)
    return areBlindWrites(viewOf(batch.bytes), batch.start, effectsEndOf(batch))
  }

  effectsOf(payload: Payload): Iterable<EncodedEffect> {
    const batch = spanOf(payload)
    return effectsIn(batch.bytes, batch.start, effectsEndOf(batch))
  }

  encodeBatch(effects: readonly Effect[]): Payload {
    const out = this.#scratch
    out.length = 0
    for (const { bytes: span } of effects as EncodedEffect[]) out.raw(span.bytes, span.start, span.end)
    finishBatch(out)
    return this.#takeScratch()
  }

  applyEffect(effect: Effect, slots: SlotSet): boolean {
    const encoded = effect as EncodedEffect
    if (encoded.kind === 'flush') return this.#applyDatabaseChange(encoded, slots)
    return this.#overwrite(encoded.key, encoded.bytes, encoded.base?.key !== encoded.key)
  }

  versionOf(key: Key): Version {
    const { databaseMap, entries } = this.#space
    if (key === ORDER_KEY) return versionOfOrder(databaseMap)
    const ref = this.#find(key)
    return ref === 0 ? ABSENT : { term: entries.termOf(ref), timestamp: entries.versionOf(ref) }
  }

  imageOf(key: Key): Image {
    const space = this.#space
    const ref = key === ORDER_KEY ? 0 : this.#find(key)
    const version =
      ref === 0
        ? this.versionOf(key)
        : { term: space.entries.termOf(ref), timestamp: space.entries.versionOf(ref) }
    const out = this.#scratch
    out.length = 0
    if (ref !== 0) writeLiveEntry(space, ref, out)
    else if (key === ORDER_KEY) writeDatabaseChange(EFFECT_DATABASE_ORDER, space.databaseMap, 1, 0, out)
    else writeRemoval(key.charCodeAt(0), Buffer.from(key, 'latin1'), 1, key.length, 1, 0, out)
    return { key, version, bytes: this.#takeScratch() }
  }

  slicesOf(key: Key, bytesMax: number): Slices | null {
    const space = this.#space
    const ref = key === ORDER_KEY ? 0 : this.#find(key)
    if (ref === 0 || space.entries.bytesOf(ref) <= bytesMax || !canSlice(space, ref)) return null
    return new SliceEncoder(space, ref, bytesMax, (out) => {
      finishBatch(out)
      return this.#slabs.copy(out.bytes, 0, out.length)
    })
  }

  removePartialValues(slots: SlotSet): void {
    removePartialValues(this.#space, slots)
  }

  install({ bytes, key, version }: Image): void {
    if (isSameVersion(version, ABSENT)) this.remove(key)
    else this.#overwrite(key, spanOf(bytes), true)
  }

  chunkOf(points: readonly Range[], bytesMax: number): { chunk: Chunk; omittedKeys: Key[] } {
    const space = this.#space
    const out = this.#scratch
    const omittedKeys: Key[] = []
    let keyCount = 0
    out.length = 0
    for (const range of points) {
      const refs = refsIn(space, range)
      space.lookAhead.expectEntries(refs)
      for (const ref of refs) {
        if (out.length + space.entries.bytesOf(ref) > bytesMax) omittedKeys.push(this.#nameOf(ref))
        else {
          writeLiveEntry(space, ref, out)
          keyCount++
        }
      }
      if (this.#orderRankIn(range) !== 0) omittedKeys.push(ORDER_KEY)
    }
    finishBatch(out)
    return { chunk: { bytes: this.#takeScratch(), keyCount }, omittedKeys }
  }

  /** A failure needs no handling here, because the digests at the end of the sync reveal it. */
  installChunk({ bytes }: Chunk): void {
    const batch = spanOf(bytes)
    const { replay, wallMs } = this.#deps
    const input = new ByteReader(batch.bytes, batch.start, effectsEndOf(batch))
    const nowMs = wallMs()
    while (!input.isAtEnd && replay.read(input)) this.#applyRead(nowMs)
    replay.release()
  }

  remove(key: Key): void {
    if (key === ORDER_KEY) return applyOrder(this.#deps.node, INITIAL_ORDER)
    const ref = this.#find(key)
    if (ref !== 0) this.#space.forgetEntry(ref)
    else this.#space.forget(key.charCodeAt(0), Buffer.from(key, 'latin1'), 1, key.length)
  }

  clear(slots: SlotSet): void {
    if (slots.size === SLOT_COUNT) {
      this.#flush(ALL_DATABASES, slots)
      this.remove(ORDER_KEY)
    } else for (const slot of slots) if (this.#space.index.countOf(slot) > 0) this.#space.dropSlot(slot)
  }

  /** Only the whole keyspace can be freed at once. */
  clearGradually(slots: SlotSet): boolean {
    if (slots.size === SLOT_COUNT) this.clear(slots)
    else {
      for (const slot of slots) {
        const keyCount = this.#space.index.countOf(slot)
        if (keyCount === 0) continue
        if (this.#removalsLeft <= 0) return false
        this.#removalsLeft -= keyCount
        this.#space.dropSlot(slot)
      }
    }
    return true
  }

  pointOf(key: Key): number {
    return key === ORDER_KEY
      ? 0
      : pointOfName(this.#space, this.#bytesOf(key), NAME_START, this.#scratch.length)
  }

  summarize(points: Range): Summary {
    const { digest, keyCount } = summarizeRange(this.#space, points)
    const rank = this.#orderRankIn(points)
    return { digest: digest + rank, keyCount: keyCount + Math.sign(rank) }
  }

  keysIn(points: Range): Key[] {
    const keys = refsIn(this.#space, points).map((ref) => this.#nameOf(ref))
    if (this.#orderRankIn(points) !== 0) keys.push(ORDER_KEY)
    return keys
  }

  #nameOf(ref: number): Key {
    const { entries } = this.#space
    const start = entries.keyStart(ref)
    return nameOf(entries.databaseOf(ref), entries.keyBuffer(ref), start, start + entries.keyLength(ref))
  }

  #takeScratch(): PayloadSpan {
    const span = this.#slabs.copy(this.#scratch.bytes, 0, this.#scratch.length)
    this.#scratch.clear()
    return span
  }

  #orderRankIn({ start }: Range): number {
    return start === 0 && !this.#isOrderFixed ? this.databaseOrder : 0
  }

  /** The name is at NAME_START. Valid until the scratch buffer is used again. */
  #bytesOf(key: Key): Buffer {
    this.#scratch.length = 0
    this.#scratch.sizedText(key)
    return this.#scratch.bytes
  }

  #find(key: Key): number {
    return this.#space.findStored(key.charCodeAt(0), this.#bytesOf(key), NAME_START, this.#scratch.length)
  }

  #applyRead(nowMs: number): boolean {
    const { replay } = this.#deps
    if (!isPossibleVersion(replay.version)) return false
    this.#space.hlc.observe(replay.version)
    return replay.applyRead(nowMs) === 'applied'
  }

  /** Returns false if the effect is malformed or does not fit. `isReplaced` means that it does not read the key's present value. */
  #overwrite(key: Key, effect: PayloadSpan, isReplaced: boolean): boolean {
    if (key === ORDER_KEY) {
      applyOrder(this.#deps.node, argumentOf(effect))
      return true
    }
    const { replay, wallMs } = this.#deps
    if (!replay.read(new ByteReader(effect.bytes, effect.start, effect.end))) return false
    let isApplied = this.#applyRead(wallMs())
    // Replay refuses to go back to an older version, but that is what a rollback does.
    if (!isApplied && isReplaced) {
      this.remove(key)
      isApplied = this.#applyRead(wallMs())
    }
    replay.release()
    return isApplied
  }

  /** Returns false for any other effect, such as a slice, which no entry may have. */
  #applyDatabaseChange(effect: EncodedEffect | undefined, slots: SlotSet): boolean {
    if (effect === undefined || (effect.kind === 'key' && effect.key !== ORDER_KEY)) return false
    if (effect.kind === 'flush') this.#flush(flushedDatabaseOf(effect.bytes), slots)
    else applyOrder(this.#deps.node, argumentOf(effect.bytes))
    return true
  }

  #flush(database: number, slots: SlotSet): void {
    notifyBeforeFlush(this.#deps.node, database)
    if (slots.size === SLOT_COUNT) this.#space.clear(database)
    else this.#space.clearSlots(slots, database)
  }
}

/** After the length and the database. */
const NAME_START = 5
