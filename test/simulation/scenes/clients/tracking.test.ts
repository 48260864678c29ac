/*
 * Tests CLIENT TRACKING in a simulated mesh: every path by which an invalidation reaches a client, and every case in
 * which one could be missed.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { FEED_BYTES_MAX } from '../../../../src/mesh/services/tracking.ts'
import { PREFIX_BYTES_MAX, PREFIXES_MAX } from '../../../../src/redis/commands/connection/client-tracking.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { connect, createClientFixture, type Directives } from '../../fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'
import { runTracking } from '../../workloads/tracking.ts'

type Client = ReturnType<typeof connect>

const ALL = /invalidate.*null/

function tracking(client: Client, options = ''): Client {
  client.call('HELLO 3')
  assert.match(client.call(`CLIENT TRACKING ON ${options}`.trim()), /OK/)
  return client
}

/** A client of a replica has read k. */
function cachedScenario(options = '', directives: Directives = {}) {
  const scenario = createClientFixture(() => directives)
  const writer = scenario.at(scenario.other)
  writer.call('SET k old')
  const client = tracking(scenario.at(scenario.replica), options)
  assert.match(client.call('GET k'), /old/)
  return { ...scenario, client, writer }
}

test('a write on any node invalidates the key once on every node that has served it', () => {
  const { at, client, mesh, primary, writer } = cachedScenario()
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node is linked', () => edges.areStable)
  const clients = [tracking(at(primary)), tracking(connect(mesh, edges.nodes[0]!))]
  for (const one of clients) one.call('GET k')
  writer.call('MSET k new unread 1')
  writer.call('SET k newer')
  mesh.world.runFor(20_000)
  for (const { replies } of [client, ...clients])
    assert.match(replies.join('\n'), /^[^\n]*invalidate[^\n]*"k"[^\n]*$/)
})

test('tracking that is enabled inside MULTI at a replica covers the reads of that transaction', () => {
  const { at, mesh, replica, writer } = cachedScenario()
  const client = at(replica)
  for (const args of ['HELLO 3', 'MULTI', 'CLIENT TRACKING ON', 'GET k']) client.call(args)
  assert.match(client.call('EXEC'), /old/)
  writer.call('SET k new')
  mesh.world.runFor(1000)
  assert.match(client.replies.join(), ALL)
})

test('a client gets the message for its own write with the reply, and none with NOLOOP', () => {
  const { at, client, mesh, replica, writer } = cachedScenario()
  assert.match(client.call('SET k own'), /OK/)
  assert.match(client.replies.shift()!, /invalidate/)
  const quiet = tracking(at(replica), 'NOLOOP')
  for (const args of ['GET k', 'SET k own', 'GET k']) quiet.send(args)
  mesh.world.runFor(1000)
  assert.doesNotMatch(quiet.replies.splice(0).join(), /invalidate/)
  writer.call('SET k other')
  assert.match(quiet.take(), /invalidate.*"k"/)
})

for (const isPipelined of [false, true]) {
  test(`NOLOOP does not hide a write that the client made before${isPipelined ? ', in a pipeline' : ''}`, () => {
    const { client, mesh, writer } = cachedScenario('BCAST PREFIX k PREFIX other', {
      'replica-leases': 'yes',
    })
    for (let i = 0; i < 300; i++) client.call('GET k')
    // Invalidations wait for the lease holder, so they arrive after the replies.
    writer.send('SET other 1')
    const replies: string[] = []
    const requests = ['SET k before', 'CLIENT TRACKING ON BCAST NOLOOP PREFIX z', 'SET k2 after']
    if (isPipelined) client.write(Buffer.concat(requests.map((args) => encodeRequest(args.split(' ')))))
    else {
      for (const args of requests) {
        replies.push(client.call(args))
        while (replies.at(-1) !== '+OK') replies.push(client.take())
      }
    }
    mesh.world.runFor(1000)
    assert.match([...replies, ...client.replies].join(), /invalidate.*"k"/)
    assert.doesNotMatch([...replies, ...client.replies].join(), /"k2"|null/)
  })
}

test('keys that a forwarded transaction or script has read are tracked, and so is their expiry', () => {
  const { client, writer } = cachedScenario()
  writer.call('SET t 1 PX 5000')
  for (const args of ['MULTI', 'GET t', 'EXEC']) client.call(args)
  client.call(['EVAL_RO', "return redis.call('GET', KEYS[1])", '1', 's'])
  writer.call('SET s 1')
  assert.match(client.take(), /invalidate.*"s"/)
  assert.match(client.take(), /invalidate.*"t"/)
})

test('a READONLY client that tracks keys does not cache the old copy of a replica', () => {
  const { client, mesh, primary, replica, writer } = cachedScenario()
  client.call('READONLY')
  mesh.world.cut(mesh.addresses[primary]!, mesh.addresses[replica]!)
  writer.call('SET k new')
  client.send('GET k')
  mesh.world.runFor(100)
  assert.deepEqual(client.replies, [])
})

test('a replica serves a tracking client only for keys without an expiry', () => {
  const { client, mesh, replica, writer } = cachedScenario('', { 'replica-leases': 'yes' })
  writer.call('SET ends v EX 1000')
  const { leaseReads } = mesh.nodes[replica]!.mesh.routing.router
  const countOf = (key: string): number => {
    const before = leaseReads.count
    for (let i = 0; i < 300; i++) client.call(`GET ${key}`)
    return leaseReads.count - before
  }
  assert.ok(countOf('k') > 0)
  assert.equal(countOf('ends'), 0)
})

