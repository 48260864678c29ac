/**
 * The limits of one request, in bytes. They follow the memory of the node unless the operator sets them (node/settings.ts), and
 * commands/request-budget.ts enforces them.
 */
import type { Config } from '../config/index.ts'
import { carriedBytesMax } from '../transport/frame.ts'

/** The highest `collection-size-limit`: a collection travels to another node in one frame. */
export const COLLECTION_BYTES_MAX = 600 * 2 ** 20
const REDIS_BULK_BYTES_MAX = 512 * 2 ** 20
/** More than DUMP adds to a string or a JSON document. */
const DUMP_OVERHEAD_BYTES = 64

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
    stringBytesMax: REDIS_BULK_BYTES_MAX,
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

/**
 * How far the payload of RESTORE may exceed `proto-max-bulk-len`, so that the dump of the longest string fits. Only a limit that
 * follows the memory has this allowance: any other is exact, as in Redis.
 */
export function dumpAllowanceBytes(config: Config): number {
  const isDerived =
    config.source('proto-max-bulk-len') === 'default' &&
    config.number('proto-max-bulk-len') < REDIS_BULK_BYTES_MAX
  return isDerived ? DUMP_OVERHEAD_BYTES : 0
}
