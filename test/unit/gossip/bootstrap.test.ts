// Tests which node may bootstrap a mesh, and when. Nodes bootstrap one at a time, and evicted members need a majority.

import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_STATE } from '../../../gossip/agreement/merge.ts'
import type { MeshState, StateMember } from '../../../gossip/agreement/mesh-state.ts'
import { BootstrapPolicy, type DiscoveryView } from '../../../gossip/discovery.ts'
import { MEMBERSHIP_TIMINGS } from '../../../gossip/membership-timings.ts'

const { abandonedMsMax, soloBootstrapMs, rebootstrapAfterMs, seedsSeenMs, seedTimeoutMs } = MEMBERSHIP_TIMINGS

function member(id: string, changes: Partial<StateMember> = {}): StateMember {
  return { id, generation: 1, address: `${id}:1`, roles: [], status: 'up', upNumber: 1, ...changes }
}

function stateOf(...members: StateMember[]): MeshState {
  return { ...EMPTY_STATE, members: new Map(members.map((one) => [one.id, one])) }
}

const FORMER = stateOf(...['a', 'b', 'c', 'd'].map((id) => member(id, { status: 'down' })))

function givenUp(state = FORMER): BootstrapPolicy {
  const founding = new BootstrapPolicy(MEMBERSHIP_TIMINGS)
  founding.onSelfRemoved(state)
  return founding
}

/**
 * Returns the time at which bootstrap becomes due, polling every 100 ms, or Infinity on timeout. `idle` lists the nodes
 * that continuously report not being in a mesh.
 */
function dueMs(
  founding: BootstrapPolicy,
  sight: Partial<DiscoveryView>,
  idle: readonly string[] = [],
): number {
  for (let nowMs = 0; nowMs < 20 * rebootstrapAfterMs; nowMs += 100) {
    for (const id of idle) founding.onPeerWithoutMesh(id, nowMs)
    if (founding.isDue(nowMs, { ...SIGHT, ...sight })) return nowMs
  }
  return Number.POSITIVE_INFINITY
}

const SIGHT: DiscoveryView = {
  selfId: 'a',
  isFirstSeed: false,
  aliveIds: ['a'],
  seedIds: ['a'],
  seedsCount: 3,
  expectedCount: 1,
  needsAllSeeds: false,
  memberSeenMs: Number.NEGATIVE_INFINITY,
}
const SEEDS = ['a', 'b', 'c']
const NEVER = Number.POSITIVE_INFINITY

/** Returns when each of three seeds would bootstrap if only `present` are running and none is in a mesh. */
function bootstrapTimes(present: readonly string[], firstOf: (id: string) => string): Record<string, number> {
  const due = present.map((selfId) => {
    const sight = { selfId, isFirstSeed: firstOf(selfId) === selfId, aliveIds: present, seedIds: present }
    return [selfId, dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), sight, present)] as const
  })
  return Object.fromEntries(due)
}

test('if all seeds are up and unjoined, the lowest address bootstraps promptly, regardless of seed list order', () => {
  const { a, b, c } = bootstrapTimes(SEEDS, (id) => id)
  assert.equal(a, seedsSeenMs)
  assert.ok(b! > 2 * seedTimeoutMs - 1 && c! > b!, 'the others only if it does not')
  assert.deepEqual(bootstrapTimes(SEEDS, () => 'c').a, seedsSeenMs)
})

test('if the first seed is down, a majority can bootstrap but a minority cannot', () => {
  assert.deepEqual(
    bootstrapTimes(['b', 'c'], () => 'a'),
    { b: seedTimeoutMs, c: 2 * seedTimeoutMs },
  )
  assert.deepEqual(
    bootstrapTimes(['b'], () => 'a'),
    { b: NEVER },
  )
})

test('one of three seeds never bootstraps alone, not even the first', () => {
  assert.deepEqual(
    bootstrapTimes(['a'], () => 'a'),
    { a: NEVER },
  )
})

