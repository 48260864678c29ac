/**
 * Finds the expired elements of a table. An element's score holds its expiry time, or 0 for none.
 *
 * A sorted tree would be wasteful: most writes postpone an expiry, and a tree would have to find and move the element
 * each time. Instead, the table is divided by hash into ranges of about a dozen elements, as the keyspace is into
 * slots. Each range has a lower bound on its expiry times. Postponing an expiry or removing an element leaves the bound
 * valid, so it costs nothing. Once a bound has passed, the range is scanned and its exact bound is recomputed.
 */
import type { ElementTable, NameLookup } from './element-table.ts'

const NEVER = Number.POSITIVE_INFINITY
const RANGE_ELEMENTS_MAX = 16
const OBJECT_BYTES = 256

const walked: number[] = []
/** Used with `untilMs` 0, when nothing can have expired, so it stays empty. */
const NONE: number[] = []

export class ElementExpiries {
  /** Number of elements with an expiry. */
  count = 0
  /** Upper bound on all expiry times. */
  latestMs = 0
  readonly #table: ElementTable
  readonly #names: NameLookup
  /**
   * An implicit min-tree: node n is the minimum of nodes 2n and 2n + 1. The second half of the array holds the ranges'
   * bounds.
   */
  #bounds = Float64Array.of(NEVER, NEVER)
  /**
   * Number of ranges that still have the bound inherited from a split. They are refreshed gradually so that they do not
   * all come due together.
   */
  #inheritedCount = 0

  constructor(table: ElementTable, names: NameLookup) {
    this.#table = table
    this.#names = names
  }

  get bytes(): number {
    return OBJECT_BYTES + this.#bounds.byteLength
  }

  /** Lower bound on all expiry times. */
  get earliestMs(): number {
    return this.#bounds[1]!
  }

  set(element: number, expiryMs: number): void {
    const table = this.#table
    const beforeMs = table.scoreOf(element)
    table.setScore(element, expiryMs)
    this.count += Math.sign(expiryMs) - Math.sign(beforeMs)
    if (expiryMs > this.latestMs) this.latestMs = expiryMs
    this.#resizeStep()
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
   * Scans the range with the earliest bound and returns its new bound. Elements that expire by `untilMs` are appended
   * to `expired`, and the caller must remove them.
   */
  readEarliest(untilMs = 0, expired = NONE): number {
    const bounds = this.#bounds
    let node = 1
    while (2 * node < bounds.length) node = bounds[2 * node] === bounds[node] ? 2 * node : 2 * node + 1
    return this.#scanRange(node - bounds.length / 2, untilMs, expired)
  }

  /** The walk may run into the next range, which only makes the bound lower than necessary. */
  #scanRange(range: number, untilMs: number, expired: number[]): number {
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
      else if (expiryMs !== 0) expired.push(element)
    }
    let node = bounds.length / 2 + range
    for (bounds[node] = boundMs; node > 1; node >>>= 1)
      bounds[node >>> 1] = Math.min(bounds[node]!, bounds[node ^ 1]!)
    return boundMs
  }

  /** Incrementally adapts the number of ranges to the table size, one step per write. */
  #resizeStep(): void {
    const old = this.#bounds
    const { count } = this.#table
    if (this.#inheritedCount > 0) this.#scanRange(--this.#inheritedCount, 0, NONE)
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
