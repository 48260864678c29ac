/*
 * Nodes of a diskless mesh start, crash, restart and leave. Unless a test says otherwise, there is no operator.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { ALL_SLOTS } from '../../../../src/mesh/replication/shard-map.ts'
import { pointsOf } from '../../../../src/raft/store.ts'
import {
  assertCountedExactly,
  Scene,
  testIdleAndLoaded,
  Writer,
} from '../../../simulation/fixtures/raft-scene.ts'
import { restartCutOff, runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { deploymentNamed } from '../../../simulation/harness/deployments.ts'
import { status } from '../../../simulation/harness/operator.ts'

/** A sync of a thousand keys then takes many round trips, so that a fault can interrupt it. */
const SLOW_SYNC = { limits: { logBytes: 8000, keysPerMessage: 2, inFlightMessages: 1, syncBufferBytes: 100 } }

function newMesh(seed: number): DataMesh {
  return new DataMesh({
    seed,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
  })
}

function shardIdsOf(mesh: DataMesh): Set<string | undefined> {
  return new Set(mesh.up.map((node) => node.mesh.replication.host.shards.sole?.descriptor.id))
}

function awaitSyncing(scene: Scene, number: number): void {
  scene.runUntil('the restarted node is a syncing voter', () => {
    const state = scene.nodeAt(number).mesh.replication.host.shards.sole?.state
    return (
      state?.isWhole === false &&
      state.configuration.isCommitted &&
      state.configuration.voters.includes(state.host.self)
    )
  })
}

for (const isLoaded of [false, true]) {
  test(`if the founder dies once the others have its shard, they serve in that shard (${isLoaded ? 'under load' : 'idle'})`, () => {
    const mesh = newMesh(1)
    const startWriters = (prefix: string): Writer[] =>
      [1, 2].map((number) => new Writer(mesh, number, `${prefix}${number}`))
    const earlyWriters = isLoaded ? startWriters('early') : []
    const isVoterOfThree = (number: number): boolean =>
      mesh.nodes[number]!.mesh.replication.host.shards.sole?.state.configuration.voters.length === 3
    runUntil(mesh, 'there are three voters', () => [0, 1, 2].every(isVoterOfThree), 0.1)
    const ids = shardIdsOf(mesh)
    mesh.crash(0, false)
    const writers = [...earlyWriters, ...startWriters('late')]
    runUntil(mesh, 'both serve', () => writers.every(({ acknowledged }) => acknowledged > 0))
    assert.equal(ids.size, 1)
    assert.deepEqual(shardIdsOf(mesh), ids)
    assertCountedExactly(mesh, writers, 1)
  })
}

// ../membership/starved-bootstrap.test.ts makes two of them bootstrap.
test('nodes that start at the same time with common seeds form one shard, while clients write', () => {
  for (const seed of [1, 2, 3, 5]) {
    const mesh = newMesh(seed)
    const writers = [0, 1, 2].map((number) => new Writer(mesh, number, `counter${number}`))
    runUntilStable(mesh)
    runUntil(mesh, 'all serve', () => writers.every(({ acknowledged }) => acknowledged > 0))
    assert.equal(shardIdsOf(mesh).size, 1)
    assertCountedExactly(mesh, writers, 1)
  }
})

test('a second mesh without writes joins the older one, and discards its own shard', () => {
  const scene = new Scene({ deployment: deploymentNamed('grown') })
  const { mesh } = scene
  scene.call(0, 'SET key old')
  const mend = restartCutOff(mesh, 0)
  scene.awaitReady(0)
  assert.equal(shardIdsOf(mesh).size, 2)
  mend()
  scene.assertHealed()
  assert.equal(shardIdsOf(mesh).size, 1)
  assert.equal(scene.call(0, 'READONLY', 'GET key'), '"old"')
})

testIdleAndLoaded(
  'a primary that is killed and back in 100 ms pauses clients for less than a second',
  {},
  (scene) => {
    const [primary, replica] = scene.roles
    const writer = scene.startWriter(replica)
    scene.runFor(50)
    scene.restart(primary)
    scene.assertHealed()
    assert.ok(writer.slowestMs < 1000, `${writer.slowestMs} ms`)
    assert.deepEqual([writer.errors, writer.unknown], [[], 0])
  },
)

