/*
 * What a mesh leaves undone while nothing but keys change, and the checks that it leaves out nothing that is needed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Body } from '../../../../src/raft/messages.ts'
import { verbs } from '../../../../src/transport/verbs.ts'
import { createClientFixture } from '../../fixtures/client-fixture.ts'
import { ignoreMessages } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'

const WRITE_COUNT = 200

/** Counts the messages of this type that the node receives from now on. */
function countMessages(node: DataNode, type: Body['type']): { count: number } {
  const counter = { count: 0 }
  ignoreMessages(node, (body) => {
    if (body.type === type) counter.count++
    return false
  })
  return counter
}

test('the replica that the quorum does not need gets several entries in each append', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  const client = at(primary)
  const counters = [replica, other].map((number) => countMessages(mesh.nodes[number]!, 'append'))
  const { log } = mesh.nodes[primary]!.mesh.replication.host.shards.sole!.state
  const firstIndex = log.lastIndex
  for (let number = 0; number < WRITE_COUNT; number++) {
    client.send(`SET key${number} value`)
    mesh.world.runFor(1)
  }
  mesh.world.runFor(100)
  assert.deepEqual(client.replies, new Array(WRITE_COUNT).fill('+OK'))
  const entryCount = log.lastIndex - firstIndex
  const appendCount = counters[0]!.count + counters[1]!.count
  assert.ok(appendCount < 1.5 * entryCount, `${appendCount} appends for ${entryCount} entries`)
  assert.deepEqual(mesh.slotsThatDiffer(), [])
})

test('writes do not make a node decide its role again', () => {
  const { at, mesh, primary } = createClientFixture()
  const client = at(primary)
  mesh.world.runFor(1000)
  const revisions = (): number[] =>
    mesh.up.map((node) => node.mesh.replication.host.shards.sole!.state.revision)
  const before = revisions()
  for (let number = 0; number < WRITE_COUNT; number++) client.call(`SET key${number} value`)
  assert.deepEqual(revisions(), before)
})

test('the simulator notices a change of a shard that does not increase its revision', () => {
  const { mesh, primary } = createClientFixture()
  const { replication } = mesh.nodes[primary]!.mesh
  mesh.world.runFor(1000)
  replication.host.shards.sole!.state.isWhole = false
  assert.throws(() => replication.flush(), /The decision of a route must be current/)
})

test('the simulator notices a service that has something to send, but has not woken its part of the flush', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const client = at(primary)
  const node = mesh.nodes[primary]!
  const { pool, pubsub } = node.mesh
  mesh.world.runFor(1000)
  pubsub.flush = () => void pool.send(mesh.nodes[replica]!.mesh.settings.id, verbs.monitorLines, [0])
  client.send('SET key value')
  mesh.world.runFor(100)
  assert.match(String(node.faults[0]), /must wake its part of the flush/)
})
