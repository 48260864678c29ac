/**
 * Conditions under which a primary rejects a write before running it.
 */
import type { NodeState } from '../session/node-state.ts'
import { OUT_OF_MEMORY } from './arguments.ts'

const NO_REPLICAS = 'NOREPLICAS Not enough good replicas to write.'
/** Uses the OOM prefix, which clients already recognize as "out of space". */
const DISK_FULL =
  'OOM command not allowed when the disk of a node is nearly full: free up space, or remove keys'
const ONLY_PROTECTED_KEYS = `${OUT_OF_MEMORY} No unprotected key is left to evict: raise maxmemory, delete protected keys, or narrow maxmemory-protected-keys.`

/**
 * Returns an error message if writes are currently refused. As in Redis, min-replicas-to-write is checked before the
 * write; write-consistency determines how many owners must acknowledge it afterward.
 */
export function writeRefusal({ config, disk, replicas, replicasMin }: NodeState): string | undefined {
  if (replicasMin === 0) return disk?.writeRefusal
  const inSyncCount = replicas?.countInSync(1000 * config.number('min-replicas-max-lag')) ?? 0
  return inSyncCount < replicasMin ? NO_REPLICAS : disk?.writeRefusal
}

/** The error message for a write that needs space when an owner's memory or disk is full. */
export function outOfSpaceError({ config, disk, space }: NodeState): string {
  if (disk?.isFull || disk?.isPeerFull) return DISK_FULL
  const mayEvict = config.text('maxmemory-policy') !== 'noeviction' && !space.isExpirySuspended
  return mayEvict && space.protectedKeys?.count ? ONLY_PROTECTED_KEYS : OUT_OF_MEMORY
}
