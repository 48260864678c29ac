/**
 * A member's recent entries. Unlike in the Raft paper, the store already reflects all of them, committed or not, so a log is
 * never truncated: a member that has diverged gets a new log from a sync.
 *
 *         hints               committed entries        uncommitted entries
 *     |-------------|---------------------------------|-------------------|
 *     coveredAfter  baseIndex                         commitIndex         lastIndex
 *
 * Uncommitted entries are never trimmed, so a member always knows which keys a rollback affects.
 *
 * A log has its own copies of the batches, and reuses their memory. An entry that was read from it is valid until it is trimmed.
 */

import { assertionFailed } from '../../runtime/assertion.ts'
import type { Counters } from '../counters.ts'
import type { Limits } from '../limits.ts'
import type { Payload, PayloadStorage, Store } from '../store.ts'
import { ChangedKeys } from './changed-keys.ts'
import { bytesOf, type Entry, type Seal } from './entry.ts'
import { Hints } from './hints.ts'
import { type History, termAt } from './history.ts'
import { NO_POSITION, type Position } from './position.ts'

/** Terms that are remembered after their entries have been trimmed. */
export const OLD_TERMS_MAX = 64

/** What a log remembers of the entries that it no longer has. */
export interface LogBase {
  /** It ends at a committed entry. */
  readonly history: History
  readonly seal: Seal | null
}

interface LogPorts {
  readonly store: Pick<Store, 'createPayloadStorage' | 'effectsOf'>
  readonly counters: Counters
}

const EMPTY: LogBase = { history: { terms: [], lastIndex: 0 }, seal: null }

export class RaftLog implements History {
  readonly terms: Position[]
  readonly hints: Hints
  last: Position
  lastIndex: number
  /** The index of the last entry that was trimmed. */
  baseIndex: number
  commitIndex: number
  /** The memory of the entries that have not been trimmed. */
  bytes = 0
  /** The entry that has sealed this shard, or one that had the log before it. */
  seal: Seal | null
  readonly #store: Pick<Store, 'effectsOf'>
  readonly #storage: PayloadStorage
  /** The entries after `#offset`. Trimmed ones are removed in bulk, and are null until then. */
  #entries: (Entry | null)[] = []
  /** For each of `#entries`, the value of `#appendedBytes` before it. */
  #startBytes: number[] = []
  #appendedBytes = 0
  #offset: number
  #committedSeal: Seal | null
  /** The index of the last entry that is not a batch. No other entry changes the seal. */
  #lastControlIndex = 0

  constructor({ counters, store }: LogPorts, { history, seal }: LogBase = EMPTY) {
    const { lastIndex, terms } = history
    this.#store = store
    this.#storage = store.createPayloadStorage()
    this.terms = [...terms]
    this.last = lastIndex === 0 ? NO_POSITION : { term: terms.at(-1)!.term, index: lastIndex }
    this.lastIndex = this.baseIndex = this.commitIndex = this.#offset = lastIndex
    this.hints = new Hints(lastIndex, counters)
    this.seal = this.#committedSeal = seal
  }

