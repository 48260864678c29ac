/*
 * Overload scenarios for the reply cache. reply-cache-limits.test.ts runs them at a small size, and
 * test/long/simulation/reply-cache-limits.test.ts at full size.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { formatOperation } from '../../checkers/history.ts'
import { DataClient } from '../../harness/data-client.ts'
import { runUntil } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { type CacheFixture, NEW, OLD, stepUntil } from './fixture.ts'
import { RestClient } from './rest-client.ts'

const KEYS_PER_MGET = 1000
const REST_CLIENTS = 200
/** Data nodes close a silent link within this time. */
const LINK_CLOSED_MS = 5000

/** Runs the scenario while other clients use these nodes, and asserts that all their requests succeed. */
export function withBystanders(
  fixture: CacheFixture,
  nodes: readonly DataNode[],
  scenario: () => void,
): void {
  const { mesh } = fixture
  const clients = nodes.map(
    ({ address, name }) =>
      new DataClient(mesh.world, mesh.wires, [], {
        name: `bystander-${name}`,
        addresses: [address],
        readLevel: 'one',
        thinkMsMin: 10,
        thinkMsMax: 100,
        next: (random) => [random() < 0.3 ? 'INCR' : 'GET', 'bystander'],
      }),
  )
  stepUntil(mesh, () => clients.every(({ history }) => history.length > 0))
  scenario()
  for (const client of clients) client.isStopped = true
  runUntil(mesh, 'the other clients have their replies', () => clients.every(({ isDone }) => isDone))
  for (const { errors, history } of clients)
    assert.deepEqual(
      [...errors, ...history.filter(({ outcome }) => outcome !== 'done').map(formatOperation)],
      [],
    )
  fixture.assertNoFaults()
}

/** `count` must exceed the capacity of the cache and of the primary's table. */
export function readDistinctKeys(fixture: CacheFixture, count: number): void {
  const { atEdge, edge, primary } = fixture
  const { table } = edge.mesh.routing.replyCache
  const { keys } = primary.mesh.routing.cacheSubscribers
  atEdge.warm()
  withBystanders(fixture, [primary, edge], () => {
    for (let first = 0; first < count; first += KEYS_PER_MGET) {
      const names = Array.from({ length: KEYS_PER_MGET }, (_, at) => `key:${first + at}`)
      assert.match(atEdge.call(['MGET', ...names]), /^\[\(nil\)/)
      assert.ok(table.bytes <= table.limits.bytesMax && keys.bytes <= keys.limits.bytesMax)
    }
  })
  assert.ok(table.counters.evictions > 0 && keys.counters.evicted > 0)
  fixture.set('new')
  assert.equal(fixture.readLater(), NEW)
  atEdge.warm()
}

/** `count` must be several times the number of tokens that a node remembers. */
export function forgeSyncTokens(fixture: CacheFixture, count: number): void {
  const { atEdge, edge, mesh, primary, replica, world } = fixture
  const { syncTokens } = edge.node.state
  const honest = new RestClient(world)
  fixture.callRest(honest, edge, 'SET other 1')
  const random = (): string => Buffer.from(world.rng.randomBytes(16)).toString('hex')
  const fromTheFuture = `${honest.token.slice(0, 32)}${'9'.repeat(16)}`
  const forgeries = [random, random, random, () => fromTheFuture, () => 'x'.repeat(8000)]
  const forgers = Array.from({ length: REST_CLIENTS }, () => new RestClient(world))
  const { proofs } = primary.mesh.routing.cacheSubscribers
  const proofRequests = mock.method(proofs, 'request').mock
  atEdge.warm()
  withBystanders(fixture, [primary, edge], () => {
    for (let sent = 0; sent < count; sent += REST_CLIENTS) {
      const replies: unknown[] = []
      proofRequests.resetCalls()
      for (const [at, forger] of forgers.entries()) {
        forger.token = forgeries[at % forgeries.length]!()
        forger.send(edge, ['GET', 'k'], ({ value }) => replies.push(value))
      }
      world.runFor(1)
      assert.equal(atEdge.probe('GET k'), 'hit')
      stepUntil(mesh, () => replies.length === REST_CLIENTS)
      assert.deepEqual(new Set(replies), new Set(['old']))
      assert.ok(syncTokens.seenCount <= syncTokens.limits.seenCount)
      assert.ok(proofRequests.callCount() <= 3, 'forged tokens share their proofs')
    }
  })
  assert.ok(syncTokens.evictedCount > 0)
  fixture.callRest(honest, replica, 'SET k new')
  assert.equal(fixture.callRest(honest, edge, 'GET k'), NEW)
}

/** Freezes one edge node and suspends another, whose monotonic clock stops, until their subscriptions have expired. */
export function freezeEdgeNodes(fixture: CacheFixture, durationMs: number): void {
  const { edges, primary, world } = fixture
  const subscribers = primary.mesh.routing.cacheSubscribers
  const suspended = fixture.addEdge()
  fixture.awaitLinks()
  const clients = edges.nodes.map((node) => fixture.connect(node))
  for (const client of clients) client.warm()
  const sinceMs = world.nowMs
  edges.freeze()
  withBystanders(fixture, [primary], () => world.runFor(LINK_CLOSED_MS))
  world.run(sinceMs + durationMs)
  withBystanders(fixture, [primary], () => {
    assert.deepEqual([subscribers.count, subscribers.keys.bytes, subscribers.queuedBytes], [0, 0, 0])
    fixture.set('new')
    for (const client of clients) client.send('GET k')
    world.runFor(1)
    world.processAt(suspended.address).suspendedMs += world.nowMs - sinceMs
    edges.thaw()
    for (const client of clients) {
      assert.equal(client.take(), NEW)
      client.warm()
      assert.equal(client.call('GET k'), NEW)
    }
  })
}

export function reconnectAtOnce(fixture: CacheFixture, count: number): void {
  const { atPrimary, edges, mesh, primary, replica } = fixture
  const subscribers = primary.mesh.routing.cacheSubscribers
  while (edges.nodes.length < count) fixture.addEdge()
  fixture.awaitLinks()
  atPrimary.call('SET unchanged old')
  const clients = edges.nodes.map((node) => fixture.connect(node))
  const readEverywhere = (command: string, expected: string): void => {
    for (const client of clients) client.send(command)
    for (const client of clients) assert.equal(client.take(), expected)
  }
  readEverywhere('GET k', OLD)
  readEverywhere('GET unchanged', OLD)
  withBystanders(fixture, [primary, replica], () => {
    edges.freeze()
    runUntil(mesh, 'all links are closed', () => mesh.up.every((node) => node.mesh.edgeLinks.count === 0))
    fixture.set('new')
    edges.thaw()
    readEverywhere('GET k', NEW)
    fixture.awaitLinks()
    readEverywhere('GET k', NEW)
  })
  for (const client of clients) assert.equal(client.probe('GET unchanged'), 'hit')
  assert.deepEqual([subscribers.count, subscribers.keys.count, subscribers.queuedBytes], [count, 2, 0])
}
