/**
 * Determines which keys are visible to whole-keyspace commands. A standalone node includes every key. In a mesh, each
 * node includes only the slots it serves, not its replicas of other slots.
 */

import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { NodeState } from '../../session/node-state.ts'
import type { Call } from '../call.ts'

export function isServed(served: Uint8Array | null, slot: number): boolean {
  return served === null || served[slot] === 1
}

/** True on a standalone node and on a single primary, which can use the keyspace's totals. */
export function areAllServed({ router, servedSlots }: NodeState): boolean {
  return servedSlots === null || router?.isServingAllSlots === true
}

/** Counts the current database's keys in served slots. */
export function servedKeyCount(call: Call): number {
  const { database, node, space } = call
  if (areAllServed(node)) return space.keyCount[database]!
  return isOnlyDatabase(space, database)
    ? countAll(space, node.servedSlots)
    : countInDatabase(space, node.servedSlots, database)
}

/** Counts the keys of all databases in served slots. */
export function countAll(space: Keyspace, served: Uint8Array | null): number {
  const { index } = space
  let total = 0
  for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1))
    if (isServed(served, slot)) total += index.countOf(slot)
  return total
}

function countInDatabase(space: Keyspace, served: Uint8Array | null, database: number): number {
  const { entries, index } = space
  let total = 0
  if (space.keyCount[database] === 0) return 0
  const visit = (_hash: number, ref: number): void => {
    if (entries.databaseOf(ref) === database) total++
  }
  for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1)) {
    if (isServed(served, slot)) index.each(slot, visit)
  }
  return total
}

/**
 * True if no other database has keys, in which case the index's per-slot counts (which span all databases) can be used
 * directly.
 */
function isOnlyDatabase(space: Keyspace, database: number): boolean {
  for (let other = 0; other < space.keyCount.length; other++) {
    if (other !== database && space.keyCount[other] !== 0) return false
  }
  return true
}
