/*
 * Nodes that share no shard rarely ping each other (rule 7 of src/transport/failure-detector.ts). Tests that clients still get
 * a fast failover across such links. All times are simulated.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import {
  runUntilSettled,
  startClusterClients,
  startShardedMesh,
} from '../../../simulation/fixtures/large-mesh-fixture.ts'
import { keyAt } from '../../../simulation/harness/data-helpers.ts'

/** `failover-timeout`, an election and a few ticks. A missed heartbeat would take more than twice as long. */
const FAILOVER_MS = 650

/** Two replica groups under load. Node 0 is the primary of `key`, and `stranger` belongs to the other group. */
function setUp() {
  const mesh = startShardedMesh(6)
  runUntilSettled(mesh)
  startClusterClients(mesh)
  mesh.world.runFor(15_000)
  const primary = mesh.up[0]!
  const sharesShard = ({ mesh: other }: typeof primary): boolean =>
    other.replication.sharesShardWith(primary.mesh.settings.id)
  const stranger = mesh.up.find((node) => !sharesShard(node))!
  const replica = mesh.up.findLast(sharesShard)!
  return { mesh, primary, replica, stranger, key: `{${keyAt(mesh, 0)}}other` }
}

for (const delayMs of [0, 200, 1000])
  test(`a write that is forwarded ${delayMs} ms after the primary of another group froze fails over in time`, () => {
    const { key, mesh, primary, stranger } = setUp()
    const client = connect(mesh, stranger)
    mesh.world.pause(primary.address)
    mesh.world.runFor(delayMs)
    client.send(`INCR ${key}`)
    mesh.world.runFor(FAILOVER_MS)
    assert.deepEqual(client.replies, [':1'])
  })

test('a client that is blocked on a frozen primary of another group is served by its successor', () => {
  const { key, mesh, primary, replica, stranger } = setUp()
  const [blocked, producer] = [connect(mesh, stranger), connect(mesh, replica)]
  blocked.send(`BLPOP ${key} 0`)
  mesh.world.runFor(3000)
  mesh.world.pause(primary.address)
  producer.send(`RPUSH ${key} job`)
  mesh.world.runFor(FAILOVER_MS)
  assert.match(String(blocked.replies), /job/)
})

test('a primary stops popping for the blocked clients of a frozen node of another group', () => {
  const { key, mesh, primary, stranger } = setUp()
  const [blocked, producer] = [connect(mesh, stranger), connect(mesh, primary)]
  blocked.send(`BLPOP ${key} 0`)
  mesh.world.runFor(3000)
  mesh.world.pause(stranger.address)
  mesh.world.runFor(FAILOVER_MS)
  producer.call(`RPUSH ${key} job`)
  assert.equal(producer.call(`LLEN ${key}`), ':1')
})

test('a link is unused again once its blocked clients are served', () => {
  const { key, mesh, primary, stranger } = setUp()
  const blocked = connect(mesh, stranger)
  const areNeeded = (): boolean[] => [
    stranger.mesh.failureDetection.dependsOn(primary.mesh.settings.id),
    primary.mesh.failureDetection.dependsOn(stranger.mesh.settings.id),
  ]
  blocked.send(`BLPOP ${key} 0`)
  mesh.world.runFor(100)
  assert.deepEqual(areNeeded(), [true, true])
  connect(mesh, primary).call(`RPUSH ${key} job`)
  mesh.world.runFor(100)
  assert.deepEqual(areNeeded(), [false, false])
})

test('a brief stall during the first request does not close an unused link', () => {
  const { key, mesh, primary, stranger } = setUp()
  const client = connect(mesh, stranger)
  const link = stranger.mesh.pool.upLink(primary.mesh.settings.id)!
  mesh.world.pause(primary.address)
  client.send(`INCR ${key}`)
  mesh.world.runFor(300)
  mesh.world.resume(primary.address)
  assert.equal(client.take(), ':1')
  assert.ok(link.isUp)
})
