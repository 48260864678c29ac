/*
 * Tests anti-entropy: owners exchange only the entries that differ, comparing in-sync owners is nearly free, and the
 * interval adapts to the results.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { OwnersSimulation, type SimulatedOwner, slotOfKey, tableOf } from './owners-simulation.ts'

const STABLE_MS = 10_000

/** Removes the key from this node without leaving a tombstone. */
function lose(node: SimulatedOwner, key: string): void {
  const { ref } = node.lookup(key)
  assert.notEqual(ref, 0, `${node.id} has ${key}`)
  node.space.removeUnstamped(ref, 'moved')
}

/** Writes at the primary of the key, and sends the effects to all other owners except those left out. */
function write(world: OwnersSimulation, request: string, leftOut: readonly SimulatedOwner[] = []): void {
  const slot = slotOfKey(request.split(' ')[1]!)
  const primary = world.nodes[world.firstOwner(slot)]!
  const bytes = primary.effectsOf(request)
  for (const node of world.nodes)
    if (node !== primary && node.roles.owns(slot) && !leftOut.includes(node))
      node.applyEffects(primary.id, bytes)
}

function repairAll(world: OwnersSimulation, ms = 2000): void {
  for (const node of world.nodes) node.repair.antiEntropy.enqueue(-1)
  world.run(ms)
}

function repaired(world: OwnersSimulation): { pulled: number; pushed: number; bytes: number } {
  const sum = { pulled: 0, pushed: 0, bytes: 0 }
  for (const { repair } of world.nodes) {
    sum.pulled += repair.antiEntropy.counters.keysPulled
    sum.pushed += repair.antiEntropy.counters.keysPushed
    sum.bytes += repair.antiEntropy.counters.bytes
  }
  return sum
}

function areEqual(world: OwnersSimulation): boolean {
  const [first, ...others] = world.nodes as [SimulatedOwner, ...SimulatedOwner[]]
  return others.every(({ space, tombstones }) => {
    return (
      space.digest.sums.every((sum, at) => sum === first.space.digest.sums[at]) &&
      tombstones.sums.every((sum, slot) => sum === first.tombstones.sums[slot])
    )
  })
}

test('two in-sync owners compare Merkle roots in less than a kilobyte', () => {
  const world = OwnersSimulation.recovered(2)
  for (let i = 0; i < 500; i++) write(world, `SET k${i} v`)
  write(world, 'DEL k7')
  const [first] = world.nodes as [SimulatedOwner, SimulatedOwner]
  assert.equal(first.repair.antiEntropy.enqueue(-1), 1)
  world.run(200)
  const { counters } = first.repair.antiEntropy
  assert.deepEqual([counters.cycles, counters.clean, counters.slotsCompared], [1, 1, 16_384])
  assert.ok(counters.bytes < 1024, `${counters.bytes} bytes`)
  assert.equal(first.countRequests('tree'), 1, 'one question')
})

test('both owners get the entries and tombstones in which they differ, and nothing else is sent', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  for (let i = 0; i < 3000; i++) write(world, `SET k${i} v${i}`)
  world.run(STABLE_MS)
  for (let i = 0; i < 30; i++) lose(first, `k${i}`)
  for (let i = 30; i < 60; i++) lose(second, `k${i}`)
  for (let i = 60; i < 90; i++) write(world, `SET k${i} new`, [first, second])
  for (let i = 90; i < 120; i++) write(world, `DEL k${i}`, [first, second])
  world.run(STABLE_MS)
  first.repair.antiEntropy.enqueue(-1)
  world.run(2000)
  assert.ok(areEqual(world))
  const { pulled, pushed } = repaired(world)
  assert.equal(pulled + pushed, 120)
  for (const node of world.nodes) {
    for (const i of [0, 59]) assert.equal(node.get(`k${i}`), `v${i}`)
    assert.equal(node.get('k60'), 'new')
    assert.equal(node.has('k119'), false)
    assert.equal(node.lookup('k119').presence, 'tombstone')
  }
  first.repair.antiEntropy.enqueue(-1)
  world.run(2000)
  assert.equal(first.repair.antiEntropy.counters.clean, 1, 'nothing is left')
})

