/**
 * Write refusals [Rule]: why a primary refuses a write before it runs.
 */
import type { NodeState } from '../session/node-state.ts'
import { OUT_OF_MEMORY } from './arguments.ts'

const NO_REPLICAS = 'NOREPLICAS Not enough good replicas to write.'
/** Clients know the first word as "no room". */
const DISK_FULL =
  'OOM command not allowed when the disk of a node is nearly full: free up space, or remove keys'

/**
 * The error for any write; undefined: there is none. min-replicas-to-write is checked before the write, as in Redis. How many
 * copies confirm it afterwards is a matter of write-consistency.
 */
export function writeRefusal({ config, disk, replicas, replicasMin }: NodeState): string | undefined {
  if (replicasMin === 0) return disk?.writeRefusal
  const inStep = replicas?.countInStep(1000 * config.number('min-replicas-max-lag')) ?? 0
  return inStep < replicasMin ? NO_REPLICAS : disk?.writeRefusal
}

/** The error for a write that needs room, when an owner has none. */
export function noRoomError({ disk }: NodeState): string {
  return disk?.isFull || disk?.isPeerFull ? DISK_FULL : OUT_OF_MEMORY
}