testIdleAndLoaded(
  'a replica that is killed and back in 100 ms delays nobody, and causes no election',
  {},
  (scene) => {
    const [primary, replica, other] = scene.roles
    const { term } = scene.shardAt(primary).state
    const writers = [primary, other].map((number) => scene.startWriter(number))
    scene.restart(replica)
    scene.assertHealed()
    for (const { errors, slowestMs } of writers)
      assert.ok(errors.length === 0 && slowestMs < 100, `${slowestMs} ms`)
    assert.equal(scene.shardAt(primary).state.term, term)
  },
)

testIdleAndLoaded('a rolling restart that waits for readiness causes no error', {}, (scene) => {
  scene.fill('key', 500)
  for (const number of scene.roles) {
    const writer = scene.startWriter((number + 1) % 3)
    scene.drain(number)
    scene.mesh.start(number)
    scene.awaitReady(number)
    writer.isStopped = true
    scene.runFor(50)
    assert.deepEqual([writer.errors, writer.unknown], [[], 0])
  }
  scene.assertHealed()
  assert.equal(scene.call(0, 'GET key500'), '"value"')
})

for (const [victim, rank] of [
  ['the other replica', 2],
  ['the primary', 0],
] as const) {
  const outcome = rank === 0 ? 'the remaining replica takes over, and serves' : 'the mesh serves'
  testIdleAndLoaded(
    `if ${victim} dies while a restarted voter syncs, ${outcome} once that voter is whole`,
    SLOW_SYNC,
    (scene) => {
      const { roles } = scene
      scene.fill('key', 1000)
      scene.restart(roles[1])
      awaitSyncing(scene, roles[1])
      scene.mesh.crash(roles[rank], false)
      scene.assertNothingLost(roles[1])
      assert.ok(scene.shardAt(roles[1]).state.isWhole)
      assert.equal(scene.call(roles[1], 'GET key1000'), '"value"')
    },
  )
}

test('a restarted node that gossip has not admitted yet keeps the last copy when the others restart', () => {
  const scene = new Scene()
  const [primary, restarted, dead] = scene.roles
  scene.call(primary, 'SET key value')
  scene.mesh.crash(dead, true)
  scene.restart(restarted)
  scene.runUntil('it has a copy', () => scene.nodeAt(restarted).node.space.totalKeyCount() === 1)
  assert.equal(scene.nodeAt(restarted).mesh.membership.identity.stage, 'joining')
  scene.restart(primary)
  scene.mesh.start(dead)
  runUntilStable(scene.mesh)
  assert.equal(scene.call(primary, 'GET key'), '"value"')
})

for (const remedy of ['restart', 'forget'] as const) {
  testIdleAndLoaded(
    `if the primary dies while there are only two voters, the mesh waits for its ${remedy}`,
    {},
    (scene) => {
      const [primary, replica, other] = scene.roles
      const { id } = scene.nodeAt(primary).mesh.settings
      scene.call(primary, 'SET key value')
      scene.drain(replica)
      scene.mesh.crash(primary, false)
      scene.mesh.start(replica)
      scene.runFor(30_000)
      assert.match(scene.call(other, 'SET refused 1'), /^-(CLUSTERDOWN|NOREPLICAS)/)
      assert.deepEqual(
        scene.nodeAt(other).mesh.readiness.awaited.map((node) => node.id),
        [id],
      )
      if (remedy === 'restart') scene.mesh.start(primary)
      else assert.equal(scene.call(other, `CLUSTER FORGET ${id}`), '+OK')
      scene.assertNothingLost(other)
      assert.equal(scene.call(other, 'GET key'), '"value"')
    },
  )
}

testIdleAndLoaded(
  'with one node dead for long, the restart of another is over after one sync',
  {},
  (scene) => {
    for (const rank of [0, 1]) {
      const [, , dead] = scene.roles
      scene.call(scene.primary, `SET key ${rank}`)
      if (rank === 0) scene.mesh.crash(dead, true)
      // Gossip removes the node after 12 s, and nothing changes after that.
      if (rank === 0) scene.runFor(40_000)
      const restarted = scene.roles[rank]!
      scene.restart(restarted)
      scene.assertNothingLost(restarted)
      scene.awaitReady(restarted)
      assert.equal(scene.call(restarted, 'GET key'), `"${rank}"`)
    }
  },
)

