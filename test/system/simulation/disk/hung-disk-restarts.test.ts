/*
 * Tests restarts and drains while an owner's disk hangs. That owner stays a member, but acknowledges nothing.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { BadDiskFixture } from '../../../simulation/fixtures/bad-disk-fixture.ts'
import { ignoreMessages, runUntil } from '../../../simulation/harness/data-helpers.ts'
import { post, status } from '../../../simulation/harness/operator.ts'

for (const [placement, count] of [
  ['single-primary', 1],
  ['sharded', 2],
] as const)
  test(`two intact disks serve after ${count} of them restarted beside a hung disk (${placement})`, () => {
    const fixture = new BadDiskFixture({ directives: { placement } })
    fixture.assertServes([0, 1], 1000)
    fixture.impair('hung', 2)
    fixture.load([0, 1], 3500)
    const restarted = [0, 1].slice(0, count)
    fixture.losePower(restarted)
    fixture.start(restarted)
    fixture.runFor(20_000)
    fixture.assertServes([0, 1], 1000)
    fixture.assertNothingLost()
  })

for (const fault of ['hung disk', 'dead node'])
  test(`beside a ${fault}, a node refuses to leave, and the mesh serves after its graceful restart`, () => {
    const fixture = new BadDiskFixture({ directives: { placement: 'single-primary' } })
    const { mesh } = fixture
    fixture.assertServes([0, 1], 1000)
    if (fault === 'hung disk') fixture.impair('hung', 2)
    else mesh.abandon(2)
    fixture.load([0, 1], 3000)
    assert.match(fixture.at(1).call('CLUSTER RESET'), /n2 is not serving/)
    assert.equal(mesh.nodes[1]!.mesh.placement.members.length, 3)
    // This is what SIGTERM does with persistence (src/process/running-node.ts).
    mesh.nodes[1]!.mesh.members.resign()
    fixture.runFor(100)
    mesh.crash(1, false)
    mesh.start(1)
    fixture.runFor(60_000)
    fixture.assertServes([0, 1], 1000)
    fixture.assertNothingLost()
  })

function besideHungDisk(size: number, placement: string) {
  const fixture = new BadDiskFixture({ size, directives: { placement } })
  fixture.assertServes([0], 1000)
  fixture.impair('hung', 2)
  fixture.load([0], 3500)
  const forceLeave = (node: string): string => post(fixture.mesh, 0, '/cluster/leave', { node, force: true })
  return { fixture, forceLeave }
}

test('a forced drain is refused if the quorum would need a hung disk, whose own node may leave', () => {
  const { fixture, forceLeave } = besideHungDisk(3, 'single-primary')
  assert.match(forceLeave('n1'), /without n1 there is no quorum, because the disk of n2 is stalled/)
  fixture.assertServes([0, 1], 1000)
  assert.match(forceLeave('n2'), /is handing over its keys/)
  assert.match(forceLeave('n1'), /NO_QUORUM/)
  fixture.assertServes([0, 1], 3000)
  fixture.assertNothingLost()
})

for (const placement of ['single-primary', 'sharded'])
  test(`a forced drain beside a hung disk causes no error if a quorum remains (${placement})`, () => {
    const { fixture, forceLeave } = besideHungDisk(4, placement)
    assert.match(forceLeave('n1'), /is handing over its keys/)
    assert.match(forceLeave('n3'), /NO_QUORUM/)
    fixture.assertServes([0, 3], 5000)
    const { decommission } = fixture.mesh.nodes[1]!.mesh.members
    // Shards are split and moved in turns.
    if (placement === 'sharded') fixture.assertServes([0, 3], 10_000)
    assert.equal(decommission.state, 'left')
    fixture.assertNothingLost()
  })

/** Drains n1 beside the hung disk of n2, and kills it before n3 has its copy. */
function interruptHandover(placement: string): BadDiskFixture {
  const { fixture, forceLeave } = besideHungDisk(4, placement)
  const { mesh } = fixture
  const isMissing = (): boolean =>
    [0, 3].some((number) => mesh.nodes[number]!.mesh.replication.missingCount > 0)
  // A standby could catch up from the log before it notices that it lacks a copy.
  const isCopying = (): boolean => placement === 'single-primary' || isMissing()
  const resumers = [0, 3].map((number) =>
    ignoreMessages(mesh.nodes[number]!, ({ type }) => type === 'sync' || (type === 'append' && isCopying())),
  )
  assert.match(forceLeave('n1'), /is handing over its keys/)
  fixture.runFor(1000)
  mesh.abandon(1)
  assert.ok(isMissing())
  for (const resume of resumers) resume()
  return fixture
}

for (const placement of ['single-primary', 'sharded'])
  test(`if a node dies while it is drained beside a hung disk, the mesh reports that disk and waits for it (${placement})`, () => {
    const fixture = interruptHandover(placement)
    const healths = () => [0, 3].map((number) => fixture.mesh.nodes[number]!.mesh.readiness.health)
    fixture.runFor(6000)
    const { state, summary } = status(fixture.mesh, 0)
    assert.equal(state, 'down')
    assert.match(summary, /The disk of n2 does not complete/)
    if (placement === 'single-primary')
      for (const { isServing, problem } of healths())
        assert.deepEqual([isServing, problem?.cause], [false, 'disk'])

    fixture.recover()
    runUntil(fixture.mesh, 'the nodes are ready', () => healths().every(({ isReady }) => isReady))
    fixture.runFor(5000)
    fixture.assertServes([0, 3], 1000)
    fixture.assertNothingLost()
  })
