/*
 * Tests when tombstones may be purged, and the handling of values that may have been deleted before a purge.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { CLOCK_SLACK_MS, RepairedSlots } from '../../src/replication/anti-entropy/schedule.ts'
import { TOMBSTONE_AGE_MS } from '../../src/store/tombstones.ts'
import { OwnersWorld, slotOfKey, type WorldNode } from './owners-world.ts'

const CALM_MS = 10_000

/** Jumps the simulated clock forward, so that tests need not simulate hours. */
function leap(world: OwnersWorld, ms: number): void {
  for (const node of world.nodes) node.skewMs += ms
  world.run(100)
}

function repairBy(world: OwnersWorld, ...nodes: readonly WorldNode[]): void {
  for (const node of nodes) node.repair.antiEntropy.enqueue(-1)
  world.run(3000)
}

function lose(node: WorldNode, key: string): void {
  node.space.vanish(node.look(key).ref, 'moved')
}

/** Purges all tombstones, as if the tombstone limit were zero. */
function forgetAll(node: WorldNode): void {
  node.tombstones.limits.countMax = 0
  node.effectsOf('SET other v')
  node.effectsOf('DEL other')
}

/** A key in a slot of the first node that all three owners have or had. */
function keyIn(world: OwnersWorld, requests: readonly string[], missedBy: readonly WorldNode[] = []): string {
  const [first] = world.nodes as [WorldNode]
  const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find(
    (one) => world.firstOwner(slotOfKey(one)) === 0,
  )!
  for (const [at, request] of requests.entries()) {
    const bytes = first.effectsOf(request.replace('KEY', key))
    for (const node of world.nodes)
      if (node !== first && (at === 0 || !missedBy.includes(node))) node.take(first.id, bytes)
  }
  world.run(CALM_MS)
  return key
}

test('a slot counts as repaired up to a version once it has since been compared with every owner', () => {
  const repaired = new RepairedSlots()
  const roles = { peersOf: () => ['a', 'b'] }
  const isSince = (slot: number, ms: number): boolean => repaired.isSince(slot, ms, roles)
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
  const world = OwnersWorld.noteRecovered(3)
  const [first, second, third] = world.nodes as [WorldNode, WorldNode, WorldNode]
  const key = keyIn(world, ['SET KEY v', 'DEL KEY'], [third])
  assert.deepEqual([first.look(key).here, third.look(key).here], ['tombstone', 'entry'])
  leap(world, TOMBSTONE_AGE_MS + 60_000)
  world.run(30_000)
  assert.equal(first.look(key).here, 'tombstone', 'nobody has been compared with')
  world.cut(0, 2)
  world.cut(1, 2)
  repairBy(world, first, second)
  world.run(60_000)
  assert.equal(first.look(key).here, 'tombstone', 'not with the third')
  world.mend()
  repairBy(world, first, second, third)
  assert.equal(third.has(key), false, 'it has heard of the removal, old as it is')
  world.run(30_000)
  for (const node of world.nodes) assert.equal(node.look(key).here, 'nothing', node.id)
  assert.ok(first.tombstones.purgedUpTo > 0)
  repairBy(world, first, second, third)
  for (const node of world.nodes)
    assert.equal(node.look(key).here, 'nothing', 'nobody gives it to another again')
})

test('a hint older than purged tombstones is refused and counted, and the next repair removes the value at its sender', () => {
  const world = OwnersWorld.noteRecovered(3)
  const [first, second, third] = world.nodes as [WorldNode, WorldNode, WorldNode]
  const key = keyIn(world, ['SET KEY v', 'DEL KEY'], [third])
  for (const node of [first, second]) forgetAll(node)
  assert.deepEqual([first.look(key).here, second.look(key).here], ['nothing', 'nothing'])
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
  const world = OwnersWorld.noteRecovered(3)
  const [first, second, third] = world.nodes as [WorldNode, WorldNode, WorldNode]
  const key = keyIn(world, ['SET KEY v'])
  for (const node of [second, third]) {
    lose(node, key)
    node.tombstones.notePurged(node.space.hlc.last)
  }
  leap(world, TOMBSTONE_AGE_MS + 1000)
  // The first node has claimed the slot again since, so entries it wrote under a former term prove nothing.
  first.space.terms[slotOfKey(key)]!++
  first.recovery.memory.noteShared(slotOfKey(key), false)
  const outcomes = first.read(key)
  world.run(1000)
  assert.deepEqual(
    [outcomes, first.has(key)],
    [['refused'], false],
    'the command runs again, and finds nothing',
  )
})

test('a value as old as purged tombstones is accepted when a quorum holds it', () => {
  const world = OwnersWorld.noteRecovered(3)
  const [first, second, third] = world.nodes as [WorldNode, WorldNode, WorldNode]
  const key = keyIn(world, ['SET KEY v'])
  lose(third, key)
  for (const { tombstones, space } of world.nodes) tombstones.notePurged(space.hlc.last)
  repairBy(world, first)
  assert.deepEqual([first.has(key), second.has(key), third.has(key)], [true, true, true])
  assert.equal(first.repair.zombieCheck.counters.confirmed, 1)
})

test('a possibly deleted value is neither sent nor dropped while owners that may have newer state are unresponsive', () => {
  const world = OwnersWorld.noteRecovered(3)
  const [first, second, third] = world.nodes as [WorldNode, WorldNode, WorldNode]
  const key = keyIn(world, ['SET KEY v'])
  lose(third, key)
  for (const { tombstones, space } of world.nodes) tombstones.notePurged(space.hlc.last)
  world.cut(0, 1)
  first.repair.antiEntropy.enqueue(-1)
  world.run(60_000)
  assert.deepEqual([first.has(key), third.has(key)], [true, false])
  assert.equal(first.repair.zombieCheck.counters.undecided, 1)
  world.mend()
  repairBy(world, first, second)
  assert.ok(third.has(key))
})

test('a node that restarted empty accepts possibly deleted values, because it has purged no tombstones', () => {
  const world = OwnersWorld.noteRecovered(3)
  const [first] = world.nodes as [WorldNode]
  const key = keyIn(world, ['SET KEY v'])
  first.tombstones.notePurged(first.space.hlc.last)
  world.kill(2)
  const third = world.restart(2)
  world.run(3000)
  assert.ok(third.has(key))
})
