/*
 * Tests that nodes send fewer heartbeats and probes to a remote data center than within their own.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DataMesh } from '../../harness/data-mesh.ts'

const MINUTES = 5

test('a node sends three heartbeats within its data center for each one to a remote data center', () => {
  const mesh = new DataMesh({
    ...{ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: (number) => ({ roles: number === 2 ? 'dc-west' : 'dc-east' }),
  })
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  const counted = (): number[] =>
    mesh.up.map((node) => node.mesh.membership.heartbeats!.counters.peerHeartbeatsSent)
  const before = counted()
  mesh.world.runFor(MINUTES * 60_000)
  const [east, , west] = counted().map((count, number) => (count - before[number]!) / MINUTES)
  assert.ok(Math.abs(east! - 80) <= 1, `60 to its neighbour and 20 to the west a minute, not ${east}`)
  assert.ok(Math.abs(west! - 40) <= 1, `20 to each in the east a minute, not ${west}`)
  for (const { mesh: node } of mesh.up) {
    const { heartbeats, generation } = node.membership
    assert.equal(heartbeats!.counters.heartbeatsMissed, 0)
    assert.deepEqual([node.members.counters.suspected, generation.swim.counters.suspicions], [0, 0])
  }
})
