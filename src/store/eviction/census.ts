/**
 * Measures how much memory the keys of each slot take, and how much of that belongs to keys that cannot be evicted.
 *
 * Nothing counts this as keys are written, and a sample would miss the few large values that often make up most of it. So a census
 * visits every key, a few thousand at a time. Keys change meanwhile, which makes the result approximate.
 */
import { SLOT_COUNT } from '../index/hash-slot.ts'
import type { Keyspace } from '../keyspace.ts'
import type { Eviction } from './eviction.ts'

export class Census {
  /** Both by slot, and including the keys' share of the index. */
  readonly bytes = new Float64Array(SLOT_COUNT)
  readonly unevictableBytes = new Float64Array(SLOT_COUNT)
  readonly #space: Keyspace
  readonly #eviction: Eviction
  #slot = 0
  #fromHash = 0

  constructor(space: Keyspace, eviction: Eviction) {
    this.#space = space
    this.#eviction = eviction
  }

  /** Visits about this many keys. Returns true once it has visited all. */
  step(keyCount: number): boolean {
    const { entries, index } = this.#space
    const indexBytesPerKey = index.arena.usedBytes / this.#space.totalKeyCount()
    const refs: number[] = []
    for (let left = keyCount; left > 0 && this.#slot < SLOT_COUNT; left -= refs.length) {
      const slot = this.#slot
      refs.length = 0
      this.#fromHash = index.countOf(slot) === 0 ? 0 : index.walk(slot, this.#fromHash, left, refs)
      if (this.#fromHash === 0) this.#slot++
      for (const ref of refs) {
        const bytes = entries.bytesOf(ref) + indexBytesPerKey
        this.bytes[slot]! += bytes
        if (!this.#eviction.isEvictable(ref)) this.unevictableBytes[slot]! += bytes
      }
    }
    return this.#slot === SLOT_COUNT
  }
}