testIdleAndLoaded('draining from three nodes to one and growing again causes no error', {}, (scene) => {
  const [primary, replica, last] = scene.roles
  const writer = scene.startWriter(last)
  scene.fill('key', 500)
  for (const number of [primary, replica]) scene.drain(number)
  scene.runFor(5000)
  assert.ok(scene.nodeAt(last).mesh.replication.host.isUnlogged)
  for (const number of [primary, replica]) {
    scene.mesh.start(number)
    scene.awaitReady(number)
  }
  scene.assertHealed()
  assert.deepEqual([writer.errors, writer.unknown], [[], 0])
})

testIdleAndLoaded(
  'with one copy, a crash empties the mesh, which says so',
  { replicationFactor: 1 },
  (scene) => {
    const [owner, standby] = scene.roles
    scene.call(standby, 'SET key value')
    scene.restart(owner)
    scene.awaitService(standby)
    assert.equal(scene.call(standby, 'GET key'), '(nil)')
    assert.ok(scene.hasReportedLoss)
  },
)

for (const [victim, rank] of [
  ['primary', 0],
  ['replica', 1],
] as const) {
  testIdleAndLoaded(
    `with two copies, writes resume only once the restarted ${victim} has been synced`,
    { ...SLOW_SYNC, size: 2, replicationFactor: 2 },
    (scene) => {
      const { roles } = scene
      const [restarted, survivor] = [roles[rank], roles[1 - rank]!]
      scene.fill('key', 1000)
      scene.restart(restarted)
      scene.awaitService(survivor)
      assert.ok(scene.nodeAt(restarted).node.space.totalKeyCount() > 1000)
      scene.assertHealed()
    },
  )
}

testIdleAndLoaded(
  'a replica that is killed again and again during its sync causes no election, and its syncs back off',
  SLOW_SYNC,
  (scene) => {
    const [primary, replica, other] = scene.roles
    const { term } = scene.shardAt(primary).state
    scene.fill('key', 1000)
    const writer = scene.startWriter(other)
    let waitMs = 0
    for (let round = 0; round < 7; round++) {
      scene.restart(replica)
      const startMs = scene.mesh.world.nowMs
      awaitSyncing(scene, replica)
      waitMs = scene.mesh.world.nowMs - startMs
    }
    assert.ok(waitMs > 3000, `${waitMs} ms`)
    scene.assertHealed()
    assert.equal(scene.shardAt(primary).state.term, term)
    assert.deepEqual(writer.errors, [])
  },
)

testIdleAndLoaded(
  'if two nodes crash while the third syncs, the keys that it has survive, and the loss is reported',
  SLOW_SYNC,
  (scene) => {
    const [primary, syncing, other] = scene.roles
    const keyCountAt = (number: number): number => {
      const { store } = scene.nodeAt(number).mesh.replication.host
      // The writers of a loaded scene create their counters again.
      return store.keysIn(pointsOf(ALL_SLOTS)[0]!).filter((key) => !key.includes('counter')).length
    }
    scene.fill('key', 1000)
    scene.restart(syncing)
    scene.runUntil(
      'half of the keys have arrived',
      () => scene.nodeAt(syncing).node.space.totalKeyCount() >= 500,
    )
    for (const number of [primary, other]) scene.mesh.crash(number, false)
    scene.runFor(100)
    const survivingCount = keyCountAt(syncing)
    for (const number of [primary, other]) scene.mesh.start(number)
    runUntilStable(scene.mesh)
    assert.deepEqual([0, 1, 2].map(keyCountAt), [survivingCount, survivingCount, survivingCount])
    assert.ok(scene.hasReportedLoss)
  },
)

testIdleAndLoaded('a node that joins while a voter is dead restores the third copy', {}, (scene) => {
  const [primary, dead, other] = scene.roles
  scene.fill('key', 500)
  scene.mesh.abandon(dead)
  const joined = scene.mesh.addNode()
  scene.runUntil('the new node has a whole copy', () =>
    scene.nodeAt(joined).mesh.replication.replicaView.isReadable(0),
  )
  runUntilStable(scene.mesh)
  scene.mesh.crash(primary, false)
  scene.assertNothingLost(other)
  assert.equal(scene.call(joined, 'GET key500'), '"value"')
})

testIdleAndLoaded('two voters of a mesh of five go on alone, and admit a new node', { size: 5 }, (scene) => {
  const [primary, replica, ...others] = scene.roles
  const writer = scene.startWriter(replica)
  for (const number of others) scene.mesh.abandon(number)
  scene.runFor(30_000)
  assert.doesNotMatch(status(scene.mesh, primary).summary, new RegExp(`n${primary}[^;]* unreachable`))
  const joined = scene.mesh.addNode()
  scene.awaitReady(joined)
  scene.assertHealed()
  assert.ok(scene.shardAt(joined).state.isVoter)
  assert.deepEqual(writer.errors, [])
  assert.ok(!scene.logLines.some((line) => line.includes('is not serving: the mesh is waiting for n')))
})

