/*
 * Tests on full nodes in which an owner misses a write whose value then expires. That owner still holds the previous
 * value, which has no expiry and must not be resurrected.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { failOver } from '../../fixtures/failover-helpers.ts'
import {
  keyAt,
  ownerCountAt,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'

/** Longer than a tombstone lives. */
const ABSENCE_MS = 60_000

/** All owners store a value without expiry. Then node 2 is cut off. */
function cutOffWithValue(mesh: DataMesh, key: string): void {
  assert.equal(send(mesh, 0, `SET ${key} old`), 'OK')
  mesh.world.runFor(100)
  mesh.world.partition([mesh.addresses[2]!])
}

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

test('a node that restarts does not serve a key whose expiry no owner has acted on yet', () => {
  const mesh = threeNodes()
  mesh.onStart = ({ node }) => {
    node.state.isActiveExpireOn = false
  }
  mesh.up.forEach(mesh.onStart)
  assert.equal(send(mesh, 0, 'SET key new PX 50'), 'OK')
  mesh.world.runFor(100)
  mesh.crash(2, false)
  mesh.start(2)
  runUntilStable(mesh)
  assert.equal(failOver(mesh, 2, 2), 'OK')
  assert.equal(send(mesh, 2, 'GET key'), 'nil')
})
