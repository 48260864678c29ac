/*
 * The replication factor changes by several copies at once. The shards must then change their voters one at a time.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'

const KEY_COUNT = 40

function changeFactor(scene: Scene, factor: number): void {
  const { members } = scene.nodeAt(4).mesh
  assert.ok(members.setReplicationFactor(factor))
  assert.equal(members.placement.copies, factor)
  const voterCounts = (): number[] =>
    scene.mesh.up.flatMap(({ mesh }) =>
      mesh.replication.host.shards.led.map(({ state }) => state.configuration.voters.length),
    )
  runUntil(scene.mesh, `every shard has ${factor} voters`, () => voterCounts().every((n) => n === factor), 20)
  runUntilStable(scene.mesh)
}

function copyCount({ mesh }: Scene): number {
  return mesh.up.reduce((sum, { node }) => sum + node.space.keyCount[0]!, 0)
}

for (const placement of ['single-primary', 'sharded']) {
  test(`the replication factor goes from 1 to 5 and back to 2 under load, and no write is lost: ${placement}`, () => {
    const scene = new Scene({ size: 5, replicationFactor: 1, directives: { placement } })
    for (let at = 0; at < KEY_COUNT; at++) assert.equal(scene.call(0, `SET key${at} value`), '+OK')
    const writers = [scene.startWriter(0), scene.startWriter(4)]
    scene.runFor(100)
    for (const factor of [5, 2]) {
      changeFactor(scene, factor)
      const expected = factor * (KEY_COUNT + writers.length)
      runUntil(scene.mesh, `each key has ${factor} copies`, () => copyCount(scene) === expected, 20)
    }
    scene.assertNothingLost(0)
    assert.deepEqual(
      writers.flatMap(({ errors }) => errors),
      [],
    )
    assert.deepEqual(scene.mesh.slotsThatDiffer(), [])
    assert.ok(!scene.hasReportedLoss)
  })
}
