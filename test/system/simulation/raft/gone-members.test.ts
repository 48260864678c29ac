/*
 * A member is gone only if its successor has replied, or if it was forgotten. A forgotten member may still be running, and its
 * side then keeps its data until a history is discarded.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { HELD_UPDATES_MAX } from '../../../../src/mesh/services/catalogs/held-updates.ts'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { deploymentNamed } from '../../../simulation/harness/deployments.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { dissolveHistoryAt, status } from '../../../simulation/harness/operator.ts'
import { catalogsAt } from '../../../simulation/workloads/catalog-changes.ts'

const CACHE = { 'maxmemory-policy': 'allkeys-lru', 'forget-after': '5' }
/** Enough to meet again, and far less than the time for which a forgotten node is banned. */
const MEETING_MS = 15_000

function setCut({ mesh }: Scene, side: readonly number[], action: 'cut' | 'mend'): void {
  for (const number of side)
    for (const other of [...mesh.nodes.keys()].filter((each) => !side.includes(each))) {
      mesh.world[action](mesh.addresses[number]!, mesh.addresses[other]!)
      mesh.world[action](mesh.addresses[other]!, mesh.addresses[number]!)
    }
}

function forget(scene: Scene, at: number, numbers: readonly number[]): void {
  for (const number of numbers)
    assert.equal(scene.call(at, `CLUSTER FORGET ${scene.nodeAt(number).mesh.settings.id}`), '+OK')
}

function hasKey(scene: Scene, number: number, key: string): boolean {
  return scene.nodeAt(number).mesh.replication.host.store.versionOf(`\0${key}`).term > 0
}

function usersAt(node: DataNode): string[] {
  return ['majority', 'alone'].filter((name) => catalogsAt(node).some((line) => line.startsWith(`${name} `)))
}

test('three nodes that stand still during their handover to three new ones lose no key', () => {
  const scene = new Scene({ directives: { 'rebalance-rate': '20000' } })
  const { mesh } = scene
  scene.fill('key', 4000)
  const [added] = [mesh.addNode(), mesh.addNode(), mesh.addNode()]
  runUntilStable(mesh)
  for (const number of [0, 1, 2]) mesh.leave(number, 600_000)
  scene.runUntil('all three are exiting', () =>
    [0, 1, 2].every((number) => {
      const { id } = scene.nodeAt(number).mesh.settings
      return scene.nodeAt(added).mesh.members.agreed.get(id)?.status === 'exiting'
    }),
  )
  for (const number of [0, 1, 2]) mesh.world.pause(mesh.addresses[number]!)
  scene.runFor(3000)
  for (const number of [0, 1, 2]) mesh.world.resume(mesh.addresses[number]!)
  scene.runUntil('they have left', () => [0, 1, 2].every((number) => !mesh.isUp(number)))
  assert.deepEqual([scene.call(added, 'DBSIZE'), scene.hasReportedLoss, mesh.faults], [':4000', false, []])
})

test('two voters that are cut off during their handover keep the writes that they acknowledge', () => {
  const scene = new Scene({ size: 5, directives: { 'rebalance-rate': '20000' } })
  const [primary, replica, other] = scene.roles
  scene.fill('key', 4000)
  for (const number of [primary, replica]) scene.mesh.leave(number, 600_000)
  scene.runFor(1500)
  setCut(scene, [primary, replica], 'cut')
  const writer = scene.startWriter(primary)
  scene.runFor(7000)
  writer.isStopped = true
  assert.ok(writer.acknowledged > 0)
  setCut(scene, [primary, replica], 'mend')
  scene.runUntil('they have left', () => !scene.mesh.isUp(primary) && !scene.mesh.isUp(replica))
  scene.assertNothingLost(other)
})

test('after two lost disks were forgotten, a node that is cut off does not elect itself', () => {
  const scene = new Scene({ directives: { appendonly: 'yes' } })
  const { mesh } = scene
  scene.call(0, 'SET key 1', 'WAIT 2 0')
  for (const number of [0, 1]) {
    mesh.crash(number, true)
    mesh.disks[number]!.image = new Map()
  }
  for (const number of [0, 1]) mesh.start(number)
  scene.runFor(30_000)
  for (const number of [0, 1]) scene.nodeAt(2).node.state.mesh.forget(scene.nodeAt(number).mesh.settings.id)
  runUntilStable(mesh)
  mesh.isolate(mesh.addresses[2]!, true)
  const [majority, minority] = [scene.startWriter(0), scene.startWriter(2)]
  scene.runFor(10_000)
  assert.deepEqual([majority.acknowledged > 0, minority.acknowledged], [true, 0])
  mesh.isolate(mesh.addresses[2]!, false)
  scene.assertHealed()
})

