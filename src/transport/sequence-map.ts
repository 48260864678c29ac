/**
 * A map keyed by sequence numbers, such as request IDs. A built-in Map keeps reallocating its table as entries come and
 * go. This one indexes a fixed array by the low bits of the key, and spills to a Map only the values that outlive many
 * later ones.
 */
const BUCKET_COUNT = 32

export class SequenceMap<Value> {
  size = 0
  readonly #numbers = new Float64Array(BUCKET_COUNT)
  readonly #values = new Array<Value | undefined>(BUCKET_COUNT).fill(undefined)
  /** Insertion order of each value. */
  readonly #orders = new Float64Array(BUCKET_COUNT)
  readonly #displaced = new Map<number, { value: Value; order: number }>()
  #lastOrder = 0

  get(number: number): Value | undefined {
    const at = number & (BUCKET_COUNT - 1)
    if (this.#numbers[at] === number && this.#values[at] !== undefined) return this.#values[at]
    return this.#displaced.size === 0 ? undefined : this.#displaced.get(number)?.value
  }

  has(number: number): boolean {
    return this.get(number) !== undefined
  }

  /** `number` must not already be present. */
  add(number: number, value: Value): void {
    const at = number & (BUCKET_COUNT - 1)
    const other = this.#values[at]
    if (other !== undefined)
      this.#displaced.set(this.#numbers[at]!, { value: other, order: this.#orders[at]! })
    this.#numbers[at] = number
    this.#values[at] = value
    this.#orders[at] = ++this.#lastOrder
    this.size++
  }

  /** Removes the value, and returns it. */
  take(number: number): Value | undefined {
    const at = number & (BUCKET_COUNT - 1)
    const value = this.#values[at]
    if (this.#numbers[at] !== number || value === undefined) return this.#takeDisplaced(number)
    this.#values[at] = undefined
    this.size--
    return value
  }

  #takeDisplaced(number: number): Value | undefined {
    const value = this.#displaced.get(number)?.value
    if (this.#displaced.delete(number)) this.size--
    return value
  }

  /** Returns a new array of the values in insertion order. */
  values(): Value[] {
    const all = [...this.#displaced.values()]
    for (const [at, value] of this.#values.entries())
      if (value !== undefined) all.push({ value, order: this.#orders[at]! })
    return all.sort((a, b) => a.order - b.order).map(({ value }) => value)
  }

  clear(): void {
    this.#values.fill(undefined)
    this.#displaced.clear()
    this.size = 0
  }
}
