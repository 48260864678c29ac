/*
 * A link between two running nodes fails while clients of one are blocked at the other. No element may be lost or delivered twice
 * without the client being told that the outcome is unknown.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect, createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { keyAt, runUntil, runUntilStable, withoutRelays } from '../../../simulation/harness/data-helpers.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

/** A producer at the primary of `key`, and a worker at another node. */
function setUp(placement: string, coordinator: 'first replica' | 'second replica' | 'edge node') {
  const scenario = createClientFixture(() => ({ placement }))
  const { mesh } = scenario
  const primary = placement === 'sharded' ? 0 : scenario.primary
  const edges = new EdgeNodes(mesh, coordinator === 'edge node' ? 1 : 0)
  runUntil(mesh, 'the edge nodes are ready', () => edges.areStable)
  const node = edges.nodes[0] ?? mesh.nodes[(primary + (coordinator === 'first replica' ? 1 : 2)) % 3]!
  const [from, to] = [node.address, mesh.addresses[primary]!]
  return {
    mesh,
    primary,
    key: keyAt(mesh, primary),
    producer: scenario.at(primary),
    worker: connect(mesh, node),
    undelivered: mesh.nodes[primary]!.mesh.routing.blockingRequests.undelivered,
    cut(): void {
      mesh.world.cut(from, to)
      mesh.world.cut(to, from)
    },
    heal(): void {
      mesh.world.mend(from, to)
      mesh.world.mend(to, from)
    },
    reset: (isAtBothEnds: boolean) => mesh.wires.resetConnections(from, to, isAtBothEnds),
  }
}

for (const placement of ['single-primary', 'sharded']) {
  for (const coordinator of ['first replica', 'second replica', 'edge node'] as const) {
    const configuration = `${placement}, at the ${coordinator}`

    test(`an element popped during a short partition reaches its client afterwards (${configuration})`, () => {
      const { cut, heal, key, mesh, producer, worker } = setUp(placement, coordinator)
      withoutRelays(mesh)
      for (const [request, reply] of [
        [`BLPOP ${key} 0`, `["${key}", "job"]`],
        [`BLPOP ${key} 1`, `["${key}", "job"]`],
        [`BLMOVE ${key} {${key}}active LEFT LEFT 1`, '"job"'],
      ] as const) {
        worker.send(request)
        mesh.world.runFor(200)
        cut()
        assert.equal(producer.call(`RPUSH ${key} job`), ':1')
        mesh.world.runFor(7000)
        heal()
        assert.equal(worker.take(), reply)
        runUntilStable(mesh)
        assert.equal(producer.call(`LLEN ${key}`), ':0')
      }
    })

    test(`a blocked client gets its element over a relay, and after the return from it (${configuration})`, () => {
      const { cut, heal, key, mesh, producer, worker } = setUp(placement, coordinator)
      worker.send(`BLPOP ${key} 0`)
      mesh.world.runFor(200)
      cut()
      producer.call(`RPUSH ${key} first`)
      assert.equal(worker.take(), `["${key}", "first"]`)
      worker.send(`BLPOP ${key} 0`)
      mesh.world.runFor(200)
      heal()
      runUntil(mesh, 'no node relays', () =>
        mesh.up.every((node) => node.mesh.pool.relays.splicesCount === 0),
      )
      producer.call(`RPUSH ${key} second`)
      assert.equal(worker.take(), `["${key}", "second"]`)
      assert.equal(producer.call(`LLEN ${key}`), ':0')
    })

    test(`an element is delivered once, whenever the link is reset (${configuration})`, () => {
      const { key, mesh, producer, reset, worker } = setUp(placement, coordinator)
      for (let step = 0; step < 16; step++) {
        worker.send(`BLPOP ${key} 0`)
        mesh.world.runFor(200)
        producer.send(`RPUSH ${key} ${step}`)
        mesh.world.runFor(step * 0.15)
        reset(step % 2 === 0)
        assert.deepEqual([producer.take(), worker.take()], [':1', `["${key}", "${step}"]`])
        mesh.world.runFor(1000)
        runUntilStable(mesh)
        assert.equal(producer.call(`LLEN ${key}`), ':0')
      }
    })
  }
}

