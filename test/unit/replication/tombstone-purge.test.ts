/*
 * Tests when tombstones may be purged, and the handling of values that may have been deleted before a purge.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { CLOCK_SLACK_MS, RepairedSlots } from '../../../src/replication/anti-entropy/schedule.ts'
import { TOMBSTONE_AGE_MS } from '../../../src/store/tombstones.ts'
import { OwnersSimulation, type SimulatedOwner, slotOfKey } from './owners-simulation.ts'

const STABLE_MS = 10_000

/** Jumps the simulated clock forward, so that tests need not simulate hours. */
function jumpClock(world: OwnersSimulation, ms: number): void {
  for (const node of world.nodes) node.skewMs += ms
  world.run(100)
}

function repairBy(world: OwnersSimulation, ...nodes: readonly SimulatedOwner[]): void {
  for (const node of nodes) node.repair.antiEntropy.enqueue(-1)
  world.run(3000)
}

function lose(node: SimulatedOwner, key: string): void {
  node.space.removeUnstamped(node.lookup(key).ref, 'moved')
}

/** Purges all tombstones, as if the tombstone limit were zero. */
function purgeAllTombstones(node: SimulatedOwner): void {
  node.tombstones.limits.countMax = 0
  node.effectsOf('SET other v')
  node.effectsOf('DEL other')
}

/** A key in a slot of the first node that all three owners have or had. */
function keyIn(
  world: OwnersSimulation,
  requests: readonly string[],
  missedBy: readonly SimulatedOwner[] = [],
): string {
  const [first] = world.nodes as [SimulatedOwner]
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (one) => world.firstOwner(slotOfKey(one)) === 0,
  )!
  for (const [at, request] of requests.entries()) {
    const bytes = first.effectsOf(request.replace('KEY', key))
    for (const node of world.nodes)
      if (node !== first && (at === 0 || !missedBy.includes(node))) node.applyEffects(first.id, bytes)
  }
  world.run(STABLE_MS)
  return key
}

test('a slot counts as repaired up to a version once it has since been compared with every owner', () => {
  const repaired = new RepairedSlots()
  const roles = { peersOf: () => ['a', 'b'] }
  const isSince = (slot: number, ms: number): boolean => repaired.isRepairedSince(slot, ms, roles)
  const all = new Uint8Array(16_384).fill(1)
  repaired.note('a', 1_000_000, all, new Set())
  assert.equal(isSince(1, 0), false, 'not with b yet')
  repaired.note('b', 2_000_000, all, new Set([7]))
  assert.equal(isSince(1, 1_000_000 - CLOCK_SLACK_MS), true)
  assert.equal(isSince(1, 1_000_001 - CLOCK_SLACK_MS), false, 'not with a since')
  assert.equal(isSince(7, 0), false, 'left open')
  repaired.forget('b')
  assert.equal(isSince(1, 0), false)
})

test('a tombstone of any age is purged only after a later comparison with every owner', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const key = keyIn(world, ['SET KEY v', 'DEL KEY'], [third])
  assert.deepEqual([first.lookup(key).presence, third.lookup(key).presence], ['tombstone', 'entry'])
  jumpClock(world, TOMBSTONE_AGE_MS + 60_000)
  world.run(30_000)
  assert.equal(first.lookup(key).presence, 'tombstone', 'nobody has been compared with')
  world.cut(0, 2)
  world.cut(1, 2)
  repairBy(world, first, second)
  world.run(60_000)
  assert.equal(first.lookup(key).presence, 'tombstone', 'not with the third')
  world.heal()
  repairBy(world, first, second, third)
  assert.equal(third.has(key), false, 'it has heard of the removal, old as it is')
  world.run(30_000)
  for (const node of world.nodes) assert.equal(node.lookup(key).presence, 'nothing', node.id)
  assert.ok(first.tombstones.purgedUpTo > 0)
  repairBy(world, first, second, third)
  for (const node of world.nodes)
    assert.equal(node.lookup(key).presence, 'nothing', 'nobody gives it to another again')
})

test('a hint older than purged tombstones is refused and counted, and the next repair removes the value at its sender', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const key = keyIn(world, ['SET KEY v', 'DEL KEY'], [third])
  for (const node of [first, second]) purgeAllTombstones(node)
  assert.deepEqual([first.lookup(key).presence, second.lookup(key).presence], ['nothing', 'nothing'])
  third.hints.rememberKey('n0', 0, Buffer.from(key))
  third.hints.onPeerUp('n0')
  world.run(1000)
  assert.equal(first.replica.counters.refused.late, 1)
  assert.equal(first.has(key), false)
  repairBy(world, third)
  for (const node of world.nodes) assert.equal(node.has(key), false, node.id)
  assert.equal(third.repair.zombieCheck.counters.removed, 1)
})

test('a quorum read returns nil for a removed key that one owner still has, although the others have purged its tombstone', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const key = keyIn(world, ['SET KEY v'])
  for (const node of [second, third]) {
    lose(node, key)
    node.tombstones.notePurged(node.space.hlc.last)
  }
  jumpClock(world, TOMBSTONE_AGE_MS + 1000)
  // The first node has claimed the slot again since, so entries it wrote under a former term prove nothing.
  first.space.terms[slotOfKey(key)]!++
  first.recovery.completeSlots.noteShared(slotOfKey(key), false)
  const outcomes = first.read(key)
  world.run(1000)
  assert.deepEqual(
    [outcomes, first.has(key)],
    [['refused'], false],
    'the command runs again, and finds nothing',
  )
})

test('a value as old as purged tombstones is accepted when a quorum holds it', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const key = keyIn(world, ['SET KEY v'])
  lose(third, key)
  for (const { tombstones, space } of world.nodes) tombstones.notePurged(space.hlc.last)
  repairBy(world, first)
  assert.deepEqual([first.has(key), second.has(key), third.has(key)], [true, true, true])
  assert.equal(first.repair.zombieCheck.counters.confirmed, 1)
})

test('a possibly deleted value is neither sent nor dropped while owners that may have newer state are unresponsive', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  const key = keyIn(world, ['SET KEY v'])
  lose(third, key)
  for (const { tombstones, space } of world.nodes) tombstones.notePurged(space.hlc.last)
  world.cut(0, 1)
  first.repair.antiEntropy.enqueue(-1)
  world.run(90_000)
  assert.deepEqual([first.has(key), third.has(key)], [true, false])
  assert.equal(first.repair.zombieCheck.counters.undecided, 1)
  world.heal()
  repairBy(world, first, second)
  assert.ok(third.has(key))
})

test('a node that restarted empty accepts possibly deleted values, because it has purged no tombstones', () => {
  const world = OwnersSimulation.recovered(3)
  const [first] = world.nodes as [SimulatedOwner]
  const key = keyIn(world, ['SET KEY v'])
  first.tombstones.notePurged(first.space.hlc.last)
  world.kill(2)
  const third = world.restart(2)
  world.run(3000)
  assert.ok(third.has(key))
})