test('a node without other seeds listens briefly, and one with a DNS seed waits for the expected nodes', () => {
  const due = (sight: Partial<DiscoveryView>) => dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), sight, SEEDS)
  assert.equal(due({ seedsCount: 1 }), Math.ceil(soloBootstrapMs / 100) * 100)
  assert.equal(due({ seedsCount: 1, expectedCount: 3 }), NEVER)
  assert.equal(due({ aliveIds: ['a', 'b'], seedIds: ['a', 'b'], seedsCount: 2, expectedCount: 3 }), NEVER)
  assert.equal(due({ aliveIds: SEEDS, seedIds: SEEDS, expectedCount: 3 }), seedsSeenMs)
})

test('seeds delay bootstrap after contact from a member, even if all seeds are present', () => {
  const sight = { aliveIds: SEEDS, seedIds: SEEDS, memberSeenMs: 500 }
  assert.equal(dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), sight, SEEDS), 500 + abandonedMsMax)
})

test('if all members of a dissolved mesh are present and unjoined, they may bootstrap promptly, at staggered times', () => {
  const aliveIds = ['a', 'b', 'c', 'd']
  const [first, second] = ['a', 'b'].map((selfId) => dueMs(givenUp(), { selfId, aliveIds }, aliveIds))
  assert.equal(first, seedsSeenMs)
  assert.ok(second! > first && second! < rebootstrapAfterMs)
})

test('a forgotten member is not waited for', () => {
  const founding = givenUp()
  for (const id of ['b', 'c', 'd']) assert.equal(founding.forget(id), true)
  assert.equal(dueMs(founding, {}), seedsSeenMs)
})

test('only seeds bootstrap a mesh, however long there is no reply', () => {
  const others = { selfId: 'x', aliveIds: ['a', 'b', 'x'], seedIds: ['a', 'b'], seedsCount: 2 }
  assert.equal(dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), others, ['a', 'b']), NEVER)
})

test('seeds wait for a node that may be in a mesh', () => {
  const sight = { aliveIds: [...SEEDS, 'x'], seedIds: SEEDS }
  assert.equal(dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), sight, SEEDS), NEVER)
  assert.equal(dueMs(new BootstrapPolicy(MEMBERSHIP_TIMINGS), { ...sight, isFirstSeed: true }, SEEDS), NEVER)
  const founding = new BootstrapPolicy(MEMBERSHIP_TIMINGS)
  for (const id of [...SEEDS, 'x']) founding.onPeerWithoutMesh(id, 0)
  assert.equal(founding.isDue(seedsSeenMs, { ...SIGHT, ...sight }), true)
  assert.equal(
    founding.isDue(seedTimeoutMs + 1, { ...SIGHT, ...sight }),
    false,
    'what was said has become old',
  )
})

test('evicted members stagger their bootstrap delays, with the shortest for the first seed', () => {
  const aliveIds = ['a', 'b', 'c', 'd']
  const due = aliveIds.map((selfId) => dueMs(givenUp(), { selfId, isFirstSeed: selfId === 'a', aliveIds }))
  assert.deepEqual(
    due,
    [1, 3, 4, 5].map((times) => times * rebootstrapAfterMs),
  )
})

test('an evicted member that leads the mesh needs no majority, and goes first unless it has just restarted', () => {
  const sight = { selfId: 'd', aliveIds: ['c', 'd'], leadsMesh: true }
  assert.equal(dueMs(givenUp(), sight), MEMBERSHIP_TIMINGS.leaderWaitMs)
  const restored = new BootstrapPolicy(MEMBERSHIP_TIMINGS)
  restored.restore([...FORMER.members.values()])
  assert.equal(dueMs(restored, sight), rebootstrapAfterMs + MEMBERSHIP_TIMINGS.leaderWaitMs)
})

test('half the members of a dissolved mesh cannot bootstrap, and the delay starts once a majority is present', () => {
  const founding = givenUp()
  const half = { selfId: 'a', isFirstSeed: true, aliveIds: ['a', 'b'] }
  const most = { ...half, aliveIds: ['a', 'b', 'c'] }
  assert.equal(dueMs(founding, half), Number.POSITIVE_INFINITY)
  const laterMs = 20 * rebootstrapAfterMs
  assert.equal(founding.isDue(laterMs - 1000, { ...SIGHT, ...half }), false)
  assert.equal(founding.isDue(laterMs, { ...SIGHT, ...most }), false)
  assert.equal(founding.isDue(laterMs - 1000 + rebootstrapAfterMs, { ...SIGHT, ...most }), true)
})

