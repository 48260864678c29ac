/**
 * A counted B+tree that orders the elements of a large sorted set by (score, member bytes). Its nodes are arena cells,
 * so even ten million members put no load on the garbage collector.
 *
 * Each inner node entry holds the score and ref of the smallest element in its subtree, and the subtree's element
 * count. Full nodes are split on the way down and sparse ones merged on the way up. Scores are stored in the nodes, so
 * member bytes are read only to break ties. The element table owns the elements. A `Cut` is a search boundary between
 * two adjacent elements.
 */
import type { ElementTable } from '../collections/element-table.ts'
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { reusable } from '../reusable.ts'
import { Cut } from './cut.ts'

const SPARSE = 16
const MERGED_MAX = 48
const LEVELS_MAX = 16

// Scratch root-to-leaf path, shared by all trees. It is never used across calls.
const pathNode = new Uint32Array(LEVELS_MAX)
const pathEntry = new Uint32Array(LEVELS_MAX)
const scratchCut = reusable(new Cut())

export class RankedTree {
  count = 0
  /** Index within the leaf of the rank last passed to `leafAt`. */
  position = 0
  readonly #nodes: RankedNodes
  readonly #elements: ElementTable
  #root = 0
  /** Levels of inner nodes; 0 when the root is a leaf. */
  #height = 0
  /** Children of the root that `release` has freed. */
  #releasedChildCount = 0

  constructor(arena: Arena, elements: ElementTable) {
    this.#nodes = new RankedNodes(arena)
    this.#elements = elements
  }

  get cellBytes(): number {
    return this.#nodes.cellBytes
  }

