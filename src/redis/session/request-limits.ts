/**
 * Per-request limits in bytes. They are derived from the node's memory unless the operator sets them
 * (src/node/standalone/settings.ts), and are enforced by commands/request-budget.ts.
 */
import type { Config } from '../../config/index.ts'
import { payloadBytesMax } from '../../transport/frame.ts'

/** Upper bound for `collection-size-limit`, because a collection is sent to other nodes in one frame. */
export const COLLECTION_BYTES_MAX = 600 * 2 ** 20
const REDIS_BULK_BYTES_MAX = 512 * 2 ** 20
/** Upper bound on what DUMP adds to a string or JSON document. */
const DUMP_OVERHEAD_BYTES = 64

export interface RequestLimits {
  /** `proto-max-bulk-len`, capped at the frame size because a standalone node may gain peers at any time. */
  stringBytesMax: number
  /** `collection-size-limit`. */
  collectionBytesMax: number
  /** `request-memory-limit`, or Infinity if unlimited. */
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
    stringBytesMax: payloadBytesMax,
    collectionBytesMax: Number.POSITIVE_INFINITY,
    memoryBytesMax: Number.POSITIVE_INFINITY,
  }
}

/**
 * How far a RESTORE payload may exceed `proto-max-bulk-len`, so that the dump of the longest string fits. This applies
 * only if the limit was derived from the node's memory. Any other limit is exact, as in Redis.
 */
export function dumpAllowanceBytes(config: Config): number {
  const isDerived =
    config.source('proto-max-bulk-len') === 'default' &&
    config.number('proto-max-bulk-len') < REDIS_BULK_BYTES_MAX
  return isDerived ? DUMP_OVERHEAD_BYTES : 0
}
