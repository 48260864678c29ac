/*
 * The primary is cut off, paused or killed while requests are in flight.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import { Scene, testIdleAndLoaded } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { Prng } from '../../../support/prng.ts'

const WITHDRAW = `
  if redis.call('GET', KEYS[1]) + redis.call('GET', KEYS[2]) < 100 then return 'refused' end
  return redis.call('DECRBY', KEYS[1], 100)`

function isolate({ mesh }: Scene, number: number, isCut: boolean): void {
  mesh.isolate(mesh.addresses[number]!, isCut)
}

/** Loses the messages of the other nodes to this one, which still reaches them. */
function deafen({ mesh: { addresses, world } }: Scene, number: number): void {
  for (const address of addresses) if (address !== addresses[number]) world.cut(address, addresses[number]!)
}

test('a guarded script that timed out in a failover never takes effect once its guard is false', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  scene.call(primary, 'MSET a 50 b 50')
  const client = scene.connect(primary)
  isolate(scene, primary, true)
  assert.match(client.call(['EVAL', WITHDRAW, '2', 'a', 'b']), /^-TIMEOUT/)
  assert.equal(scene.call(replica, ['EVAL', WITHDRAW, '2', 'b', 'a']), ':-50')
  isolate(scene, primary, false)
  scene.assertHealed()
  assert.equal(failOver(scene.mesh, primary, primary), 'OK')
  assert.equal(scene.call(primary, 'MGET a b'), '["50", "-50"]')
})

test('a SWAPDB that timed out at an isolated primary never happens', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const client = scene.connect(primary)
  isolate(scene, primary, true)
  assert.match(client.call('SWAPDB 0 1'), /^-TIMEOUT/)
  assert.equal(scene.call(replica, 'SET key acknowledged'), '+OK')
  isolate(scene, primary, false)
  scene.assertHealed()
  assert.equal(failOver(scene.mesh, primary, primary), 'OK')
  for (const number of scene.roles) assert.equal(scene.call(number, 'READONLY', 'GET key'), '"acknowledged"')
})

for (const entry of ['the primary', 'an edge node']) {
  test(`at write level ONE, a script that reads and writes through ${entry} is neither refused nor repeated`, () => {
    const scene = new Scene({ directives: { 'write-consistency': 'one', 'read-consistency': 'quorum' } })
    const [primary, replica] = scene.roles
    const edges = new EdgeNodes(scene.mesh, 1)
    runUntil(scene.mesh, 'the edge node is ready', () => edges.areStable)
    const client = entry === 'the primary' ? scene.connect(primary) : connect(scene.mesh, edges.nodes[0]!)
    deafen(scene, primary)
    client.send(['EVAL', "redis.call('RPUSH', KEYS[1], 'x') return redis.call('LLEN', KEYS[1])", '1', 'list'])
    scene.runFor(6000)
    scene.mesh.world.heal()
    scene.assertHealed()
    // The replicas have received the entry, so the next primary has committed it.
    assert.equal(scene.call(replica, 'LLEN list'), ':1')
    assert.match(client.replies[0] ?? 'closed', /^(:1|-TIMEOUT|closed)/)
  })
}

for (const request of [
  'LSET list 0 new',
  'RENAME list other',
  'INCR text',
  'LLEN text',
  'KEYS *',
  'SCAN 0',
]) {
  test(`the reply to ${request} does not reveal writes that never commit`, () => {
    const scene = new Scene({ directives: { 'read-consistency': 'quorum' } })
    const [primary] = scene.roles
    const [writer, client] = [scene.connect(primary), scene.connect(primary)]
    writer.call('RPUSH list old')
    isolate(scene, primary, true)
    writer.send('DEL list')
    writer.send('SET text uncommitted')
    scene.runFor(10)
    assert.match(client.call(request), /^-(TRYAGAIN|NOREPLICAS|CLUSTERDOWN)/)
  })
}

test('a replica rejects an invalid cursor itself, also at read level QUORUM', () => {
  const scene = new Scene({ directives: { 'read-consistency': 'quorum' } })
  assert.equal(scene.call(scene.roles[1], 'SCAN x'), '-ERR invalid cursor')
})