for (const [gap, cause] of Object.entries({
  'a failover': ({ mesh, primary }) => mesh.crash(primary, true),
  'a lost link': ({ mesh, primary, replica }) =>
    mesh.world.cut(mesh.addresses[primary]!, mesh.addresses[replica]!),
  FLUSHALL: ({ writer }) => writer.call('FLUSHALL'),
  SWAPDB: ({ writer }) => writer.call('SWAPDB 0 1'),
  'more names than a feed holds': ({ writer }) => writer.call(['SET', 'x'.repeat(FEED_BYTES_MAX), '1']),
} satisfies Record<string, (scenario: ReturnType<typeof cachedScenario>) => unknown>)) {
  test(`${gap} invalidates all keys`, () => {
    const scenario = cachedScenario()
    cause(scenario)
    assert.match(scenario.client.take(), ALL)
  })
}

test('a primary that is cut off invalidates all keys of its own clients', () => {
  const { at, mesh, primary } = createClientFixture()
  const client = tracking(at(primary))
  client.call('GET k')
  mesh.isolate(mesh.addresses[primary]!, true)
  assert.match(client.take(), ALL)
})

test('a full table invalidates its oldest key', () => {
  const { client, mesh, replica } = cachedScenario('', { 'tracking-table-max-keys': '2' })
  for (const key of ['a', 'b']) client.call(`GET ${key}`)
  assert.match(client.take(), /invalidate.*"k"/)
  mesh.nodes[replica]!.node.state.tracking.bytesMax = 1000
  client.call(`GET ${'x'.repeat(1000)}`)
  assert.deepEqual(
    [client.take(), client.take(), client.take()].map((text) => /"(.)[^"]*"\W*$/.exec(text)![1]),
    ['a', 'b', 'x'],
  )
})

test('CLIENT TRACKING waits once for an unresponsive primary, and replies immediately for the next client', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const clients = [at(replica), at(replica)]
  mesh.isolate(mesh.addresses[primary]!, true)
  for (const client of clients) tracking(client)
})

test('the number and the length of prefixes are limited', () => {
  const { at, replica } = createClientFixture()
  const client = tracking(at(replica), 'BCAST PREFIX first')
  const prefixes = (count: number): string =>
    Array.from({ length: count }, (_, i) => `PREFIX ${i}:`).join(' ')
  for (const options of [prefixes(PREFIXES_MAX), `PREFIX ${'x'.repeat(PREFIX_BYTES_MAX + 1)}`])
    assert.match(client.call(`CLIENT TRACKING ON BCAST ${options}`), /^-ERR /)
  assert.equal(client.call(`CLIENT TRACKING ON BCAST ${prefixes(PREFIXES_MAX - 1)}`), '+OK')
})

test('REDIRECT reaches a client of another node, and a lost link to it disconnects the tracking client', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  const [listener, client, writer] = [at(other), at(replica), at(primary)]
  const id = /\d+/.exec(listener.call('CLIENT ID'))![0]
  listener.call('SUBSCRIBE __redis__:invalidate')
  assert.match(client.call('CLIENT TRACKING ON REDIRECT 77'), /does not exist/)
  assert.match(client.call(`CLIENT TRACKING ON REDIRECT ${id} BCAST PREFIX k`), /OK/)
  writer.call('MSET other 1 k1 1')
  assert.match(listener.take(), /__redis__:invalidate\W+k1\W*$/)
  mesh.world.cut(mesh.addresses[replica]!, mesh.addresses[other]!)
  writer.call('SET k2 1')
  runUntil(mesh, 'the client is disconnected', () => client.state.isClosed)
})

test('BCAST reports only the keys that the user may read', () => {
  const { at, other, replica } = createClientFixture()
  const [client, writer] = [at(replica), at(other)]
  writer.call('ACL SETUSER ann on nopass +@all ~own:*')
  client.call('AUTH ann x')
  tracking(client, 'BCAST')
  writer.call('MSET secret 1 own:1 1')
  assert.match(client.take(), /invalidate\W+own:1\W*$/)
})

test('the primary stops collecting invalidations when the last client disconnects, and a mesh with tracking clients can go idle', () => {
  const { client, mesh, primary } = cachedScenario()
  runUntil(mesh, 'all nodes are idle', () => mesh.up.every(({ node }) => node.state.idleMode.isOn))
  mesh.world.runFor(30_000)
  assert.deepEqual(client.replies, [])
  client.call('RESET')
  runUntil(mesh, 'the feed has ended', () => mesh.nodes[primary]!.node.space.watcherCount === 0)
  runUntilStable(mesh)
})

test('no cache keeps a stale value after faults', () => {
  for (const seed of [1, 2]) assert.deepEqual(runTracking({ seed }).violations, [])
})

test('lowering tracking-table-max-keys invalidates the excess without another read', () => {
  const { client, writer } = cachedScenario()
  client.call('GET newer')
  writer.call('CONFIG SET tracking-table-max-keys 1')
  assert.match(client.take(), /invalidate.*"k"/)
})
