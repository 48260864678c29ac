// Tests which former owners must reply before a slot can recover after an ownership change.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import {
  NO_REPLY,
  PastOwners,
  REPLIED,
  REPLIED_COMPLETE,
  REPLIED_RECOVERED,
} from '../../../src/replication/ownership/past-owners.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'

const SLOT = 7

/** Builds a table in which `members` own every slot. */
function table(...members: string[]): OwnersTable {
  const owners = Uint16Array.from({ length: SLOT_COUNT * members.length }, (_, at) => at % members.length)
  return { members, copies: members.length, owners }
}

const NO_TABLE = table()

function replies(received: Record<string, number>): (id: string) => number {
  return (id) => received[id] ?? NO_REPLY
}

test('a slot needs no former owners after a fresh start, or if it keeps all its owners', () => {
  const past = new PastOwners()
  past.onOwners(NO_TABLE, table('a', 'b', 'c'))
  assert.equal(past.areNeeded(SLOT), false)
  past.onOwners(table('a', 'b', 'c'), table('d', 'c', 'b', 'a'))
  assert.equal(past.areNeeded(SLOT), false)
  assert.equal(past.haveReplied(SLOT, replies({}), 'c'), true)
})

test('when two of three owners are gone, one with its data or both without must reply', () => {
  const past = new PastOwners()
  past.onOwners(table('a', 'b', 'c'), table('c', 'd', 'e'))
  assert.deepEqual(past.of(SLOT), ['a', 'b', 'c'])
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE, d: REPLIED, e: REPLIED }), 'c'), false)
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE, a: REPLIED }), 'c'), false)
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE, a: REPLIED_COMPLETE }), 'c'), true)
  assert.equal(past.haveReplied(SLOT, replies({ a: REPLIED, b: REPLIED, c: REPLIED }), 'c'), true)
})

test('when one of three owners is gone, the other two are enough', () => {
  const past = new PastOwners()
  past.onOwners(table('a', 'b', 'c'), table('b', 'c', 'd'))
  assert.equal(past.haveReplied(SLOT, replies({ b: REPLIED_COMPLETE, c: REPLIED_COMPLETE }), 'b'), true)
  assert.equal(past.haveReplied(SLOT, replies({ b: REPLIED_COMPLETE, c: REPLIED, d: REPLIED }), 'b'), false)
})

test('former owners remain required until the slot has recovered, even if ownership changes again', () => {
  const past = new PastOwners()
  const [first, second, third] = [table('a', 'b', 'c'), table('c', 'd', 'e'), table('d', 'e', 'f')]
  past.onOwners(first, second)
  past.onOwners(second, third)
  assert.deepEqual(past.of(SLOT), ['c', 'd', 'e', 'a', 'b'])
  assert.deepEqual(past.of(SLOT, false), ['c', 'd', 'e'])
  past.forgetSlot(SLOT)
  assert.equal(past.areNeeded(SLOT), false)
  past.onOwners(third, table('f', 'g', 'h'))
  assert.deepEqual(past.of(SLOT), ['d', 'e', 'f'])
})

test('owners that may have served must reply as well as the owners before them, unless one of them had recovered the slot', () => {
  const past = new PastOwners()
  const [first, second, third] = [table('a', 'b', 'c'), table('c', 'd', 'e'), table('e', 'f', 'g')]
  past.onOwners(first, second)
  assert.equal(past.wereNeeded(SLOT), false)
  past.onOwners(second, third)
  assert.equal(past.wereNeeded(SLOT), true)
  const before = { a: REPLIED_RECOVERED, b: REPLIED_COMPLETE }
  assert.equal(past.haveReplied(SLOT, replies(before), 'd'), false)
  assert.equal(past.haveReplied(SLOT, replies({ d: REPLIED_COMPLETE, e: REPLIED_COMPLETE }), 'd'), false)
  assert.equal(
    past.haveReplied(SLOT, replies({ d: REPLIED_COMPLETE, e: REPLIED_COMPLETE, ...before }), 'd'),
    true,
  )
  assert.equal(past.haveReplied(SLOT, replies({ d: REPLIED_RECOVERED, e: REPLIED_COMPLETE }), 'd'), true)
  assert.equal(past.haveReplied(SLOT, replies({ d: REPLIED_RECOVERED }), 'd'), false)
})

