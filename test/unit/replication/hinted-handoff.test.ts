// Tests hinted handoff: a returning owner receives the current values of the keys it missed, subject to limits, and is
// repaired if hints were dropped.

import assert from 'node:assert/strict'
import test from 'node:test'
import { HINT_OVERHEAD_BYTES } from '../../../src/replication/writes/hinted-handoff.ts'
import { dump } from '../commands/effect-pair.ts'
import { OwnersSimulation, type SimulatedOwner } from './owners-simulation.ts'

/** A write that does not reach the second node. */
function miss(by: SimulatedOwner, request: string, ...peers: string[]): void {
  const bytes = by.effectsOf(request)
  for (const peer of peers.length > 0 ? peers : ['n1']) by.hints.remember(peer, bytes, bytes.length)
}

function pair(): { world: OwnersSimulation; first: SimulatedOwner; second: SimulatedOwner } {
  const world = OwnersSimulation.recovered(2)
  const [first, second] = world.nodes as [SimulatedOwner, SimulatedOwner]
  return { world, first, second }
}

test('a returning owner receives each missed key once, with its current value', () => {
  const { world, first, second } = pair()
  miss(first, 'SET a 1')
  miss(first, 'APPEND a 2')
  miss(first, 'RPUSH list x y z')
  miss(first, 'LPOP list')
  miss(first, 'PEXPIRE list 100000')
  assert.deepEqual([first.hints.count, first.hints.counters.hintedQueued], [2, 2])
  first.run('SET a newer')
  world.run(100)
  assert.equal(second.has('a'), false)
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.equal(second.get('a'), 'newer')
  assert.deepEqual(dump(second.space), dump(first.space))
  assert.deepEqual([first.hints.count, first.hints.bytes, first.hints.counters.hintedReplayed], [0, 0, 2])
  assert.deepEqual(first.hints.statuses(), [])
})

test('a delete is handed off as a tombstone and never resurrects an older value', () => {
  const { world, first, second } = pair()
  const bytes = first.effectsOf('SET k old')
  second.applyEffects('n0', bytes)
  miss(first, 'SET k older-than-the-removal')
  miss(first, 'DEL k')
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.equal(second.lookup('k').presence, 'tombstone')
  assert.deepEqual([first.lookup('k').version], [second.lookup('k').version])
})

test("a hint older than the owner's entry changes nothing there", () => {
  const { world, first, second } = pair()
  miss(first, 'SET k old')
  second.run('SET k newer')
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.equal(second.get('k'), 'newer')
  assert.equal(first.hints.count, 0)
})

test('hints store keys as bytes, per database', () => {
  const { world, first, second } = pair()
  const key = Buffer.from([0, 255, 128, 13, 10])
  first.run('SELECT 3')
  first.run(`SET ${key.toString('latin1')} v`)
  first.run('SELECT 0')
  first.run(`SET ${key.toString('latin1')} w`)
  first.hints.rememberKey('n1', 3, key)
  first.hints.rememberKey('n1', 0, key)
  first.hints.rememberKey('n1', 0, key)
  assert.equal(first.hints.count, 2)
  assert.equal(first.hints.bytes, 2 * (1 + key.length + HINT_OVERHEAD_BYTES))
  first.hints.onPeerUp('n1')
  world.run(50)
  assert.deepEqual(dump(second.space), dump(first.space))
})

test('hints over the per-owner limits are dropped and counted, and a repair replaces them', () => {
  for (const limit of [{ countPerPeerMax: 5 }, { bytesPerPeerMax: 5 * (3 + HINT_OVERHEAD_BYTES) }]) {
    const { world, first, second } = pair()
    Object.assign(first.hints.limits, limit)
    for (let i = 10; i < 30; i++) miss(first, `SET ${i} v`)
    assert.deepEqual([first.hints.count, first.hints.counters.hintedDropped], [5, 15])
    assert.deepEqual(first.hints.countersOf('n1')!.hintedDropped, 15)
    assert.equal(first.hints.needsRepair('n1'), true)
    first.hints.onPeerUp('n1')
    world.run(300)
    assert.equal(first.hints.needsRepair('n1'), false)
    assert.equal(first.repair.antiEntropy.counters.dirty, 1)
    assert.deepEqual(dump(second.space), dump(first.space))
  }
})

test('hints over the global limits are also dropped', () => {
  for (const limit of [{ countMax: 6 }, { bytesMax: 6 * (3 + HINT_OVERHEAD_BYTES) }]) {
    const world = OwnersSimulation.recovered(3)
    const [first, second, third] = world.nodes as [SimulatedOwner, SimulatedOwner, SimulatedOwner]
    Object.assign(first.hints.limits, limit)
    for (let i = 10; i < 20; i++) miss(first, `SET ${i} v`, 'n1', 'n2')
    assert.deepEqual([first.hints.count, first.hints.counters.hintedDropped], [6, 14])
    assert.equal(first.hints.bytes, 6 * (3 + HINT_OVERHEAD_BYTES))
    first.hints.onPeerUp('n1')
    first.hints.onPeerUp('n2')
    world.run(300)
    for (const node of [second, third]) assert.deepEqual(dump(node.space), dump(first.space))
  }
})

test('hints expire after hints-max-age, and a repair replaces them', () => {
  const { world, first, second } = pair()
  first.hints.limits.ttlMs = 1000
  miss(first, 'SET a v')
  world.run(600)
  miss(first, 'SET b v')
  assert.deepEqual(first.hints.statuses(), [
    { nodeId: 'n1', count: 2, bytes: 2 * (2 + HINT_OVERHEAD_BYTES), oldestMs: 600 },
  ])
  world.run(600)
  assert.deepEqual([first.hints.count, first.hints.bytes, first.hints.counters.hintedExpired], [0, 0, 2])
  assert.deepEqual(first.hints.statuses(), [{ nodeId: 'n1', count: 0, bytes: 0, oldestMs: 0 }])
  miss(first, 'SET c v')
  assert.equal(first.hints.count, 1)
  first.hints.onPeerUp('n1')
  world.run(200)
  assert.deepEqual(dump(second.space), dump(first.space))
})

