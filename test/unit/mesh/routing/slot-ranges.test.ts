// runner: slots 16384

// The slot ranges for clients are computed once, and again only when they change.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { OwnersTable } from '../../../../src/mesh/replication/roles/owners-table.ts'
import { SlotRoles } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { SlotRanges } from '../../../../src/mesh/routing/slot-ranges.ts'
import { shardRole } from '../../../support/shard-roles.ts'

const SLOTS = 16384
const IDS = ['c', 'a', 'b']

/** Slots below the middle belong to a and b, the others to b and c. */
function halves(): OwnersTable {
  const owners = new Uint16Array(SLOTS * 2)
  for (let slot = 0; slot < SLOTS; slot++) owners.set(slot < SLOTS / 2 ? [0, 1] : [1, 2], slot * 2)
  return { members: ['a', 'b', 'c'], copies: 2, owners }
}

function setup() {
  const roles = new SlotRoles('a', { mayBePrimary: () => true, mayHold: () => true })
  const table = halves()
  const follow = (owners: OwnersTable, lowId: string, highId: string): void =>
    roles.follow(owners, [shardRole(0, SLOTS / 2, lowId), shardRole(SLOTS / 2, SLOTS, highId)], 0)
  follow(table, 'a', 'b')
  return { follow, roles, table, ranges: new SlotRanges(roles) }
}

test('ranges name the nodes by their index in the list, with the primary first', () => {
  const { follow, table, ranges } = setup()
  assert.deepEqual(ranges.of(IDS), [
    { first: 0, last: 8191, owners: [1, 2] },
    { first: 8192, last: 16383, owners: [2, 0] },
  ])
  follow(table, 'a', 'c')
  assert.deepEqual(ranges.of(IDS).at(-1)!.owners, [0, 2], 'c is the primary in place of b')
  assert.deepEqual(ranges.of(['a', 'b']).at(-1)!.owners, [1], 'a node nobody is told of is left out')
})

test('adjacent ranges with equal content are merged, whatever the ranks of their owners', () => {
  const { follow, ranges } = setup()
  const table = halves()
  for (let slot = SLOTS / 2; slot < SLOTS; slot++) table.owners.set([1, 0], slot * 2)
  follow(table, 'a', 'b')
  assert.equal(ranges.of(IDS).length, 2)
  follow(table, 'a', 'a')
  assert.deepEqual(ranges.of(IDS), [{ first: 0, last: 16383, owners: [1, 2] }])
})

test('the ranges are computed once for all clients, until owners, primaries or nodes change', () => {
  const { follow, table, ranges } = setup()
  for (let client = 0; client < 100; client++) ranges.of([...IDS])
  assert.equal(ranges.counters.made, 1)
  follow(halves(), 'a', 'b')
  ranges.of(IDS)
  assert.equal(ranges.counters.made, 2, 'other owners')
  follow(table, 'b', 'b')
  ranges.of(IDS)
  assert.equal(ranges.counters.made, 3, 'another primary')
  ranges.of(['a', 'b', 'c', 'd'])
  assert.equal(ranges.counters.made, 4, 'another node')
})

test('without owners there are no ranges', () => {
  const { roles, ranges } = setup()
  roles.follow({ members: [], copies: 0, owners: new Uint16Array(0) }, [shardRole(0, SLOTS, undefined)], 1)
  assert.deepEqual(ranges.of(IDS), [])
})
