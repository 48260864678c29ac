/*
 * Tests when a node with a slow disk becomes a replica again, and its health then (rule 4 in src/disk/disk-failover.ts).
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { BadDiskFixture } from '../../../simulation/fixtures/bad-disk-fixture.ts'
import { runUntil } from '../../../simulation/harness/data-helpers.ts'

function afterWithdrawal(size: number, placement: string) {
  const fixture = new BadDiskFixture({ size, directives: { placement, repair: 'no' } })
  const victim = placement === 'sharded' ? 0 : fixture.replicas[0]!
  fixture.assertServes(fixture.numbers, 500)
  fixture.impair('slow', victim)
  fixture.load(
    fixture.numbers.filter((number) => number !== victim),
    3500,
  )
  assert.deepEqual(fixture.withdrawn, [victim])
  return { fixture, victim, node: fixture.mesh.nodes[victim]!.mesh }
}

test('after a join, a slow node keeps forwarding, and hands over its slots once its disk recovers', () => {
  const { fixture, node, victim } = afterWithdrawal(4, 'sharded')
  fixture.mesh.addNode()
  fixture.load(fixture.numbers.slice(0, 4), 15_000)
  assert.deepEqual(fixture.withdrawn, [victim])
  fixture.assertServes([victim], 3000)
  assert.ok(node.readiness.isServing)

  fixture.recover()
  runUntil(
    fixture.mesh,
    'the handoff ends',
    () => fixture.mesh.isStable && node.replication.migratingCount === 0,
  )
  fixture.assertNothingLost()
})

test('a slow node that is drained does not postpone its handoff', () => {
  const { fixture, node, victim } = afterWithdrawal(4, 'sharded')
  fixture.mesh.leave(victim, 30_000)
  runUntil(fixture.mesh, 'the node exits', () => !fixture.mesh.isUp(victim))
  assert.equal(node.members.decommission.abandonedCount, 0)
})

test('a slow node that a quorum needs reports a failure while its disk makes links time out', () => {
  const { fixture, node, victim } = afterWithdrawal(3, 'single-primary')
  const { mesh, primary, replicas } = fixture
  const { call } = fixture.at(victim)
  mesh.crash(replicas.find((number) => number !== victim)!, false)
  fixture.runFor(5000)
  const disk = fixture.diskOf(victim)
  runUntil(mesh, 'the node is idle', () => node.readiness.isServing && !disk.stats.isSyncPending)
  assert.match(call('CLUSTER INFO'), /cluster_state:ok/)

  // The reply to the second change waits for two syncs, and blocks the link for longer than its timeout.
  for (const request of ['SET a 1', 'SCRIPT LOAD return']) {
    fixture.at(primary).send(request)
    fixture.runFor(20)
  }
  const writer = fixture.at(victim)
  writer.send('SET b 1')
  runUntil(mesh, 'the forwarded write is given up', () => writer.state.isClosed)
  assert.match(call('CLUSTER INFO'), /cluster_state:fail/)
  fixture.runFor(1500)
  assert.match(call('CLUSTER INFO'), /cluster_state:fail/)
  assert.match(node.readiness.health.problem!.text, /has no serving primary/)

  runUntil(mesh, 'the node serves', () => node.readiness.isServing)
  assert.equal(call('GET a'), '"1"')
})