test('a primary that is about to be replaced by a preferred node is not listed as a standby', () => {
  const scene = new Scene({
    size: 2,
    replicationFactor: 1,
    directivesOf: (number) => ({ 'replica-priority': String(10 - number) }),
  })
  const { primary } = scene
  const { members, placementController, settings } = scene.nodeAt(primary).mesh
  scene.mesh.addNode()
  scene.runUntil('it should no longer be an owner', () => members.placement.numberOf(settings.id) < 0)
  assert.equal(placementController.status.primary, `n${primary}`)
  assert.ok(!placementController.status.standbys.includes(`n${primary}`))
})

test('a restarted standby serves and is ready, although gossip does not admit it while a member is unreachable', () => {
  const scene = new Scene({ size: 4, directives: { 'split-brain-strategy': 'none' } })
  const [primary, , frozen, standby] = scene.roles
  scene.call(primary, 'SET key value')
  scene.mesh.world.pause(scene.mesh.addresses[frozen]!)
  scene.restart(standby!)
  scene.awaitReady(standby!)
  assert.equal(scene.call(standby!, 'GET key'), '"value"')
  assert.ok(!scene.nodeAt(standby!).mesh.members.isUp)
})

test('a primary that gossip has never admitted forms the member list again, with the settings of the mesh', () => {
  const scene = new Scene({ size: 5 })
  const [primary, restarted, other, ...standbys] = scene.roles
  scene.call(primary, 'CONFIG SET maxmemory-policy allkeys-lfu')
  scene.runFor(1000)
  for (const number of standbys) scene.mesh.abandon(number)
  scene.restart(restarted)
  scene.awaitReady(restarted)
  scene.mesh.abandon(other)
  const { links } = scene.nodeAt(restarted).mesh.replication.host
  scene.runUntil('the role is handed over', () => scene.shardAt(primary).primary!.transferTo(links.self))
  scene.runUntil('it is the primary', () => scene.shardAt(restarted).primary !== null)
  assert.equal(scene.nodeAt(restarted).mesh.membership.identity.stage, 'joining')
  scene.assertHealed()
  scene.mesh.addNode()
  scene.assertHealed()
  for (const number of scene.roles)
    assert.match(scene.call(number, 'CONFIG GET maxmemory-policy'), /allkeys-lfu/)
})

test('a new node that has found the primary, but no member list and so no users, does not claim to serve', () => {
  const scene = new Scene({ areDatagramsBlocked: true })
  const [primary, replica, other] = scene.roles.map((number) => scene.mesh.addresses[number]!)
  scene.mesh.isolate(primary!, true)
  scene.mesh.world.cut(replica!, other!)
  scene.mesh.world.cut(other!, replica!)
  scene.runFor(30_000)
  // The two replicas elect a primary through the new node, which relays their link.
  const { mesh, node } = scene.nodeAt(scene.mesh.addNode())
  scene.mesh.isolate(primary!, true)
  scene.runUntil('it reaches the primary', () => mesh.readiness.areAllSlotsAvailable)
  assert.ok(!node.state.users.isKnown)
  assert.ok(!mesh.readiness.isServing)
  scene.runUntil('it serves', () => mesh.readiness.isServing)
})

test('a restarted node logs the keys that it has fetched, although its sync ends before it joins', () => {
  const scene = new Scene({ limits: { logBytes: 1000 } })
  const [, replica] = scene.roles
  scene.fill('key', 500)
  scene.restart(replica)
  scene.assertHealed()
  assert.ok(scene.logLines.some((line) => /this node has joined.*it fetched 500 keys/.test(line)))
})

test('a restarted node that serves before gossip has admitted it does not log that it is not serving', () => {
  const scene = new Scene()
  const [primary, restarted] = scene.roles
  scene.drain(restarted)
  scene.mesh.start(restarted)
  scene.awaitReady(restarted)
  scene.mesh.crash(primary, false)
  scene.runFor(10_000)
  assert.equal(scene.nodeAt(restarted).mesh.members.isUp, false)
  assert.equal(scene.call(restarted, 'SET key value'), '+OK')
  assert.deepEqual(
    scene.logLines.filter((line) => line.includes('is not serving')),
    [],
  )
})
