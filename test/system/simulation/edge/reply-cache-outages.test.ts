/*
 * Hits continue for `max-staleness` while no primary serves, and end as soon as a new primary shows a write.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { DOWN } from '../../../../src/mesh/routing/forwarding/refusals.ts'
import { cacheReportOf } from '../../../../src/node/management/cache-status.ts'
import { SHARDED } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { CacheFixture, NEW, OLD } from '../../../simulation/workloads/local-reads/fixture.ts'

const BOUND_MS = 9000
const stateOf = ({ mesh }: DataNode) => cacheReportOf(mesh).replyCache!.state

for (const [survivorRole, fault, placement] of [
  ['primary', 'frozen', {}],
  ['primary', 'killed', {}],
  ['replica', 'frozen', {}],
  ['replica', 'killed', {}],
  ['replica', 'killed', SHARDED],
] as const) {
  const mode = placement === SHARDED ? 'sharded' : 'single-primary'
  test(`hits last for the bound if all data nodes but a ${survivorRole} are ${fault} (${mode})`, () => {
    const directives = { ...placement, 'max-staleness': String(BOUND_MS) }
    const fixture = new CacheFixture({ boundMs: BOUND_MS, directives })
    const { edge, mesh, world } = fixture
    const survivor = fixture[survivorRole]
    const caching = survivorRole === 'primary' || placement === SHARDED ? [edge] : [edge, survivor]
    const readers = caching.map((node) => fixture.connect(node))
    for (const reader of readers) reader.warm()
    for (const node of mesh.up.filter((node) => node !== survivor)) {
      if (fault === 'frozen') world.pause(node.address)
      else mesh.crash(mesh.nodes.indexOf(node), false)
    }
    for (let elapsedMs = 0; elapsedMs < 7000; elapsedMs += 500) {
      for (const node of caching)
        for (const failing of ['GET cold', 'SET other 1', 'BRPOP jobs 0'])
          fixture.connect(node).send(failing, 'GET k')
      world.runFor(500)
      for (const [at, reader] of readers.entries()) {
        assert.equal(reader.probe('GET k'), 'hit', `reader ${at} after ${elapsedMs} ms`)
        assert.equal(reader.call('GET k'), OLD)
        assert.equal(stateOf(caching[at]!), 'fresh')
      }
    }
    world.runFor(2000)
    for (const reader of readers) assert.match(reader.call('GET k'), /^-CLUSTERDOWN/)
    for (const node of caching) assert.equal(stateOf(node), 'expired')
    fixture.assertNoFaults()
  })
}

test('a primary without a quorum grants no proof, even if it tracks no key', () => {
  const { atEdge, edge, mesh, primary, world } = new CacheFixture()
  for (const node of mesh.up) if (node !== primary) world.pause(node.address)
  world.runFor(2000)
  assert.match(atEdge.call('GET k'), /^-CLUSTERDOWN/)
  assert.equal(stateOf(edge), 'expired')
})

test('a node that has only hits notices a new primary long before its proof ends', () => {
  const fixture = new CacheFixture()
  const { atEdge, mesh, primary, replica, world } = fixture
  atEdge.warm()
  mesh.crash(mesh.nodes.indexOf(primary), false)
  world.runFor(2000)
  fixture.set('new', fixture.connect(replica))
  assert.equal(fixture.readLater(), NEW)
})

test('an element that is popped at a new primary empties the cache', () => {
  const fixture = new CacheFixture()
  const { atEdge, edge, mesh, primary, replica, world } = fixture
  atEdge.warm()
  // The element must arrive before any proof from the new primary.
  edge.mesh.routing.replyCache.onTick = () => {}
  mesh.crash(mesh.nodes.indexOf(primary), false)
  world.runFor(2000)
  atEdge.send('BRPOP jobs 0')
  world.runFor(500)
  fixture.connect(replica).call('SET k new', 'LPUSH jobs k')
  atEdge.take()
  assert.equal(atEdge.call('GET k'), NEW)
})

test('a script that writes at a new primary empties the cache, even if it returns the text of a refusal', () => {
  const { atEdge, edge, mesh, primary, world } = new CacheFixture()
  const script = `redis.call('SET',KEYS[1],'new')return{err='${DOWN.replaceAll(' ', '\\32')}'}`
  atEdge.warm()
  edge.mesh.routing.replyCache.onTick = () => {}
  mesh.crash(mesh.nodes.indexOf(primary), false)
  world.runFor(2000)
  assert.match(atEdge.call(`EVAL ${script} 1 k`), /^-CLUSTERDOWN The cluster is down/)
  assert.equal(atEdge.call('GET k'), NEW)
})

for (const [mode, placement] of [
  ['single-primary', {}],
  ['sharded', SHARDED],
] as const) {
  test(`hits continue after a primary without a quorum has left the mesh (${mode})`, () => {
    const fixture = new CacheFixture({ boundMs: 60_000, directives: placement })
    const { atEdge, mesh, primary, world } = fixture
    atEdge.warm()
    for (const node of mesh.up) if (node !== primary) mesh.crash(mesh.nodes.indexOf(node), false)
    for (let seconds = 0; seconds < 50; seconds++) {
      world.runFor(1000)
      assert.equal(atEdge.probe('GET k'), 'hit', `after ${seconds} s`)
    }
    world.runFor(10_000)
    assert.match(atEdge.call('GET k'), /^-CLUSTERDOWN/)
  })
}

test('a cached read is served behind a miss that is refused in an outage', () => {
  const { atEdge, mesh, primary, world } = new CacheFixture({ boundMs: 60_000 })
  atEdge.warm()
  for (const node of mesh.up) if (node !== primary) mesh.crash(mesh.nodes.indexOf(node), false)
  world.runFor(5000)
  assert.equal(atEdge.call('GET cold', 'GET k'), OLD)
})

for (const request of ['FLUSHALL', 'SWAPDB 0 1']) {
  test(`hits continue after the last replica has refused ${request}`, () => {
    const fixture = new CacheFixture({ boundMs: 60_000 })
    const { atEdge, edge, mesh, replica, world } = fixture
    atEdge.warm()
    for (const node of mesh.up) if (node !== replica) mesh.crash(mesh.nodes.indexOf(node), false)
    world.runFor(2000)
    assert.match(fixture.connect(edge).call(request), /^-CLUSTERDOWN/)
    assert.equal(atEdge.probe('GET k'), 'hit')
  })
}