test('an election between replicas that are caught up compares and transfers no key', () => {
  const scene = new Scene()
  const [primary, ...replicas] = scene.roles
  scene.fill('key', 2000)
  for (let count = 0; count < 50; count++)
    scene.call(primary, `SET expiring${count} value PX ${300 + 10 * count}`)
  scene.runFor(100)
  const before = replicas.map((number) => scene.countersAt(number).keysReceived)
  scene.mesh.crash(primary, false)
  assert.ok(scene.awaitService(replicas[0]) < 300)
  scene.runFor(2000)
  for (const [at, number] of replicas.entries()) {
    const { keysCompared, keysReceived, keysSent, syncsByChangedKeys, syncsByMerkleTree } =
      scene.countersAt(number)
    assert.deepEqual(
      [keysCompared, keysSent, syncsByChangedKeys, syncsByMerkleTree, keysReceived],
      [0, 0, 0, 0, before[at]],
    )
  }
  assert.equal(scene.call(replicas[0], 'DBSIZE'), ':2001')
})

testIdleAndLoaded(
  'a paused primary returns without an election or a stale read, and gets only the keys that differ',
  {},
  (scene) => {
    const [primary, replica] = scene.roles
    const { addresses, world } = scene.mesh
    scene.fill('key', 2000)
    const client = scene.connect(primary)
    world.pause(addresses[primary]!)
    scene.awaitService(replica)
    scene.call(replica, 'SET key1 new')
    const { term } = scene.shardAt(replica).state
    client.send('GET key1')
    scene.runFor(10)
    world.resume(addresses[primary]!)
    assert.equal(client.take(), '"new"')
    scene.assertHealed()
    assert.equal(scene.shardAt(primary).state.term, term)
    assert.ok(scene.countersAt(primary).keysReceived <= scene.writers.length + 2)
  },
)

testIdleAndLoaded(
  'if the primary dies while one replica lags, the other is elected, and sends it the entries that it lacks',
  {},
  (scene) => {
    const [primary, lagging, other] = scene.roles
    const { addresses, world } = scene.mesh
    world.pause(addresses[lagging]!)
    scene.runFor(3000)
    scene.fill('key', 5000)
    scene.mesh.crash(primary, false)
    world.resume(addresses[lagging]!)
    assert.ok(scene.awaitService(other) < 1000)
    assert.equal(scene.countersAt(other).keysSent, 0)
    assert.equal(scene.call(lagging, 'READONLY', 'GET key5000'), '"value"')
    scene.assertNothingLost(other)
  },
)

test('a node that was expected to win an election, but has lost, does not report an empty keyspace', () => {
  const scene = new Scene({ size: 4 })
  const [primary, , , standby] = scene.roles
  const { addresses, world } = scene.mesh
  const [, successorId] = scene
    .nodeAt(standby!)
    .mesh.replication.host.directory.desiredOwners(scene.shardAt(standby!).descriptor)
  const lagging = scene.roles.find((number) => scene.nodeAt(number).mesh.settings.id === successorId)!
  const client = scene.connect(standby!)
  world.cut(addresses[primary]!, addresses[lagging]!)
  scene.fill('key', 10)
  world.setLinks({ latencyMsMin: 10, latencyMsMax: 11 })
  scene.mesh.crash(primary, false)
  world.heal()
  scene.runFor(15)
  client.send('DBSIZE')
  assert.equal(client.take(), ':10')
  assert.notEqual(scene.primary, lagging)
})

test('a key whose request has timed out in an outage waits for the primary again in the next failover', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  isolate(scene, replica, true)
  assert.match(scene.call(replica, 'GET key'), /^-CLUSTERDOWN/)
  isolate(scene, replica, false)
  scene.assertHealed()
  const writer = scene.startWriter(replica, 'key')
  scene.runFor(50)
  scene.mesh.world.setLinks({ latencyMsMin: 10, latencyMsMax: 11 })
  assert.equal(failOver(scene.mesh, primary, replica), 'OK')
  assert.deepEqual(writer.errors, [])
})

test('a deposed primary counts the reads that it could not confirm', () => {
  const scene = new Scene({ directives: { 'read-consistency': 'quorum' } })
  const [primary, replica] = scene.roles
  const client = scene.connect(primary)
  isolate(scene, primary, true)
  client.send('GET key')
  scene.awaitService(replica)
  isolate(scene, primary, false)
  scene.assertHealed()
  assert.equal(scene.statAt(primary, 'mesh_reads_refused'), 1)
})

