/**
 * A sorted set too large for its cell. The element table maps members to scores and the ranked tree maps them to ranks;
 * both reference the same elements. Also used to accumulate the results of set operations.
 */
import { ElementTable } from '../collections/element-table.ts'
import type { LargeValue } from '../collections/large-value.ts'
import type { Keyspace } from '../keyspace.ts'
import { RankedTree } from './ranked-tree.ts'

/** Heap cost of one large sorted set: table, tree, nodes and their fields. */
const OBJECT_BYTES = 512
const NO_VALUE = new Uint8Array(0)
/** Scratch list with the elements of at most one leaf. */
const removedRefs: number[] = []

export class LargeSortedSet implements LargeValue {
  readonly elements: ElementTable
  readonly tree: RankedTree

  constructor(space: Keyspace) {
    this.elements = new ElementTable(space.arena, space.index, space.lookAhead)
    this.tree = new RankedTree(space.arena, this.elements)
  }

  get count(): number {
    return this.elements.count
  }
  get bytes(): number {
    return OBJECT_BYTES + this.elements.outOfLineBytes
  }
  get arenaBytes(): number {
    return this.elements.cellBytes + this.tree.cellBytes
  }

  /** Ref of the member's element, or 0. */
  find(member: Uint8Array, start: number, end: number): number {
    return this.elements.find(member, start, end)
  }

  /** Adds a member. Returns false, and changes nothing, if it is already in the set. */
  add(score: number, member: Uint8Array, start: number, end: number): boolean {
    const ref = this.elements.add(member, start, end, score)
    if (ref !== 0) this.tree.insert(ref)
    return ref !== 0
  }

  /** Adds a member to the element table only, as its score may still change. Pass its ref to `rank` at the end. */
  addUnranked(score: number, member: Uint8Array, start: number, end: number): number {
    return this.elements.insert(member, start, end, NO_VALUE, 0, 0, score)
  }

  /** Fastest if the scores are ascending. */
  rank(refs: readonly number[]): void {
    for (const ref of refs) this.tree.insert(ref)
  }

  remove(ref: number): void {
    this.tree.remove(ref)
    this.elements.remove(ref)
  }

  /** Removes `count` members, starting at rank `from`. The tree is updated once per leaf. */
  removeRange(from: number, count: number): void {
    const { elements, tree } = this
    while (count > 0) {
      const leaf = tree.leafAt(from)
      const first = tree.position
      const length = Math.min(count, tree.countIn(leaf) - first)
      for (let i = 0; i < length; i++) removedRefs[i] = tree.refIn(leaf, first + i)
      tree.remove(removedRefs[0]!, length)
      for (let i = 0; i < length; i++) elements.remove(removedRefs[i]!)
      count -= length
    }
  }

  release(countMax?: number): boolean {
    const isAll = countMax === undefined || this.count <= countMax
    return this.tree.release(isAll) && this.elements.release(countMax)
  }

  vacate(cursor: number): number {
    return this.tree.vacate(cursor)
  }
}
