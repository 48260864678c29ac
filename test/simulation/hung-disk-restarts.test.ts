/*
 * Tests restarts and drains while an owner's disk hangs. That owner stays a member, but replies to no recovery query.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { BadDiskFixture } from './bad-disk-fixture.ts'
import { post } from './operator.ts'

for (const [placement, count] of [
  ['together', 1],
  ['spread', 2],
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
    const fixture = new BadDiskFixture({ directives: { placement: 'together' } })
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
  const { fixture, forceLeave } = besideHungDisk(3, 'together')
  assert.match(forceLeave('n1'), /without n1 there is no quorum, because the disk of n2 is stalled/)
  fixture.assertServes([0, 1], 1000)
  assert.match(forceLeave('n2'), /is handing over its keys/)
  assert.match(forceLeave('n1'), /NO_QUORUM/)
  fixture.assertServes([0, 1], 3000)
  fixture.assertNothingLost()
})

for (const placement of ['together', 'spread'])
  test(`a forced drain beside a hung disk causes no error if a quorum remains (${placement})`, () => {
    const { fixture, forceLeave } = besideHungDisk(4, placement)
    assert.match(forceLeave('n1'), /is handing over its keys/)
    assert.match(forceLeave('n3'), /NO_QUORUM/)
    fixture.assertServes([0, 3], 5000)
    assert.equal(fixture.mesh.nodes[1]!.mesh.members.decommission.state, 'gone')
    fixture.assertNothingLost()
  })