testIdleAndLoaded(
  'in a partition of two against three, only the side with most voters serves, also after joins and restarts',
  { size: 5 },
  (scene) => {
    const [primary, replica, other, ...standbys] = scene.roles
    const { addresses, world } = scene.mesh
    const { epoch } = scene.shardAt(primary).descriptor
    const sideOf = (...numbers: number[]): string[] => numbers.map((number) => addresses[number]!)
    scene.call(primary, 'SET key before')
    world.partition(sideOf(primary, replica), sideOf(other, ...standbys))
    scene.runFor(25_000)
    const joined = scene.mesh.addNode()
    world.partition(sideOf(primary, replica), sideOf(other, joined, ...standbys))
    scene.restart(standbys[0]!)
    scene.runFor(25_000)
    for (const number of [other, joined, ...standbys])
      assert.match(scene.call(number, 'SET key minority'), /^-/)
    assert.equal(scene.call(replica, 'SET key majority'), '+OK')
    world.heal()
    runUntilStable(scene.mesh)
    scene.drain(primary)
    scene.assertHealed()
    assert.equal(scene.call(joined, 'GET key'), '"majority"')
    assert.equal(scene.shardAt(joined).descriptor.epoch, epoch)
  },
)

test('an edge node stays with a primary that has most voters, although most members are on the other side', () => {
  const scene = new Scene({ size: 5 })
  const [primary, replica, ...others] = scene.roles
  const { addresses, world } = scene.mesh
  const edges = new EdgeNodes(scene.mesh, 1)
  runUntil(scene.mesh, 'the edge node is ready', () => edges.areStable)
  const client = connect(scene.mesh, edges.nodes[0]!)
  for (const near of [primary, replica]) {
    for (const far of others) {
      world.cut(addresses[near]!, addresses[far]!)
      world.cut(addresses[far]!, addresses[near]!)
    }
  }
  const { address, mesh } = edges.nodes[0]!
  const { id } = scene.nodeAt(primary).mesh.settings
  const link = mesh.pool.upLink(id)
  for (let count = 1; count <= 90; count++) {
    assert.equal(client.call('INCR counter'), `:${count}`)
    // The other side reports the primary as failed, which is no reason to give up a link that is briefly slow.
    if (count % 10 === 4)
      world.setLink(addresses[primary]!, address, { latencyMsMin: 400, latencyMsMax: 401 })
    scene.runFor(1000)
    world.clearLink(addresses[primary]!, address)
    assert.ok(mesh.pool.upLink(id) === link, `the link was replaced in round ${count}`)
  }
  world.heal()
  scene.assertHealed()
  runUntil(scene.mesh, 'the edge node knows all members', () => edges.areStable)
})

test('an edge node stays linked to a restarted voter that gossip has not admitted yet', () => {
  const scene = new Scene()
  const edges = new EdgeNodes(scene.mesh, 1)
  runUntil(scene.mesh, 'the edge node is ready', () => edges.areStable)
  const idOf = (number: number): string => scene.nodeAt(number).mesh.settings.id
  const findUnadmitted = (): number | undefined =>
    scene.roles.find((number) => !scene.nodeAt(scene.primary).mesh.members.agreed.has(idOf(number)))
  // Restarts in quick succession can make gossip remove a predecessor before it has heard of the successor.
  for (let round = 0; !scene.mesh.world.runUntil(() => findUnadmitted() !== undefined, 1200, 10); round++) {
    assert.ok(round < 50, 'gossip has kept up')
    const { primary } = scene
    scene.restart(primary, 700)
    scene.awaitReady(primary)
  }
  const id = idOf(findUnadmitted()!)
  const { members, pool } = edges.nodes[0]!.mesh
  for (let elapsedMs = 0; elapsedMs < 3000; elapsedMs += 10) {
    assert.ok(members.agreed.has(id) && pool.isUp(id), `after ${elapsedMs} ms`)
    scene.runFor(10)
  }
})

test('a node with priority 0 that twice has the best log does not become the preferred primary', () => {
  const directivesOf = (number: number) => ({ 'replica-priority': ['1', '100', '0'][number]! })
  const scene = new Scene({ directivesOf })
  const { addresses, world } = scene.mesh
  const { id } = scene.nodeAt(0).mesh.settings
  for (let round = 0; round < 4; round++) {
    scene.runUntil('n0 is the primary', () => scene.primary === 0)
    world.cut(addresses[0]!, addresses[1]!)
    scene.call(0, 'INCR counter')
    world.pause(addresses[0]!)
    // The election must end before the next tick, or n2 would first take n1 for the successor.
    for (const number of [1, 2]) scene.nodeAt(number).mesh.pool.upLink(id)!.close('silent')
    scene.runFor(500)
    world.heal()
    world.resume(addresses[0]!)
    scene.runFor(3000 + 7 * round)
    assert.equal(scene.nodeAt(2).mesh.members.preferredId, '')
  }
})