test('a drain that times out leaves a silent voter, for which the mesh waits if it needs it', () => {
  const scene = new Scene()
  const [primary, replica, other] = scene.roles
  const ids = [primary, replica].map((number) => scene.nodeAt(number).mesh.settings.id)
  scene.call(primary, 'SET key value', 'WAIT 2 0')
  for (const number of [primary, replica]) scene.mesh.leave(number, 0)
  scene.runUntil('they have exited', () => scene.mesh.up.length === 1)
  scene.runFor(20_000)
  assert.equal(scene.countersAt(other).forcedElectionsWon, 0)
  for (const { id } of status(scene.mesh, other).missingNodes) {
    assert.ok(ids.includes(id))
    assert.equal(scene.call(other, `CLUSTER FORGET ${id}`), '+OK')
  }
  scene.awaitService(other)
  assert.equal(scene.call(other, 'GET key'), '"value"')
})

for (const level of ['quorum', 'one'])
  test(`nodes that leave all at once report no lost writes, at write level ${level}`, () => {
    const scene = new Scene({ isLoaded: true, directives: { 'write-consistency': level, rebalance: 'no' } })
    for (const { mesh } of scene.mesh.up) mesh.members.decommission.onTick = () => {}
    for (const number of scene.roles) scene.mesh.leave(number, 20_000)
    scene.runFor(1000)
    // The others may take a moment longer to exit than the primary, and elect another one.
    const primary = scene.mesh.up.findIndex(({ mesh }) => mesh.replication.host.shards.led.length > 0)
    scene.mesh.crash(primary, false)
    scene.runUntil('another is elected', () =>
      scene.mesh.up.some(({ mesh }) => mesh.replication.host.shards.led.length > 0),
    )
    assert.ok(!scene.hasReportedLoss)
  })

/** A replica is cut off, and forgets the two others. Each side then writes a key, and creates a user of its own. */
function withForgottenMajority(directives = {}) {
  const scene = new Scene({ directives })
  const [primary, replica, alone] = scene.roles
  scene.call(primary, 'SET key value', 'WAIT 2 0')
  const edges = new EdgeNodes(scene.mesh, 1)
  scene.runUntil('the edge node serves', () => edges.areStable)
  setCut(scene, [alone], 'cut')
  scene.runFor(10_000)
  forget(scene, alone, [primary, replica])
  scene.awaitService(alone)
  assert.deepEqual([scene.call(primary, 'SET majority 1'), scene.call(alone, 'SET alone 1')], ['+OK', '+OK'])
  assert.deepEqual(
    [scene.call(primary, 'ACL SETUSER majority'), scene.call(alone, 'ACL SETUSER alone')],
    ['+OK', '+OK'],
  )
  // No clock may matter.
  scene.mesh.world.setSkew(scene.mesh.addresses[primary]!, { offsetMs: 3_600_000, driftPpm: 0 })
  setCut(scene, [alone], 'mend')
  return { scene, majority: [primary, replica], alone, edge: edges.nodes[0]! }
}

for (const appendonly of ['no', 'yes'])
  for (const kept of ['majority', 'alone'] as const)
    test(`a forgotten majority stops and keeps its data, until the operator keeps the ${kept} side (appendonly ${appendonly})`, () => {
      const { alone, edge, majority, scene } = withForgottenMajority({ appendonly })
      scene.runFor(MEETING_MS)
      if (appendonly === 'yes') for (const number of majority) scene.restart(number)
      scene.runFor(10_000)
      for (const number of majority) {
        assert.match(scene.call(number, 'GET key'), /^-CLUSTERDOWN the mesh has gone on without this node/)
        assert.ok(hasKey(scene, number, 'majority'))
        assert.deepEqual(usersAt(scene.nodeAt(number)), ['majority'])
      }
      assert.equal(scene.call(alone, 'INCR alone'), ':2')
      for (const number of scene.mesh.nodes.keys()) {
        const { problems, summary } = status(scene.mesh, number)
        assert.match(summary, /There are two histories of the data/)
        assert.match(
          problems.map(({ advice }) => advice).join(),
          /hypercache dissolve \w+, or hypercache dissolve/,
        )
      }
      dissolveHistoryAt(scene.mesh, kept === 'alone' ? majority[0]! : alone)
      scene.assertHealed()
      for (const number of scene.mesh.nodes.keys())
        assert.deepEqual(
          ['key', 'majority', 'alone'].map((key) => hasKey(scene, number, key)),
          [true, kept === 'majority', kept === 'alone'],
        )
      scene.runFor(3000)
      for (const node of [...scene.mesh.up, edge]) assert.deepEqual(usersAt(node), [kept], node.name)
    })

