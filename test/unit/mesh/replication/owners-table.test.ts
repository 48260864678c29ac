/*
 * Tests the per-slot owner lists, which are shared between slots with identical owners.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  NO_MEMBER,
  OwnerLists,
  type OwnersTable,
} from '../../../../src/mesh/replication/roles/owners-table.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'

const members = ['a', 'b', 'c', 'd']

/** Builds an owners table by calling `ownersOf` for each slot. */
function table(copies: number, ownersOf: (slot: number) => readonly number[]): OwnersTable {
  const owners = new Uint16Array(SLOT_COUNT * copies)
  for (let slot = 0; slot < SLOT_COUNT; slot++) owners.set(ownersOf(slot), slot * copies)
  return { members, copies, owners }
}

test('slots with the same owners in the same order share one list, even if they are not adjacent', () => {
  const lists = new OwnerLists(
    table(3, (slot) => (slot === 9 ? [1, 0, 2] : slot % 100 < 50 ? [0, 1, 2] : [1, 2, 3])),
  )
  assert.deepEqual(lists.of(0), ['a', 'b', 'c'])
  assert.deepEqual(lists.of(9), ['b', 'a', 'c'])
  assert.deepEqual(lists.of(16_399 % SLOT_COUNT), ['a', 'b', 'c'])
  assert.deepEqual(lists.of(77), ['b', 'c', 'd'])
  assert.equal(lists.of(10), lists.of(10_000))
  assert.notEqual(lists.of(8), lists.of(9))
  assert.equal(lists.all.length, 3)
})

test('an empty table entry means no owner', () => {
  const lists = new OwnerLists(table(3, () => [2, 0, NO_MEMBER]))
  assert.deepEqual(lists.of(5), ['c', 'a'])
})
