/**
 * Iterates over a sorted set by rank, in either direction, without allocating per member. Reads the store's memory
 * directly, so the set must not change during a walk.
 */
import type { ElementTable } from '../collections/element-table.ts'
import type { Keyspace } from '../keyspace.ts'
import type { LargeSortedSet } from './large-sorted-set.ts'
import { memberLength, memberStart, nextElement, scoreAt, seekElement } from './packed-sorted-set.ts'
import type { RankedTree } from './ranked-tree.ts'

const OFFSETS_MIN = 128
const NO_BYTES: Buffer = Buffer.alloc(0)

export class SortedSetWalk {
  /** The member of the current element is buffer[start, end). */
  buffer: Buffer = NO_BYTES
  start = 0
  end = 0
  score = 0
  /** The element's ref (large sets only). */
  element = 0

  #remaining = 0
  #isReverse = false
  #tree: RankedTree | null = null
  #elements: ElementTable | null = null
  // Large sets: the leaf and the index within it. Packed sets: the offset of the next element or, for reverse walks,
  // all offsets in `#offsets`.
  #leaf = 0
  #position = 0
  #offsets = new Uint32Array(OFFSETS_MIN)

  /** Starts before the element with this rank; `next` then returns `count` elements, downwards if reverse. */
  open(space: Keyspace, ref: number, rank: number, count: number, isReverse: boolean): void {
    const entries = space.entries
    if (entries.isLarge(ref)) {
      this.openLarge(entries.objectOf(ref) as LargeSortedSet, rank, count, isReverse)
      return
    }
    this.#remaining = count
    this.#isReverse = isReverse
    this.#tree = null
    this.#elements = null
    this.element = 0
    if (count === 0) return
    this.buffer = entries.valueBuffer(ref)
    const start = entries.valueStart(ref)
    if (!isReverse) {
      this.#position = start + seekElement(this.buffer, start, entries.valueLength(ref), rank)
      return
    }
    const first = rank - count + 1
    if (this.#offsets.length < count) this.#offsets = new Uint32Array(count * 2)
    let at = start + seekElement(this.buffer, start, entries.valueLength(ref), first)
    for (let i = 0; i < count; i++) {
      this.#offsets[i] = at
      at = nextElement(this.buffer, at)
    }
  }

  openLarge(large: LargeSortedSet, rank: number, count: number, isReverse: boolean): void {
    this.#remaining = count
    this.#isReverse = isReverse
    this.#tree = large.tree
    this.#elements = large.elements
    if (count === 0) return
    this.#leaf = large.tree.leafAt(rank)
    this.#position = large.tree.position
  }

  release(): void {
    this.buffer = NO_BYTES
    this.#tree = null
    this.#elements = null
    this.#remaining = 0
  }

  /** Moves to the next element; false when there is none left. */
  next(): boolean {
    if (!this.nextScore()) return false
    const elements = this.#elements
    if (elements === null) return true
    this.buffer = elements.nameBuffer(this.element)
    this.start = elements.nameStart(this.element)
    this.end = this.start + elements.nameLength(this.element)
    return true
  }

  /**
   * Like `next`, but only guarantees that `score` is set. Members of a large set are scattered in memory and slow to
   * read.
   */
  nextScore(): boolean {
    if (this.#remaining === 0) return false
    this.#remaining--
    if (this.#tree !== null) this.#nextLarge(this.#tree)
    else this.#nextPacked()
    return true
  }

  #nextPacked(): void {
    const buffer = this.buffer
    const at = this.#isReverse ? this.#offsets[this.#remaining]! : this.#position
    this.score = scoreAt(buffer, at)
    this.start = memberStart(buffer, at)
    this.end = this.start + memberLength(buffer, at)
    this.#position = this.end
  }

  #nextLarge(tree: RankedTree): void {
    this.element = tree.refIn(this.#leaf, this.#position)
    this.score = tree.scoreIn(this.#leaf, this.#position)
    if (this.#remaining === 0) return
    if (!this.#isReverse) {
      if (++this.#position < tree.countIn(this.#leaf)) return
      this.#leaf = tree.nextLeaf(this.#leaf)
      this.#position = 0
    } else if (--this.#position < 0) {
      this.#leaf = tree.previousLeaf(this.#leaf)
      this.#position = tree.countIn(this.#leaf) - 1
    }
  }
}
