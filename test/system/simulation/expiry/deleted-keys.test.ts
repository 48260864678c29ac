/*
 * Tests key resurrection on full nodes: a node is away while keys are deleted or expire, the others purge the
 * tombstones, and the node then returns with the old values.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import {
  isPrimary,
  keyAt,
  ownerCountAt,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { LONG_EVICT_TIMEOUT, SHORT_RETENTION } from '../../../simulation/workloads/forgetting.ts'

function setOld(mesh: DataMesh, ...keys: readonly string[]): void {
  for (const key of keys) assert.equal(send(mesh, 0, `SET ${key} 100`), 'OK')
  mesh.world.runFor(100)
}

function runUntilRemoved(mesh: DataMesh): void {
  runUntil(
    mesh,
    'a node is removed',
    () => ownerCountAt(mesh, 0) < mesh.size && ownerCountAt(mesh, 1) < mesh.size,
  )
}

/** Makes the key's primary keep tombstones, whether it is node 0 or node 1. */
function watchSlotOf(mesh: DataMesh, key: string): void {
  for (const number of [0, 1]) assert.equal(send(mesh, number, `WATCH {${key}}missing`), 'OK')
}

function runUntilPurged(mesh: DataMesh, ...numbers: readonly number[]): void {
  mesh.world.runFor(1000 * Number(SHORT_RETENTION['tombstones-min-age']))
  const arePurged = (): boolean => numbers.every((number) => mesh.nodes[number]!.mesh.tombstones.count === 0)
  assert.ok(mesh.world.runUntil(arePurged, 300_000, 1000), 'the tombstones are purged')
}

/** Deletes the key while no node has capacity for its tombstone. */
function deleteAtTombstoneLimit(mesh: DataMesh, key: string): void {
  for (const { mesh: node } of mesh.up) node.tombstones.limits.countMax = 0
  watchSlotOf(mesh, key)
  assert.equal(send(mesh, 0, `DEL ${key}`), '1')
  mesh.world.runFor(1000)
}

/** Unlike a QUORUM read, a write does not query the other owners. */
function assertGone(mesh: DataMesh, number: number, key: string): void {
  assert.equal(send(mesh, number, `INCR ${key}`), '1')
}

test('a frozen node that returns after tombstones are purged resurrects no deleted key and keeps the live ones', () => {
  const mesh = threeNodes({ ...SHARDED, ...SHORT_RETENTION })
  const key = keyAt(mesh, 2)
  setOld(mesh, key, `{${key}}kept`)
  mesh.world.pause(mesh.addresses[2]!)
  runUntilRemoved(mesh)
  watchSlotOf(mesh, key)
  assert.equal(send(mesh, 0, `DEL ${key}`), '1')
  runUntilPurged(mesh, 0, 1)
  mesh.world.resume(mesh.addresses[2]!)
  runUntil(mesh, 'node 2 is back', () => ownerCountAt(mesh, 0) === 3 && mesh.isStable, 10)
  assertGone(mesh, 2, key)
  assert.equal(send(mesh, 2, `GET {${key}}kept`), '100')
})

for (const [state, directives] of Object.entries({ removed: {}, 'still a member': LONG_EVICT_TIMEOUT })) {
  test(`tombstones dropped at the limit resurrect no key from an owner that is ${state}`, () => {
    // Anti-entropy would find the key as well, but mostly too late.
    const mesh = threeNodes({ ...SHARDED, ...directives, repair: 'no' })
    const key = keyAt(mesh, 2)
    setOld(mesh, key)
    mesh.world.partition([mesh.addresses[2]!])
    runUntil(mesh, 'another primary', () => isPrimary(mesh, 0, key) || isPrimary(mesh, 1, key))
    if (state === 'removed') runUntilRemoved(mesh)
    deleteAtTombstoneLimit(mesh, key)
    mesh.world.heal()
    runUntil(mesh, 'node 2 is back', () => mesh.isStable, 10)
    assertGone(mesh, 2, key)
  })
}