test('an idle primary that was cut off and replaced never returns the old value', () => {
  // The phases of the nodes' timers decide whether the primary has noticed anything when it gets the read.
  for (let seed = 1; seed <= 8; seed++) {
    const scene = new Scene({ seed })
    const [primary, replica] = scene.roles
    const reader = scene.connect(primary)
    assert.equal(reader.call('SET key old'), '+OK')
    scene.runUntil('all nodes are idle', () => scene.mesh.up.every(({ node }) => node.state.idleMode.isOn))
    scene.runFor(seed * 125)
    isolate(scene, primary, true)
    scene.awaitService(replica)
    assert.equal(scene.call(replica, 'SET key new'), '+OK')
    assert.match(reader.call('GET key'), /^-/, `seed ${seed}`)
  }
})

for (const requests of [['INCR counter'], ['MULTI', 'INCR counter', 'EXEC']]) {
  test(`${requests[0]} runs at most once if CLIENT PAUSE holds it on the primary beyond its deadline`, () => {
    for (const pauseMs of [3700, 6000, 10_000, 30_000]) {
      const scene = new Scene()
      const [primary, replica] = scene.roles
      const client = scene.connect(replica)
      for (const request of requests.slice(0, -1)) client.call(request)
      assert.equal(scene.call(primary, 'MESH SCOPE NODE', `CLIENT PAUSE ${pauseMs} WRITE`), '+OK')
      client.send(requests.at(-1)!)
      scene.runFor(pauseMs + 1000)
      const reply = client.take()
      const outcome = `${reply} ${scene.call(primary, 'GET counter')}`
      assert.match(outcome, /^(\[?:1]? "1"|-.* nil)$/, `${outcome} after ${pauseMs} ms`)
    }
  })
}

test('a primary does not spin while a write waits for a lease holder that gets no appends', () => {
  const scene = new Scene({ directives: { 'replica-leases': 'yes' } })
  const [primary, replica] = scene.roles
  const [reader, writer] = [scene.connect(replica), scene.connect(primary)]
  scene.runUntil('the replica has a lease', () => {
    reader.call('GET key')
    return scene.nodeAt(primary).mesh.replication.grantedLeases.count > 0
  })
  scene.mesh.world.pause(scene.mesh.addresses[replica]!)
  // The link stays up, but the core sends nothing until the replica has identified itself again.
  scene.nodeAt(primary).mesh.replication.host.links.onLinkUp(scene.nodeAt(replica).mesh.settings.id)
  scene.runFor(2)
  assert.equal(writer.call('SET key value'), '+OK')
})

test('a node that was removed as a voter while it was frozen is not ready until it is a voter again', () => {
  const scene = new Scene()
  const faults = new PermanentFaults(scene.mesh)
  const [primary, replica] = scene.roles
  const voterCount = (): number => scene.shardAt(primary).state.configuration.voters.length
  faults.freeze(replica)
  scene.runUntil('the voter is removed', () => voterCount() === 2)
  scene.runFor(2000)
  faults.heal()
  scene.runUntil('it knows of its removal', () => !scene.shardAt(replica).state.isVoter)
  scene.awaitReady(replica)
  assert.equal(voterCount(), 3)
})

// Gossip admits nobody while a member is unreachable. So the next primary may still wait for its own readmission, and have a
// placement from a time when another node was absent.
test('a primary that gossip has not readmitted keeps the voters that its placement lacks', () => {
  const scene = new Scene({ directives: { appendonly: 'yes' } })
  const faults = new PermanentFaults(scene.mesh)
  const isReady = ({ mesh }: DataNode): boolean => mesh.readiness.isReady && mesh.members.agreed.size === 3
  const voterCountOf = ({ mesh }: DataNode): number =>
    mesh.replication.host.shards.sole!.state.configuration.voters.length
  const random = new Prng(1)
  for (let round = 0; round < 8; round++) {
    const [primary, replica] = scene.roles
    const thawMs = scene.mesh.world.nowMs + 12_000 + random.below(4000)
    faults.freeze(primary)
    assert.ok(scene.awaitService(replica) < 3000, `round ${round}`)
    scene.runUntil('the freeze is over', () => {
      assert.deepEqual(scene.mesh.up.map(voterCountOf), [3, 3, 3], `round ${round}`)
      return scene.mesh.world.nowMs >= thawMs
    })
    faults.heal()
    scene.awaitService(primary)
    scene.runUntil('all nodes are ready', () => scene.primary !== -1 && scene.mesh.up.every(isReady))
  }
})
