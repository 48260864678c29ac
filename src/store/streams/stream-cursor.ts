/**
 * Stream cursor [Machine]: walks over the live entries of a stream, up or down. Each move returns false if there is no such
 * entry. A cursor is valid until the entries of the stream change.
 */
import type { StreamId } from './stream-id.ts'
import { EntryReader } from './stream-node.ts'
import type { StreamNodes } from './stream-nodes.ts'

export class StreamCursor extends EntryReader {
  nodeIndex = 0
  /** Entries can be read only forwards. On the way down, these are the offsets of the node's entries that are still to come. */
  #below: number[] = []
  #belowCount = 0

  /** Moves to the first entry whose id is not lower. Go on with `next`. */
  seekUp(nodes: StreamNodes, id: StreamId): boolean {
    if (nodes.count === 0) return false
    this.nodeIndex = nodes.indexOf(id)
    this.nextAt = 0
    while (this.next(nodes)) if (this.id.compare(id) >= 0) return true
    return false
  }

  find(nodes: StreamNodes, id: StreamId): boolean {
    return this.seekUp(nodes, id) && this.id.compare(id) === 0
  }

  next(nodes: StreamNodes): boolean {
    for (; this.nodeIndex < nodes.count; this.nodeIndex++) {
      const node = nodes.at(this.nodeIndex)
      for (let at = Math.max(this.nextAt, node.liveAt); at < node.length; at = this.nextAt) {
        this.read(node, at)
        if (!this.isDeleted) return true
      }
      this.nextAt = 0
    }
    return false
  }

  /** Moves to the last entry whose id is not higher. Go on with `previous`. */
  seekDown(nodes: StreamNodes, id: StreamId): boolean {
    if (nodes.count === 0) return false
    this.nodeIndex = nodes.indexOf(id) + 1
    this.#belowCount = 0
    while (this.previous(nodes)) if (this.id.compare(id) <= 0) return true
    return false
  }

  previous(nodes: StreamNodes): boolean {
    while (this.#belowCount === 0) {
      if (this.nodeIndex === 0) return false
      const node = nodes.at(--this.nodeIndex)
      for (let at = node.liveAt; at < node.length; at = this.nextAt) {
        this.read(node, at)
        if (!this.isDeleted) this.#below[this.#belowCount++] = at
      }
    }
    this.read(this.node, this.#below[--this.#belowCount]!)
    return true
  }

  override release(): void {
    super.release()
    this.#below = []
  }
}
