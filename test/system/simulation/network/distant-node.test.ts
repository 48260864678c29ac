/*
 * A node whose round trips take seconds keeps its links and stays a member, but finishes no election and no handshake.
 * The other nodes must not depend on it.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { failOver, primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import {
  isPrimary,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'

/** Node 0 is the primary and the membership leader. */
function createMesh(areDatagramsBlocked = true): DataMesh {
  const mesh = new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked,
    directivesOf: () => ({ placement: 'single-primary', 'scrub-interval': '0' }),
  })
  runUntilStable(mesh)
  // Gossip takes a few probes to change over to TCP.
  mesh.world.runFor(15_000)
  assert.equal(primaryOf(mesh), 0)
  assert.equal(send(mesh, 1, 'SET k v'), 'OK')
  return mesh
}

/** Returns the distinct replies. */
function readFor(mesh: DataMesh, at: number, durationMs: number): string[] {
  const replies = new Set<string>()
  for (const endMs = mesh.world.nowMs + durationMs; mesh.world.nowMs < endMs; mesh.world.runFor(500)) {
    replies.add(send(mesh, at, 'GET k'))
  }
  return [...replies]
}

test('a switch to sharded mode ends although the primary is very distant', () => {
  const mesh = createMesh()
  new PermanentFaults(mesh).delay(0, 800)
  mesh.nodes[0]!.mesh.membership.generation.agreement.set('placement', 'sharded')
  runUntil(mesh, 'the mesh is sharded', () => mesh.up.every((node) => !node.mesh.roles.isSinglePrimary))
  runUntil(mesh, 'the key is served', () => send(mesh, 1, 'GET k') === 'v')
})

test('slots that move away from a distant node wait only a few seconds for it', () => {
  const mesh = threeNodes({ ...SHARDED, 'scrub-interval': '0' })
  const { members } = mesh.nodes[mesh.addNode()]!.mesh
  for (const { node } of mesh.up) node.state.idleMode.mayBegin = () => false
  new PermanentFaults(mesh).delay(0, 900)
  runUntil(mesh, 'the node has joined', () => members.isUp)
  mesh.world.runFor(15_000)
  assert.equal(members.agreed.size, 4)
  for (const node of mesh.up.slice(1)) assert.equal(node.mesh.roles.pendingSlot, -1, node.name)
})

for (const placement of ['single-primary', 'sharded']) {
  test(`the only neighbor of a primary that is too distant to be relayed stops using it, placement ${placement}`, () => {
    const mesh = threeNodes({ placement, 'scrub-interval': '0' })
    const neighbor = mesh.addNode()
    runUntilStable(mesh)
    if (placement === 'single-primary') assert.equal(failOver(mesh, 0, 0), 'OK')
    // With the neighbor as a replica, the distant node would still have a quorum.
    const { roles } = mesh.nodes[neighbor]!.mesh
    const key = Array.from({ length: 200 }, (_, at) => `k${at}`).find(
      (each) => isPrimary(mesh, 0, each) && !roles.owns(slotOf(Buffer.from(each), 0, each.length)),
    )!
    mesh.world.runFor(5000)
    const faults = new PermanentFaults(mesh)
    faults.delay(0, 700)
    for (const other of [1, 2]) faults.reject(0, other, 'tcp')
    mesh.world.runFor(20_000)
    assert.equal(send(mesh, neighbor, `SET ${key} v`), 'OK')
    faults.heal()
    runUntilStable(mesh)
    runUntil(mesh, 'the role has returned', () => isPrimary(mesh, 0, key))
    assert.equal(send(mesh, 0, `GET ${key}`), 'v')
  })
}

for (const areDatagramsBlocked of [true, false]) {
  test(`a node joins and stays although it has no link to the distant leader, ${areDatagramsBlocked ? 'without' : 'with'} UDP`, () => {
    const mesh = createMesh(areDatagramsBlocked)
    assert.equal(failOver(mesh, 1, 1), 'OK')
    const number = mesh.addNode()
    const { members, pool } = mesh.nodes[number]!.mesh
    // Between idle nodes, the distant node's links would time out.
    for (const { node } of mesh.up) node.state.idleMode.mayBegin = () => false
    new PermanentFaults(mesh).delay(0, 1250)
    readFor(mesh, 1, 20_000)
    assert.ok(members.isUp)
    assert.equal(members.agreed.size, 4)
    assert.equal(pool.upLink(mesh.nodes[0]!.mesh.settings.id), undefined)
    const { generation } = members.membership.self
    assert.deepEqual(readFor(mesh, number, 40_000), ['v'])
    assert.equal(members.membership.self.generation, generation)
  })
}