test('one differing key of many in a slot is found without listing the others', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const requests = Array.from({ length: 5000 }, (_, i) => `SET {one}${i} v`)
  for (const request of requests) write(world, request)
  world.run(STABLE_MS)
  lose(second, '{one}4711')
  first.repair.antiEntropy.enqueue(-1)
  world.run(2000)
  const { counters } = first.repair.antiEntropy
  assert.deepEqual([counters.keysPushed, counters.keysPulled, counters.slotsDiffering], [1, 0, 1])
  assert.ok(counters.keysListed < 50, `${counters.keysListed} keys listed`)
  assert.ok(counters.bytes < 40_000, `${counters.bytes} bytes for 5000 keys`)
  assert.ok(second.has('{one}4711'))
})

test('bug 3: with more nodes than copies, only shared slots are compared and keys a peer does not own are kept', () => {
  const world = OwnersSimulation.recovered(5, 2)
  for (let i = 0; i < 1000; i++) write(world, `SET k${i} v`)
  world.run(STABLE_MS)
  repairAll(world)
  const { pulled, pushed } = repaired(world)
  assert.equal(pulled + pushed, 0)
  for (const { repair, tombstones } of world.nodes) {
    const { counters } = repair.antiEntropy
    assert.deepEqual([counters.clean, counters.dirty, counters.failed], [2, 0, 0], 'two neighbours each')
    assert.equal(tombstones.count, 0)
  }
  // Merkle trees over all keys of a node would differ: the predecessor compared these.
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  assert.ok(first.space.digest.sums.some((sum, at) => sum !== second.space.digest.sums[at]))
  // A key that the peer lacks is sent to it, not removed here.
  const key = Array.from({ length: 1000 }, (_, i) => `k${i}`).find(
    (one) => world.firstOwner(slotOfKey(one)) === 0,
  )!
  lose(second, key)
  repairAll(world)
  assert.ok(first.has(key) && second.has(key))
})

test('keys that have expired or are about to do not count as differences', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  second.skewMs = 1500
  for (let i = 0; i < 200; i++) write(world, `SET k${i} v PX ${STABLE_MS + 10 * i}`)
  for (let ms = 0; ms < 2 * STABLE_MS; ms += 500) {
    repairAll(world, 500)
    // Each owner samples different keys, so each has expired a different subset.
    for (let i = 0; i < 200; i++) (i % 2 === 0 ? first : second).lookup(`k${i}`)
  }
  const { pulled, pushed } = repaired(world)
  assert.equal(pulled + pushed, 0)
  assert.ok(world.nodes.every(({ repair }) => repair.antiEntropy.counters.failed === 0))
})

test('an expired value that had replaced one without expiry stays removed', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  first.tombstones.keepsExpired = true
  second.tombstones.keepsExpired = true
  write(world, 'SET k for-ever')
  write(world, 'SET k short PX 3000', [first, second])
  world.run(STABLE_MS)
  repairAll(world)
  assert.deepEqual([first.has('k'), second.has('k')], [false, false])
})

test('an evicted key is not brought back by an owner that still has it', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  for (let i = 0; i < 50; i++) write(world, `SET k${i} v`)
  world.run(STABLE_MS)
  const key = Array.from({ length: 50 }, (_, i) => `k${i}`).find((one) => first.serves(one))!
  first.space.nowMs = first.wallMs()
  first.space.evict(first.lookup(key).ref)
  world.run(STABLE_MS)
  repairAll(world)
  assert.deepEqual([first.has(key), second.has(key)], [false, false])
})

test('recent versions are not compared, because their effects are still in flight', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  for (let i = 0; i < 100; i++) write(world, `SET k${i} v`)
  world.run(STABLE_MS)
  for (let i = 0; i < 100; i++) write(world, `SET k${i} w`, [first, second])
  first.repair.antiEntropy.enqueue(-1)
  world.run(500)
  assert.deepEqual(
    [first.repair.antiEntropy.counters.cycles, first.repair.antiEntropy.counters.transient],
    [1, 1],
  )
  assert.deepEqual(repaired(world).pushed, 0)
  world.run(3000)
  repairAll(world)
  assert.ok(areEqual(world))
})

