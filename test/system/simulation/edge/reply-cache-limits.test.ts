/*
 * Bad input for the reply cache. Memory must stay bounded on both sides, no client may see a value beyond the staleness
 * bound, and other clients must get no error. test/long/simulation/reply-cache-limits.test.ts repeats the floods at full size.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_BODY } from '../../../../src/transport/link-ports.ts'
import { verbs } from '../../../../src/transport/verbs.ts'
import {
  forgeSyncTokens,
  freezeEdgeNodes,
  readDistinctKeys,
  reconnectAtOnce,
  withBystanders,
} from '../../../simulation/workloads/local-reads/bad-input.ts'
import {
  CacheFixture,
  NEW,
  OLD,
  ROUND_TRIP_MS,
  stepUntil,
} from '../../../simulation/workloads/local-reads/fixture.ts'

const MB = 2 ** 20
const BOUND_MS = 1000

test('the primary buffers little for an edge node that keeps its link open but never reads', () => {
  const fixture = new CacheFixture({ boundMs: BOUND_MS })
  const { atEdge, atPrimary, edge, primary, world } = fixture
  const names = Array.from({ length: 200 }, (_, at) => `${at}:`.padEnd(50_000, 'x'))
  const healthy = fixture.addEdge()
  fixture.awaitLinks()
  atEdge.warm()
  atEdge.call(...names.map((name) => ['GET', name]))
  const outbound = edge.mesh.pool.upLink(primary.mesh.settings.id)!
  const inbound = primary.mesh.pool.upLink(edge.mesh.settings.id)!
  withBystanders(fixture, [primary, healthy], () => {
    world.cut(primary.address, edge.address)
    world.pause(edge.address)
    for (const name of names) {
      assert.equal(atPrimary.call(['SET', name, 'v']), '+OK')
      // Each ping keeps the link alive, and its reply pushes the queued invalidations into the link's buffer.
      outbound.request(verbs.ping, [], EMPTY_BODY, Number.POSITIVE_INFINITY, () => {})
      outbound.flush()
      world.runFor(5)
      const bytes = inbound.queuedBytes + primary.mesh.routing.cacheSubscribers.queuedBytes
      assert.ok(bytes < 3 * MB, `${bytes} bytes are buffered`)
    }
    assert.ok(inbound.isUp && inbound.isOutputBlocked)
    fixture.set('new')
    world.runFor(BOUND_MS)
  })
  world.resume(edge.address)
  assert.equal(fixture.readAndHeal(), NEW)
  assert.equal(atEdge.call(['GET', names.at(-1)!]), '"v"')
})

test('an isolated edge node serves hits up to the bound, and then fails', () => {
  const fixture = new CacheFixture({ boundMs: 10_000 })
  const { atEdge, edge, world } = fixture
  atEdge.warm()
  fixture.disconnect(edge)
  fixture.set('new')
  for (let seconds = 0; seconds < 10; seconds++) {
    assert.equal(atEdge.call('GET k'), OLD)
    world.runFor(1000)
  }
  assert.match(atEdge.call('GET k'), /^-CLUSTERDOWN/)
})

for (const revocation of ['SETUSER shop resetkeys', 'SETUSER shop -get']) {
  test(`ACL ${revocation} applies to cached replies, even at an isolated edge node`, () => {
    const fixture = new CacheFixture({ boundMs: BOUND_MS, directives: { user: 'shop on >secret ~* +@all' } })
    const { atEdge, atPrimary, edge, primary, world } = fixture
    const isolated = fixture.addEdge()
    fixture.awaitLinks()
    const shop = fixture.connect(edge, 'AUTH shop secret')
    const isolatedShop = fixture.connect(isolated, 'AUTH shop secret')
    withBystanders(fixture, [primary, edge], () => {
      shop.warm()
      isolatedShop.warm()
      fixture.disconnect(isolated)
      assert.equal(atPrimary.call(`ACL ${revocation}`), '+OK')
      const revokedMs = world.nowMs
      world.runFor(2 * ROUND_TRIP_MS)
      // Another user caches the reply again.
      atEdge.warm()
      world.run(revokedMs + BOUND_MS)
      assert.match(shop.call('GET k'), /^-NOPERM/)
      assert.match(isolatedShop.call('GET k'), /^-(?:CLUSTERDOWN|TRYAGAIN)/)
    })
  })
}

test('a revocation at a node that the edge node cannot reach applies within a short bound', () => {
  const boundMs = 300
  const fixture = new CacheFixture({ boundMs, directives: { user: 'shop on >secret ~* +@all' } })
  const { edge, replica, world } = fixture
  const shop = fixture.connect(edge, 'AUTH shop secret')
  const admin = fixture.connect(replica)
  shop.warm()
  fixture.disconnect(edge, [replica])
  assert.equal(admin.call('ACL SETUSER shop resetkeys'), '+OK')
  world.runFor(boundMs)
  assert.match(shop.call('GET k'), /^-NOPERM/)
})

test('distinct keys fill neither the cache nor the primary', () => {
  const fixture = new CacheFixture({ directives: { 'reply-cache-size': '1mb' } })
  fixture.primary.mesh.routing.cacheSubscribers.keys.limits.bytesMax = 2 * MB
  readDistinctKeys(fixture, 20_000)
})

test('forged sync tokens cost only their senders hits', () => {
  const fixture = new CacheFixture()
  fixture.edge.node.state.syncTokens.limits.seenCount = 100
  forgeSyncTokens(fixture, 1000)
})

test('edge nodes that are frozen for longer than their subscriptions last show no old value', () => {
  const fixture = new CacheFixture()
  fixture.primary.mesh.routing.cacheSubscribers.limits.keptMs = 6000
  freezeEdgeNodes(fixture, 8000)
})

test('edge nodes that reconnect at once keep their unchanged entries', () => {
  reconnectAtOnce(new CacheFixture(), 8)
})

test('a fill is not stored if its subscription ends before the edge node has heard of it', () => {
  const fixture = new CacheFixture()
  const { atEdge, edge, mesh, primary, world } = fixture
  const { cacheSubscribers } = primary.mesh.routing
  const endSubscription = () => cacheSubscribers.onTick(Number.POSITIVE_INFINITY)
  const awaitFill = (key: string) =>
    stepUntil(mesh, () => cacheSubscribers.isTracking(edge.mesh.settings.id, Buffer.from(key)))
  // With a valid proof, the next miss requests none, whose reply would announce the new subscription.
  atEdge.warm()
  endSubscription()
  world.runFor(ROUND_TRIP_MS)
  const replicas = mesh.up.filter((node) => node !== primary)
  for (const { address } of replicas) world.pause(address)
  atEdge.send('GET k')
  world.runFor(5)
  atEdge.send('GET other')
  awaitFill('k')
  endSubscription()
  awaitFill('other')
  for (const { address } of replicas) world.resume(address)
  assert.deepEqual([atEdge.take(), atEdge.take()], [OLD, '(nil)'])
  fixture.set('new', atEdge)
  assert.equal(atEdge.call('GET k'), NEW)
})
