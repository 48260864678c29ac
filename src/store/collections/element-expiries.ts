/**
 * Tracks the expiring elements of a table in the expiry index. An element's score holds its expiry time, or 0 for none.
 */
import { type ExpiryIndex, type ExpirySource, NO_REFS } from '../index/expiry-index.ts'
import type { ElementTable, NameLookup } from './element-table.ts'

/**
 * When a table grows, its new ranges inherit old bounds, and would all come due with the oldest element. A command cannot
 * run until they are scanned, so insertions into a large table refresh them faster than they multiply.
 */
const INSERTIONS_PER_REFRESH = 4
const REFRESHED_ELEMENTS_MIN = 256

export class ElementExpiries implements ExpirySource {
  /** Number of elements with an expiry. */
  count = 0
  /** Upper bound on all expiry times. */
  latestMs = 0
  readonly #table: ElementTable
  readonly #names: NameLookup
  readonly #index: ExpiryIndex
  #insertionsUntilRefresh = INSERTIONS_PER_REFRESH

  constructor(table: ElementTable, names: NameLookup, index: ExpiryIndex) {
    this.#table = table
    this.#names = names
    this.#index = index
  }

  /** Lower bound on all expiry times. */
  get earliestMs(): number {
    return this.#index.boundOf(this.#table.table)
  }

  expiryOf(element: number): number {
    return this.#table.scoreOf(element)
  }

  set(element: number, expiryMs: number): void {
    const table = this.#table
    const beforeMs = table.scoreOf(element)
    table.setScore(element, expiryMs)
    this.count += Math.sign(expiryMs) - Math.sign(beforeMs)
    if (expiryMs > this.latestMs) this.latestMs = expiryMs
    const isEarlier = expiryMs !== 0 && (beforeMs === 0 || expiryMs < beforeMs)
    if (isEarlier) this.#index.add(table.table, this.#hashOf(element), expiryMs)
  }

  onInserted(element: number): void {
    const table = this.#table
    if (table.count < REFRESHED_ELEMENTS_MIN || --this.#insertionsUntilRefresh > 0) return
    this.#insertionsUntilRefresh = INSERTIONS_PER_REFRESH
    this.#index.refresh(table.table, this.#hashOf(element), this)
  }

  #hashOf(element: number): number {
    const table = this.#table
    const start = table.nameStart(element)
    return this.#names.hashOfName(table.nameBuffer(element), start, start + table.nameLength(element))
  }

  /** See `ExpiryIndex.scanEarliest`. */
  scanEarliest(untilMs = 0, expired = NO_REFS): number {
    return this.#index.scanEarliest(this.#table.table, this, untilMs, expired)
  }
}
