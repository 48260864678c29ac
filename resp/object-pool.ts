/**
 * An object pool that lets commands and frames run without allocating.
 *
 * The pool is LIFO, because the most recently released object is still in the CPU cache. Objects created for a rare
 * peak collect at the bottom of the stack, and half of those that stay idle are dropped periodically. Otherwise memory
 * would grow for hours: each peak reorders the stack, so every object would eventually retain the largest buffer it is
 * allowed to.
 */

/** With this default, fewer than 1% of takes have to re-create a trimmed item. */
const TAKES_PER_ITEM = 64

export class ObjectPool<Item> {
  readonly #items: Item[] = []
  readonly #countMax: number
  readonly #make: () => Item
  readonly #takesPerTrim: number
  /** Number of items at the bottom of the stack that have not been used since the last trim. */
  #idleCount = 0
  #takesCount = 0

  /** Items beyond `countMax` are left to the garbage collector. Idle items are trimmed every `takesPerTrim` takes. */
  constructor(countMax: number, make: () => Item, takesPerTrim = countMax * TAKES_PER_ITEM) {
    this.#countMax = countMax
    this.#make = make
    this.#takesPerTrim = takesPerTrim
  }

  get count(): number {
    return this.#items.length
  }

  take(): Item {
    if (++this.#takesCount >= this.#takesPerTrim) this.#trim()
    const item = this.#items.pop()
    if (this.#items.length < this.#idleCount) this.#idleCount = this.#items.length
    return item ?? this.#make()
  }

  /** Returns an item to the pool. No references to it may remain. */
  release(item: Item): void {
    if (this.#items.length < this.#countMax) this.#items.push(item)
  }

  #trim(): void {
    if (this.#idleCount > 0) this.#items.splice(0, Math.ceil(this.#idleCount / 2))
    this.#idleCount = this.#items.length
    this.#takesCount = 0
  }
}