test('if the partition lasts, the outcome is reported as unknown and the primary discards the reply', () => {
  const { cut, key, mesh, producer, undelivered, worker } = setUp('single-primary', 'edge node')
  withoutRelays(mesh)
  worker.send(`BLPOP ${key} 1`)
  mesh.world.runFor(200)
  cut()
  producer.call(`RPUSH ${key} job`)
  runUntil(mesh, 'the wait ends', () => worker.state.isClosed || worker.replies.length > 0)
  assert.deepEqual(worker.replies, [])
  assert.ok(undelivered.byteCount > 0)
  mesh.world.runFor(30_000)
  assert.equal(undelivered.byteCount, 0)
})

for (const coordinator of ['first replica', 'second replica', 'edge node'] as const) {
  test(`a client blocked at the ${coordinator} follows the failover of a killed primary without an error`, () => {
    const { key, mesh, primary, worker } = setUp('single-primary', coordinator)
    worker.send(`BLPOP ${key} 0`)
    mesh.world.runFor(200)
    mesh.crash(primary, false)
    mesh.world.runFor(300)
    connect(mesh, mesh.up[0]!).call(`RPUSH ${key} job`)
    assert.equal(worker.take(), `["${key}", "job"]`)
  })
}

test('a pop that a deposed primary may have run takes effect once', () => {
  const { key, mesh, primary, producer, worker } = setUp('single-primary', 'first replica')
  producer.call(`RPUSH ${key} first second`)
  const address = mesh.addresses[primary]!
  for (const other of mesh.addresses) if (other !== address) mesh.world.cut(address, other)
  worker.send(`BLPOP ${key} 0`)
  assert.equal(worker.take(), `["${key}", "first"]`)
  for (const other of mesh.addresses) if (other !== address) mesh.world.mend(address, other)
  runUntilStable(mesh)
  assert.equal(worker.call(`LRANGE ${key} 0 -1`), '["second"]')
})

/** `block` returns a worker that waits for `queue` at the node `other`, whose link to the primary `replica` relays. */
function setUpRelayed() {
  const fixture = createClientFixture()
  const { at, mesh, other, primary } = fixture
  const faults = new PermanentFaults(mesh)
  faults.cut(primary, other)
  const { id } = mesh.nodes[other]!.mesh.settings
  const block = () => {
    runUntil(mesh, 'a relay', () => mesh.nodes[primary]!.mesh.pool.upLink(id)?.isRelayed === true)
    runUntilStable(mesh)
    const worker = at(other)
    worker.send('BLPOP queue 0')
    mesh.world.runFor(200)
    return worker
  }
  return { ...fixture, block, faults, producer: at(primary) }
}

test('a worker behind a relay gets its job, or the job stays, whenever its node is killed', () => {
  const { block, mesh, other, producer } = setUpRelayed()
  for (let step = 0; step < 12; step++) {
    const worker = block()
    producer.send('RPUSH queue job')
    mesh.world.runFor(0.3 * step)
    mesh.crash(other, false)
    mesh.world.runFor(step % 2 === 0 ? 3000 : 300)
    mesh.start(other)
    runUntilStable(mesh)
    producer.take()
    assert.equal(producer.call('DEL queue'), `:${1 - worker.replies.length}`, `step ${step}`)
  }
})

test('a delivered job is not put back if a firewall rejects the connections of the relay', () => {
  const { block, faults, mesh, other, producer, replica } = setUpRelayed()
  const worker = block()
  mesh.world.cut(mesh.addresses[other]!, mesh.addresses[replica]!)
  producer.call('RPUSH queue job')
  assert.equal(worker.take(), '["queue", "job"]')
  faults.reject(other, replica, 'tcp')
  mesh.world.mend(mesh.addresses[other]!, mesh.addresses[replica]!)
  mesh.world.runFor(8000)
  assert.equal(producer.call('LLEN queue'), ':0')
})
