/*
 * Tests that peers learn of a change even if its notice is lost while they seem to stay connected: that a node is out
 * of space (src/mesh/replication/writes/remote-eviction.ts), and the order of the databases.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Breaker } from '../../../../src/transport/circuit-breaker.ts'
import { BadDiskFixture } from '../../fixtures/bad-disk-fixture.ts'
import { runUntil, runUntilStable, send, threeNodes } from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'

const fullCounts = (mesh: DataMesh): number[] => mesh.up.map((node) => node.mesh.eviction.fullCount)

test('writes resume if disk space is freed while the circuits to the peers are open', (t) => {
  const fixture = new BadDiskFixture()
  const disks = fixture.numbers.map((number) => fixture.diskOf(number))
  const { marginBytes } = disks[0]!.limits
  for (const { limits } of disks) limits.marginBytes = Number.POSITIVE_INFINITY
  fixture.runFor(5000)
  assert.match(fixture.call('SET a 1')[0]!, /^-OOM .* disk/)

  const openCircuits = t.mock.method(Breaker.prototype, 'tryAcquire', () => false)
  for (const { limits } of disks) limits.marginBytes = marginBytes
  runUntil(fixture.mesh, 'all disks have space', () => disks.every(({ isFull }) => !isFull))
  fixture.runFor(1000)
  openCircuits.mock.restore()
  fixture.runFor(1000)
  runUntilStable(fixture.mesh)
  assert.deepEqual(fullCounts(fixture.mesh), [0, 0, 0])
  assert.deepEqual(fixture.call('SET a 1'), ['+OK'])
})

for (const staysFull of [false, true])
  test(`after a reconnect that only one side notices, peers know that a node ${staysFull ? 'is still' : 'is no longer'} full`, () => {
    const mesh = threeNodes()
    for (const [number, { mesh: local, node }] of mesh.up.entries()) {
      let isFull = true
      node.eviction.isOverLimit = () => isFull
      Object.defineProperty(node.eviction, 'isNeeded', { get: () => isFull })
      node.eviction.reclaimMemory = () => !isFull
      local.wake()
      mesh.world.runFor(1000)
      const whileFull = mesh.up.map((_node, at) => (at === number ? 0 : 1))
      assert.deepEqual(fullCounts(mesh), whileFull)

      const address = mesh.addresses[number]!
      for (const other of mesh.addresses) {
        if (staysFull) mesh.wires.resetConnections(other, address, false)
        else mesh.wires.resetConnections(address, other, false)
      }
      isFull = staysFull
      mesh.world.runFor(3000)
      assert.deepEqual(fullCounts(mesh), staysFull ? whileFull : [0, 0, 0])
      isFull = false
    }
  })

test('a SWAPDB reaches all nodes although their circuits are open', (t) => {
  const mesh = threeNodes()
  const primary = mesh.up.findIndex(({ node }) => node.state.mesh.explainSlot(0).isServedHere)
  t.mock.method(Breaker.prototype, 'tryAcquire', () => false)
  assert.equal(send(mesh, primary, 'SWAPDB 0 1'), 'OK')
  mesh.world.runFor(200)
  assert.deepEqual(
    mesh.up.map(({ node }) => node.space.databaseMap[0]),
    [1, 1, 1],
  )
})
