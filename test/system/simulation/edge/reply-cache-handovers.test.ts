/* Planned changes of the primary or of a link must go unnoticed by the clients of a distant caching edge node. */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import { setRoundTrip } from '../../../simulation/workloads/local-reads/distance.ts'
import {
  CacheFixture,
  NEW,
  OLD,
  ROUND_TRIP_MS,
  stepUntil,
} from '../../../simulation/workloads/local-reads/fixture.ts'

for (const { replicaMs, writeEvery } of [
  { replicaMs: 0, writeEvery: 1 },
  { replicaMs: 10, writeEvery: 100 },
])
  test(`a manual failover causes no error on a shared connection (replicas at ${replicaMs} ms, a write every ${writeEvery} ms)`, () => {
    const fixture = new CacheFixture()
    const { atEdge, atPrimary, edge, mesh, primary, world } = fixture
    if (replicaMs > 0) setRoundTrip(mesh, primary.address, replicaMs)
    setRoundTrip(mesh, edge.address, ROUND_TRIP_MS)
    atEdge.warm()
    const expected: string[] = []
    let count = 0
    for (let round = 0; round < 500; round++) {
      if (round % writeEvery === 0) {
        atEdge.send('INCR counter')
        expected.push(`:${++count}`)
      }
      atEdge.send(`GET cold:${round}`, 'GET counter', 'GET k')
      expected.push('(nil)', `"${count}"`, OLD)
      if (round === 100) atPrimary.send('FAILOVER')
      world.runFor(1)
    }
    assert.notEqual(mesh.nodes[primaryOf(mesh)], primary)
    for (const reply of expected) assert.equal(atEdge.take(), reply)
    fixture.assertNoFaults()
  })

test('a reply on a retiring link does not overtake the end of the subscription', (context) => {
  const fixture = new CacheFixture()
  const { atEdge, edge, mesh, primary } = fixture
  atEdge.warm()
  const dial = context.mock.method(edge.mesh.pool, 'dial')
  Object.defineProperty(edge.mesh.pool.upLink(primary.mesh.settings.id), 'isOutdated', { value: true })
  stepUntil(mesh, () => primary.mesh.pool.linkCountTo(edge.mesh.settings.id) === 2)
  // The new link stalls. Otherwise the edge node would switch to it, which suspends hits.
  dial.mock.calls.at(-1)!.result!.onBytes = () => {}
  primary.mesh.routing.cacheSubscribers.onTick(Number.POSITIVE_INFINITY)
  assert.equal(edge.mesh.pool.linkCountTo(primary.mesh.settings.id), 1, 'the write takes the old link')
  fixture.set('new', atEdge)
  assert.equal(atEdge.call('GET k'), NEW)
  fixture.assertNoFaults()
})

for (const [placement, outcome] of [
  ['single-primary', 'hit'],
  ['sharded', 'miss'],
]) {
  test(`after an edge node has briefly expected another primary, a cached read is a ${outcome} (${placement})`, (context) => {
    const fixture = new CacheFixture({ directives: { placement: placement! } })
    const { atEdge, edge, mesh, world } = fixture
    const { roles, routing } = edge.mesh
    atEdge.warm()
    const originId = roles.primaryId(slotOf(Buffer.from('k'), 0, 1))
    const otherId = mesh.up.map((node) => node.mesh.settings.id).find((id) => id !== originId)
    const primaryId = context.mock.method(roles, 'primaryId', () => otherId)
    routing.replyCache.onPrimariesChanged()
    primaryId.mock.restore()
    routing.replyCache.onPrimariesChanged()
    world.runFor(10 * ROUND_TRIP_MS)
    assert.equal(atEdge.probe('GET k'), outcome)
    fixture.assertNoFaults()
  })
}
