/**
 * Handle table for collections too large for a cell; the entry stores the handle. Frees removed collections
 * incrementally and relocates the cells of live ones during defragmentation.
 */
import { assertionFailed } from '../../runtime/assertion.ts'
import type { LargeValue } from '../collections/large-value.ts'
import { DATABASE_COUNT } from '../entry.ts'

/** Maximum number of collections checked per `vacate` call. */
const VALUES_PER_VACATE_STEP = 64

export class LargeValues {
  readonly lazyFree = new LazyFree()
  /** For each physical database, the number of hashes in which a field has an expiry. */
  readonly withFieldExpiry = new Uint32Array(DATABASE_COUNT)
  readonly #values: (LargeValue | undefined)[] = []
  readonly #bytes: number[] = []
  readonly #free: number[] = []
  // Where `vacate` resumes: the collection, and the cursor within it.
  #handle = 0
  #cursor = 0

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

  /** Records the collection's size outside the arena and returns the growth since the last call. */
  account(handle: number): number {
    const { bytes } = this.#values[handle]!
    const grown = bytes - this.#bytes[handle]!
    this.#bytes[handle] = bytes
    return grown
  }

  /** Counts the hash in `withFieldExpiry` under this database, or not at all if it is undefined. */
  countFieldExpiry(value: LargeValue, database: number | undefined): void {
    if (value.countedDatabase === database) return
    if (value.countedDatabase !== undefined) this.withFieldExpiry[value.countedDatabase]!--
    if (database !== undefined) this.withFieldExpiry[database]!++
    value.countedDatabase = database
  }

  /** Removes the collection and returns its last recorded size. */
  remove(handle: number): number {
    const value = this.#values[handle]
    if (value === undefined) assertionFailed('A collection is removed only once.', { handle })
    this.countFieldExpiry(value, undefined)
    this.lazyFree.take(value)
    this.#values[handle] = undefined
    this.#free.push(handle)
    return this.#bytes[handle]!
  }

  /** Moves some cells out of pages being evacuated. Returns false once all collections have been visited. */
  vacate(): boolean {
    for (let visited = 0; visited < VALUES_PER_VACATE_STEP; visited++) {
      if (this.#handle >= this.#values.length) {
        this.#handle = this.#cursor = 0
        return false
      }
      const value = this.#values[this.#handle]
      this.#cursor = value === undefined ? 0 : value.vacate(this.#cursor)
      if (this.#cursor !== 0) return true
      this.#handle++
    }
    return true
  }

  /** Call after an arena reset, which has already freed all memory. */
  forget(): void {
    this.#values.length = this.#bytes.length = 0
    this.#free.length = 0
    this.withFieldExpiry.fill(0)
    this.#handle = this.#cursor = 0
    this.lazyFree.forget()
  }
}

/** Elements freed on removal, and per later step. More would cause noticeable latency. */
const FREED_ON_REMOVAL = 4096
const FREED_PER_STEP = 1024
/** Freeing a larger collection is deferred entirely: even its first elements are scattered in memory and slow to free. */
const DEFER_THRESHOLD_BYTES = 262_144
/** Freeing this many elements takes about as long as the rest of a request. */
const DEFER_THRESHOLD_ELEMENTS = 256
/** Once this many collections are queued, each removal frees some elements itself, so removals cannot outpace freeing. */
const DEFERRED_MAX = 256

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

  /** Takes ownership of a collection that is no longer referenced. */
  take(value: LargeValue): void {
    const isLarge =
      value.bytes + value.arenaBytes > DEFER_THRESHOLD_BYTES ||
      (value.elements?.count ?? 0) > DEFER_THRESHOLD_ELEMENTS
    const isDeferred = isLarge && this.#waiting.length < DEFERRED_MAX
    if (isDeferred || !value.release(FREED_ON_REMOVAL)) this.#waiting.push(value)
  }

  /** Frees some elements; false if there was nothing to free. */
  step(): boolean {
    const last = this.#waiting.at(-1)
    if (last?.release(FREED_PER_STEP) === true) {
      this.#waiting.pop()
      this.freedCount++
    }
    return last !== undefined
  }

  /** Call after an arena reset, which has already freed all memory. */
  forget(): void {
    this.#waiting.length = 0
  }
}
