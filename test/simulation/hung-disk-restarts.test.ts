/*
 * Tests restarts and drains while an owner's disk hangs. That owner stays a member, but replies to no recovery query.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ELSEWHERE } from '../../src/replication/ownership/slot-roles.ts'
import { BadDiskFixture } from './bad-disk-fixture.ts'
import { runUntil } from './data-helpers.ts'
import type { DataNode } from './data-node.ts'
import { post, status } from './operator.ts'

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
    assert.equal(fixture.mesh.nodes[1]!.mesh.members.decommission.state, 'gone')
    fixture.assertNothingLost()
  })

/** Makes the node ignore replies about the slots of which it is a replica, so that it cannot begin to copy them. */
function delayCopying({ mesh: { replication, roles } }: DataNode, isDelayed: () => boolean): void {
  const { recovery } = replication
  const prepare = recovery.prepare.bind(recovery)
  recovery.prepare = (query, reply, done) => {
    for (const [index, slot] of query.slots.entries())
      if (isDelayed() && roles.roles[slot] === ELSEWHERE) reply.flags[index] = 0
    prepare(query, reply, done)
  }
}

/** Drains n1 beside the hung disk of n2, and kills it once the primaries serve under the new owners. */
function interruptHandover(placement: string, prepare = (_node: DataNode): void => {}): BadDiskFixture {
  const { fixture, forceLeave } = besideHungDisk(4, placement)
  const { mesh } = fixture
  const drainedId = mesh.nodes[1]!.mesh.settings.id
  const survivors = [mesh.nodes[0]!, mesh.nodes[3]!]
  survivors.forEach(prepare)
  for (const node of survivors) delayCopying(node, () => mesh.isUp(1))
  assert.match(forceLeave('n1'), /is handing over its keys/)
  const hasTakenOver = ({ mesh: { roles } }: DataNode): boolean =>
    !roles.table.members.includes(drainedId) && roles.recoveringSlot === -1
  runUntil(mesh, 'the primaries serve', () => survivors.every(hasTakenOver), 1)
  mesh.abandon(1)
  assert.ok(survivors.some((node) => node.mesh.replication.recovery.missingCount > 0))
  return fixture
}

for (const placement of ['single-primary', 'sharded'])
  test(`beside a hung disk, a new owner catches up without the drained node (${placement})`, () => {
    const fixture = interruptHandover(placement)
    fixture.runFor(3000)
    fixture.assertServes([0, 3], 2000)
    for (const number of [0, 3]) {
      const { readiness, replication } = fixture.mesh.nodes[number]!.mesh
      assert.equal(replication.recovery.missingCount, 0)
      assert.ok(readiness.isSteady)
    }
    fixture.assertNothingLost()
  })

test('health names a new owner that the quorum needs, but that cannot acknowledge writes', () => {
  // As if the primary had been elected without the new owner.
  const fixture = interruptHandover('single-primary', ({ mesh }) => {
    mesh.replication.past.noteVote = () => {}
  })
  const healths = () => [0, 3].map((number) => fixture.mesh.nodes[number]!.mesh.readiness.health)
  fixture.runFor(6000)
  for (const { isReady, isServing, problem } of healths()) {
    assert.deepEqual([isReady, isServing], [false, false])
    assert.match(problem!.text, /The disk of n2 does not complete .* n3 cannot acknowledge writes/)
  }
  assert.equal(status(fixture.mesh, 0).state, 'down')
  assert.match(fixture.at(0).call('SET key 1'), /^-/)

  fixture.recover()
  runUntil(fixture.mesh, 'the nodes are ready', () => healths().every(({ isReady }) => isReady))
  fixture.assertServes([0, 3], 1000)
  fixture.assertNothingLost()
})
