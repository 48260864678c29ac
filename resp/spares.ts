/**
 * Spares [Machine]: objects that are used again, so that a command or a frame allocates none.
 *
 * The spare that was given last is taken first, because it is still in the processor's cache. A rare peak needs more spares, which
 * then collect at the bottom of the stack. If they were not used for long, half of them are released. Otherwise the process would
 * grow for hours: each peak shuffles the stack, and so each spare would in the end hold the longest buffer that it may keep.
 */

/** With the default, fewer than one of a hundred takes makes an item that was released before. */
const TAKES_PER_SPARE = 64

export class Spares<Item> {
  readonly #items: Item[] = []
  readonly #countMax: number
  readonly #make: () => Item
  readonly #takesPerLook: number
  /** So many items at the bottom were not used since the last look. */
  #idleCount = 0
  #takesCount = 0

  /** Items beyond `countMax` are left to the garbage collector. `takesPerLook`: how long an item may be idle. */
  constructor(countMax: number, make: () => Item, takesPerLook = countMax * TAKES_PER_SPARE) {
    this.#countMax = countMax
    this.#make = make
    this.#takesPerLook = takesPerLook
  }

  get count(): number {
    return this.#items.length
  }

  take(): Item {
    if (++this.#takesCount >= this.#takesPerLook) this.#look()
    const item = this.#items.pop()
    if (this.#items.length < this.#idleCount) this.#idleCount = this.#items.length
    return item ?? this.#make()
  }

  /** Nothing may refer to the item any more. */
  give(item: Item): void {
    if (this.#items.length < this.#countMax) this.#items.push(item)
  }

  #look(): void {
    if (this.#idleCount > 0) this.#items.splice(0, Math.ceil(this.#idleCount / 2))
    this.#idleCount = this.#items.length
    this.#takesCount = 0
  }
}
