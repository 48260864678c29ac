// runner: slots 32

// Gossip admits many nodes in several waves. Following each wave left 24 real nodes with over a hundred shards.
import assert from 'node:assert/strict'
import test from 'node:test'
import { runUntilSettled, startShardedMesh } from '../../../simulation/fixtures/large-mesh-fixture.ts'

const [FOUNDERS, NEWCOMERS] = [3, 9]
const START_INTERVAL_MS = 50

function shardsAfterJoins(limits: { nextWaveMsMax?: number }): number {
  const mesh = startShardedMesh(FOUNDERS)
  runUntilSettled(mesh)
  for (let count = 0; count < NEWCOMERS; count++) {
    mesh.addNode()
    for (const node of mesh.up) Object.assign(node.mesh.replication.host.directory.desired.limits, limits)
    mesh.world.runFor(START_INTERVAL_MS)
  }
  runUntilSettled(mesh)
  return mesh.up[0]!.mesh.replication.host.shards.all.length
}

test('shards are not split for each wave of nodes that join together', () => {
  const [waiting, eager] = [shardsAfterJoins({}), shardsAfterJoins({ nextWaveMsMax: 0 })]
  assert.ok(waiting < eager, `${waiting} shards, and ${eager} without the wait`)
})
