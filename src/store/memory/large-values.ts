/**
 * Large values [Machine]: the collections too large for a cell, each under the handle that its entry stores. Frees
 * removed collections in small steps, and moves the cells of live ones out of pages set aside.
 */
import { assertionFailed } from '../../assertion.ts'
import type { LargeValue } from '../collections/large-value.ts'

/** Collections checked per call while they have nothing to move. */
const LOOKED_AT_ONCE = 64

export class LargeValues {
  readonly lazyFree = new LazyFree()
  readonly #values: (LargeValue | undefined)[] = []
  readonly #bytes: number[] = []
  readonly #free: number[] = []
  // Where `vacate` continues: the collection, and the place in it.
  #handle = 0
  #place = 0

  /** Stores a collection; returns its handle. */
  add(value: LargeValue): number {
    const handle = this.#free.pop() ?? this.#values.length
    this.#values[handle] = value
    this.#bytes[handle] = value.bytes
    return handle
  }

  get(handle: number): LargeValue {
    return this.#values[handle]!
  }

  /** Notes the collection's bytes outside the arena; returns the growth since the last call. */
  account(handle: number): number {
    const { bytes } = this.#values[handle]!
    const grown = bytes - this.#bytes[handle]!
    this.#bytes[handle] = bytes
    return grown
  }

  /** Removes the collection; returns its last noted bytes. */
  remove(handle: number): number {
    const value = this.#values[handle]
    if (value === undefined) assertionFailed('A collection is removed only once.', { handle })
    this.lazyFree.take(value)
    this.#values[handle] = undefined
    this.#free.push(handle)
    return this.#bytes[handle]!
  }

  /** Moves some cells out of pages set aside; false if all collections have been visited. */
  vacate(): boolean {
    for (let looks = 0; looks < LOOKED_AT_ONCE; looks++) {
      if (this.#handle >= this.#values.length) {
        this.#handle = this.#place = 0
        return false
      }
      const value = this.#values[this.#handle]
      this.#place = value === undefined ? 0 : value.vacate(this.#place)
      if (this.#place !== 0) return true
      this.#handle++
    }
    return true
  }

  /** The arena was reset: all memory is free already. */
  forget(): void {
    this.#values.length = this.#bytes.length = 0
    this.#free.length = 0
    this.#handle = this.#place = 0
    this.lazyFree.forget()
  }
}

/** Elements freed when the collection is removed, and in each later step: more would be a noticeable delay. */
const FREED_AT_ONCE = 4096
const FREED_A_STEP = 1024
/** A larger collection is not touched at its removal: its first elements lie far apart, which is slow as well. */
const LONG_BYTES = 262_144
/**
 * With so many untouched collections waiting, each further removal frees elements itself, so that removals cannot outrun
 * freeing.
 */
const UNTOUCHED_MAX = 64

/**
 * Frees the memory of removed large collections. The key is removed at once; the memory of its value is freed in small steps, so
 * that removing a million elements does not delay other clients.
 */
class LazyFree {
  /** Collections that were freed completely by later steps. */
  freedCount = 0
  readonly #waiting: LargeValue[] = []

  /** Collections that still hold memory. */
  get waitingCount(): number {
    return this.#waiting.length
  }

  /** Takes over a collection that has no references any more. */
  take(value: LargeValue): void {
    const isLong = value.bytes + value.arenaBytes > LONG_BYTES
    const isUntouched = isLong && this.#waiting.length < UNTOUCHED_MAX
    if (isUntouched || !value.release(FREED_AT_ONCE)) this.#waiting.push(value)
  }

  /** Frees some elements; false if there was nothing to free. */
  step(): boolean {
    const last = this.#waiting.at(-1)
    if (last?.release(FREED_A_STEP) === true) {
      this.#waiting.pop()
      this.freedCount++
    }
    return last !== undefined
  }

  /** The arena was reset: all memory is free already. */
  forget(): void {
    this.#waiting.length = 0
  }
}
