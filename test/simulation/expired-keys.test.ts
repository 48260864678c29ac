/*
 * Tests on full nodes in which an owner misses a write whose value then expires. That owner still holds the previous
 * value, which has no expiry and must not be resurrected.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  keyAt,
  ownerCountAt,
  repeat,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from './data-helpers.ts'
import type { DataMesh } from './data-mesh.ts'

/** Longer than the tombstone of an expired key lives while no owner is away (src/store/tombstones.ts). */
const ABSENCE_MS = 60_000

/** All owners store a value without expiry. Then node 2 is cut off. */
function cutOffWithValue(mesh: DataMesh, key: string): void {
  assert.equal(send(mesh, 0, `SET ${key} old`), 'OK')
  mesh.world.runFor(100)
  mesh.world.partition([mesh.addresses[2]!])
}

// Guards src/store/tombstones.ts, `keepsExpired`: in a mesh an expired key leaves a tombstone, also while no owner is
// known to be away.
test('a briefly partitioned owner does not resurrect the previous value of an expired key', () => {
  const mesh = threeNodes()
  const key = keyAt(mesh, 0)
  cutOffWithValue(mesh, key)
  assert.equal(send(mesh, 0, `SET ${key} new PX 50`), 'OK')
  mesh.world.runFor(500)
  // The write never reaches node 2, because its sender loses power.
  mesh.crash(0, true)
  mesh.world.heal()
  mesh.start(0)
  runUntilStable(mesh)
  assert.equal(send(mesh, 2, `GET ${key}`), 'nil')
})

// Guards src/store/purge-marks.ts: the mark takes the place of the tombstone of an expired key.
test('a node removed from the mesh does not resurrect the previous value of an expired key', () => {
  const mesh = threeNodes(SHARDED)
  const key = keyAt(mesh, 2)
  cutOffWithValue(mesh, key)
  runUntil(mesh, 'node 2 is removed', () => ownerCountAt(mesh, 0) === 2 && ownerCountAt(mesh, 1) === 2)
  assert.equal(send(mesh, 0, `SET ${key} new PX 50`), 'OK')
  mesh.world.runFor(ABSENCE_MS)
  mesh.world.heal()
  runUntilStable(mesh)
  assert.equal(send(mesh, 2, `GET ${key}`), 'nil')
})

function hasTombstone(mesh: DataMesh, number: number, key: string): boolean {
  return mesh.nodes[number]!.node.space.tombstones!.lookup(0, Buffer.from(key), 0, key.length)
}

// Guards src/replication/owner-queries/digest-query-codec.ts, `hasDataToPull`. Without these tombstones, a rolling restart
// would leave nothing that refutes the older value of a node that is away.
test('a restarted node fetches the tombstones of expired keys, even for slots whose entries already match', () => {
  const mesh = threeNodes()
  const tags = Array.from({ length: 10 }, (_, i) => `{${i}}`)
  for (const tag of tags) assert.equal(send(mesh, 0, `SET ${tag}expired new PX 50`), 'OK')
  mesh.world.runFor(500)
  // These writes reach the new process before its recovery compares their slots.
  const writers = tags.map((tag) => repeat(mesh, 0, `SET ${tag}hot 1`))
  mesh.crash(2, false)
  mesh.start(2)
  runUntilStable(mesh)
  for (const writer of writers) writer.isStopped = true
  assert.deepEqual(
    tags.filter((tag) => !hasTombstone(mesh, 2, `${tag}expired`)),
    [],
  )
})

// Guards src/replication/rebalance/slot-stream.ts: an expired entry travels as its tombstone.
test('a node that restarts learns of an expiry that no owner has acted on yet', () => {
  const mesh = threeNodes()
  for (const { node } of mesh.up) node.state.isActiveExpireOn = false
  assert.equal(send(mesh, 0, 'SET key new PX 50'), 'OK')
  mesh.world.runFor(100)
  mesh.crash(2, false)
  mesh.start(2)
  runUntilStable(mesh)
  assert.equal(hasTombstone(mesh, 2, 'key'), true)
})
