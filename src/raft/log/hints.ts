/**
 * The names of the keys that trimmed entries changed (hinted handoff). With them, a member that has fallen behind the log
 * needs to compare only these keys, instead of descending the Merkle tree.
 */
import type { Counters } from '../counters.ts'
import type { Limits } from '../limits.ts'
import type { Effect, Key } from '../store.ts'

/** Approximate memory of a hint without the name. */
const OVERHEAD_BYTES = 48

export class Hints {
  /** The hints cover every trimmed entry after this index. */
  coveredAfter: number
  bytes = 0
  /** The index of the last trimmed entry that changed each key. */
  readonly #lastChanges = new Map<Key, number>()
  /** The last time at which there were no hints. Undefined from a drop until the next call of `expire`. */
  #emptyMs: number | undefined
  readonly #counters: Counters

  constructor(coveredAfter: number, counters: Counters) {
    this.#counters = counters
    this.coveredAfter = coveredAfter
  }

  get count(): number {
    return this.#lastChanges.size
  }

  add(index: number, effects: Iterable<Effect>, limits: Pick<Limits, 'hintBytes' | 'hintCount'>): void {
    for (const effect of effects) {
      // A flush does not name the keys that it removes.
      if (effect.kind === 'flush') return this.#giveUp(index)
      if (!this.#lastChanges.has(effect.key)) {
        this.bytes += OVERHEAD_BYTES + effect.key.length
        this.#counters.hintsQueued++
      }
      this.#lastChanges.set(effect.key, index)
      if (this.bytes > limits.hintBytes || this.count > limits.hintCount) return this.#giveUp(index)
    }
  }

  /** Call regularly. `index` is that of the last trimmed entry. */
  expire(index: number, nowMs: number, ageMsMax: number): void {
    if (this.count === 0 || this.#emptyMs === undefined) this.#emptyMs = nowMs
    else if (nowMs - this.#emptyMs > ageMsMax) this.#giveUp(index)
  }

  #giveUp(index: number): void {
    this.#counters.hintsDropped += this.count
    this.dropThrough(index)
  }

  /** Drops all hints. `index` is that of the last trimmed entry. */
  dropThrough(index: number): void {
    if (this.bytes > 0) this.#lastChanges.clear()
    this.bytes = 0
    this.#emptyMs = undefined
    this.coveredAfter = index
  }

  *keysChangedAfter(index: number): Iterable<Key> {
    for (const [key, lastChange] of this.#lastChanges) if (lastChange > index) yield key
  }
}