test('hints that could not be delivered are kept and sent again', () => {
  const { world, first, second } = pair()
  for (let i = 0; i < 10; i++) miss(first, `SET k${i} v`)
  world.cut(0, 1)
  first.hints.onPeerUp('n1')
  // The key changes while its batch is in flight: there is one hint, not two.
  miss(first, 'SET k3 w')
  world.run(6000)
  assert.deepEqual([first.hints.count, first.hints.counters.hintedReplayed], [10, 0])
  first.hints.onPeerDown('n1')
  world.heal()
  world.run(6000)
  assert.equal(second.has('k1'), false)
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.deepEqual([first.hints.count, first.hints.bytes], [0, 0])
  assert.deepEqual(dump(second.space), dump(first.space))
})

test('hints are sent in batches, within the rate limit', () => {
  const { world, first, second } = pair()
  Object.assign(first.hints.limits, { batchKeys: 10, keysPerTick: 30 })
  world.run(20)
  for (let i = 0; i < 200; i++) miss(first, `SET k${i} v`)
  first.hints.onPeerUp('n1')
  world.run(19)
  const { keysIn } = second.transfers.counters
  assert.equal(keysIn > 0 && keysIn <= 60, true, `${keysIn}`)
  world.run(20)
  assert.equal(second.transfers.counters.keysIn - keysIn <= 30, true)
  world.run(400)
  assert.equal(second.transfers.counters.framesIn, 20)
  assert.deepEqual(dump(second.space), dump(first.space))
})

test('hints for large values respect the byte rate limit', () => {
  const { world, first, second } = pair()
  Object.assign(first.hints.limits, { batchKeys: 4, bytesPerTick: 200_000 })
  first.transfers.limits.frameBytes = 50_000
  world.run(20)
  for (let i = 0; i < 40; i++) miss(first, `SET k${i} ${'x'.repeat(30_000)}`)
  first.hints.onPeerUp('n1')
  world.run(19)
  assert.equal(first.transfers.counters.bytesOut <= 2 * 320_000, true)
  world.run(500)
  assert.deepEqual(dump(second.space), dump(first.space))
})

test('an entry too large for a frame is dropped and counted, and all others arrive', () => {
  const { world, first, second } = pair()
  first.transfers.limits.entryBytesMax = 1000
  miss(first, `SET long ${'x'.repeat(2000)}`)
  miss(first, 'SET short v')
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.deepEqual([first.transfers.counters.oversized > 0, first.hints.counters.hintedDropped], [true, 1])
  assert.deepEqual([second.has('long'), second.has('short')], [false, true])
  assert.equal(first.hints.count, 0)
})

test('the hint for a key that has expired meanwhile is not sent', () => {
  const { world, first, second } = pair()
  miss(first, 'SET k v PX 50')
  world.run(100)
  first.hints.onPeerUp('n1')
  world.run(100)
  assert.deepEqual([first.hints.count, second.lookup('k').presence], [0, 'nothing'])
  assert.equal(second.transfers.counters.framesIn, 0)
})

test('the hints of a removed member are deleted', () => {
  const { world, first } = pair()
  miss(first, 'SET a v')
  miss(first, 'SET b v', 'n7')
  first.hints.forget('n1')
  first.hints.forget('n9')
  assert.deepEqual([first.hints.count, first.hints.statuses().map(({ nodeId }) => nodeId)], [1, ['n7']])
  first.hints.onPeerUp('n1')
  miss(first, 'SET c v')
  first.hints.forget('n1')
  world.run(100)
  assert.equal(first.hints.count, 1)
  assert.equal(first.hints.bytes, 2 + HINT_OVERHEAD_BYTES)
})

test('a failed repair is requested again', () => {
  const { world, first, second } = pair()
  first.hints.limits.isOn = false
  miss(first, 'SET k v')
  assert.equal(first.hints.needsRepair('n1'), true)
  world.cut(0, 1)
  first.hints.onPeerUp('n1')
  world.run(1000)
  assert.equal(second.has('k'), false)
  world.heal()
  world.run(1000)
  assert.equal(second.has('k'), true)
  assert.equal(first.hints.needsRepair('n1'), false)
})

test('hints cover all that an owner misses in five minutes at 2,000 writes per second to different keys', () => {
  const { first } = pair()
  const { hints } = first
  const key = Buffer.alloc(40, 'k')
  for (let i = 0; i < 600_000; i++) {
    key.writeUInt32LE(i, 0)
    hints.rememberKey('n1', 0, key)
  }
  assert.deepEqual([hints.count, hints.counters.hintedDropped], [600_000, 0])
  assert.ok(hints.bytes < hints.limits.bytesPerPeerMax * 0.6, `${hints.bytes} bytes`)
})

test('a busy node sends fewer hints per tick, but never none', () => {
  const { world, first } = pair()
  first.hints.limits = { ...first.hints.limits, keysPerTick: 8 }
  for (let i = 0; i < 20; i++) miss(first, `SET key:${i} v`)
  first.hints.onTick(0, 0.25)
  first.hints.onPeerUp('n1')
  first.hints.onTick(0, 0)
  assert.equal(first.hints.count, 20)
  world.run(3)
  assert.equal(first.hints.count, 18)
})
