/**
 * Large table [Machine]: the representation of large hashes and sets, an element table that belongs to an entry. Set
 * algebra also collects its results in one before they have an entry. The score of a field is its expiry (hashes/field-expiry.ts).
 */
import type { Keyspace } from '../keyspace.ts'
import type { Arena } from '../memory/arena.ts'
import { RankedTree } from '../sorted-sets/ranked-tree.ts'
import { ElementTable } from './element-table.ts'
import type { LargeValue } from './large-value.ts'

/** Heap cost of this object, its element table and their maps. */
const OBJECT_BYTES = 512
/** The places of `vacate` are hashes, and from here on ranks in the tree. */
const FIRST_RANK = 2 ** 32

export class LargeTable implements LargeValue {
  readonly table: ElementTable
  /** The elements that have an expiry, by that time; null before the first one. */
  byExpiry: RankedTree | null = null
  readonly #arena: Arena

  constructor(space: Keyspace) {
    this.#arena = space.arena
    this.table = new ElementTable(space.arena, space.index, space.ahead)
  }

  get elements(): ElementTable {
    return this.table
  }

  get bytes(): number {
    return OBJECT_BYTES + this.table.apartBytes
  }

  get arenaBytes(): number {
    return this.table.cellBytes + (this.byExpiry?.cellBytes ?? 0)
  }

  /** 0: no element has an expiry. */
  get firstExpiryMs(): number {
    const tree = this.byExpiry
    return tree === null || tree.count === 0 ? 0 : tree.scoreIn(tree.leafAt(0), 0)
  }

  /** 0: the element never ends. */
  setExpiry(element: number, expiryMs: number): void {
    const { table } = this
    const before = table.scoreOf(element)
    if (before === expiryMs) return
    this.byExpiry ??= new RankedTree(this.#arena, table)
    if (before !== 0 && expiryMs !== 0) return this.byExpiry.rescore(element, expiryMs)
    if (before !== 0) this.byExpiry.remove(element)
    table.setScore(element, expiryMs)
    if (expiryMs !== 0) this.byExpiry.insert(element)
  }

  /** Keeps the expiry. Returns the ref of the element from now on. */
  setValue(element: number, value: Uint8Array, start: number, end: number): number {
    const tree = this.byExpiry !== null && this.table.scoreOf(element) !== 0 ? this.byExpiry : null
    tree?.remove(element)
    const moved = this.table.setValue(element, value, start, end)
    tree?.insert(moved)
    return moved
  }

  remove(element: number): void {
    if (this.byExpiry !== null) this.setExpiry(element, 0)
    this.table.remove(element)
  }

  release(countMax?: number): boolean {
    const isAll = countMax === undefined || this.table.count <= countMax
    return (this.byExpiry?.release(isAll) ?? true) && this.table.release(countMax)
  }

  vacate(place: number): number {
    if (place < FIRST_RANK) return this.table.vacate(place) || (this.byExpiry === null ? 0 : FIRST_RANK)
    const rank = this.byExpiry?.vacate(place - FIRST_RANK) ?? 0
    return rank === 0 ? 0 : FIRST_RANK + rank
  }
}

/** Of an entry whose storage is OBJECT. */
export function largeTableOf(space: Keyspace, ref: number): LargeTable {
  return space.entries.objectOf(ref) as LargeTable
}

export function tableOf(space: Keyspace, ref: number): ElementTable {
  return largeTableOf(space, ref).table
}
