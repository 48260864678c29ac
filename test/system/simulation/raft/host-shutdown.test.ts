// runner: slots 32

// A node without persistence that stops together with its host. Each simulated node is a host of its own.
import assert from 'node:assert/strict'
import test from 'node:test'
import { awaitsReadmission, servesWithoutThisHost } from '../../../../src/process/host-shutdown.ts'
import { Scene, testIdleAndLoaded } from '../../../simulation/fixtures/raft-scene.ts'

testIdleAndLoaded(
  'a primary without a disk that resigns transfers its role, and stays an owner',
  {},
  (scene) => {
    const { replication, members, roles, settings } = scene.nodeAt(scene.roles[0]).mesh
    members.resign()
    scene.runUntil(
      'another node is the primary',
      () => ![settings.id, ''].includes(replication.replicaView.primaryOf(0)),
    )
    scene.runFor(3000)
    assert.deepEqual([replication.host.shards.led.length, roles.ownersOf(0).includes(settings.id)], [0, true])
  },
)

test('a host may stop without a handover only while the other hosts are ready', () => {
  const scene = new Scene({})
  const [primary, replica] = scene.roles
  const mayStop = (): boolean => servesWithoutThisHost(scene.nodeAt(primary).mesh)
  scene.runUntil('all hosts are ready', mayStop)
  scene.mesh.crash(replica, false)
  scene.runFor(1000)
  assert.equal(mayStop(), false)
  scene.mesh.start(replica)
  scene.runUntil('the replica is back', mayStop)
})

test('once a restarted host is ready, the next one may stop, or waits for its readmission', () => {
  const scene = new Scene({})
  const [primary, replica] = scene.roles
  const stopping = scene.nodeAt(primary).mesh
  const { id } = scene.nodeAt(replica).mesh.settings
  const isReady = (): boolean => stopping.readiness.reports.of(id)?.isReady === true
  scene.mesh.crash(replica, false)
  scene.runUntil('the replica is missed', () => !isReady())
  assert.equal(awaitsReadmission(stopping), false)
  scene.mesh.start(replica)
  scene.runUntil('the replica is ready', isReady)
  let waitedMs = 0
  for (let elapsedMs = 0; elapsedMs < 5000; elapsedMs += 10) {
    assert.equal(awaitsReadmission(stopping), !servesWithoutThisHost(stopping))
    if (awaitsReadmission(stopping)) waitedMs += 10
    scene.runFor(10)
  }
  assert.ok(waitedMs > 0 && waitedMs < 2000, `the readmission took ${waitedMs} ms`)
})
