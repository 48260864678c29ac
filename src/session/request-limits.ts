/**
 * The limits of one request, in bytes. They follow the memory of the node unless the operator sets them (node/settings.ts), and
 * commands/request-budget.ts enforces them.
 */
import { carriedBytesMax } from '../transport/frame.ts'

/** The highest `collection-size-limit`: a collection travels to another node in one frame. */
export const COLLECTION_BYTES_MAX = 600 * 2 ** 20

export interface RequestLimits {
  /** `proto-max-bulk-len`, and at most what fits into a frame: a node that is alone may get peers at any time. */
  stringBytesMax: number
  /** `collection-size-limit`. */
  collectionBytesMax: number
  /** `request-memory-limit`; Infinity: no limit. */
  memoryBytesMax: number
}

/** The limits of a node with plenty of memory. */
export function defaultRequestLimits(): RequestLimits {
  return {
    stringBytesMax: 512 * 2 ** 20,
    collectionBytesMax: COLLECTION_BYTES_MAX,
    memoryBytesMax: Number.POSITIVE_INFINITY,
  }
}

/** For replicas and log replay. The primary has accepted the write, perhaps under other limits. */
export function replayLimits(): RequestLimits {
  return {
    stringBytesMax: carriedBytesMax,
    collectionBytesMax: Number.POSITIVE_INFINITY,
    memoryBytesMax: Number.POSITIVE_INFINITY,
  }
}
