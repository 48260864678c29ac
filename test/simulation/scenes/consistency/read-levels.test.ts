/*
 * Read levels in combination with READONLY and pipelines, and what operators see of a write in flight.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { lookUpOwners } from '../../../../src/node/management/key-owners.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { createClientFixture } from '../../fixtures/client-fixture.ts'
import { ignoreMessages, runUntil } from '../../harness/data-helpers.ts'

const KEYS = Array.from({ length: 20 }, (_, number) => `key${number}`)

test('a read level above ONE overrides READONLY, even in a pipeline', () => {
  const setups = [
    { placement: 'single-primary', 'read-consistency': 'quorum' },
    { placement: 'sharded', 'read-consistency': 'all' },
    { placement: 'single-primary', 'consistency-policy': 'key* READ quorum' },
  ]
  for (const directives of setups) {
    const { at, replica } = createClientFixture(() => directives as Record<string, string>)
    const client = at(replica)
    for (const key of KEYS) client.call(`SET ${key} ${key}`)
    assert.equal(client.call('READONLY'), '+OK')
    const requests = [...KEYS.map((key) => ['GET', key]), ['MGET', ...KEYS]]
    client.write(Buffer.concat(requests.map((args) => encodeRequest(args))))
    const values = KEYS.map((key) => `"${key}"`)
    assert.deepEqual(requests.map(client.take), [...values, `[${values.join(', ')}]`])
  }
})

// If the primary dies between two requests, the Cluster client of ioredis keeps its slot map until it gets -MOVED. It then sends
// reads and writes to random nodes, on the connections that it has opened with READONLY.
for (const [name, write] of [
  ['a write', ['SET other 1']],
  ['a transaction', ['MULTI', 'SET other 1', 'EXEC']],
] as const) {
  test(`after forwarding ${name}, a READONLY connection gets no stale reads`, () => {
    const { at, mesh, primary, replica } = createClientFixture()
    const client = at(replica)
    ignoreMessages(mesh.nodes[replica]!, ({ type }) => type === 'append')
    assert.equal(at(primary).call('SET key new'), '+OK')
    assert.deepEqual(['READONLY', 'GET key'].map(client.call), ['+OK', '(nil)'])
    for (const request of write) client.call(request)
    assert.equal(client.call('GET key'), '"new"')
    assert.deepEqual(['READONLY', 'GET key'].map(client.call), ['+OK', '(nil)'])
  })
}

test('a write that is split across primaries also ends READONLY', () => {
  const { at, mesh } = createClientFixture(() => ({ placement: 'sharded' }))
  const client = at(0)
  const flags = (): string | undefined => /flags=(\w+)/.exec(client.call('CLIENT INFO'))?.[1]
  assert.equal(mesh.nodes[0]!.mesh.roles.primaryIds.length, 3)
  assert.equal(client.call('READONLY'), '+OK')
  client.call(['MGET', ...KEYS])
  assert.equal(flags(), 'r')
  assert.equal(client.call(['MSET', ...KEYS.flatMap((key) => [key, 'new'])]), '+OK')
  assert.equal(flags(), 'N')
})

test('a write still in flight to the replicas is not reported as missing there', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const client = at(primary)
  client.call('SET visits 1')
  // A replica reads its own copy immediately, and queries the primary over the network.
  const { management } = mesh.nodes[replica]!.mesh
  const { logWriter } = mesh.nodes[primary]!.mesh.replication
  const { lastSentIndex } = logWriter
  client.send('INCR visits')
  runUntil(mesh, 'the write is sent', () => logWriter.lastSentIndex > lastSentIndex, 0.05)
  let summary: string | undefined
  lookUpOwners(management, Buffer.from('visits'), 0, (found) => (summary = found.summary))
  runUntil(mesh, 'the owners have replied', () => summary !== undefined, 5)
  assert.equal(summary, 'The key exists. All owners agree.')
})
