/**
 * Spares [Machine]: objects and lists that are used again, so that a command or a frame allocates none.
 */
export class Spares<Item> {
  readonly #items: Item[] = []
  readonly #countMax: number
  readonly #make: () => Item

  /** Items beyond `countMax` are left to the garbage collector. */
  constructor(countMax: number, make: () => Item) {
    this.#countMax = countMax
    this.#make = make
  }

  take(): Item {
    return this.#items.pop() ?? this.#make()
  }

  /** Nothing may refer to the item any more. */
  give(item: Item): void {
    if (this.#items.length < this.#countMax) this.#items.push(item)
  }
}

/** Keeps the capacity of the list: setting its length to 0 costs a call of the runtime, and growing again another. */
export function empty(list: unknown[]): void {
  while (list.length > 0) list.pop()
}

/** `splice` would make a list of what it removes. */
export function dropFirst(list: unknown[], count: number): void {
  if (count === 0) return
  for (let at = count; at < list.length; at++) list[at - count] = list[at]
  for (let left = count; left > 0; left--) list.pop()
}