/** Node 2 was cut off. It returns at the moment at which node 0 is lost. */
function swapAbsentNodes(mesh: DataMesh, key: string): void {
  mesh.crash(0, true)
  mesh.world.heal()
  runUntil(mesh, 'the key is served', () => send(mesh, 1, `SET {${key}}other 1`) === 'OK')
}

test('a replica that had no capacity for a tombstone still honors the delete when its primary is lost', () => {
  const mesh = threeNodes(LONG_EVICT_TIMEOUT)
  const key = keyAt(mesh, 0)
  setOld(mesh, key)
  mesh.world.partition([mesh.addresses[2]!])
  deleteAtTombstoneLimit(mesh, key)
  swapAbsentNodes(mesh, key)
  assertGone(mesh, 1, key)
})

test('a replica that missed a committed write does not treat it as deleted, whichever tombstones it drops', () => {
  const mesh = threeNodes({ ...LONG_EVICT_TIMEOUT, repair: 'no' })
  const key = keyAt(mesh, 0)
  setOld(mesh, `{${key}}deleted`)
  mesh.world.partition([mesh.addresses[2]!])
  setOld(mesh, key)
  deleteAtTombstoneLimit(mesh, `{${key}}deleted`)
  assert.deepEqual(mesh.slotsThatDiffer(), [slotOf(Buffer.from(key), 0, key.length)])
  swapAbsentNodes(mesh, key)
  assert.equal(send(mesh, 2, `INCR ${key}`), '101')
})

test('a value overwritten by one that expired is not resurrected, even if every other node has restarted since', () => {
  const mesh = threeNodes(SHARDED)
  const key = keyAt(mesh, 2)
  setOld(mesh, key)
  mesh.world.partition([mesh.addresses[2]!])
  runUntilRemoved(mesh)
  mesh.addNode()
  const others = [0, 1, 3].map((number) => () => mesh.nodes[number]!.mesh)
  const areWhole = (): boolean =>
    others.every(
      (node) => node().hasCaughtUp && node().placement.members.length === 3 && node().replication.isSettled,
    )
  runUntil(mesh, 'node 3 has joined', areWhole)
  assert.equal(send(mesh, 0, `SET ${key} new PX 1000`), 'OK')
  for (const isPurged of [false, true]) {
    for (const number of [0, 1, 3]) {
      mesh.crash(number, false)
      mesh.start(number)
      runUntil(mesh, `node ${number} is back`, areWhole)
    }
    if (!isPurged) runUntilPurged(mesh, 0, 1, 3)
  }
  mesh.world.heal()
  runUntilStable(mesh)
  runUntil(mesh, 'all owners are equal', () => mesh.slotsThatDiffer().length === 0)
  assertGone(mesh, 2, key)
})

test('a returning node hands off no deleted or expired key with the slots it no longer owns', () => {
  const shape = { seed: 1, size: 4, replicationFactor: 3, areDatagramsBlocked: false }
  const mesh = new DataMesh({ ...shape, directivesOf: () => ({ ...SHARDED, ...SHORT_RETENTION }) })
  runUntilStable(mesh)
  const away = mesh.nodes[3]!
  const isOwned = (key: string): boolean => away.mesh.roles.owns(slotOf(Buffer.from(key), 0, key.length))
  const keys = Array.from({ length: 60 }, (_, at) => `k${at}`).filter(isOwned)
  setOld(mesh, ...keys)
  mesh.world.partition([away.address])
  runUntilRemoved(mesh)
  mesh.addNode()
  mesh.addNode()
  for (const key of keys) assert.equal(send(mesh, 0, `SET ${key} new PX 1000`), 'OK')
  mesh.world.runFor(2000)
  runUntilPurged(mesh, 0, 1, 2, 4, 5)
  mesh.world.heal()
  runUntilStable(mesh)
  runUntil(
    mesh,
    'the slots are handed over',
    () => away.mesh.replication.migratingCount + away.mesh.replication.droppingCount === 0,
  )
  assert.ok(!keys.every(isOwned))
  for (const key of keys) assertGone(mesh, 0, key)
})