test('a node that was not among the first known owners needs all of them, unless one reports that there were none before', () => {
  const past = new PastOwners()
  past.onOwners(table('b', 'c'), table('a'))
  const isReceived = (received: Record<string, number>, selfId = 'a'): boolean =>
    past.haveReplied(SLOT, replies(received), selfId)
  assert.equal(isReceived({ a: REPLIED, c: REPLIED_COMPLETE }), false, 'c may have waited for b and others')
  assert.equal(isReceived({ a: REPLIED, c: REPLIED_RECOVERED }), true)
  assert.equal(isReceived({ a: REPLIED, b: REPLIED_COMPLETE, c: REPLIED_COMPLETE }), true)
  assert.equal(isReceived({ c: REPLIED_COMPLETE }, 'c'), true, 'it was there')
  assert.equal(isReceived({ b: REPLIED_COMPLETE, c: REPLIED }, 'c'), true)
})

test('a placement without owners, or with the same owners, adds no former owners', () => {
  const past = new PastOwners()
  past.onOwners(table('a', 'b', 'c'), NO_TABLE)
  past.onOwners(NO_TABLE, table('e'))
  past.onOwners(table('e'), table('e', 'f'))
  assert.deepEqual(past.of(SLOT), ['a', 'b', 'c'])
})

test('former owners no longer count once an owner has lost writes it acknowledged after the change', () => {
  const past = new PastOwners()
  const [first, second] = [table('b', 'd'), table('b', 'c', 'd')]
  past.onGeneration('b', 100)
  assert.deepEqual(past.beforeChange(SLOT), [], 'this node has seen no change')
  past.onOwners(first, second)
  past.onGeneration('b', 100)
  past.onGeneration('c', 100)
  past.onGeneration('b', 90)
  assert.deepEqual(past.beforeChange(SLOT), ['b', 'd'], 'nobody has begun anew')
  past.onGeneration('b', 200)
  assert.deepEqual(past.beforeChange(SLOT), [])
  past.onOwners(second, first)
  assert.deepEqual(past.beforeChange(SLOT), ['b', 'c', 'd'])
  past.onOwners(first, table('d', 'b'))
  assert.deepEqual(past.beforeChange(SLOT), ['b', 'c', 'd'], 'the same owners in another order')
  assert.equal(past.isLatestChangeUniform, true)
  past.forgetSlot(SLOT)
  assert.deepEqual([past.beforeChange(SLOT), past.beforeChange(SLOT + 1)], [[], ['b', 'c', 'd']])
  assert.equal(past.isLatestChangeUniform, false)
  past.onOwners(first, NO_TABLE)
  past.onOwners(NO_TABLE, second)
  assert.deepEqual(past.beforeChange(SLOT), [], 'a node that was no member may have missed changes')
})

test('recovery does not wait for a node that left cleanly or was marked as lost', () => {
  const past = new PastOwners()
  assert.equal(past.markDataLost('a'), false)
  past.onOwners(table('a', 'b', 'c'), table('c', 'd', 'e'))
  assert.equal(past.markDataLost('d'), false)
  assert.equal(past.markDataLost('a'), true)
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE }), 'c'), false)
  assert.equal(past.markDataLost('b'), true)
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE }), 'c'), true)
})

test('recovery does not wait for a node that was marked as lost while it owned slots, until it is back', () => {
  const past = new PastOwners()
  const [first, second] = [table('a', 'b'), table('b', 'c')]
  past.markDataLost('a')
  past.onOwners(first, second)
  assert.equal(past.haveReplied(SLOT, replies({ b: REPLIED }), 'b'), true)
  past.forgetSlot(SLOT)
  past.onOwners(second, first)
  past.forgetSlot(SLOT)
  past.onOwners(first, second)
  assert.equal(past.haveReplied(SLOT, replies({ b: REPLIED }), 'b'), false)
})