test('a difference is repaired within the interval, even after an hour without any', () => {
  const world = OwnersSimulation.recovered(3)
  const [first, , third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
  for (let i = 0; i < 10_000; i++) write(world, `SET k${i} v`)
  const intervalMs = 30_000
  for (const node of world.nodes) node.configure('repair-interval', intervalMs / 1000)
  world.run(3_600_000)
  const { bytes, clean, cycles } = first.repair.antiEntropy.counters
  assert.equal(clean, cycles, 'nothing has differed')
  assert.ok(cycles > 240, `${cycles} comparisons with two others`)
  assert.ok(bytes / cycles < 1024, `${bytes} bytes for ${cycles} comparisons`)
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 100; i++) lose(third, `k${100 * round + i}`)
    world.run(intervalMs)
    assert.ok(areEqual(world), `round ${round}`)
  }
})

test('a placement change triggers an early comparison', () => {
  const world = OwnersSimulation.recovered(2)
  const [first] = world.nodes as [SimulatedOwner, SimulatedOwner]
  first.configure('repair-interval', 60)
  world.run(35_000)
  const rowOf = () => first.repair.antiEntropy.statuses()[0]!
  assert.ok(rowOf().dueInMs > 20_000)
  world.replace(tableOf(world.nodes, 2))
  assert.ok(rowOf().dueInMs <= 2000)
})

test('a difference or failure triggers an early comparison, then comparisons back off to the interval', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const { antiEntropy } = first.repair
  const nextPauses = (count: number): number[] =>
    Array.from({ length: count }, () => {
      const { cycles } = antiEntropy.counters
      while (antiEntropy.counters.cycles === cycles) world.run(50)
      return Math.round(antiEntropy.statuses()[0]!.dueInMs / 1000)
    })
  const isLongest = (seconds: number): boolean => seconds >= 60 && seconds <= 80
  write(world, 'SET k v')
  first.configure('repair-interval', 100)
  world.run(300_000)
  assert.ok(nextPauses(2).every(isLongest))

  lose(second, 'k')
  assert.deepEqual(nextPauses(5), [2, 4, 8, 16, 32])
  assert.ok(second.has('k') && nextPauses(2).every(isLongest))

  world.cut(0, 1)
  assert.deepEqual(nextPauses(5), [2, 4, 8, 16, 32], 'an owner that stays silent')
  assert.equal(antiEntropy.counters.failed, 5)
})

test('a repair of one slot leaves the others alone', () => {
  const world = OwnersSimulation.recovered(3)
  for (let i = 0; i < 100; i++) write(world, `SET k${i} v`)
  world.run(STABLE_MS)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  lose(second, 'k1')
  lose(second, 'k2')
  assert.equal(first.repair.antiEntropy.enqueue(slotOfKey('k1')), 2)
  world.run(1000)
  assert.deepEqual([second.has('k1'), second.has('k2')], [true, false])
  assert.equal(first.repair.antiEntropy.counters.slotsCompared, 2)
})

test('comparison with an unresponsive or recovering owner is postponed', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  for (let i = 0; i < 100; i++) write(world, `SET k${i} v`)
  world.run(STABLE_MS)
  lose(second, 'k1')
  world.cut(0, 1)
  first.repair.antiEntropy.enqueue(-1)
  world.run(61_000)
  assert.deepEqual([first.repair.antiEntropy.counters.failed, second.has('k1')], [1, false])
  world.heal()
  second.recovery.forgetAll()
  assert.ok(second.recovery.missingCount > 0)
  first.repair.antiEntropy.enqueue(-1)
  world.run(3000)
  assert.ok(second.has('k1'))
})

test('a large comparison is spread over event loop iterations and yields to clients while the loop lags', () => {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  const value = 'x'.repeat(2000)
  for (let i = 0; i < 2000; i++) write(world, `SET k${i} ${value}`)
  world.run(STABLE_MS)
  for (let i = 0; i < 2000; i++) lose(second, `k${i}`)
  first.repair.antiEntropy.limits.bytesPerTick = 64 * 1024
  first.repair.antiEntropy.enqueue(-1)
  world.run(100)
  assert.ok(first.repair.antiEntropy.isRunning)
  first.repair.antiEntropy.limits.lagMs = 1
  const { bytes } = first.repair.antiEntropy.counters
  world.run(2000)
  assert.ok(first.repair.antiEntropy.isRunning, 'every tick lags')
  assert.equal(first.repair.antiEntropy.counters.bytes, bytes)
  first.repair.antiEntropy.limits.lagMs = 250
  world.run(60_000)
  assert.ok(areEqual(world))
  assert.equal(first.repair.antiEntropy.counters.keysPushed, 2000)
})
