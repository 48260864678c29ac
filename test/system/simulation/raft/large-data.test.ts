/*
 * Large keys and full caches. The sizes are small, and the limits are scaled down with them.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { Scene, testIdleAndLoaded } from '../../../simulation/fixtures/raft-scene.ts'
import { status } from '../../../simulation/harness/operator.ts'

const ADD_MEMBERS = "for i = 1, 20000 do redis.call('ZADD', KEYS[1], i, 'member' .. i) end return 1"
const PUSH_ELEMENTS = "for i = 1, 5000 do redis.call('RPUSH', KEYS[1], string.rep('x', 100)) end return 1"
const VALUE = 'x'.repeat(1000)

/** `maxmemory` includes what an empty node uses. */
function limitMemory(scene: Scene, number: number, dataBytes: number): void {
  const { space, state } = scene.nodeAt(number).node
  state.config.set('maxmemory', String(Math.ceil(space.usedBytes()) + dataBytes))
}

test('a replica that has missed one ZINCRBY on a large sorted set gets that command, and not the set', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const address = scene.mesh.addresses[replica]!
  scene.call(primary, ['EVAL', ADD_MEMBERS, '1', 'board'])
  scene.runFor(100)
  const { bytes } = scene.nodeAt(replica).mesh.replication.host.store.counters
  scene.mesh.isolate(address, true)
  scene.runFor(3000)
  assert.equal(scene.call(primary, 'ZINCRBY board 5 member1'), '"6"')
  scene.mesh.isolate(address, false)
  scene.assertHealed()
  assert.equal(scene.call(replica, 'READONLY', 'ZSCORE board member1'), '"6"')
  assert.equal(scene.countersAt(primary).bytesSent, 0)
  assert.ok(scene.nodeAt(replica).mesh.replication.host.store.counters.bytes - bytes < 500)
})

test('a sync ends at full load and with frequent link resets, and sends a hot list once', () => {
  const limits = {
    logBytes: 20_000,
    keysPerMessage: 2,
    inFlightMessages: 2,
    messageBytes: 4000,
    syncBufferBytes: 100,
  }
  const scene = new Scene({ isLoaded: true, limits })
  const [primary, replica] = scene.roles
  const { addresses, wires } = scene.mesh
  scene.call(primary, ['EVAL', PUSH_ELEMENTS, '1', 'list'])
  scene.fill('key', 2000)
  const pusher = scene.connect(primary)
  scene.restart(replica)
  let resetCount = 0
  for (let round = 1; !scene.nodeAt(replica).mesh.hasCaughtUp; round++) {
    assert.ok(round < 20_000, 'the sync does not end')
    assert.equal(pusher.call('RPUSH list y'), `:${5000 + round}`)
    if (round % 100 !== 0 || scene.countersAt(replica).keysReceived === 0) continue
    wires.resetConnections(addresses[primary]!, addresses[replica]!, true)
    resetCount++
  }
  assert.ok(resetCount >= 2)
  assert.ok(scene.countersAt(primary).bytesSent < 1.5 * 5000 * 100, JSON.stringify(scene.countersAt(primary)))
  assert.ok(scene.writers[primary]!.slowestMs < 150)
  scene.assertHealed()
})

testIdleAndLoaded(
  'the restart of a replica of a full LRU cache causes no election and no -OOM',
  { directives: { 'maxmemory-policy': 'volatile-lru' } },
  (scene) => {
    const [primary, replica] = scene.roles
    const client = scene.connect(primary)
    const { term } = scene.shardAt(primary).state
    let count = 0
    const write = (): void => assert.equal(client.call(`SET key${count++} ${VALUE} EX 3600`), '+OK')
    for (const number of scene.roles) limitMemory(scene, number, 500_000)
    while (scene.nodeAt(primary).node.space.stats.evicted < 100) write()
    scene.restart(replica)
    limitMemory(scene, replica, 500_000)
    while (!scene.nodeAt(replica).mesh.readiness.isReady) write()
    for (let more = 0; more < 200; more++) write()
    scene.assertHealed()
    assert.equal(scene.shardAt(primary).state.term, term)
    assert.ok(scene.nodeAt(primary).node.space.totalKeyCount() > 300)
  },
)

const FAULTS: Record<string, (scene: Scene, faults: PermanentFaults) => void> = {
  'the crash of the primary': (scene) => scene.restart(scene.primary, 1000),
  'a freeze of the primary': (scene, faults) => faults.freeze(scene.primary),
  'a freeze of a replica': (scene, faults) => faults.freeze(scene.roles[1]),
  'a manual failover': (scene) => scene.connect(scene.roles[1]).send('CLUSTER FAILOVER'),
}

// A full cache is always slightly above its limit, and for a moment no node can evict.
for (const [name, inject] of Object.entries(FAULTS)) {
  test(`no node of a full LRU cache replies -OOM: ${name}`, () => {
    const scene = new Scene({ isLoaded: true, directives: { 'maxmemory-policy': 'volatile-lru' } })
    const faults = new PermanentFaults(scene.mesh)
    const fillers = scene.roles.map((number) => scene.connect(number))
    let count = 0
    const fillFor = (durationMs: number): void => {
      for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 10) {
        for (const filler of fillers) filler.send(`SET key${count++} ${VALUE} EX 3600`)
        scene.runFor(10)
      }
    }
    // Real copies differ a little in size.
    for (const [rank, number] of scene.roles.entries()) limitMemory(scene, number, 300_000 - 2000 * rank)
    fillFor(2000)
    assert.ok(scene.nodeAt(scene.primary).node.space.stats.evicted > 100)
    inject(scene, faults)
    fillFor(3000)
    faults.heal()
    fillFor(2000)
    const replies = [
      ...fillers.flatMap(({ replies }) => replies),
      ...scene.writers.flatMap(({ errors }) => errors),
    ]
    assert.equal(replies.filter((reply) => reply.includes('OOM')).length, 0)
    scene.assertHealed()
  })
}

