/**
 * The member's side of a sync. sync-sender.ts describes the stream.
 *
 * PROBLEM. A sync overwrites the copy in place, so an interrupted one leaves data that belongs to no position. Suppose that A
 * starts to roll back for B, B dies before it has committed anything, and C is behind A. Two of three nodes run, but A cannot
 * lead and does not vote for C.
 *
 * RULES.
 *   1. A member overwrites its copy only if its position is below one that is known to be committed. Every majority then has a
 *      better copy. Until then it buffers the changes and stays whole, and applies them in one step at the end.
 *   2. It buffers the beginning of every sync, so that this path is in daily use, and a short sync never costs a whole copy.
 *   3. While it overwrites, it keeps its old position for voting, is never elected, and acknowledges no entry.
 *   4. A sync never moves a position backward, because the member may have acknowledged it.
 *   5. If the buffer is full, the member overwrites its copy despite rule 1. The commit that it waits for may need this very copy,
 *      so waiting would be a certain outage. Overwriting risks one only if the primary dies too (../orphaned-log.ts).
 */
import { bytesOf, type Entry } from '../log/entry.ts'
import { commonIndex, type History } from '../log/history.ts'
import { comparePositions, type Position } from '../log/position.ts'
import { type LogBase, RaftLog } from '../log/raft-log.ts'
import type { Needs, RangeDigest, Sync, SyncFrame, SyncReply } from '../messages.ts'
import type { ShardState } from '../shard-state.ts'
import type { Range } from '../slot-set.ts'
import {
  ABSENT,
  type Chunk,
  type Effect,
  type Image,
  isSameVersion,
  type Key,
  type KeyVersion,
  type Payload,
} from '../store.ts'
import { BufferedCopy } from './buffered-copy.ts'
import { emptySlotsOf } from './merkle-tree.ts'

type Result = SyncReply['result']

/** The reply that a frame accumulates. */
type GrowingNeeds = {
  -readonly [Name in keyof Needs]: Needs[Name] extends readonly (infer Item)[] ? Item[] : Needs[Name]
}

export class SyncReceiver {
  readonly #state: ShardState
  readonly #copy: BufferedCopy
  /** The streamed entries, which become the member's log. */
  readonly #log: RaftLog
  /** The copy already reflects the entries up to this index. */
  #appliedIndex = 0
  #entryBytes = 0
  readonly #missingKeys = new Set<Key>()
  /** The replies that the primary may not have received, by frame number. */
  readonly #replies = new Map<number, Needs>()
  #processedCount = 0

  constructor(state: ShardState, base: LogBase) {
    const { store } = state.host
    this.#state = state
    this.#copy = new BufferedCopy(store, state.descriptor.slots)
    this.#log = new RaftLog(state.host, base)
    // Keys from a sync that ran out of memory, or from before maxmemory was lowered, would stay in the way even if the data fits by now.
    if (state.isOutOfMemory && state.mayOverwriteCopy) state.isWhole = false
    if (state.isWhole) return
    this.#copy.apply()
    if (state.isOutOfMemory) store.clear(state.descriptor.slots)
  }

