/**
 * A large list, stored as a doubly linked list of nodes (list-node.ts). Each holds a run: a contiguous sequence of
 * encoded elements.
 *
 * When an end node is full, a new one is added; a full interior node is split. Nodes track their element count, so
 * seeking to an index skips whole nodes. A node is backed by a cell of up to list-max-listpack-size, or by a dedicated
 * buffer if its element is too large for a cell.
 */
import type { LargeValue } from '../collections/large-value.ts'
import { type Arena, CELL_BYTES_MAX, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { absorb, createListNode, type ListNode, moveRun, nodeSeek, removeFromNode } from './list-node.ts'
import { runErase, runNext, runPut, runSize } from './list-run.ts'

/** Heap cost of a node, and of a chain without nodes. */
const NODE_OVERHEAD_BYTES = 120
const CHAIN_OVERHEAD_BYTES = 160
/** The first node starts with this size and doubles: many medium-sized lists must not cost a full node each. */
const CELL_BYTES_FIRST = 512
/** Nodes checked per defragmentation step (`vacate`). Large, because resuming requires walking the list to the cursor. */
const NODES_PER_VACATE_STEP = 1024

export function listpackBytesMax(nodeSize: number): number {
  return nodeSize >= 0 ? 8192 : 2048 << Math.min(-nodeSize, 5)
}

export function listpackCountMax(nodeSize: number): number {
  return nodeSize >= 0 ? Math.max(nodeSize, 1) : Number.POSITIVE_INFINITY
}

export class ListNodes implements LargeValue {
  readonly elements = null
  head: ListNode | null = null
  tail: ListNode | null = null
  count = 0
  bytes = CHAIN_OVERHEAD_BYTES
  arenaBytes = 0
  /** Index of the first element of the node that `nodeAt` returned last. */
  nodeIndex = 0
  readonly #arena: Arena
  readonly #nodeBytesMax: number
  readonly #nodeCountMax: number

  /** `nodeSize` follows list-max-listpack-size: elements per node if positive, or -1..-5 for 4 to 64 KiB. */
  constructor(arena: Arena, nodeSize: number) {
    this.#arena = arena
    this.#nodeBytesMax = Math.min(listpackBytesMax(nodeSize), CELL_BYTES_MAX)
    this.#nodeCountMax = listpackCountMax(nodeSize)
  }

  /** Creates the first node from a run; the bytes are copied. */
  adopt(buffer: Uint8Array, start: number, end: number, count: number): void {
    const node = this.#insertAfter(null, (end - start) * 2)
    node.buffer.set(buffer.subarray(start, end), node.base)
    node.end = node.base + end - start
    node.count = count
    this.count = count
  }

  push(atHead: boolean, bytes: Uint8Array, start: number, end: number): void {
    const size = runSize(end - start)
    let node = atHead ? this.head : this.tail
    if (node === null || !this.#canFit(node, size) || !this.#makeGap(node, size, atHead)) {
      node = this.#insertAfter(atHead ? null : node, this.#capacityFor(size))
    }
    if (atHead) {
      if (node.count === 0) node.start = node.end = node.limit
      node.start -= size
      runPut(node.buffer, node.start, bytes, start, end)
    } else node.end = runPut(node.buffer, node.end, bytes, start, end)
    node.count++
    this.count++
  }

  /** Removes `count` (at most all) elements from one end. */
  drop(atHead: boolean, count: number): void {
    this.count -= count
    while (count > 0) {
      const node = (atHead ? this.head : this.tail)!
      if (count >= node.count) {
        count -= node.count
        this.#removeFromList(node)
        continue
      }
      if (atHead) node.start = nodeSeek(node, count)
      else node.end = nodeSeek(node, node.count - count)
      node.count -= count
      count = 0
    }
    this.#shrinkToFit()
  }

  /** Inserts an element before the one at `index` (0..count; count appends). */
  insert(index: number, bytes: Uint8Array, start: number, end: number): void {
    if (index === 0) return this.push(true, bytes, start, end)
    if (index === this.count) return this.push(false, bytes, start, end)
    const size = runSize(end - start)
    let node = this.head!
    while (index > node.count) {
      index -= node.count
      node = node.next!
    }
    let at = nodeSeek(node, index)
    if (!this.#canFit(node, size)) {
      if (index < node.count) this.#split(node, at, index)
      const isLeftFull = !this.#canFit(node, size)
      const goesRight = isLeftFull && node.next !== null && this.#canFit(node.next, size)
      if (goesRight) node = node.next!
      else if (isLeftFull) node = this.#insertAfter(node, this.#capacityFor(size))
      at = goesRight ? node.start : node.end
    }
    const to = this.#openGap(node, at, size)
    runPut(node.buffer, to, bytes, start, end)
    node.count++
    this.count++
  }

  /** Replaces the element at `index`. */
  set(index: number, bytes: Uint8Array, start: number, end: number): void {
    const node = this.nodeAt(index)
    const at = nodeSeek(node, index - this.nodeIndex)
    const next = runNext(node.buffer, at)
    if (next - at === runSize(end - start)) {
      runPut(node.buffer, at, bytes, start, end)
      return
    }
    removeFromNode(node, at, next)
    this.count--
    if (node.count === 0) this.#removeFromList(node)
    this.insert(index, bytes, start, end)
  }

  /** Removes up to `countMax` elements equal to the bytes, starting at one end; returns their number. */
  erase(fromTail: boolean, countMax: number, bytes: Uint8Array, start: number, end: number): number {
    const size = runSize(end - start)
    let erased = 0
    let node = fromTail ? this.tail : this.head
    while (node !== null && erased < countMax) {
      const following: ListNode | null = fromTail ? node.previous : node.next
      const before = node.end
      const remaining = countMax - erased
      node.end = runErase(node.buffer, node.start, before, fromTail, remaining, bytes, start, end)
      const removed = (before - node.end) / size
      if (removed > 0) {
        node.count -= removed
        erased += removed
        if (node.count === 0) this.#removeFromList(node)
        else this.#mergeWith(fromTail ? node.next : node.previous, node)
      }
      node = following
    }
    this.count -= erased
    this.#shrinkToFit()
    return erased
  }

  /** The node that holds element `index`, searched from the nearer end. */
  nodeAt(index: number): ListNode {
    if (index < this.count >> 1) {
      let node = this.head!
      let first = 0
      while (index - first >= node.count) {
        first += node.count
        node = node.next!
      }
      this.nodeIndex = first
      return node
    }
    let node = this.tail!
    let first = this.count - node.count
    while (index < first) {
      node = node.previous!
      first -= node.count
    }
    this.nodeIndex = first
    return node
  }

  /** Frees all nodes at once: there are few, as each holds many elements. */
  release(): boolean {
    for (let node = this.head; node !== null; node = node.next)
      this.#freeStorage(node.ref, node.buffer, node.limit - node.base)
    this.head = this.tail = null
    this.count = 0
    return true
  }

  vacate(index: number): number {
    if (index >= this.count) return 0
    let node: ListNode | null = this.nodeAt(index)
    let next = this.nodeIndex
    for (let visited = 0; node !== null && visited < NODES_PER_VACATE_STEP; visited++, node = node.next) {
      if (node.ref !== 0 && this.#arena.needsRelocation(node.ref)) this.#vacate(node)
      next += node.count
    }
    return node === null ? 0 : next
  }

  /** True if another element of this size stays within the node's size and count limits. */
  #canFit(node: ListNode, size: number): boolean {
    return node.end - node.start + size <= this.#nodeBytesMax && node.count < this.#nodeCountMax
  }

  /** Capacity in bytes of a new node for an element of `size`. */
  #capacityFor(size: number): number {
    if (size > this.#nodeBytesMax) return size
    if (this.head === null || this.#nodeCountMax < 512) return Math.max(size, CELL_BYTES_FIRST)
    return this.#nodeBytesMax
  }

  /**
   * Ensures a gap of `size` at one end of the node by moving the run within its cell or into a larger one. Returns
   * false if the space gained would not justify the copy, in which case the caller adds a node.
   */
  #makeGap(node: ListNode, size: number, atHead: boolean): boolean {
    if ((atHead ? node.start - node.base : node.limit - node.end) >= size) return true
    const used = node.end - node.start
    const storageBytes = node.limit - node.base
    if (used + size > (storageBytes >> 2) * 3) {
      if (storageBytes >= this.#nodeBytesMax) return false
      this.#enlarge(node, used + size)
    }
    const gap = node.limit - node.base - used
    const isOnlyNode = node.previous === node.next
    let front = atHead ? gap : 0
    if (isOnlyNode) front = atHead ? Math.max(gap >> 1, size) : Math.min(gap >> 1, gap - size)
    moveRun(node, node.base + front)
    return true
  }

  /** Opens a gap of `size` at offset `at` and returns its start. Requires `#canFit`. */
  #openGap(node: ListNode, at: number, size: number): number {
    const used = node.end - node.start
    if (node.limit - node.base - used < size) {
      const offset = at - node.start
      this.#enlarge(node, used + size)
      at = node.start + offset
    }
    if (at - node.start < node.end - at && node.start - node.base >= size) {
      node.buffer.copyWithin(node.start - size, node.start, at)
      node.start -= size
      return at - size
    }
    if (node.limit - node.end < size) {
      const offset = at - node.start
      moveRun(node, node.base)
      at = node.start + offset
    }
    node.buffer.copyWithin(at + size, at, node.end)
    node.end += size
    return at
  }

  /** Moves the node to a larger cell, at least double the size up to the limit of a node. */
  #enlarge(node: ListNode, needed: number): void {
    const doubled = Math.min((node.limit - node.base) * 2, this.#nodeBytesMax)
    this.#reallocate(node, Math.max(doubled, needed))
  }

  #reallocate(node: ListNode, storageBytes: number): void {
    const { ref, buffer, start, end } = node
    const oldStorageBytes = node.limit - node.base
    this.#allocateStorage(node, storageBytes)
    buffer.copy(node.buffer, node.base, start, end)
    node.start = node.base
    node.end = node.base + end - start
    this.#freeStorage(ref, buffer, oldStorageBytes)
  }

  /** Moves the node to another cell of the same size; the gaps stay as they are. */
  #vacate(node: ListNode): void {
    node.ref = this.#arena.move(node.ref)
    const base = (node.ref & SEGMENT_MASK) << 4
    node.buffer = this.#arena.bytes[node.ref >>> SEGMENT_SHIFT]!
    node.start += base - node.base
    node.end += base - node.base
    node.limit += base - node.base
    node.base = base
  }

  /** Moves the elements from offset `at` (element `index` of the node) onward into a new successor node. */
  #split(node: ListNode, at: number, index: number): void {
    const right = this.#insertAfter(node, this.#nodeBytesMax)
    node.buffer.copy(right.buffer, right.base, at, node.end)
    right.end = right.base + node.end - at
    right.count = node.count - index
    node.end = at
    node.count = index
  }

  /** Merges two neighbors that together fill at most half a node. */
  #mergeWith(neighbor: ListNode | null, node: ListNode): void {
    if (neighbor === null) return
    const used = node.end - node.start + neighbor.end - neighbor.start
    if (used > this.#nodeBytesMax >> 1 || node.count + neighbor.count > this.#nodeCountMax) return
    const isBefore = neighbor.next === node
    if (node.limit - node.base < used) this.#reallocate(node, used)
    absorb(node, neighbor, isBefore)
    this.#removeFromList(neighbor)
  }

  /** Moves the only remaining node to a smaller cell if it is less than a quarter full. */
  #shrinkToFit(): void {
    const node = this.head
    if (node === null || node !== this.tail) return
    const used = node.end - node.start
    const storageBytes = node.limit - node.base
    if (storageBytes > CELL_BYTES_FIRST && used * 4 < storageBytes)
      this.#reallocate(node, Math.max(used * 2, CELL_BYTES_FIRST))
  }

  /** Adds an empty node after `previous` (null: as the head). */
  #insertAfter(previous: ListNode | null, storageBytes: number): ListNode {
    const next = previous === null ? this.head : previous.next
    const node = createListNode(previous, next)
    this.#allocateStorage(node, storageBytes)
    this.bytes += NODE_OVERHEAD_BYTES
    if (previous === null) this.head = node
    else previous.next = node
    if (next === null) this.tail = node
    else next.previous = node
    return node
  }

  #removeFromList(node: ListNode): void {
    if (node.previous === null) this.head = node.next
    else node.previous.next = node.next
    if (node.next === null) this.tail = node.previous
    else node.next.previous = node.previous
    this.bytes -= NODE_OVERHEAD_BYTES
    this.#freeStorage(node.ref, node.buffer, node.limit - node.base)
  }

  #allocateStorage(node: ListNode, storageBytes: number): void {
    if (storageBytes > CELL_BYTES_MAX) {
      node.ref = 0
      node.buffer = Buffer.allocUnsafeSlow(storageBytes)
      node.base = 0
      node.limit = storageBytes
      this.bytes += storageBytes
    } else {
      const ref = this.#arena.allocate(storageBytes)
      const capacity = this.#arena.capacityOf(ref)
      node.ref = ref
      node.buffer = this.#arena.bytes[ref >>> SEGMENT_SHIFT]!
      node.base = (ref & SEGMENT_MASK) << 4
      node.limit = node.base + capacity
      this.arenaBytes += capacity
    }
    node.start = node.end = node.base
  }

  #freeStorage(ref: number, buffer: Buffer, storageBytes: number): void {
    if (ref === 0) this.bytes -= buffer.length
    else {
      this.arenaBytes -= storageBytes
      this.#arena.free(ref)
    }
  }
}