test('a copy that exceeds maxmemory while it catches up does not refuse the writes that it forwards', () => {
  const scene = new Scene({ limits: { logBytes: 8000, keysPerMessage: 2, inFlightMessages: 1 } })
  const [, replica] = scene.roles
  scene.fill('key', 2000)
  scene.restart(replica)
  scene.runUntil('the sync has begun', () => scene.countersAt(replica).keysReceived > 0)
  const { state } = scene.nodeAt(replica).node
  limitMemory(scene, replica, -1)
  assert.equal(scene.call(replica, 'SET other 1'), '+OK')
  state.config.set('maxmemory', '0')
  scene.assertHealed()
})

// The counters of a loaded scene have no TTL, and must not be evicted.
for (const [policy, isLoaded, expiry] of [
  ['allkeys-lru', false, ''],
  ['volatile-lru', true, ' EX 3600'],
] as const) {
  test(`a replica with less memory makes the primary evict (${policy}, ${isLoaded ? 'under load' : 'idle'})`, () => {
    const scene = new Scene({ isLoaded, directives: { 'maxmemory-policy': policy } })
    const [primary, replica] = scene.roles
    limitMemory(scene, replica, 300_000)
    const client = scene.connect(primary)
    for (let count = 0; count < 1000; count++)
      assert.equal(client.call(`SET key${count} ${VALUE}${expiry}`), '+OK')
    scene.assertHealed()
    assert.ok(scene.nodeAt(primary).node.space.totalKeyCount() < 400)
  })
}

test('a distant replica with less memory is not overrun, although it cannot ask for evictions as fast as clients write', () => {
  const scene = new Scene({ directives: { 'maxmemory-policy': 'allkeys-lru' } })
  const [primary, replica] = scene.roles
  const { addresses, world } = scene.mesh
  const { space } = scene.nodeAt(replica).node
  const client = scene.connect(primary)
  const value = VALUE.repeat(20)
  limitMemory(scene, replica, 2 ** 20)
  world.setLink(addresses[replica]!, addresses[primary]!, { latencyMsMin: 40, latencyMsMax: 41 })
  let peakBytes = 0
  for (let count = 0; count < 1500; count++) {
    assert.equal(client.call(`SET key${count} ${value}`), '+OK')
    peakBytes = Math.max(peakBytes, space.usedBytes())
  }
  // Of the 30 MB that were written, a primary may keep 8 MiB more than the replica's limit.
  assert.ok(peakBytes < 13 * 2 ** 20, `${peakBytes} bytes`)
  scene.runUntil('the replica is within its limit', () => !scene.nodeAt(replica).node.eviction.isOverLimit())
  scene.assertHealed()
})

testIdleAndLoaded(
  'a full replica causes -OOM, and a DEL still commits with the third node down',
  { directives: { 'maxmemory-policy': 'noeviction' } },
  (scene) => {
    const [primary, replica, other] = scene.roles
    limitMemory(scene, replica, 300_000)
    scene.mesh.crash(other, false)
    const client = scene.connect(primary)
    let count = 0
    while (client.call(`SET key${count} ${VALUE}`) === '+OK') assert.ok(++count < 1000)
    assert.match(client.call(`SET key ${VALUE}`), /^-OOM/)
    for (let deleted = 0; deleted < 100; deleted++) assert.equal(client.call(`DEL key${deleted}`), ':1')
    scene.runFor(100)
    assert.equal(client.call(`SET key ${VALUE}`), '+OK')
    scene.assertNothingLost(primary)
  },
)

test('a full log does not pause writers while its entries can be trimmed', () => {
  const scene = new Scene({ limits: { logBytes: 20_000 } })
  const [primary, replica] = scene.roles
  for (let count = 0; count < 8; count++) scene.startWriter(replica)
  const { counters } = scene.nodeAt(primary).mesh.roles
  const { updates } = counters
  scene.runFor(3000)
  assert.ok(scene.shardAt(primary).state.log.baseIndex > 100)
  assert.equal(counters.updates, updates)
})

test('status names a replica that is too slow to catch up without stopping the writers', () => {
  const limits = { logBytes: 4000, keysPerMessage: 1, inFlightMessages: 1, messageBytes: 500 }
  const scene = new Scene({ isLoaded: true, limits })
  const [primary, replica, other] = scene.roles
  const { addresses, world } = scene.mesh
  const isNamed = (): boolean => status(scene.mesh, other).summary.includes(`n${replica} cannot keep up`)
  scene.fill('key', 500)
  scene.runFor(500)
  assert.ok(!isNamed())
  world.setLink(addresses[primary]!, addresses[replica]!, { latencyMsMin: 100, latencyMsMax: 101 })
  scene.restart(replica)
  scene.runUntil(
    'it may not slow writers',
    () => scene.nodeAt(primary).mesh.replication.laggingIds.length > 0,
  )
  assert.ok(isNamed())
  world.clearLink(addresses[primary]!, addresses[replica]!)
  scene.assertHealed()
  assert.ok(!isNamed())
})
