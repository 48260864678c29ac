/**
 * One node of a large list: a run of elements (list-run.ts) at some offset in the node's storage.
 *
 *   node  |....gap....|element|element|element|..gap..|      storage: an arena cell or a dedicated buffer
 *         ^base       ^start                  ^end    ^limit
 *
 * A node filled by pushes at the head keeps its gap at the front, so pushes and pops move no other elements. The caller
 * manages memory and links the nodes.
 */
import { runSeek } from './list-run.ts'

const NO_BYTES: Buffer = Buffer.alloc(0)

export interface ListNode {
  /** Ref of the cell, or 0 when the node has a buffer of its own. */
  ref: number
  buffer: Buffer
  /** Bounds of the storage (`base`, `limit`) and of the run (`start`, `end`), as absolute offsets into `buffer`. */
  base: number
  limit: number
  start: number
  end: number
  count: number
  previous: ListNode | null
  next: ListNode | null
}

/** Creates a node with no storage. Its neighbors' links are not updated. */
export function createListNode(previous: ListNode | null, next: ListNode | null): ListNode {
  return { ref: 0, buffer: NO_BYTES, base: 0, limit: 0, start: 0, end: 0, count: 0, previous, next }
}

/** Offset of element number `index` (0..count) of the node. */
export function nodeSeek(node: ListNode, index: number): number {
  return runSeek(node.buffer, node.start, node.end, node.count, index)
}

/** Moves the run so that it begins at `to`. */
export function moveRun(node: ListNode, to: number): void {
  if (to !== node.start) node.buffer.copyWithin(to, node.start, node.end)
  node.end += to - node.start
  node.start = to
}

/** Removes the one element in [at, next) and closes the gap from the side with fewer bytes to move. */
export function removeFromNode(node: ListNode, at: number, next: number): void {
  if (next - node.start < node.end - at) {
    node.buffer.copyWithin(node.start + next - at, node.start, at)
    node.start += next - at
  } else {
    node.buffer.copyWithin(at, next, node.end)
    node.end -= next - at
  }
  node.count--
}

/** Prepends or appends a neighbor's elements. The node must have capacity for both. */
export function absorb(node: ListNode, neighbor: ListNode, isBefore: boolean): void {
  const size = neighbor.end - neighbor.start
  if (isBefore) {
    moveRun(node, node.limit - (node.end - node.start))
    node.start -= size
    neighbor.buffer.copy(node.buffer, node.start, neighbor.start, neighbor.end)
  } else {
    moveRun(node, node.base)
    neighbor.buffer.copy(node.buffer, node.end, neighbor.start, neighbor.end)
    node.end += size
  }
  node.count += neighbor.count
}
