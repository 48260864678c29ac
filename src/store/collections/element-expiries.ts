/**
 * Element expiries [Machine]: finds the elements of a table whose time has come. The score of an element is its expiry; 0: never.
 *
 * WHY NOT A SORTED TREE. Most writes move an expiry further away, and a tree would have to find and move the element each time.
 * Here the table is divided by hash into ranges of about a dozen elements, as the keyspace is into slots. Each range has a bound:
 * none of its elements ends earlier. A later expiry, or a removal, leaves the bound true, and so costs nothing. When a bound has
 * passed, the range is read, and gets its exact bound again.
 */
import type { ElementTable, NameLookup } from './element-table.ts'

const NEVER = Number.POSITIVE_INFINITY
const RANGE_ELEMENTS_MAX = 16
const OBJECT_BYTES = 256

const walked: number[] = []
/** No element ends up to the time 0, so this stays empty. */
const NONE: number[] = []

export class ElementExpiries {
  /** Of the elements that have an expiry. */
  count = 0
  /** None of them ends later. */
  latestMs = 0
  readonly #table: ElementTable
  readonly #names: NameLookup
  /** A binary tree: node n is the lesser of the nodes 2n and 2n + 1, and the second half has the ranges. */
  #bounds = Float64Array.of(NEVER, NEVER)
  /** So many ranges still have the bound of the range that was divided. Else they would all be due at one moment. */
  #inheritedCount = 0

  constructor(table: ElementTable, names: NameLookup) {
    this.#table = table
    this.#names = names
  }

  get bytes(): number {
    return OBJECT_BYTES + this.#bounds.byteLength
  }

  /** No element ends earlier. */
  get earliestMs(): number {
    return this.#bounds[1]!
  }

  set(element: number, expiryMs: number): void {
    const table = this.#table
    const beforeMs = table.scoreOf(element)
    table.setScore(element, expiryMs)
    this.count += Math.sign(expiryMs) - Math.sign(beforeMs)
    if (expiryMs > this.latestMs) this.latestMs = expiryMs
    this.#fit()
    if (expiryMs === 0 || (beforeMs !== 0 && beforeMs <= expiryMs)) return
    const bounds = this.#bounds
    const start = table.nameStart(element)
    const hash = this.#names.hashOfName(table.nameBuffer(element), start, start + table.nameLength(element))
    const rangeCount = bounds.length / 2
    const range = Math.floor(((hash >>> 0) * rangeCount) / 2 ** 32)
    for (let node = rangeCount + range; node > 0 && expiryMs < bounds[node]!; node >>>= 1)
      bounds[node] = expiryMs
  }

  /**
   * Reads the range with the earliest bound, and returns its new bound. The elements that end up to `untilMs` are appended to
   * `ended`, and the caller must remove them.
   */
  readEarliest(untilMs = 0, ended = NONE): number {
    const bounds = this.#bounds
    let node = 1
    while (2 * node < bounds.length) node = bounds[2 * node] === bounds[node] ? 2 * node : 2 * node + 1
    return this.#read(node - bounds.length / 2, untilMs, ended)
  }

  /** The walk may go on into the next range. That only makes the bound lower than it must be. */
  #read(range: number, untilMs: number, ended: number[]): number {
    const bounds = this.#bounds
    const width = 2 ** 33 / bounds.length
    let hash = range * width
    do hash = this.#table.walk(hash, RANGE_ELEMENTS_MAX / 4, walked)
    while (hash !== 0 && hash < (range + 1) * width)
    let boundMs = NEVER
    while (walked.length > 0) {
      const element = walked.pop()!
      const expiryMs = this.#table.scoreOf(element)
      if (expiryMs > untilMs) boundMs = Math.min(boundMs, expiryMs)
      else if (expiryMs !== 0) ended.push(element)
    }
    let node = bounds.length / 2 + range
    for (bounds[node] = boundMs; node > 1; node >>>= 1)
      bounds[node >>> 1] = Math.min(bounds[node]!, bounds[node ^ 1]!)
    return boundMs
  }

  /** Keeps the number of ranges in step with the table, by a small step for each write. */
  #fit(): void {
    const old = this.#bounds
    const { count } = this.#table
    if (this.#inheritedCount > 0) this.#read(--this.#inheritedCount, 0, NONE)
    else if (old.length > 2 && count < old.length / 2) this.#bounds = old.slice(0, old.length / 2)
    else if (count > (RANGE_ELEMENTS_MAX * old.length) / 2) {
      const bounds = new Float64Array(2 ** Math.ceil(Math.log2((2 * count) / RANGE_ELEMENTS_MAX)))
      bounds.set(old)
      for (let node = old.length; node < bounds.length; node++) bounds[node] = bounds[node >>> 1]!
      this.#bounds = bounds
      this.#inheritedCount = old[1] === NEVER ? 0 : bounds.length / 2
    }
  }
}
