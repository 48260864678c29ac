// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { FailoverResult } from '../../../../src/redis/session/mesh-interface.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { failOver, moveReasons, primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import { runUntil, runUntilStable, withoutRelays } from '../../../simulation/harness/data-helpers.ts'

function createFixture() {
  const fixture = createClientFixture()
  const { at, mesh, other } = fixture
  /** Keeps the mesh out of idle mode, in which failures are detected later. */
  const writeFor = (durationMs: number): void => {
    for (const endMs = mesh.world.nowMs + durationMs; mesh.world.nowMs < endMs;) {
      const client = at(other)
      client.send('INCR counter')
      mesh.world.runFor(200)
      client.close()
    }
  }
  at(other).call('SET k old')
  writeFor(1000)
  return { ...fixture, faults: new PermanentFaults(mesh), writeFor }
}

test('a target that was frozen does not run a failover that has been reported as failed', () => {
  const { faults, mesh, other, primary, replica, writeFor } = createFixture()
  faults.freeze(replica)
  assert.match(failOver(mesh, other, replica), /has not confirmed/)
  writeFor(3000)
  faults.heal()
  writeFor(5000)
  assert.deepEqual([primaryOf(mesh), moveReasons(mesh)], [primary, []])
})

test('a target that is cut off while it catches up does not take over when the partition heals', () => {
  const { faults, mesh, primary, replica, writeFor } = createFixture()
  const { failover, settings } = mesh.nodes[replica]!.mesh
  const results: FailoverResult[] = []
  mesh.nodes[primary]!.mesh.replication.isBehind = () => results.length === 0
  failover.request(settings.id, false, (result) => results.push(result))
  writeFor(200)
  faults.isolate(replica)
  runUntil(mesh, 'the failover has ended', () => results.length > 0)
  faults.heal()
  runUntilStable(mesh)
  assert.deepEqual([primaryOf(mesh), moveReasons(mesh)], [primary, []])
  assert.match(JSON.stringify(results), /cannot reach a quorum/)
})

test('a forced failover away from a frozen, isolated primary leaves it no stale read', () => {
  const { at, faults, mesh, other, primary, replica, writeFor } = createFixture()
  // As after two false alarms, one replica grants a longer grace period than the other.
  mesh.nodes[other]!.mesh.failureDetection.timeoutMs = () => 1600
  const [reader, writer] = [at(primary), at(replica)]
  writeFor(400)
  faults.isolate(primary)
  mesh.world.pause(mesh.addresses[primary]!)
  assert.equal(failOver(mesh, replica, replica, true), 'OK')
  assert.equal(writer.call('SET k new'), '+OK')
  mesh.world.resume(mesh.addresses[primary]!)
  assert.match(reader.call('GET k'), /^-/)
})

test('an automatic move leaves no stale read at a primary that is frozen', () => {
  const { at, faults, mesh, other, primary, replica, writeFor } = createFixture()
  withoutRelays(mesh)
  mesh.nodes[other]!.mesh.failureDetection.timeoutMs = () => 1600
  const [reader, writer] = [at(primary), at(replica)]
  writeFor(400)
  faults.isolate(primary)
  faults.freeze(primary)
  const { failover, roles } = mesh.nodes[replica]!.mesh
  mesh.world.runFor(100)
  failover.takeOver({ reason: 'stalled', streak: 1, isForced: true }, () => {})
  runUntil(mesh, 'the successor serves', () => roles.roles[0] === SERVING, 1)
  assert.equal(writer.call('SET k new'), '+OK')
  mesh.world.resume(mesh.addresses[primary]!)
  assert.notEqual(reader.call('GET k'), '"old"')
})

test('a replica that is cut off from the primary cannot take over while the other replica follows it', () => {
  const { at, faults, mesh, other, primary, replica, writeFor } = createFixture()
  withoutRelays(mesh)
  faults.reject(primary, replica)
  mesh.world.runFor(100)
  mesh.nodes[replica]!.mesh.failover.takeOver({ reason: 'stalled', streak: 1, isForced: true }, () => {})
  writeFor(10_000)
  assert.equal(primaryOf(mesh), primary)
  assert.equal(at(other).call('SET k new'), '+OK')
  assert.equal(at(primary).call('GET k'), '"new"')
  assert.match(at(replica).call('GET k'), /^-CLUSTERDOWN/)
})
