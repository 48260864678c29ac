/*
 * Round-robin placement for tests. The first owner of a slot is member `slot % members.length`, and the following
 * members are its other owners.
 */
import type { OwnersTable } from '../../src/replication/ownership/owners-table.ts'
import { SLOT_COUNT } from '../../src/store/index/hash-slot.ts'

export function roundRobinOwners(members: readonly string[], copies = members.length): OwnersTable {
  const owners = new Uint16Array(SLOT_COUNT * copies)
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    for (let rank = 0; rank < copies; rank++) owners[slot * copies + rank] = (slot + rank) % members.length
  }
  return { members, copies, owners }
}
