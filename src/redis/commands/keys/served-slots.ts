/**
 * Determines which keys are visible to whole-keyspace commands. A standalone node includes every key. In a mesh, each
 * node includes only the slots it serves, not its replicas of other slots.
 */

import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { NodeState } from '../../session/node-state.ts'
import type { Call } from '../call.ts'

/** This many entries fit into the CPU's first-level cache. */
const ENTRIES_PER_BATCH = 128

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
  return isOnlyDatabase(space, database) ? countAll(space, node.servedSlots) : countInDatabase(call)
}

/** Counts the keys of all databases in served slots. */
export function countAll(space: Keyspace, served: Uint8Array | null): number {
  const { index } = space
  let total = 0
  for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1))
    if (isServed(served, slot)) total += index.countOf(slot)
  return total
}

function countInDatabase(call: Call): number {
  const { database, space } = call
  let total = 0
  if (space.keyCount[database] === 0) return 0
  eachServedEntry(call, (ref) => {
    if (space.entries.databaseOf(ref) === database) total++
  })
  return total
}

/**
 * Visits the entries of all databases in served slots. The visitor must not change the keyspace. Entries are scattered in
 * memory, so they are prefetched in batches: waiting for each in turn would take most of the time.
 */
export function eachServedEntry({ node, space }: Call, visit: (ref: number) => void): void {
  const { index, lookAhead } = space
  const refs: number[] = []
  const visitBatch = (): void => {
    lookAhead.expectEntries(refs)
    for (const ref of refs) visit(ref)
    refs.length = 0
  }
  const add = (_hash: number, ref: number): void => {
    if (refs.push(ref) === ENTRIES_PER_BATCH) visitBatch()
  }
  for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1)) {
    if (isServed(node.servedSlots, slot)) index.each(slot, add)
  }
  visitBatch()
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
