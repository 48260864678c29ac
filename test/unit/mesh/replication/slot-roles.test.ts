/*
 * Tests the table from which the router reads this node's role in each slot.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { uniformPlacement } from '../../../../src/mesh/placement/single-primary.ts'
import type { OwnersTable } from '../../../../src/mesh/replication/roles/owners-table.ts'
import {
  ELSEWHERE,
  mayWrite,
  NO_PRIMARY,
  PENDING,
  SERVING,
  type ShardRole,
  SlotRoles,
} from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { peersForMajority } from '../../../../src/raft/majority.ts'
import { TRANSITION_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { shardRole } from '../../../support/shard-roles.ts'

const QUARTER = SLOT_COUNT / 4
/** The first slot of each shard. */
const [FIRST, SECOND, THIRD, FOURTH] = [0, QUARTER, 2 * QUARTER, 3 * QUARTER]
const OWNERS = ['abc', 'bca', 'bcd', 'dab']
const TABLE = tableOf(OWNERS)

function tableOf(owners: readonly string[]): OwnersTable {
  const members = [...'abcd']
  const table = new Uint16Array(SLOT_COUNT * 3)
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const numbers = [...owners[Math.floor(slot / QUARTER)]!].map((id) => members.indexOf(id))
    table.set(numbers, slot * 3)
  }
  return { members, copies: 3, owners: table }
}

/** As node a sees them: each shard is led by its first owner, except for the changes. */
function shardsWith(changes: Record<number, Partial<ShardRole>> = {}): ShardRole[] {
  return OWNERS.map(([primaryId], at) =>
    shardRole(at * QUARTER, (at + 1) * QUARTER, primaryId, {
      role: primaryId === 'a' ? SERVING : ELSEWHERE,
      ...changes[at * QUARTER],
    }),
  )
}

function setup() {
  const [dead, withdrawn] = [new Set<string>(), new Set<string>()]
  const isAlive = (id: string): boolean => !dead.has(id)
  const roles = new SlotRoles('a', {
    mayBePrimary: isAlive,
    mayHold: isAlive,
    isWithdrawn: (id) => withdrawn.has(id),
  })
  const follow = (changes?: Record<number, Partial<ShardRole>>, nowMs = 0): void =>
    roles.follow(TABLE, shardsWith(changes), nowMs)
  return { dead, follow, roles, withdrawn }
}

const LEADERLESS = { primaryId: undefined, role: NO_PRIMARY }

test('a node that knows no shards owns and serves nothing', () => {
  const { roles } = setup()
  assert.deepEqual([roles.roles[0], roles.primaryId(0), roles.shardAt(0)], [NO_PRIMARY, undefined, undefined])
  assert.deepEqual([roles.ownedCount, roles.countWithRole(SERVING), roles.isServed(0)], [0, 0, false])
})

test('every slot gets the role and the primary of its shard', () => {
  const { follow, roles } = setup()
  follow({ [SECOND]: { primaryId: 'a', role: PENDING }, [FOURTH]: LEADERLESS })
  const expected = [
    [SERVING, 'a', true],
    [PENDING, 'a', false],
    [ELSEWHERE, 'b', true],
    [NO_PRIMARY, undefined, false],
  ]
  for (const [at, row] of expected.entries()) {
    for (const slot of [at * QUARTER, (at + 1) * QUARTER - 1]) {
      assert.deepEqual([roles.roles[slot], roles.primaryId(slot), roles.isServed(slot)], row)
      assert.equal(roles.shardIndexAt(slot), at)
    }
  }
  assert.equal(roles.pendingSlot, SECOND)
  follow()
  assert.equal(roles.pendingSlot, -1)
})

test('a primary that is not in the table of owners counts as none', () => {
  const { follow, roles } = setup()
  follow({ [THIRD]: { primaryId: 'stranger' } })
  assert.deepEqual([roles.roles[THIRD], roles.primaryId(THIRD)], [NO_PRIMARY, undefined])
  assert.deepEqual([roles.countWithRole(NO_PRIMARY), roles.countWithRole(ELSEWHERE)], [QUARTER, 2 * QUARTER])
})

test('slots are counted by role, and by whether this node stores them', () => {
  const { follow, roles } = setup()
  const counts = () => [SERVING, PENDING, ELSEWHERE].map((role) => roles.countWithRole(role) / QUARTER)
  follow()
  assert.deepEqual(counts(), [1, 0, 3])
  assert.deepEqual([roles.ownedCount, roles.ownsAll], [3 * QUARTER, false])
  assert.deepEqual([roles.owns(THIRD - 1), roles.owns(THIRD)], [true, false])
  follow({ [SECOND]: { primaryId: 'a', role: SERVING }, [FOURTH]: { primaryId: 'a', role: PENDING } })
  assert.deepEqual(counts(), [2, 1, 1])
  roles.follow(tableOf(['abc', 'bca', 'bca', 'dab']), shardsWith(), 0)
  assert.deepEqual([roles.ownedCount, roles.ownsAll], [SLOT_COUNT, true])
})