  /** Everything up to the commit index, from which a sync starts the member's new log. */
  get committedBase(): LogBase {
    const terms = this.terms.filter(({ index }) => index <= this.commitIndex)
    return { history: { terms, lastIndex: this.commitIndex }, seal: this.#committedSeal }
  }

  /** Counts only entries that have not been trimmed. */
  bytesAfter(index: number): number {
    const startBytes = this.#startBytes[Math.max(index, this.baseIndex) - this.#offset]
    return startBytes === undefined ? 0 : this.#appendedBytes - startBytes
  }

  contains(position: Position): boolean {
    return termAt(this, position.index) === position.term
  }

  positionAt(index: number): Position {
    return { term: this.knownTermAt(index), index }
  }

  knownTermAt(index: number): number {
    const term = termAt(this, index)
    if (term === undefined)
      assertionFailed('The term of this index must be known.', { index, ...this.#state() })
    return term
  }

  entryAt(index: number): Entry {
    const entry = this.#entries[index - this.#offset - 1]
    if (!entry) assertionFailed('The log must have this entry.', { index, ...this.#state() })
    return entry
  }

  /** The batch of this entry, which stays valid after the entry is trimmed. Null for other kinds of entries. */
  lastingBatchAt(index: number): Payload | null {
    const entry = this.entryAt(index)
    return entry.kind === 'batch' ? this.#storage.share(entry.bytes) : null
  }

  /**
   * The entries from `firstIndex` on that fit into `bytesMax`. The first one is included even if it is larger. A caller that must
   * not allocate passes an empty array for them.
   */
  slice(firstIndex: number, bytesMax: number, entries: Entry[] = []): Entry[] {
    let bytes = 0
    for (let index = firstIndex; index <= this.lastIndex; index++) {
      const entry = this.entryAt(index)
      bytes += bytesOf(entry)
      if (bytes > bytesMax && entries.length > 0) break
      entries.push(entry)
    }
    return entries
  }

  /** Whether these entries from a peer may be appended. */
  isContinuedBy(entries: readonly Entry[]): boolean {
    let previous = this.last
    for (const entry of entries) {
      if (entry.index !== previous.index + 1 || entry.term < previous.term) return false
      previous = entry
    }
    return true
  }

  append(entry: Entry): void {
    const { index, term } = entry
    if (index !== this.lastIndex + 1 || term < this.last.term)
      assertionFailed('An entry must directly follow the last one.', { index, term, ...this.#state() })
    const position = { term, index }
    if (term > this.last.term) this.terms.push(position)
    this.last = position
    this.lastIndex = index
    this.#entries.push(
      entry.kind === 'batch' ? { kind: 'batch', bytes: this.#storage.keep(entry.bytes), term, index } : entry,
    )
    this.#startBytes.push(this.#appendedBytes)
    const bytes = bytesOf(entry)
    this.#appendedBytes += bytes
    this.bytes += bytes
    if (entry.kind === 'batch') return
    this.#lastControlIndex = index
    this.seal = sealAfter(entry, this.seal)
  }

  commitThrough(index: number): void {
    if (index > this.lastIndex) assertionFailed('A committed entry must exist.', { index, ...this.#state() })
    while (this.commitIndex < Math.min(index, this.#lastControlIndex))
      this.#committedSeal = sealAfter(this.entryAt(++this.commitIndex), this.#committedSeal)
    if (index > this.commitIndex) this.commitIndex = index
  }

  /** The keys that the entries in (after, through] changed, and perhaps some later ones. Null if they are not known. */
  keysChanged(after: number, through: number): ChangedKeys | null {
    if (after >= through) return new ChangedKeys(this.#store, [], [])
    if (after < this.hints.coveredAfter) return null
    const batches: Payload[] = []
    for (let index = Math.max(after, this.baseIndex) + 1; index <= through; index++) {
      const batch = this.lastingBatchAt(index)
      if (batch !== null) batches.push(batch)
    }
    return new ChangedKeys(this.#store, [...this.hints.keysChangedAfter(after)], batches)
  }

  /** Trims entries up to `keepAfter` until the log fits its limit. All members have those up to `replicatedIndex`. */
  trimToFit(limits: Limits, replicatedIndex: number, keepAfter = this.commitIndex): void {
    if (replicatedIndex >= this.baseIndex) this.hints.dropThrough(this.baseIndex)
    while (this.bytes > limits.logBytes && this.baseIndex < Math.min(keepAfter, this.commitIndex)) {
      const entry = this.entryAt(this.baseIndex + 1)
      if (entry.index <= replicatedIndex) this.hints.dropThrough(entry.index)
      else if (entry.kind === 'batch') this.hints.add(entry.index, this.#store.effectsOf(entry.bytes), limits)
      this.#removeFirst()
    }
  }

  /** Trims entries that all members have. */
  trimThrough(replicatedIndex: number): void {
    while (this.baseIndex < Math.min(replicatedIndex, this.commitIndex)) {
      this.#removeFirst()
      this.hints.dropThrough(this.baseIndex)
    }
  }

  #removeFirst(): void {
    const entry = this.entryAt(++this.baseIndex)
    this.bytes -= bytesOf(entry)
    if (entry.kind === 'batch') this.#storage.release(entry.bytes)
    const trimmedCount = this.baseIndex - this.#offset
    this.#entries[trimmedCount - 1] = null
    if (2 * trimmedCount >= this.#entries.length) {
      this.#entries = this.#entries.slice(trimmedCount)
      this.#startBytes = this.#startBytes.slice(trimmedCount)
      this.#offset = this.baseIndex
    }
    while ((this.terms[OLD_TERMS_MAX]?.index ?? Number.POSITIVE_INFINITY) <= this.baseIndex)
      this.terms.shift()
  }

  #state() {
    return { baseIndex: this.baseIndex, commitIndex: this.commitIndex, lastIndex: this.lastIndex }
  }
}

function sealAfter(entry: Entry, seal: Seal | null): Seal | null {
  if (entry.kind === 'batch' || entry.kind === 'start') return seal
  return entry.kind === 'cancel' ? null : entry
}