  /** Adds an element with the score in its cell. */
  insert(ref: number): void {
    const nodes = this.#nodes
    const score = this.#elements.scoreOf(ref)
    if (this.#root === 0) this.#root = nodes.makeLeaf()
    else if (this.#tryAppend(score, ref)) return
    this.#cutAt(score, ref, false)
    if (nodes.count(this.#root, this.#height) === CAPACITY) this.#growRoot()
    let node = this.#root
    let isLast = true
    for (let level = this.#height; level > 0; level--) {
      const count = nodes.count(node, level)
      const below = this.#below(node, count, scratchCut)
      let entry = below === 0 ? 0 : below - 1
      isLast &&= entry === count - 1
      const child = nodes.child(node, entry)
      if (nodes.count(child, level - 1) === CAPACITY) {
        // Ascending inserts leave full nodes instead of half-full ones.
        const isAppend = isLast && this.#below(child, CAPACITY, scratchCut) === CAPACITY
        this.#split(node, entry, level, isAppend ? CAPACITY - 1 : (CAPACITY + 1) >>> 1)
        if (this.#isBelow(scratchCut, node, entry + 1)) entry++
      }
      nodes.addElements(node, entry, 1)
      if (below === 0) nodes.setElement(node, 0, score, ref)
      node = nodes.child(node, entry)
    }
    const count = nodes.count(node, 0)
    const index = this.#below(node, count, scratchCut)
    nodes.shift(node, index, count, 1, 0)
    nodes.setElement(node, index, score, ref)
    nodes.setCount(node, 0, count + 1)
    this.count++
  }

  /** Copies, stored ranges and time series arrive in ascending order, which needs no search while the last leaf has room. */
  #tryAppend(score: number, ref: number): boolean {
    const nodes = this.#nodes
    let node = this.#root
    for (let level = this.#height; level > 0; level--) {
      const last = nodes.count(node, level) - 1
      if (score < nodes.score(node, last)) return false
      pathNode[level] = node
      pathEntry[level] = last
      node = nodes.child(node, last)
    }
    const count = nodes.count(node, 0)
    if (count === CAPACITY || score <= nodes.score(node, count - 1)) return false
    nodes.setElement(node, count, score, ref)
    nodes.setCount(node, 0, count + 1)
    for (let level = this.#height; level > 0; level--)
      nodes.addElements(pathNode[level]!, pathEntry[level]!, 1)
    this.count++
    return true
  }

  /**
   * Removes `length` adjacent elements of one leaf, starting with `ref`. Its cell must still hold the score with which it
   * was inserted.
   */
  remove(ref: number, length = 1): void {
    const leaf = this.#locate(ref)
    this.#removeAt(leaf, this.position, length)
  }

  /** Changes the score of an element, in the tree and in its cell. */
  rescore(ref: number, score: number): void {
    const leaf = this.#locate(ref)
    const index = this.position
    if (index > 0 && index < this.#nodes.count(leaf, 0) - 1) {
      this.#cutAt(score, ref, false)
      if (this.#isBelow(scratchCut, leaf, index - 1) && !this.#isBelow(scratchCut, leaf, index + 1)) {
        this.#nodes.setElement(leaf, index, score, ref)
        this.#elements.setScore(ref, score)
        return
      }
    }
    this.#removeAt(leaf, index, 1)
    this.#elements.setScore(ref, score)
    this.insert(ref)
  }

  rankOf(ref: number): number {
    this.#cutAt(this.#elements.scoreOf(ref), ref, true)
    return this.countBelow(scratchCut) - 1
  }

  /** Number of elements below the cut, which is the rank of the first element above it. */
  countBelow(cut: Cut): number {
    if (this.#root === 0) return 0
    const nodes = this.#nodes
    let node = this.#root
    let rank = 0
    for (let level = this.#height; level > 0; level--) {
      const below = this.#below(node, nodes.count(node, level), cut)
      const entry = below === 0 ? 0 : below - 1
      rank += nodes.elementsBefore(node, entry)
      node = nodes.child(node, entry)
    }
    return rank + this.#below(node, nodes.count(node, 0), cut)
  }

  /** Returns the leaf that holds the element of this rank (0..count-1) and sets `position` to its index in that leaf. */
  leafAt(rank: number): number {
    const nodes = this.#nodes
    let node = this.#root
    for (let level = this.#height; level > 0; level--) {
      let entry = 0
      let elements = nodes.elements(node, 0)
      while (rank >= elements) {
        rank -= elements
        elements = nodes.elements(node, ++entry)
      }
      node = nodes.child(node, entry)
    }
    this.position = rank
    return node
  }

  refAt(rank: number): number {
    const leaf = this.leafAt(rank)
    return this.#nodes.ref(leaf, this.position)
  }

  refIn(leaf: number, index: number): number {
    return this.#nodes.ref(leaf, index)
  }
  scoreIn(leaf: number, index: number): number {
    return this.#nodes.score(leaf, index)
  }
  countIn(leaf: number): number {
    return this.#nodes.count(leaf, 0)
  }
  nextLeaf(leaf: number): number {
    return this.#nodes.next(leaf)
  }
  previousLeaf(leaf: number): number {
    return this.#nodes.previous(leaf)
  }

  /**
   * One defragmentation step (LargeValue.vacate); the cursor is a rank. Each call handles one leaf, its ancestors and
   * its elements.
   */
  vacate(rank: number): number {
    if (rank >= this.count) return 0
    const nodes = this.#nodes
    let node = nodes.relocateIfNeeded(this.#root, this.#height)
    this.#root = node
    let first = 0
    for (let level = this.#height; level > 0; level--) {
      let entry = 0
      while (rank - first >= nodes.elements(node, entry)) first += nodes.elements(node, entry++)
      const child = nodes.relocateIfNeeded(nodes.child(node, entry), level - 1)
      nodes.setChild(node, entry, child, nodes.elements(node, entry))
      pathNode[level] = node
      pathEntry[level] = entry
      node = child
    }
    const count = nodes.count(node, 0)
    for (let index = 0; index < count; index++) {
      const ref = nodes.ref(node, index)
      const moved = this.#elements.vacateElement(ref)
      if (moved !== ref) nodes.setElement(node, index, nodes.score(node, index), moved)
    }
    for (let level = 1; level <= this.#height; level++) {
      const parent = pathNode[level]!
      nodes.setElement(parent, pathEntry[level]!, nodes.score(node, 0), nodes.ref(node, 0))
      node = parent
    }
    return first + count >= this.count ? 0 : first + count
  }

  /** Frees every node, or only those below one child of the root; true if none is left. */
  release(isAll = true): boolean {
    const [root, height] = [this.#root, this.#height]
    const children = root === 0 || height === 0 ? 0 : this.#nodes.count(root, height)
    while (this.#releasedChildCount < children) {
      this.#releaseNode(this.#nodes.child(root, this.#releasedChildCount++), height - 1)
      if (!isAll) return false
    }
    if (root !== 0) this.#nodes.free(root)
    this.#root = 0
    this.#height = 0
    this.count = 0
    this.#releasedChildCount = 0
    return true
  }

  #releaseNode(node: number, level: number): void {
    const count = level === 0 ? 0 : this.#nodes.count(node, level)
    for (let entry = 0; entry < count; entry++) this.#releaseNode(this.#nodes.child(node, entry), level - 1)
    this.#nodes.free(node)
  }

  /**
   * Finds the leaf of an element that must be in the tree. Records the path and sets `position` to its index in the
   * leaf.
   */
  #locate(ref: number): number {
    const nodes = this.#nodes
    this.#cutAt(this.#elements.scoreOf(ref), ref, true)
    let node = this.#root
    for (let level = this.#height; level > 0; level--) {
      const below = this.#below(node, nodes.count(node, level), scratchCut)
      const entry = below === 0 ? 0 : below - 1
      pathNode[level] = node
      pathEntry[level] = entry
      node = nodes.child(node, entry)
    }
    this.position = node === 0 ? -1 : nodes.indexInLeaf(node, ref)
    if (this.position < 0) {
      throw new Error('ranked tree: an element is not at the position given by its score and name')
    }
    return node
  }

  /** Removes `length` elements, starting with the located one, and updates the path above them. */
  #removeAt(leaf: number, index: number, length: number): void {
    const nodes = this.#nodes
    let count = nodes.count(leaf, 0)
    nodes.shift(leaf, index + length, count, -length, 0)
    count -= length
    nodes.setCount(leaf, 0, count)
    this.count -= length
    let child = leaf
    for (let level = 1; level <= this.#height; level++) {
      const node = pathNode[level]!
      const entry = pathEntry[level]!
      nodes.addElements(node, entry, -length)
      if (count === 0) this.#dropChild(node, entry, level)
      else {
        nodes.setElement(node, entry, nodes.score(child, 0), nodes.ref(child, 0))
        if (count < SPARSE) this.#merge(node, entry, level)
      }
      child = node
      count = nodes.count(node, level)
    }
    this.#collapseRoot()
  }

  /** Removes a root with at most one child: the child, or nothing, becomes the root. */
  #collapseRoot(): void {
    const nodes = this.#nodes
    while (this.#root !== 0) {
      const root = this.#root
      const count = nodes.count(root, this.#height)
      if (count > 1 || (this.#height === 0 && count === 1)) return
      this.#root = count === 1 ? nodes.child(root, 0) : 0
      this.#height = count === 1 ? this.#height - 1 : 0
      nodes.free(root)
    }
  }

  /** Adds a new root above a full one. */
  #growRoot(): void {
    const nodes = this.#nodes
    const old = this.#root
    this.#root = nodes.makeInner()
    this.#height++
    nodes.setChild(this.#root, 0, old, this.count)
    nodes.setElement(this.#root, 0, nodes.score(old, 0), nodes.ref(old, 0))
    nodes.setCount(this.#root, this.#height, 1)
  }

  /** Splits the full child at `entry` of `node`. The first `kept` entries stay and the rest move to a new sibling. */
  #split(node: number, entry: number, level: number, kept: number): void {
    const nodes = this.#nodes
    const left = nodes.child(node, entry)
    const right = level === 1 ? nodes.makeLeaf() : nodes.makeInner()
    const moved = CAPACITY - kept
    nodes.copyEntries(left, kept, right, 0, moved, level - 1)
    nodes.setCount(left, level - 1, kept)
    nodes.setCount(right, level - 1, moved)
    if (level === 1) nodes.chain(left, right)
    const elements = level === 1 ? moved : nodes.elementsBefore(right, moved)
    const count = nodes.count(node, level)
    nodes.shift(node, entry + 1, count, 1, level)
    nodes.addElements(node, entry, -elements)
    nodes.setChild(node, entry + 1, right, elements)
    nodes.setElement(node, entry + 1, nodes.score(right, 0), nodes.ref(right, 0))
    nodes.setCount(node, level, count + 1)
  }

  /** Merges the sparse child at `entry` with a sibling if they have at most MERGED_MAX entries in total. */
  #merge(node: number, entry: number, level: number): void {
    const nodes = this.#nodes
    const count = nodes.count(node, level)
    if (count < 2) return
    const first = entry + 1 < count ? entry : entry - 1
    const left = nodes.child(node, first)
    const right = nodes.child(node, first + 1)
    const leftCount = nodes.count(left, level - 1)
    const rightCount = nodes.count(right, level - 1)
    if (leftCount + rightCount > MERGED_MAX) return
    nodes.copyEntries(right, 0, left, leftCount, rightCount, level - 1)
    nodes.setCount(left, level - 1, leftCount + rightCount)
    nodes.addElements(node, first, nodes.elements(node, first + 1))
    this.#dropChild(node, first + 1, level)
  }

  #dropChild(node: number, entry: number, level: number): void {
    const nodes = this.#nodes
    const child = nodes.child(node, entry)
    if (level === 1) nodes.unchain(child)
    nodes.free(child)
    const count = nodes.count(node, level)
    nodes.shift(node, entry + 1, count, -1, level)
    nodes.setCount(node, level, count - 1)
  }

  /** Number of the node's first `count` entries that lie below the cut. */
  #below(node: number, count: number, cut: Cut): number {
    let low = 0
    let high = count
    const scores = this.#nodes.scoresOf(node)
    const first = doubleOffset(node)
    const { score, usesScore } = cut
    while (low < high) {
      const middle = (low + high) >>> 1
      const other = scores[first + middle]!
      if (usesScore && other !== score ? other < score : this.#isBelow(cut, node, middle)) low = middle + 1
      else high = middle
    }
    return low
  }

  #isBelow(cut: Cut, node: number, entry: number): boolean {
    const score = this.#nodes.score(node, entry)
    if (cut.usesScore && score !== cut.score) return score < cut.score
    if (!cut.usesName) return cut.isInclusive
    const elements = this.#elements
    const ref = this.#nodes.ref(node, entry)
    return cut.isAboveName(elements.nameBuffer(ref), elements.nameStart(ref), elements.nameLength(ref))
  }

  #cutAt(score: number, ref: number, isInclusive: boolean): void {
    const elements = this.#elements
    const start = elements.nameStart(ref)
    scratchCut.atElement(
      score,
      elements.nameBuffer(ref),
      start,
      start + elements.nameLength(ref),
      isInclusive,
    )
  }
}

/** Maximum number of entries of a node. */
const CAPACITY = 63

const LEAF_BYTES = 768
const INNER_BYTES = 1280

// Word offsets within a node's cell.
const REFS = 126
const LEAF_COUNT = 189
const LEAF_PREVIOUS = 190
const LEAF_NEXT = 191
const CHILDREN = 189
const ELEMENTS = 252
const INNER_COUNT = 315

/**
 * Arena storage for the nodes of a ranked tree, with primitives for moving entries. Leaves are level 0; inner nodes
 * have two extra columns.
 *
 *   leaf   f64 score[63] | u32 ref[63] | u32 count | u32 previous | u32 next
 *   inner  f64 score[63] | u32 ref[63] | u32 child[63] | u32 elements[63] | u32 count
 *
 * Ordering is the tree's responsibility.
 */
class RankedNodes {
  /** Bytes of the nodes' cells. */
  cellBytes = 0
  readonly #arena: Arena

  constructor(arena: Arena) {
    this.#arena = arena
  }

  score(node: number, entry: number): number {
    return this.scoresOf(node)[doubleOffset(node) + entry]!
  }
  ref(node: number, entry: number): number {
    return this.#words(node)[wordOffset(node) + REFS + entry]!
  }
  /** Returns -1 if the leaf lacks the element. Scanning the refs is cheaper than a binary search that compares names. */
  indexInLeaf(leaf: number, ref: number): number {
    const words = this.#words(leaf)
    const first = wordOffset(leaf) + REFS
    const count = this.count(leaf, 0)
    for (let index = 0; index < count; index++) if (words[first + index] === ref) return index
    return -1
  }
  setElement(node: number, entry: number, score: number, ref: number): void {
    this.scoresOf(node)[doubleOffset(node) + entry] = score
    this.#words(node)[wordOffset(node) + REFS + entry] = ref
  }

  count(node: number, level: number): number {
    return this.#words(node)[wordOffset(node) + (level === 0 ? LEAF_COUNT : INNER_COUNT)]!
  }
  setCount(node: number, level: number, count: number): void {
    this.#words(node)[wordOffset(node) + (level === 0 ? LEAF_COUNT : INNER_COUNT)] = count
  }

  child(inner: number, entry: number): number {
    return this.#words(inner)[wordOffset(inner) + CHILDREN + entry]!
  }
  /** Number of elements below the entry's child. */
  elements(inner: number, entry: number): number {
    return this.#words(inner)[wordOffset(inner) + ELEMENTS + entry]!
  }
  setChild(inner: number, entry: number, child: number, elements: number): void {
    this.#words(inner)[wordOffset(inner) + CHILDREN + entry] = child
    this.#words(inner)[wordOffset(inner) + ELEMENTS + entry] = elements
  }
  addElements(inner: number, entry: number, by: number): void {
    this.#words(inner)[wordOffset(inner) + ELEMENTS + entry]! += by
  }
  /** Number of elements below the first `count` entries. */
  elementsBefore(inner: number, count: number): number {
    const words = this.#words(inner)
    const first = wordOffset(inner) + ELEMENTS
    let total = 0
    for (let i = 0; i < count; i++) total += words[first + i]!
    return total
  }

  next(leaf: number): number {
    return this.#words(leaf)[wordOffset(leaf) + LEAF_NEXT]!
  }
  previous(leaf: number): number {
    return this.#words(leaf)[wordOffset(leaf) + LEAF_PREVIOUS]!
  }
  /** Puts the leaf `right` after `left` in the chain of leaves. */
  chain(left: number, right: number): void {
    const next = this.next(left)
    this.#words(right)[wordOffset(right) + LEAF_PREVIOUS] = left
    this.#words(right)[wordOffset(right) + LEAF_NEXT] = next
    this.#words(left)[wordOffset(left) + LEAF_NEXT] = right
    if (next !== 0) this.#words(next)[wordOffset(next) + LEAF_PREVIOUS] = right
  }
  unchain(leaf: number): void {
    const previous = this.previous(leaf)
    const next = this.next(leaf)
    if (previous !== 0) this.#words(previous)[wordOffset(previous) + LEAF_NEXT] = next
    if (next !== 0) this.#words(next)[wordOffset(next) + LEAF_PREVIOUS] = previous
  }

  /** Shifts entries [from, count) of a node up, or down if `by` is negative. */
  shift(node: number, from: number, count: number, by: number, level: number): void {
    if (from >= count) return
    const scores = doubleOffset(node)
    this.scoresOf(node).copyWithin(scores + from + by, scores + from, scores + count)
    const words = this.#words(node)
    const last = level === 0 ? REFS : ELEMENTS
    for (let column = REFS; column <= last; column += CAPACITY) {
      const first = wordOffset(node) + column
      words.copyWithin(first + from + by, first + from, first + count)
    }
  }

  copyEntries(source: number, from: number, target: number, to: number, count: number, level: number): void {
    const sourceScores = this.scoresOf(source)
    const targetScores = this.scoresOf(target)
    for (let i = 0; i < count; i++)
      targetScores[doubleOffset(target) + to + i] = sourceScores[doubleOffset(source) + from + i]!
    const sourceWords = this.#words(source)
    const targetWords = this.#words(target)
    const last = level === 0 ? REFS : ELEMENTS
    for (let column = REFS; column <= last; column += CAPACITY) {
      const first = wordOffset(source) + column + from
      const put = wordOffset(target) + column + to
      for (let i = 0; i < count; i++) targetWords[put + i] = sourceWords[first + i]!
    }
  }

  makeLeaf(): number {
    const leaf = this.#arena.allocate(LEAF_BYTES)
    this.cellBytes += LEAF_BYTES
    this.#words(leaf).fill(0, wordOffset(leaf) + LEAF_COUNT, wordOffset(leaf) + LEAF_NEXT + 1)
    return leaf
  }

  makeInner(): number {
    const inner = this.#arena.allocate(INNER_BYTES)
    this.cellBytes += INNER_BYTES
    this.#words(inner)[wordOffset(inner) + INNER_COUNT] = 0
    return inner
  }

  /** Moves the node if its page is being evacuated and returns its current ref. The caller updates the parent. */
  relocateIfNeeded(node: number, level: number): number {
    if (!this.#arena.needsRelocation(node)) return node
    const moved = this.#arena.move(node)
    if (level > 0) return moved
    const [previous, next] = [this.previous(moved), this.next(moved)]
    if (previous !== 0) this.#words(previous)[wordOffset(previous) + LEAF_NEXT] = moved
    if (next !== 0) this.#words(next)[wordOffset(next) + LEAF_PREVIOUS] = moved
    return moved
  }

  free(node: number): void {
    this.cellBytes -= this.#arena.capacityOf(node)
    this.#arena.free(node)
  }

  #words(node: number): Uint32Array {
    return this.#arena.u32[node >>> SEGMENT_SHIFT]!
  }
  scoresOf(node: number): Float64Array {
    return this.#arena.f64[node >>> SEGMENT_SHIFT]!
  }
}

/** Offset of a node within its segment, in 32-bit words (`doubleOffset`: in doubles). */
function wordOffset(node: number): number {
  return (node & SEGMENT_MASK) << 2
}
function doubleOffset(node: number): number {
  return (node & SEGMENT_MASK) << 1
}
