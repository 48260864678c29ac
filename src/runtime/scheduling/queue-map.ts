/**
 * A Map with efficient FIFO eviction.
 *
 * A new iterator must skip all deleted entries at the front, so one iterator is reused across evictions. However, an
 * idle iterator retains every backing table that V8 has allocated for the Map since it last advanced, so it is dropped
 * when evictions stop.
 */
export class QueueMap<Key, Value> extends Map<Key, Value> {
  #iterator: Iterator<Key> | undefined
  #setsLeft = 0

  /** The map must not be empty, and the caller must delete this key. */
  nextToEvict(): Key {
    this.#setsLeft = this.size
    this.#iterator ??= this.keys()
    return this.#iterator.next().value
  }

  override set(key: Key, value: Value): this {
    if (this.#iterator !== undefined && this.#setsLeft-- === 0) this.#iterator = undefined
    return super.set(key, value)
  }

  override clear(): void {
    this.#iterator = undefined
    super.clear()
  }
}
