/*
 * Scripted cases that the liveness simulation (liveness.ts) has found, and a check that it detects an outage.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import {
  isPrimary,
  keyAt,
  ownerCountAt,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
  withoutRelays,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import type { RunOptions } from '../../../simulation/workloads/data.ts'
import { CONNECTED_GRAPHS, type FaultScript, runScript } from '../../../simulation/workloads/liveness.ts'

const DEFAULTS = {
  seed: 5,
  size: 3,
  replicationFactor: 3,
  placement: 'single-primary',
  isPersistent: false,
} as const

function assertAvailable(options: Partial<RunOptions>, serveWithinMs: number, script: FaultScript): void {
  const report = runScript({ ...DEFAULTS, ...options }, serveWithinMs, script)
  if (report.violations.length > 0) assert.fail(formatFailure(report))
}

test('there are 4 connected graphs of three nodes, and 728 of five', () => {
  const counts = [3, 5].map((count) => CONNECTED_GRAPHS.filter(({ size }) => size === count).length)
  assert.deepEqual(counts, [4, 728])
})

test('the checker reports a node that is cut off from the primary if there are no relays', () => {
  const { violations } = runScript(DEFAULTS, 5000, ({ mesh, network }) => {
    withoutRelays(mesh)
    network.cut(0, 1)
  })
  assert.match(violations[0]!, /^not served after 5 s: slot \d+ at n1 /)
})

test('three of five nodes stay up when the others fail a few seconds apart', () => {
  assertAvailable({ size: 5, replicationFactor: 5 }, 5000, (faults, runFor) => {
    faults.inject('freeze', 2)
    runFor(6500)
    faults.inject('freeze', 4)
  })
})

test('a node restarts and rejoins while the former primary is reachable only over UDP', () => {
  assertAvailable({ size: 5, replicationFactor: 5 }, 30_000, (faults, runFor) => {
    faults.inject('firewall', 0)
    runFor(3000)
    faults.inject('restart', 3)
  })
})

test('a node that restarts behind a TCP firewall keeps no other node from joining', () => {
  assertAvailable({ size: 4 }, 30_000, (faults, runFor) => {
    faults.inject('firewall', 3)
    faults.inject('restart', 3)
    runFor(20_000)
    faults.mesh.addNode()
    faults.network.reject(3, 4, 'tcp')
  })
})

test('a node of a sharded mesh that keeps stalling stops taking its slots back', () => {
  assertAvailable({ placement: 'sharded' }, 15_000, (faults) => {
    faults.network.throttle(faults.markSlow(0), 2500, 200)
  })
})

test('a node of a sharded mesh is not a primary while its round trips take 600 ms', () => {
  const mesh = threeNodes(SHARDED)
  const key = keyAt(mesh, 0)
  const faults = new PermanentFaults(mesh)
  faults.delay(0, 300)
  runUntil(mesh, 'the node reports that it is slow', () => {
    send(mesh, 0, `SET ${key} old`)
    return mesh.nodes[0]!.mesh.peerStatuses.isLocalSlow
  })
  mesh.world.runFor(6000)
  assert.ok(!isPrimary(mesh, 0, key))
  assert.equal(send(mesh, 1, `SET ${key} new`), 'OK')
  faults.heal()
  runUntilStable(mesh)
  runUntil(mesh, 'the role returns', () => isPrimary(mesh, 0, key))
  assert.equal(send(mesh, 0, `GET ${key}`), 'new')
})

/** Keeps a five-node mesh busy until node 4 is demoted, and checks that its peers serve its slots and keep their rank. */
function assertOnlyLastNodeIsDemoted(mesh: DataMesh): void {
  const slowNames = (): string[] =>
    mesh.up.filter((node) => node.mesh.peerStatuses.isLocalSlow).map(({ name }) => name)
  const key = keyAt(mesh, 4)
  runUntil(mesh, 'another owner takes over', () => {
    send(mesh, 4, `SET ${key} old`)
    return !isPrimary(mesh, 4, key)
  })
  mesh.world.runFor(10_000)
  assert.deepEqual(slowNames(), ['n4'])
  assert.equal(send(mesh, 0, `SET ${key} new`), 'OK')
}

function shardedMesh(size: number): DataMesh {
  const mesh = new DataMesh({
    seed: 1,
    size,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    // With the default timeout, a link that suddenly becomes slow would be closed and relayed.
    directivesOf: () => ({ ...SHARDED, 'failover-timeout': '2000' }),
  })
  runUntilStable(mesh)
  return mesh
}

test('a node of a sharded mesh is not a primary while two of its four links are slow', () => {
  const mesh = shardedMesh(5)
  new PermanentFaults(mesh).delay(4, 300, [1, 3])
  assertOnlyLastNodeIsDemoted(mesh)
})