test('the side that serves can change its users any number of times during a conflict', () => {
  const { alone, majority, scene } = withForgottenMajority()
  scene.runFor(MEETING_MS)
  const { pool, settings } = scene.nodeAt(alone).mesh
  const linkToStopped = () => pool.upLink(scene.nodeAt(majority[0]!).mesh.settings.id)
  const link = linkToStopped()
  for (let count = 0; count <= HELD_UPDATES_MAX; count++)
    assert.equal(scene.call(alone, `ACL SETUSER user${count}`), '+OK')
  scene.runFor(5000)
  assert.notEqual(linkToStopped(), link, `the link of ${settings.name} was closed`)
  assert.deepEqual(usersAt(scene.nodeAt(majority[0]!)), ['majority'])
})

test('with forget-after, a forgotten majority gives up its history by itself', () => {
  const { alone, scene } = withForgottenMajority(CACHE)
  scene.runFor(MEETING_MS)
  for (const number of scene.mesh.nodes.keys()) assert.equal(scene.call(number, 'GET alone'), '"1"')
  scene.assertHealed()
  assert.equal(scene.call(alone, 'MGET majority alone'), '[(nil), "1"]')
  assert.match(scene.logLines.join('\n'), /continues with the other history/)
})

/** Each half of four voters forgets the other, and writes a key of its own. */
function withMutualForgetting(directives = {}): Scene {
  const scene = new Scene({ size: 4, replicationFactor: 4, directives })
  setCut(scene, [0, 1], 'cut')
  scene.runFor(10_000)
  forget(scene, 0, [2, 3])
  forget(scene, 2, [0, 1])
  for (const number of [0, 2]) {
    scene.awaitService(number)
    assert.equal(scene.call(number, `SET side${number} 1`), '+OK')
  }
  setCut(scene, [0, 1], 'mend')
  return scene
}

test('if each side has forgotten the other, both stop until one is discarded', () => {
  const scene = withMutualForgetting()
  scene.runFor(MEETING_MS)
  for (const number of [0, 1, 2, 3]) {
    assert.match(scene.call(number, 'GET side0'), /^-CLUSTERDOWN the mesh has gone on without/)
    assert.ok(hasKey(scene, number, number < 2 ? 'side0' : 'side2'))
  }
  dissolveHistoryAt(scene.mesh, 0)
  scene.assertHealed()
  assert.equal(scene.call(0, 'MGET side0 side2'), '[(nil), "1"]')
})

test('with forget-after, exactly one of two sides that have forgotten each other remains', () => {
  const scene = withMutualForgetting(CACHE)
  scene.runFor(MEETING_MS)
  scene.assertHealed()
  assert.equal(scene.call(0, 'EXISTS side0 side2'), ':1')
})

test('forgetting a majority that is still connected erases none of its writes', () => {
  const scene = new Scene({ isLoaded: true })
  const [primary, replica, other] = scene.roles
  forget(scene, other, [primary, replica])
  for (const writer of scene.writers) writer.isStopped = true
  scene.runFor(70_000)
  if (scene.nodeAt(other).mesh.replication.historyConflict !== null) dissolveHistoryAt(scene.mesh, other)
  scene.assertHealed()
})

for (const fault of ['crashes', 'is drained'] as const)
  test(`with forget-after, two nodes serve after one ${fault} and restarts while the primary is lost`, () => {
    const scene = new Scene({ directives: CACHE })
    const [primary, restarted, survivor] = scene.roles
    scene.call(primary, 'SET key value', 'WAIT 2 0')
    if (fault === 'crashes') scene.mesh.crash(restarted, false)
    else scene.drain(restarted)
    scene.mesh.abandon(primary)
    scene.mesh.start(restarted)
    scene.awaitService(restarted)
    assert.equal(scene.call(survivor, 'GET key'), '"value"')
  })

test('with forget-after, one replacement for two lost nodes is enough', () => {
  const scene = new Scene({ directives: CACHE, deployment: deploymentNamed('fly') })
  scene.call(2, 'SET key value', 'WAIT 2 0')
  for (const number of [0, 1]) scene.mesh.abandon(number)
  const added = scene.mesh.addNode()
  scene.awaitService(added)
  assert.equal(scene.call(added, 'GET key'), '"value"')
})

test('with forget-after, a node whose peers have bootstrapped a second mesh joins them', () => {
  const scene = new Scene({ directives: CACHE })
  scene.call(2, 'SET key old', 'WAIT 2 0')
  setCut(scene, [2], 'cut')
  for (const number of [0, 1]) scene.mesh.crash(number, false)
  for (const number of [0, 1]) scene.mesh.start(number)
  scene.awaitService(0)
  setCut(scene, [2], 'mend')
  scene.assertHealed()
  assert.equal(scene.call(2, 'GET key'), '(nil)')
})