  /** Returns the reply, or null for a frame that is out of order. */
  receive({ answered, frame, number }: Sync, commit: Position): Result | null {
    for (const replied of this.#replies.keys()) if (replied <= answered) this.#replies.delete(replied)
    if (number !== this.#processedCount + 1) return this.#replies.get(number) ?? null
    this.#processedCount = number
    const needs: GrowingNeeds = { missingKeys: [], differingRanges: [], emptyRanges: [], commonIndex: null }
    const result = this.#process(frame, needs)
    const log = this.#log
    log.commitThrough(Math.min(commit.index, log.lastIndex))
    log.trimToFit(this.#state.host.limits, 0)
    if (result !== undefined) return result
    this.#limitBuffer()
    this.#replies.set(number, needs)
    return needs
  }

  #process(frame: SyncFrame, needs: GrowingNeeds): 'whole' | 'aborted' | undefined {
    switch (frame.kind) {
      case 'begin':
        this.#onBegin(frame.history, needs)
        break
      case 'entries':
        if (!this.#log.isContinuedBy(frame.entries)) return 'aborted'
        for (const entry of frame.entries) this.#onEntry(entry, needs)
        break
      case 'digests':
        this.#onDigests(frame.digests, needs)
        break
      case 'versions':
        this.#onVersions(frame.versions, frame.range, needs)
        break
      case 'images':
        return this.#onImages(frame.images)
      case 'chunk':
        return this.#onChunk(frame.chunk)
      case 'slices':
        return this.#onSlices(frame.key, frame.batches, frame.isLast)
      case 'end':
        return this.#onEnd(frame.digests, needs)
    }
    return undefined
  }

  /** Only this member knows which keys its own entries after the common position have changed. */
  #onBegin(history: History, needs: GrowingNeeds): void {
    const { descriptor, host, isWhole, log } = this.#state
    const common = commonIndex(log, history)
    const ownKeys = isWhole && log.lastIndex > 0 ? log.keysChanged(common, log.lastIndex)?.takeAll() : null
    // By the time that a descent got to them, the streamed entries would have put a key into most slots.
    needs.emptyRanges = emptySlotsOf(host.store, descriptor.slots)
    if (!ownKeys) return
    needs.commonIndex = this.#appliedIndex = common
    for (const key of ownKeys) this.#reportMissing(key, needs)
  }

  #onEntry(entry: Entry, needs: GrowingNeeds): void {
    this.#log.append(entry)
    this.#entryBytes += bytesOf(entry)
    if (entry.kind !== 'batch' || entry.index <= this.#appliedIndex) return
    for (const effect of this.#state.host.store.effectsOf(entry.bytes)) this.#onEffect(effect, needs)
  }

  #onEffect(effect: Effect, needs: GrowingNeeds): void {
    const copy = this.#copy
    if (effect.kind === 'flush') {
      copy.applyEffect(effect)
      for (const key of this.#missingKeys) if (effect.removes(key)) this.#missingKeys.delete(key)
      return
    }
    const { base, key, version } = effect
    if (isSameVersion(version, ABSENT)) copy.remove(key)
    else if (base === null || isSameVersion(copy.versionOf(base.key), base.version)) copy.applyEffect(effect)
    else return this.#reportMissing(key, needs)
    this.#missingKeys.delete(key)
  }

  #onDigests(digests: readonly RangeDigest[], needs: GrowingNeeds): void {
    for (const { digest, range } of digests) {
      const comparison = this.#copy.compare(range, digest)
      if (comparison === 'empty') needs.emptyRanges.push(range)
      else if (comparison === 'differs') needs.differingRanges.push(range)
    }
  }

  #onVersions(versions: readonly KeyVersion[], range: Range | null, needs: GrowingNeeds): void {
    const copy = this.#copy
    if (range !== null) {
      const listed = new Set(versions.map(({ key }) => key))
      for (const key of copy.keysIn(range)) if (!listed.has(key)) copy.remove(key)
    }
    for (const { key, version } of versions) {
      if (isSameVersion(copy.versionOf(key), version)) continue
      if (isSameVersion(version, ABSENT)) copy.remove(key)
      else this.#reportMissing(key, needs)
    }
  }

  #onImages(images: readonly Image[]): 'aborted' | undefined {
    const { counters } = this.#state.host
    if (this.#state.isOutOfMemory) return this.#abortForMemory()
    for (const image of images) {
      this.#copy.install(image)
      this.#missingKeys.delete(image.key)
      counters.keysReceived++
      counters.bytesReceived += image.bytes.length
    }
    return undefined
  }

  #onChunk(chunk: Chunk): 'aborted' | undefined {
    const { counters } = this.#state.host
    if (this.#state.isOutOfMemory) return this.#abortForMemory()
    this.#copy.installChunk(chunk)
    counters.keysReceived += chunk.keyCount
    counters.bytesReceived += chunk.bytes.length
    return undefined
  }

  #onSlices(key: Key, batches: readonly Payload[], isLast: boolean): 'aborted' | undefined {
    const { counters } = this.#state.host
    if (this.#state.isOutOfMemory) return this.#abortForMemory()
    for (const batch of batches) {
      if (!this.#copy.extend(key, batch)) return 'aborted'
      counters.bytesReceived += batch.length
    }
    if (!isLast) return undefined
    this.#missingKeys.delete(key)
    counters.keysReceived++
    return undefined
  }

  #abortForMemory(): 'aborted' {
    this.#state.host.counters.syncsOutOfMemory++
    return 'aborted'
  }

  #onEnd(digests: readonly RangeDigest[], needs: GrowingNeeds): 'whole' | 'aborted' | undefined {
    const state = this.#state
    if (comparePositions(this.#log.last, state.log.last) < 0) return 'aborted'
    if (this.#missingKeys.size > 0) {
      needs.missingKeys.push(...this.#missingKeys.values().take(state.host.limits.keysPerMessage))
      return undefined
    }
    this.#copy.apply()
    // The rules make the digests equal, so a difference means that one of the copies was damaged.
    this.#onDigests(digests, needs)
    state.isWhole = needs.differingRanges.length + needs.emptyRanges.length === 0
    if (!state.isWhole) return undefined
    state.log = this.#log
    return state.isOverfullLearner ? this.#abortForMemory() : 'whole'
  }

  #reportMissing(key: Key, needs: GrowingNeeds): void {
    if (this.#missingKeys.has(key)) return
    this.#missingKeys.add(key)
    needs.missingKeys.push(key)
  }

  #limitBuffer(): void {
    const state = this.#state
    const { syncBufferBytes, syncBufferBytesMax } = state.host.limits
    const bytesMax = state.mayOverwriteCopy ? syncBufferBytes : syncBufferBytesMax
    // A merge needs a whole copy of its frozen source, whose sync has no key to change.
    if (!this.#copy.hasBufferedChanges || this.#copy.bytes + this.#entryBytes <= bytesMax) return
    state.isWhole = false
    this.#copy.apply()
  }
}
