/*
 * Tests full nodes while the owners or the primary of a slot change.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  isPrimary,
  keyAt,
  ownerCountAt,
  repeat,
  replyOf,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from '../../../simulation/harness/data-helpers.ts'
import { directivesFor } from '../../../simulation/harness/strategies.ts'

// Guards src/node/wiring/mesh-node.ts: the only owner of all slots bypasses the router only after it has recovered them.
test('the last remaining node runs no command in a slot that it has not recovered', () => {
  // Node 0 is the referee, so it survives a partition alone.
  const mesh = threeNodes({ ...SHARDED, ...directivesFor('keep-referee', 3) })
  const key = keyAt(mesh, 1)
  mesh.world.partition([mesh.addresses[0]!])
  assert.equal(send(mesh, 1, `INCR ${key}`), '1')
  runUntil(mesh, 'node 0 has removed the others', () => ownerCountAt(mesh, 0) === 1)
  assert.equal(send(mesh, 0, `INCR ${key}`), '-CLUSTERDOWN')
  mesh.world.heal()
  runUntilStable(mesh)
  assert.equal(send(mesh, 0, `INCR ${key}`), '2')
})

// Guards src/mesh/membership/members.ts: the placement leaves out a former process of this node. The mesh may have removed that
// process already, and a node that missed the removal would count the new one for its quorums.
test('a restarted node owns no slots while the mesh still lists its former process', () => {
  const mesh = threeNodes({ 'evict-timeout': '600000' })
  // The leader is gone, so no node removes the former process.
  mesh.crash(0, true)
  mesh.crash(2, false)
  mesh.start(2)
  const { membership, settings } = mesh.nodes[2]!.mesh
  const listed = () => membership.generation.agreement.state.members.get(settings.id)
  runUntil(mesh, 'node 2 knows the members', () => listed() !== undefined, 1)
  assert.equal(listed()!.status, 'up')
  assert.ok(listed()!.generation < membership.self.generation)
  assert.equal(ownerCountAt(mesh, 2), 2)
})

test('in-flight writes commit when a returning node takes its slot back', () => {
  const mesh = threeNodes(SHARDED)
  const key = keyAt(mesh, 0)
  mesh.crash(0, false)
  runUntil(mesh, 'node 0 is removed', () => ownerCountAt(mesh, 1) === 2 && ownerCountAt(mesh, 2) === 2)
  const old = isPrimary(mesh, 1, key) ? 1 : 2
  assert.equal(send(mesh, old, `SET ${key} 0`), 'OK')
  // The effects of the old primary are slow, so a write is always in flight, and the claim overtakes it.
  for (const to of mesh.addresses)
    mesh.world.setLink(mesh.addresses[old]!, to, { latencyMsMin: 100, latencyMsMax: 100 })
  const client = repeat(mesh, old, `INCR ${key}`)
  mesh.start(0)
  runUntilStable(mesh)
  client.isStopped = true
  runUntil(mesh, 'the last reply', () => client.isDone)
  assert.ok(isPrimary(mesh, 0, key))
  const replies = client.history.map(replyOf)
  assert.deepEqual(
    replies,
    replies.map((_, at) => String(at + 1)),
  )
})
