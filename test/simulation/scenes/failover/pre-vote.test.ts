/*
 * Tests that a node that cannot win an election raises no term, and so does not disturb the primary when it returns.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../faults/permanent-faults.ts'
import { isPrimary, runUntilStable, SHARDED, send, threeNodes } from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'

/** Long enough for the links to time out, and too short for a removal. */
const ISOLATION_MS = 6000

function highestTermAt(mesh: DataMesh, number: number): number {
  return mesh.nodes[number]!.mesh.replication.replicaView.termOf(0)
}

test('a replica that was isolated returns without an election', () => {
  const mesh = threeNodes()
  const terms = (): number[] => [0, 1, 2].map((number) => highestTermAt(mesh, number))
  const before = terms()
  const replica = isPrimary(mesh, 1, 'k') ? 2 : 1
  const faults = new PermanentFaults(mesh)
  faults.isolate(replica)
  mesh.world.runFor(ISOLATION_MS)
  assert.equal(mesh.nodes[replica]!.mesh.roles.primaryId(0), undefined)
  faults.heal()
  runUntilStable(mesh)
  assert.equal(send(mesh, replica, 'SET k v'), 'OK')
  assert.deepEqual(terms(), before)
})

test('an isolated node of a sharded mesh raises no term', () => {
  const mesh = threeNodes(SHARDED)
  const before = highestTermAt(mesh, 1)
  new PermanentFaults(mesh).isolate(1)
  mesh.world.runFor(ISOLATION_MS)
  assert.equal(highestTermAt(mesh, 1), before)
})