test('a sharded mesh serves while a restarted node copies its slots over one slow link', () => {
  const mesh = shardedMesh(5)
  const keys = [1, 4].map((number) => keyAt(mesh, number))
  mesh.crash(4, false)
  mesh.start(4)
  new PermanentFaults(mesh).delay(4, 850, [1])
  mesh.world.runFor(10_000)
  for (let round = 1; round <= 20; round++, mesh.world.runFor(500))
    for (const key of keys) assert.equal(send(mesh, 0, `INCR ${key}`), String(round))
})

test('a node of a sharded mesh waits twice as long for its rank after each relapse, up to a limit', () => {
  const mesh = threeNodes(SHARDED)
  const faults = new PermanentFaults(mesh)
  const { peerStatuses } = mesh.nodes[0]!.mesh
  const waitsMs = [0, 0, 0, 0, 300_000].map((healthyMs) => {
    mesh.world.runFor(healthyMs)
    faults.throttle(0, 2000, 500)
    runUntil(mesh, 'the node reports that it is slow', () => peerStatuses.isLocalSlow)
    faults.heal()
    const healedMs = mesh.world.nowMs
    runUntil(mesh, 'the node regains its rank', () => !peerStatuses.isLocalSlow, 1000)
    return 10_000 * Math.round((mesh.world.nowMs - healedMs) / 10_000)
  })
  assert.deepEqual(waitsMs, [20_000, 40_000, 80_000, 80_000, 20_000])
})

test('a slow node regains its rank as soon as the mesh has switched to single-primary mode', () => {
  const mesh = threeNodes(SHARDED)
  const faults = new PermanentFaults(mesh)
  const { membership, peerStatuses, roles } = mesh.nodes[0]!.mesh
  faults.throttle(0, 2000, 500)
  runUntil(mesh, 'the node reports that it is slow', () => peerStatuses.isLocalSlow)
  faults.heal()
  membership.generation.agreement.set('placement', 'single-primary')
  runUntil(mesh, 'the mesh has switched', () => roles.isSinglePrimary)
  mesh.world.runFor(500)
  assert.equal(peerStatuses.isLocalSlow, false)
})

test('a flapping replica causes no elections while the other replica is relayed', () => {
  assertAvailable({ size: 4 }, 10_000, (faults, runFor) => {
    faults.network.cut(0, 1)
    runFor(3000)
    faults.network.throttle(faults.markSlow(2), 2100, 150)
  })
})

test('the return of a slow replica causes no election at a primary whose lease has lapsed', () => {
  const mesh = threeNodes(SHARDED)
  const { peerStatuses, pool, replication, routing } = mesh.nodes[0]!.mesh
  const slowId = mesh.nodes[2]!.mesh.settings.id
  const faults = new PermanentFaults(mesh)
  faults.throttle(2, 2500, 200)
  runUntil(mesh, 'the replica reports that it is slow', () => peerStatuses.isSlow(slowId))
  faults.heal()
  mesh.world.runFor(3000)
  const { electionCount } = replication
  // A primary that is throttled itself renews its lease too late.
  pool.renewGrace = () => {}
  pool.discardGrace()
  runUntil(mesh, 'the lease lapses', () => routing.primaryLease.hasLapsed)
  const oldLink = pool.upLink(slowId)
  mesh.wires.resetConnections(mesh.addresses[0]!, mesh.addresses[2]!, true)
  while ([undefined, oldLink].includes(pool.upLink(slowId))) {
    pool.discardGrace()
    mesh.world.step()
  }
  mesh.world.runFor(1000)
  assert.equal(replication.electionCount, electionCount)
  assert.equal(send(mesh, 0, `SET ${keyAt(mesh, 0)} new`), 'OK')
})

test('an election does not wait for a busy newcomer', () => {
  const mesh = threeNodes()
  mesh.crash(2, false)
  runUntil(mesh, 'the node is removed', () => mesh.up.every((node) => node.mesh.members.agreed.size === 2))
  assert.ok(isPrimary(mesh, 0, 'k'))
  assert.equal(send(mesh, 0, 'SET k old'), 'OK')
  mesh.start(2)
  while (ownerCountAt(mesh, 0) < 3) mesh.world.step()
  // On an overloaded machine, the newcomer gets no CPU time.
  new PermanentFaults(mesh).block(2)
  mesh.world.runFor(2000)
  assert.equal(failOver(mesh, 1, 1), 'OK')
  assert.equal(send(mesh, 0, 'SET k new'), 'OK')
  assert.equal(send(mesh, 1, 'GET k'), 'new')
})
