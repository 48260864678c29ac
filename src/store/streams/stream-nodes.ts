/**
 * Holds a stream's nodes in ID order and manages their memory. Nodes are appended at the end and mostly removed from
 * the front, so a sorted array with a moving start offset suffices as the index.
 */

import { type Arena, CELL_BYTES_MAX, classOf, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import { OUT_OF_LINE_OVERHEAD_BYTES } from '../memory/out-of-line-values.ts'
import type { StreamId } from './stream-id.ts'
import { NO_NODE, StreamNode } from './stream-node.ts'

/** Heap cost of a node with its first id. */
const NODE_OVERHEAD_BYTES = 216

/** The arena, and a stream's total memory usage inside and outside it. */
export interface StreamMemory {
  readonly arena: Arena
  bytes: number
  arenaBytes: number
}

export class StreamNodes {
  count = 0
  /** NO_NODE if there is none. */
  last = NO_NODE
  readonly #memory: StreamMemory
  #nodes: StreamNode[] = []
  #start = 0

  constructor(memory: StreamMemory) {
    this.#memory = memory
  }

  at(index: number): StreamNode {
    return this.#nodes[this.#start + index]!
  }

  /** The last node that begins at or before the id, or else 0. */
  indexOf(id: StreamId): number {
    let low = 0
    for (let high = this.count - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      if (this.at(middle).first.compare(id) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Appends an empty node and shrinks the previous one to fit. */
  push(first: StreamId, capacity: number): StreamNode {
    const { last } = this
    if (this.count > 0 && classOf(last.length) !== classOf(last.capacity)) this.resize(last, last.length)
    const node = new StreamNode()
    node.first.copy(first)
    this.resize(node, capacity)
    this.#memory.bytes += NODE_OVERHEAD_BYTES
    this.#nodes.push(node)
    this.count++
    this.last = node
    return node
  }

  remove(index: number): void {
    const { capacity, ref } = this.at(index)
    this.#free(ref, capacity)
    this.#memory.bytes -= NODE_OVERHEAD_BYTES
    this.count--
    if (index === 0) this.#nodes[this.#start++] = NO_NODE
    else this.#nodes.splice(this.#start + index, 1)
    this.last = this.count === 0 ? NO_NODE : this.at(this.count - 1)
    if (this.#start <= this.count) return
    this.#nodes = this.#nodes.slice(this.#start)
    this.#start = 0
  }

  /** Moves the node to new memory of at least `byteCount` bytes. */
  resize(node: StreamNode, byteCount: number): void {
    const memory = this.#memory
    const { base, buffer, capacity, ref } = node
    if (byteCount <= CELL_BYTES_MAX) {
      this.#attachCell(node, memory.arena.allocate(byteCount))
      memory.arenaBytes += node.capacity
    } else {
      node.ref = node.base = 0
      node.buffer = Buffer.allocUnsafeSlow(byteCount)
      node.capacity = byteCount
      memory.bytes += byteCount + OUT_OF_LINE_OVERHEAD_BYTES
    }
    if (capacity === 0) return
    buffer.copy(node.buffer, node.base, base, base + node.length)
    this.#free(ref, capacity)
  }

  /** Moves the node if defragmentation is emptying its page. */
  vacate(index: number): void {
    const { arena } = this.#memory
    const node = this.at(index)
    if (node.ref !== 0 && arena.needsRelocation(node.ref)) this.#attachCell(node, arena.move(node.ref))
  }

  #attachCell(node: StreamNode, ref: number): void {
    const { arena } = this.#memory
    node.ref = ref
    node.buffer = arena.bytes[ref >>> SEGMENT_SHIFT]!
    node.base = (ref & SEGMENT_MASK) << 4
    node.capacity = arena.capacityOf(ref)
  }

  #free(ref: number, capacity: number): void {
    if (ref === 0) this.#memory.bytes -= capacity + OUT_OF_LINE_OVERHEAD_BYTES
    else {
      this.#memory.arena.free(ref)
      this.#memory.arenaBytes -= capacity
    }
  }
}
