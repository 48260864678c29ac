/*
 * Writes at level ONE may be lost with their primary. The log, the status and a metric must say so, but only then.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'

const AT_ONE = 'MESH CONSISTENCY WRITE ONE'

function assertAllReportLoss(scene: Scene): void {
  assert.ok(scene.hasReportedLoss)
  scene.runUntil('all nodes have the time of the loss', () =>
    scene.roles.every((number) => scene.statAt(number, 'mesh_possible_loss_time') > 0),
  )
}

function killPrimary(scene: Scene): void {
  const [primary, replica] = scene.roles
  scene.mesh.crash(primary, false)
  scene.awaitService(replica)
}

test('the successor reports a possible loss if the primary dies after writes at level ONE', () => {
  const scene = new Scene()
  scene.call(scene.primary, AT_ONE, 'SET key 1')
  scene.runFor(100)
  assert.ok(!scene.hasReportedLoss)
  killPrimary(scene)
  assertAllReportLoss(scene)
})

test('if ONE is the default level, a possible loss is reported although no write has reached a replica', () => {
  const scene = new Scene({ directives: { 'write-consistency': 'one' } })
  killPrimary(scene)
  assertAllReportLoss(scene)
})

test('a write at level ONE skips its commit only once the other voters know of such writes', () => {
  const scene = new Scene()
  const address = scene.mesh.addresses[scene.primary]!
  const client = scene.connect(scene.primary)
  client.call(AT_ONE)
  for (const expected of [[], ['+OK']]) {
    scene.mesh.isolate(address, true)
    client.send('SET key 1')
    scene.runFor(100)
    assert.deepEqual(client.replies, expected)
    scene.mesh.isolate(address, false)
    assert.equal(client.take(), '+OK')
    scene.runFor(1000)
  }
})

test('a power loss of all nodes is reported, because level ONE does not wait for a disk', () => {
  const scene = new Scene({ directives: { appendonly: 'yes' } })
  const numbers = scene.roles
  scene.call(scene.primary, AT_ONE, 'SET key 1')
  scene.runFor(500)
  for (const number of numbers) scene.mesh.crash(number, true)
  for (const number of numbers) scene.mesh.start(number)
  scene.assertHealed()
  assertAllReportLoss(scene)
})

test('the report of a possible loss survives a rolling restart', () => {
  const scene = new Scene({ directives: { 'write-consistency': 'one' } })
  const { primary } = scene
  killPrimary(scene)
  scene.mesh.start(primary)
  scene.assertHealed()
  for (const number of scene.roles) {
    scene.drain(number)
    scene.mesh.start(number)
    scene.assertHealed()
  }
  assertAllReportLoss(scene)
})

test('no loss is reported when a primary with writes at level ONE hands over its role', () => {
  const scene = new Scene({ isLoaded: true, directives: { 'write-consistency': 'one' } })
  const [primary, replica] = scene.roles
  scene.drain(primary)
  scene.awaitService(replica)
  scene.runFor(1000)
  assert.ok(!scene.hasReportedLoss)
})

test('no loss is reported when a primary dies with writes at level QUORUM', () => {
  const scene = new Scene({ isLoaded: true })
  killPrimary(scene)
  scene.runFor(1000)
  assert.ok(!scene.hasReportedLoss)
})
