/*
 * Tests that a node whose disk stays hung gives up its slots, and takes them back (rule 6 in src/disk/disk-failover.ts).
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { BadDiskFixture } from '../../../simulation/fixtures/bad-disk-fixture.ts'
import type { DiskFixtureOptions } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

/** Longer than the removal of a dead node takes. */
const REPLACED_MS = 20_000

function ownersOf({ mesh, numbers }: BadDiskFixture): number[] {
  const { members } = mesh.up[0]!.mesh.placement
  return numbers.filter((number) => members.includes(mesh.nodes[number]?.mesh.settings.id ?? ''))
}

function afterLongHang(options: DiskFixtureOptions) {
  const fixture = new BadDiskFixture(options)
  const { primary: victim, replicas: healthy } = fixture
  fixture.call('SET deleted 1', 'SELECT 1', 'SET flushed 1')
  fixture.assertServes(healthy, 1000)
  fixture.impair('hung', victim)
  fixture.load(healthy, 3500)
  fixture.assertServes(fixture.numbers, REPLACED_MS)
  return { fixture, healthy, victim }
}

for (const placement of ['single-primary', 'sharded']) {
  test(`five nodes survive a hung disk and then the loss of another owner (${placement})`, () => {
    const { fixture, healthy, victim } = afterLongHang({ size: 5, directives: { placement } })
    const lost = ownersOf(fixture).findLast((number) => number !== victim)!
    const rest = healthy.filter((number) => number !== lost)
    fixture.mesh.abandon(lost)
    fixture.runFor(5000)
    fixture.assertServes(rest, REPLACED_MS)
    fixture.losePower()
    fixture.recover()
    fixture.start([victim, ...rest])
    runUntilStable(fixture.mesh)
    fixture.assertNothingLost()
  })

  test(`a replaced node takes its slots back without errors or stale keys (${placement})`, () => {
    const { fixture, victim } = afterLongHang({ size: 4, directives: { placement } })
    const { mesh } = fixture
    assert.ok(!ownersOf(fixture).includes(victim))
    const edges = new EdgeNodes(mesh, 1)
    runUntil(mesh, 'the edge node has the placement', () => edges.areStable)
    assert.deepEqual(fixture.call('DEL deleted', 'SELECT 1', 'FLUSHDB'), [':1', '+OK', '+OK'])
    fixture.runFor(60_000)

    fixture.recover()
    fixture.assertServes(fixture.numbers, 10_000)
    assert.ok(mesh.isStable && edges.areStable && ownersOf(fixture).includes(victim), mesh.describe())
    assert.deepEqual(fixture.call('EXISTS deleted', 'SELECT 1', 'EXISTS flushed'), [':0', '+OK', ':0'])
    fixture.assertNothingLost()
  })
}

test('without a spare node, a hung disk keeps its slots, so that level ALL still means three copies', () => {
  const { fixture } = afterLongHang({})
  assert.deepEqual(ownersOf(fixture), [0, 1, 2])
})

test('two hung disks of three keep their slots, so that either one restores the quorum', () => {
  const fixture = new BadDiskFixture()
  fixture.assertServes([0], 1000)
  fixture.impair('hung', 1, 2)
  fixture.load([0], 3500)
  fixture.runFor(REPLACED_MS)
  assert.deepEqual(ownersOf(fixture), [0, 1, 2])
  fixture.mesh.disks[1]!.recover()
  fixture.runFor(5000)
  fixture.assertServes([0, 1], 10_000)
  fixture.assertNothingLost()
})
