/*
 * Writes at level ONE may be lost with their primary. The log, the status and a metric must say so, but only then.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Scene } from './scene.ts'

const AT_ONE = 'MESH CONSISTENCY WRITE ONE'

function reportingNodes(scene: Scene): number[] {
  return scene.roles.filter((number) => scene.statAt(number, 'mesh_possible_loss_time') > 0)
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
  assert.deepEqual(reportingNodes(scene), [scene.primary])
  assert.ok(scene.hasReportedLoss)
})

test('if ONE is the default level, a possible loss is reported although no write has reached a replica', () => {
  const scene = new Scene({ directives: { 'write-consistency': 'one' } })
  killPrimary(scene)
  assert.deepEqual(reportingNodes(scene), [scene.primary])
})

test('a deposed primary reports the loss of a write that only it knows of', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const address = scene.mesh.addresses[primary]!
  scene.mesh.isolate(address, true)
  assert.equal(scene.call(primary, AT_ONE, 'SET key 1'), '+OK')
  scene.awaitService(replica)
  scene.mesh.isolate(address, false)
  scene.assertHealed()
  assert.equal(scene.call(primary, 'EXISTS key'), ':0')
  assert.deepEqual(reportingNodes(scene), [primary])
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