test('one command may use two slots only if they are in the same shard', () => {
  const { follow, roles } = setup()
  follow()
  assert.equal(roles.primaryId(SECOND), roles.primaryId(THIRD))
  assert.deepEqual([roles.areTogether(SECOND, THIRD - 1), roles.areTogether(SECOND, THIRD)], [true, false])
})

test('a lost quorum or a pause of writes restricts only its own shard', () => {
  for (const obstacle of [{ isQuorumLost: true }, { isWritePaused: true }]) {
    const { follow, roles } = setup()
    const own = { [SECOND]: { primaryId: 'a', role: SERVING } }
    follow({ ...own, [FIRST]: obstacle })
    assert.equal(roles.isRestricted, true)
    assert.deepEqual([roles.isServed(FIRST), roles.isServed(SECOND)], [false, true])
    assert.deepEqual(roles.shards.map(mayWrite), [false, true, false, false])
    follow(own)
    assert.deepEqual([roles.isRestricted, roles.isServed(FIRST)], [false, true])
  }
})

test('level ALL needs every owner to be alive, to have a usable disk, and to be replicating', () => {
  const { dead, follow, roles, withdrawn } = setup()
  follow()
  assert.equal(roles.hasAll(FIRST), true)
  for (const unavailable of [dead, withdrawn]) {
    unavailable.add('c')
    assert.deepEqual([roles.hasAll(FIRST), roles.hasAll(FOURTH)], [false, true])
    unavailable.clear()
  }
  follow({ [FIRST]: { lacksVoter: true } })
  assert.equal(roles.hasAll(FIRST), false)
})

test('requests wait for a while after a primary has changed, but not again when the election has failed', () => {
  const { follow, roles } = setup()
  const isInTransitionAt = (nowMs: number): boolean => {
    roles.checkTransition(nowMs)
    return roles.isInTransition
  }
  follow()
  follow({}, 10_000)
  assert.equal(isInTransitionAt(10_000), false, 'nothing has changed')
  follow({ [THIRD]: { primaryId: 'c' } }, 20_000)
  assert.equal(isInTransitionAt(20_000 + TRANSITION_MS - 1), true)
  follow({ [THIRD]: LEADERLESS }, 20_000 + TRANSITION_MS)
  assert.equal(isInTransitionAt(20_000 + TRANSITION_MS), false)
  follow({ [THIRD]: LEADERLESS, [FIRST]: { isQuorumLost: true } }, 30_000)
  assert.equal(isInTransitionAt(30_000), true)
  roles.onWaitTimeout()
  assert.equal(isInTransitionAt(30_000), false)
})

test('changes of the primary and of the quorum are counted once', () => {
  const { follow, roles } = setup()
  follow()
  const before = { ...roles.counters }
  for (const changes of [
    { [FIRST]: { isQuorumLost: true } },
    {},
    { [FIRST]: { primaryId: 'b', role: ELSEWHERE } },
    { [FIRST]: { role: PENDING } },
    {},
  ]) {
    follow(changes)
    follow(changes)
  }
  assert.deepEqual(roles.counters, {
    updates: before.updates + 10,
    primariesGained: 2 * QUARTER,
    primariesLost: QUARTER,
    lapses: 1,
    quorumsRegained: 1,
  })
})

test('the peers of a slot are its other owners, if this node is an owner', () => {
  const { follow, roles } = setup()
  follow()
  assert.deepEqual(roles.peersOf(FIRST), roles.peersOf(SECOND))
  assert.deepEqual(
    [FIRST, THIRD, FOURTH].map((slot) => roles.peersOf(slot).join('')),
    ['bc', '', 'bd'],
  )
  assert.deepEqual(roles.peerIds, ['b', 'c', 'd'])
})

test('a quorum is two of two owners, three of four and three of five', () => {
  const quorums = ['ab', 'abcd', 'abcde'].map((ids) => {
    const { roles } = setup()
    roles.follow(uniformPlacement([...ids]), [shardRole(0, SLOT_COUNT, 'a', { role: SERVING })], 0)
    return 1 + peersForMajority(roles.peersOf(0).length)
  })
  assert.deepEqual(quorums, [2, 3, 3])
})
