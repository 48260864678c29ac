/**
 * The representation of large hashes and sets: an element table owned by an entry. Set operations also use one to
 * collect results before they have an entry. A hash field's score holds its expiry (hashes/field-expiry.ts).
 */
import type { Keyspace } from '../keyspace.ts'
import { ElementExpiries } from './element-expiries.ts'
import { ElementTable } from './element-table.ts'
import type { LargeValue } from './large-value.ts'

/** Heap cost of this object, its element table and their maps. */
const OBJECT_BYTES = 512
/** Heap cost of `ElementExpiries`, plus the table's row in the expiry index. */
const EXPIRIES_BYTES = 128

export class LargeTable implements LargeValue {
  readonly table: ElementTable
  /** Null while no element has an expiry. */
  expiries: ElementExpiries | null = null
  countedDatabase: number | undefined = undefined
  readonly #space: Keyspace

  constructor(space: Keyspace) {
    this.#space = space
    this.table = new ElementTable(space.arena, space.index, space.lookAhead)
  }

  get elements(): ElementTable {
    return this.table
  }

  get bytes(): number {
    return OBJECT_BYTES + this.table.outOfLineBytes + (this.expiries === null ? 0 : EXPIRIES_BYTES)
  }

  get arenaBytes(): number {
    return this.table.cellBytes
  }

  /** Lower bound on the elements' expiry times, or 0 if none has an expiry. */
  get firstExpiryMs(): number {
    return this.expiries?.earliestMs ?? 0
  }

  /** An `expiryMs` of 0 removes the expiry. */
  setExpiry(element: number, expiryMs: number): void {
    if (this.expiries === null && expiryMs === 0) return
    this.expiries ??= new ElementExpiries(this.table, this.#space.lookAhead, this.#space.expiries.index)
    this.expiries.set(element, expiryMs)
    if (this.expiries.count === 0) this.expiries = null
  }

  remove(element: number): void {
    this.setExpiry(element, 0)
    this.table.remove(element)
  }

  release(countMax?: number): boolean {
    return this.table.release(countMax)
  }

  vacate(cursor: number): number {
    return this.table.vacate(cursor)
  }
}

/** The entry's storage must be OBJECT. */
export function largeTableOf(space: Keyspace, ref: number): LargeTable {
  return space.entries.objectOf(ref) as LargeTable
}

export function tableOf(space: Keyspace, ref: number): ElementTable {
  return largeTableOf(space, ref).table
}