test('later members and members that were never up do not count toward the majority', () => {
  const aliveIds = ['a', 'b', 'x', 'y', 'z']
  assert.equal(dueMs(givenUp(), { selfId: 'a', isFirstSeed: true, aliveIds }), Number.POSITIVE_INFINITY)
  const joining = ['x', 'y', 'z'].map((id) => member(id, { status: 'weakly-up', upNumber: 0 }))
  const former = givenUp(stateOf(...FORMER.members.values(), ...joining))
  assert.equal(dueMs(former, { selfId: 'a', isFirstSeed: true, aliveIds }), Number.POSITIVE_INFINITY)
})

test('an evicted member does not bootstrap until a majority of the others is present and unjoined', () => {
  const ups = ['a', 'b'].map((id) => member(id))
  const downs = ['c', 'd', 'e'].map((id) => member(id, { status: 'down' }))
  const sight = { selfId: 'c', isFirstSeed: true, aliveIds: ['c', 'd', 'e', 'a'] }
  assert.equal(dueMs(givenUp(stateOf(...ups, ...downs)), sight), Number.POSITIVE_INFINITY)
  const all = { ...sight, aliveIds: [...sight.aliveIds, 'b'] }
  assert.equal(dueMs(givenUp(stateOf(...ups, ...downs)), all), rebootstrapAfterMs)
})

test('nodes waiting to join treat a mesh with no up member as dissolved', () => {
  const founding = new BootstrapPolicy(MEMBERSHIP_TIMINGS)
  const members = [
    member('a', { status: 'down' }),
    member('b', { status: 'leaving' }),
    member('c', { status: 'weakly-up', upNumber: 0 }),
  ]
  const alive = new Set(['a', 'c'])
  const over = new Set<string>()
  const isOverAt = (nowMs: number, state = stateOf(...members)): boolean =>
    founding.isOver(nowMs, state, ({ id }) => (alive.has(id) ? 'seen' : over.has(id) ? 'over' : 'unseen'))
  founding.onNewGeneration(0)
  assert.equal(isOverAt(abandonedMsMax - 1), false)
  alive.add('b')
  assert.equal(isOverAt(abandonedMsMax), false, 'a leaving member still counts')
  alive.delete('b')
  assert.deepEqual([isOverAt(2 * abandonedMsMax - 1), isOverAt(2 * abandonedMsMax)], [false, true])
  const elsewhere = stateOf(...members, member('z'))
  assert.equal(isOverAt(9 * abandonedMsMax, elsewhere), false, 'somebody goes on, out of reach')
  over.add('z')
  assert.equal(isOverAt(10 * abandonedMsMax, elsewhere), true, 'the member has restarted')
  over.delete('z')
  assert.equal(isOverAt(19 * abandonedMsMax, stateOf()), false, 'there is no mesh')
})

test('a dissolved mesh is not revived by state from waiting nodes, unless it has changed since', () => {
  const members = [member('a', { status: 'down' }), member('b', { status: 'leaving' }), member('c')]
  const state = stateOf(...members)
  const founding = new BootstrapPolicy(MEMBERSHIP_TIMINGS)
  founding.onNewGeneration(0)
  assert.equal(founding.hasEnded(state), false)
  assert.equal(
    founding.isOver(abandonedMsMax, state, () => 'over'),
    true,
  )
  founding.onSelfRemoved(state)
  founding.onNewGeneration(abandonedMsMax)
  assert.equal(founding.hasEnded(state), true)
  assert.equal(founding.hasEnded(stateOf(...members.slice(0, 2))), true, 'an older version of it')
  assert.equal(founding.hasEnded(stateOf(...members, member('d', { status: 'joining' }))), false)
  assert.equal(founding.hasEnded(stateOf(...members.slice(0, 2), member('c', { generation: 2 }))), false)
  assert.equal(founding.hasEnded(stateOf(...members.slice(0, 2), member('c', { status: 'leaving' }))), false)
})
