// Tests slot roles, which are derived from the nodes eligible to be primary. Each change is reported once.

import assert from 'node:assert/strict'
import test from 'node:test'
import { NO_MEMBER } from '../../../src/replication/ownership/owners-table.ts'
import {
  ELSEWHERE,
  NO_PRIMARY,
  RECOVERING,
  SERVING,
  SlotRoles,
} from '../../../src/replication/ownership/slot-roles.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'

const SLOTS = 16384

function house(self: string, members = ['a', 'b', 'c']) {
  const unable = new Set<string>()
  const gone = new Set<string>()
  const lastSeenMs = new Map<string, number>()
  const recovering: number[] = []
  const lost: number[] = []
  const roles = new SlotRoles(
    self,
    {
      mayBePrimary: (id) => !unable.has(id) && !gone.has(id),
      mayHold: (id) => !gone.has(id),
      lastSeenMs: (id) => lastSeenMs.get(id) ?? 0,
    },
    { onRecovering: (slots) => void recovering.push(...slots), onLost: (slots) => void lost.push(...slots) },
    () => 3000,
  )
  const table = roundRobinOwners(members)
  const update = (nowMs = 0) => {
    recovering.length = 0
    lost.length = 0
    roles.update(table, nowMs)
  }
  return { roles, unable, gone, lastSeenMs, recovering, lost, update, table }
}

test('the first ready owner is the primary, and starts in recovery', () => {
  const { roles, recovering, update } = house('a')
  update()
  assert.equal(roles.roles[0], RECOVERING)
  assert.equal(roles.roles[1], ELSEWHERE)
  assert.equal(roles.primaryId(1), 'b')
  assert.equal(recovering.length, Math.ceil(SLOTS / 3))
  roles.noteRecovered(0)
  assert.equal(roles.roles[0], SERVING)
})

test('when the first owner fails the next one takes over, recovers the slot, and hands it back later', () => {
  const { roles, unable, lost, recovering, update } = house('b')
  update()
  for (const slot of recovering) roles.noteRecovered(slot)
  unable.add('a')
  update()
  assert.equal(roles.roles[0], RECOVERING)
  assert.equal(roles.roles[1], SERVING)
  assert.ok(recovering.every((slot) => slot % 3 === 0))
  unable.delete('a')
  update()
  assert.equal(roles.roles[0], ELSEWHERE)
  assert.ok(lost.length > 0 && lost.every((slot) => slot % 3 === 0))
})

test('a slot without a ready owner has no primary', () => {
  const { roles, unable, update } = house('a')
  for (const id of ['a', 'b', 'c']) unable.add(id)
  update()
  assert.equal(roles.roles[0], NO_PRIMARY)
  assert.equal(roles.primaries[0], NO_MEMBER)
})

test('effects are accepted only from the primary, as this node sees it', () => {
  const { roles, unable, update } = house('c')
  update()
  assert.ok(roles.acceptsFrom(0, 'a'))
  assert.ok(!roles.acceptsFrom(0, 'b'))
  assert.ok(!roles.acceptsFrom(0, 'stranger'))
  unable.add('a')
  update()
  assert.ok(roles.acceptsFrom(0, 'b'))
  assert.ok(roles.acceptsFrom(0, 'a'), 'the owner that is ranked first is never outranked')
})

test('a primary detects that it cannot reach a quorum before it serves', () => {
  const { roles, lastSeenMs, update } = house('a')
  lastSeenMs.set('b', 1000)
  update(1000)
  assert.equal(roles.hasQuorumLoss, false)
  roles.checkQuorums(3900)
  assert.equal(roles.hasQuorumLoss, false)
  roles.checkQuorums(4100)
  assert.equal(roles.hasQuorumLoss, true)
  assert.ok(roles.isQuorumLost(0))
  lastSeenMs.set('c', 4150)
  roles.checkQuorums(4300)
  assert.equal(roles.hasQuorumLoss, false)
})

test('a primary that loses its quorum serves only stale reads, and must catch up before it serves normally again', () => {
  const { roles, lastSeenMs, recovering, update } = house('a')
  lastSeenMs.set('b', 1000)
  update(1000)
  for (const slot of recovering.splice(0)) roles.noteRecovered(slot)
  roles.checkQuorums(4100)
  assert.equal(
    roles.roles[0],
    SERVING,
    'a primary that has lost its quorum still serves clients that allow stale reads',
  )
  lastSeenMs.set('c', 5000)
  roles.checkQuorums(5000)
  assert.equal(roles.roles[0], RECOVERING)
  assert.equal(recovering.length, Math.ceil(SLOTS / 3))
  assert.equal(roles.hasQuorumLoss, false)
})

test('an owner that is not ready stores effects, and so counts for a write quorum', () => {
  const { roles, unable, lastSeenMs, update } = house('a')
  unable.add('b')
  unable.add('c')
  lastSeenMs.set('b', 10)
  update(10)
  assert.equal(roles.hasQuorumLoss, false)
  assert.ok(roles.hasAll(0))
})

test('slots with the same other owners share a group, whatever their order', () => {
  const { roles, update } = house('a')
  update()
  assert.equal(roles.groups.length, 1)
  assert.deepEqual([...roles.groups[0]!.peerIds].sort(), ['b', 'c'])
  assert.equal(roles.groups[0]!.acksForQuorum, 1)
})

test('a quorum is two of two owners, three of four and three of five', () => {
  for (const [members, acks] of [
    [['a', 'b'], 1],
    [['a', 'b', 'c', 'd'], 2],
    [['a', 'b', 'c', 'd', 'e'], 2],
  ] as const) {
    const { roles, update } = house('a', [...members])
    update()
    assert.equal(roles.groups[0]!.acksForQuorum, acks)
  }
})

test('a node that does not know the owners yet assumes it may have been out of the mesh', () => {
  const { roles, recovering } = house('a')
  roles.recoverAll()
  assert.deepEqual(recovering, [])
})

test('the primary of all slots serves exactly those that it has recovered', () => {
  const { roles, recovering, update } = house('a', ['a'])
  update()
  roles.noteEachRecovered(recovering.slice(1))
  assert.deepEqual([roles.roles[0], roles.roles.lastIndexOf(RECOVERING)], [RECOVERING, 0])
  roles.demoteEach([...recovering])
  roles.noteEachRecovered([...roles.roles.keys()])
  assert.ok(roles.roles.every((role) => role === SERVING))
})
