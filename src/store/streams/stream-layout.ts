/**
 * Decides where stream nodes end and what trimming removes. Both depend on directives, which may differ across the
 * mesh, so only the primary decides and replicates the result.
 */
import type { EncodingLimits } from '../collections/encoding-limits.ts'
import { reusable } from '../reusable.ts'
import { listpackIntegerBytes } from './listpack-size.ts'
import type { Stream } from './stream.ts'
import { StreamId } from './stream-id.ts'
import { EntryReader, type StreamNode } from './stream-node.ts'

/** Hard limit on the size of a node, and therefore of an entry, regardless of configuration. */
export const NODE_BYTES_MAX = 2 ** 30

const reader = reusable(new EntryReader())

/** True if an entry with `byteCount` bytes of fields and values must start a new node. */
export function opensNode(stream: Stream, limits: EncodingLimits, byteCount: number): boolean {
  const { deletedCount, listpackBytes, liveCount } = stream.nodes.last
  const size = listpackBytes + listpackIntegerBytes(liveCount) + listpackIntegerBytes(deletedCount)
  if (size + byteCount >= Math.min(limits.streamNodeBytes || NODE_BYTES_MAX, NODE_BYTES_MAX)) return true
  return limits.streamNodeEntries !== 0 && liveCount + deletedCount >= limits.streamNodeEntries
}

/** A trim request. `plan` computes the arguments for `Stream.trim`. */
export class TrimRequest {
  strategy: 'none' | 'maxlen' | 'minid' = 'none'
  maxLength = 0
  readonly minId = new StreamId()
  /** Only whole nodes are removed. */
  isApproximate = false
  /** Maximum number of entries to remove; 0 = no limit. */
  limit = 0
  nodeCount = 0
  entryCount = 0

  /** Returns false if there is nothing to remove. */
  plan({ length, nodes }: Stream): boolean {
    if (this.strategy === 'none') return false
    const isByLength = this.strategy === 'maxlen'
    this.entryCount = 0
    let removed = 0
    for (this.nodeCount = 0; this.nodeCount < nodes.count; this.nodeCount++) {
      const node = nodes.at(this.nodeCount)
      const excess = length - removed - this.maxLength
      removed += node.liveCount
      if ((isByLength && excess <= 0) || (this.limit !== 0 && removed > this.limit)) break
      if (isByLength ? node.liveCount <= excess : this.#isBelow(node, node.lastAt)) continue
      if (!this.isApproximate) this.entryCount = isByLength ? excess : this.#countBelow(node)
      break
    }
    return this.nodeCount + this.entryCount > 0
  }

  #isBelow(node: StreamNode, at: number): boolean {
    reader.read(node, at)
    return reader.id.compare(this.minId) < 0
  }

  #countBelow(node: StreamNode): number {
    let count = 0
    for (let at = node.liveAt; at < node.length; at = reader.nextAt) {
      const isBelow = this.#isBelow(node, at)
      if (reader.isDeleted) continue
      if (!isBelow) break
      count++
    }
    return count
  }
}