test('the complete copy of an exiting node counts while another past owner cannot reply', () => {
  const past = new PastOwners()
  past.onOwners(table('a', 'b', 'c'), table('b', 'c', 'd'))
  past.markDataLost('a')
  assert.equal(past.haveReplied(SLOT, replies({ c: REPLIED_COMPLETE }), 'c'), false)
  assert.equal(past.haveReplied(SLOT, replies({ a: REPLIED_COMPLETE, c: REPLIED_COMPLETE }), 'c'), true)
})

test('only the latest 32 ownership changes are kept', () => {
  const past = new PastOwners()
  for (let i = 0; i < 40; i++) {
    past.forgetSlot(i)
    past.onOwners(table(`a${i}`), table(`b${i}`))
  }
  assert.deepEqual([past.of(1000).length, past.of(1000)[0]], [32, 'a39'])
  assert.deepEqual(past.of(38), ['a39', 'a38'])
})

test('each ownership change gets a number', () => {
  const past = new PastOwners()
  const [first, second] = [table('a', 'b'), table('b', 'c')]
  assert.deepEqual([past.follow(first), past.follow(first), past.follow(second)], [1, 1, 2])
  assert.deepEqual(past.of(SLOT), ['a', 'b'])
})

test('slots are equivalent only if they require the same former owners for each change', () => {
  const past = new PastOwners()
  const [first, second, third] = [table('a', 'b', 'c'), table('c', 'd', 'e'), table('d', 'e', 'f')]
  // The slot had other owners at first, if only in another order.
  first.owners.set([1, 0, 2], 3 * SLOT)
  past.onOwners(first, second)
  const [before, neighbour, beyond] = [SLOT - 1, SLOT + 1, SLOT + 2]
  assert.equal(past.areUniform(before, SLOT), false)
  assert.equal(past.areUniform(before, neighbour), true)
  past.forgetSlot(beyond)
  assert.equal(past.areUniform(neighbour, beyond), false)
  past.onOwners(second, third)
  assert.equal(
    past.areUniform(before, SLOT),
    false,
    'they owe the same to the second owners, not to the first',
  )
  assert.equal(past.areUniform(before, neighbour), true)
  assert.equal(past.areUniform(neighbour, beyond), false)
  past.forgetSlot(before)
  past.forgetSlot(SLOT)
  assert.equal(past.areUniform(before, SLOT), true, 'neither owes anything')
})

test('adjacent slots share one list of former owners only if they need the same ones', () => {
  const past = new PastOwners()
  past.onOwners(table('a', 'b', 'c'), table('c', 'd', 'e'))
  const owed = past.of(SLOT)
  assert.equal(past.of(SLOT + 1), owed)
  past.forgetSlot(SLOT)
  assert.deepEqual(past.of(SLOT), [])
  assert.equal(past.of(SLOT + 1), owed, 'though the slot it was found for has been settled since')
  past.onOwners(table('c', 'd', 'e'), table('e', 'f', 'g'))
  assert.deepEqual(past.of(SLOT), ['c', 'd', 'e'])
  assert.deepEqual(past.of(SLOT + 1), ['c', 'd', 'e', 'a', 'b'])
  assert.deepEqual(past.of(SLOT + 1, false), ['c', 'd', 'e'])
  assert.deepEqual(past.of(SLOT + 1), ['c', 'd', 'e', 'a', 'b'])
})

test('a restarted node waits for the former owner that may have newer data', () => {
  // The node lost its state and has seen only these two own the slot: one was evicted earlier, the other is
  // unresponsive.
  const past = new PastOwners()
  past.onOwners(NO_TABLE, table('given up', 'silent'))
  past.onOwners(table('given up', 'silent'), table('anew'))
  assert.equal(past.haveReplied(SLOT, replies({ 'given up': REPLIED_COMPLETE }), 'anew'), false)
  // The old result: with it, simulation seed 10858 (1,024 slots) lost an acknowledged write.
  assert.equal(past.haveReplied(SLOT, replies({ 'given up': REPLIED_RECOVERED }), 'anew'), true)
})
