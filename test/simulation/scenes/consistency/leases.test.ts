// Tests leased reads on replicas. The numbers refer to the counterexamples in docs/internals/leases.md. P is the primary;
// A and C hold leases.

import assert from 'node:assert/strict'
import test from 'node:test'
import { LEASE_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { createClientFixture, type Directives } from '../../fixtures/client-fixture.ts'
import { isPrimary, keyAt, runUntil, SHARDED, threeNodes, withoutRelays } from '../../harness/data-helpers.ts'
import { grantEagerly, runLeases } from '../../workloads/leases.ts'

/** Longer than a client needs for a request and its reply, and shorter than a lease. */
const SLOW_MS = 18
const OLD = '"old"'
const NEW = '"new"'

function scenarioWith(directives: Directives = {}, size = 3, replicationFactor = 3) {
  const {
    at,
    mesh,
    other: C,
    primary: P,
    replica: A,
  } = createClientFixture(() => directives, size, replicationFactor)
  const { addresses, world } = mesh
  const nodeOf = (number: number) => mesh.nodes[number]!.mesh
  const every = (intervalMs: number, run: () => void): void => {
    run()
    world.at(world.nowMs + intervalMs, () => every(intervalMs, run))
  }
  const keepReading = (number: number, key = 'other'): void => {
    const reader = at(number)
    reader.send(`GET ${key}`)
    every(4, () => {
      if (reader.replies.pop() !== undefined) reader.send(`GET ${key}`)
    })
  }
  /** Whether the node serves this read without contacting the primary. */
  const isLocal = (number: number, request = 'GET k'): boolean => {
    const client = at(number)
    const { counters } = nodeOf(number).forwards
    const before = counters.forwarded
    client.call(request)
    return counters.forwarded === before
  }
  const awaitLocal = (number: number, request?: string): void =>
    runUntil(mesh, 'a replica answers by itself', () => isLocal(number, request), 20)
  const slow = (from: number, to: number, ms = SLOW_MS): void =>
    world.setLink(addresses[from]!, addresses[to]!, { latencyMsMin: ms, latencyMsMax: ms })
  /** Connects many clients. The returned function makes them read one after another and returns their values. */
  const readersAt = (number: number, count = 20) => {
    const clients = Array.from({ length: count }, () => at(number))
    return (everyMs = 5): string[] => {
      for (const client of clients) {
        client.send('GET k')
        world.runFor(everyMs)
      }
      world.runFor(3000)
      return [...new Set(clients.flatMap(({ replies }) => replies))]
    }
  }
  const timeOf = (run: () => void): number => {
    const startMs = world.nowMs
    run()
    return world.nowMs - startMs
  }
  const tools = { at, nodeOf, every, keepReading, isLocal, awaitLocal, slow, readersAt, timeOf }
  return { mesh, world, P, A, C, ...tools }
}

/** Creates a mesh in which key `k` has the value `old`, and A and C serve it under a lease. */
function leased(directives: Directives = {}, size = 3, replicationFactor = 3) {
  const scenario = scenarioWith(directives, size, replicationFactor)
  const { A, at, awaitLocal, C, keepReading, mesh, P } = scenario
  mesh.up.forEach(grantEagerly)
  at(P).call('SET k old')
  for (const number of [A, C]) keepReading(number)
  for (const number of [A, C]) awaitLocal(number)
  return scenario
}

const pipelineOf = (requests: readonly (string | string[])[]): Buffer =>
  Buffer.concat(requests.map((args) => encodeRequest(typeof args === 'string' ? args.split(' ') : args)))

test('1: an acknowledged write reaches the third copy before that copy serves a read', () => {
  const { A, at, awaitLocal, C, P, slow } = leased()
  slow(P, C)
  const reader = at(C)
  for (const number of [P, A]) {
    at(number).call(`SET k v${number}`)
    assert.equal(reader.call('GET k'), `"v${number}"`)
    awaitLocal(C)
  }
})

test('2 and 6: no reply exposes a write that a lease holder still lacks', () => {
  const { A, at, awaitLocal, C, P, slow, world } = leased()
  slow(P, C)
  const [writer, last] = [at(P), at(C)]
  for (const first of [at(P), at(A)]) {
    for (const request of ['GET k', 'MGET other k', 'EXISTS k', 'KEYS *', 'DBSIZE', 'SCAN 0', 'WATCH k']) {
      writer.call('DEL k')
      awaitLocal(C)
      writer.send('SET k new')
      world.runFor(5)
      first.call(request)
      assert.equal(last.call('GET k'), NEW, request)
      writer.take()
    }
  }
})

test('3: a read does not overtake the requests of its own client', () => {
  const { A, at, awaitLocal, P, slow } = leased()
  slow(A, P)
  const writes: (string | string[])[][] = [
    ['SET k new'],
    ['MSET j 1 k new'],
    ['MULTI', 'SET k new', 'EXEC'],
    [['EVAL', "return redis.call('set', 'k', 'new')", '0']],
    ['CLIENT REPLY SKIP', 'SET k new'],
  ]
  for (const requests of writes) {
    at(P).call('SET k old')
    awaitLocal(A)
    const client = at(A)
    client.write(pipelineOf([...requests, 'GET k', 'ECHO end']))
    const replies: string[] = []
    while (replies.at(-1) !== '"end"') replies.push(client.take())
    assert.equal(replies.at(-2), NEW, String(requests))
  }
})

test('3: a read that follows a forwarded read is not older than that one', () => {
  const { A, at, P, slow, world } = leased()
  const [writer, client] = [at(P), at(A)]
  slow(A, P)
  client.write(pipelineOf(['TTL k', 'GET k']))
  world.runFor(4)
  writer.send('SET k new EX 100')
  assert.deepEqual([client.take(), client.take()], [':100', NEW])
})

test('4: a subscriber can read the write that a message announces on every node', () => {
  const { A, at, awaitLocal, C, P, slow } = leased({ 'notify-keyspace-events': 'Kg' })
  slow(P, C)
  const script = "redis.call('set', 'k', 'new') redis.call('publish', 'changed', 'k')"
  const announced: [channel: string, requests: (string | string[])[]][] = [
    ['changed', ['SET k new', 'PUBLISH changed k']],
    ['changed', [['EVAL', script, '0']]],
    ['__keyspace@0__:k', ['SET k new EX 100']],
  ]
  const reader = at(C)
  for (const [channel, requests] of announced) {
    for (const [from, to] of [
      [A, A],
      [A, P],
      [P, A],
      [P, P],
    ] as const) {
      at(P).call('SET k old')
      const subscriber = at(to)
      subscriber.call(`SUBSCRIBE ${channel}`)
      awaitLocal(C)
      at(from).write(pipelineOf(requests))
      assert.match(subscriber.take(), /message/)
      assert.equal(reader.call('GET k'), NEW, `${requests} from ${from} to ${to}`)
    }
  }
})

test('5: cursors and the order of fields come from one copy', () => {
  const { A, at, awaitLocal, C, P } = leased()
  const fields = Array.from({ length: 600 }, (_, number) => [`f${number}`, `v${number}`]).flat()
  at(P).call(['HSET', 'h', ...fields])
  for (const number of [A, C]) awaitLocal(number, 'HGET h f1')
  for (const request of ['HKEYS h', 'HVALS h', 'HSCAN h 0'])
    for (const number of [A, C]) assert.equal(at(number).call(request), at(P).call(request), request)
})

test('7: a delayed grant has already expired on arrival', () => {
  const { at, C, P, readersAt, slow, world } = leased()
  const [writer, read] = [at(P), readersAt(C, 60)]
  slow(P, C, 3 * LEASE_MS)
  world.runFor(2 * LEASE_MS)
  writer.call('SET k new')
  assert.deepEqual(read(), [NEW])
})

test('7: a frozen holder delays one write by one lease period, and resumes without the lease', () => {
  const { at, C, mesh, P, slow, timeOf, world } = leased()
  const [writer, reader] = [at(P), at(C)]
  world.pause(mesh.addresses[C]!)
  slow(P, C, 300)
  const waitsMs = [1, 2, 3].map(() => timeOf(() => writer.call('SET k new')))
  assert.ok(waitsMs[0]! > LEASE_MS / 2 && waitsMs[0]! <= 110, `${waitsMs}`)
  assert.ok(waitsMs[1]! < 12 && waitsMs[2]! < 12, `${waitsMs}`)
  reader.send('GET k')
  world.runFor(5)
  world.resume(mesh.addresses[C]!)
  assert.equal(reader.take(), NEW)
})

test('8: closing a link does not end the lease', () => {
  const { at, C, mesh, nodeOf, P, readersAt, world } = leased()
  const [writer, read] = [at(P), readersAt(C)]
  world.cut(mesh.addresses[P]!, mesh.addresses[C]!)
  nodeOf(P).pool.to(nodeOf(C).settings.id)!.close('silent')
  writer.call('SET k new')
  assert.ok(!read().includes(OLD))
})

test('8: a holder that has refused a write serves no read of that key', () => {
  const { at, C, mesh, P, readersAt } = leased()
  const [writer, read] = [at(P), readersAt(C, 60)]
  mesh.nodes[C]!.node.eviction.settings.maxmemoryBytes = 1
  writer.call('SET k new')
  assert.deepEqual(read(), [NEW])
})

test('9: an unexpired lease allows no read of a slot that has moved to another primary', () => {
  const { A, at, C, keepReading, mesh, nodeOf, P, slow, world } = leased({
    'replica-leases': 'yes',
  })
  const sharded = threeNodes(SHARDED)
  const [moves, stays] = [keyAt(sharded, A), keyAt(sharded, P)]
  const [writer, reader] = [at(A), at(C)]
  keepReading(C, stays)
  slow(A, C, 30)
  nodeOf(P).placementController.setMode('sharded')
  for (const endMs = world.nowMs + 4000; world.nowMs < endMs; world.runFor(10)) {
    const count = writer.call(`INCR ${moves}`).slice(1)
    assert.equal(reader.call(`GET ${moves}`), `"${count}"`)
  }
  assert.ok(isPrimary(mesh, A, moves))
})

test('10: with five copies, a new primary waits out a lease that the dead primary granted to an unreachable node', () => {
  const { A, at, awaitLocal, C, mesh, P, readersAt, world } = leased({}, 5, 5)
  const [writer, read] = [at(A), readersAt(C)]
  world.setLinks({ latencyMsMin: 0.1, latencyMsMax: 0.2 })
  withoutRelays(mesh)
  // Only P still reaches C, so the others will not wait for its promise.
  for (const number of [0, 1, 2, 3, 4].filter((other) => other !== P && other !== C)) {
    world.cut(mesh.addresses[number]!, mesh.addresses[C]!)
    world.cut(mesh.addresses[C]!, mesh.addresses[number]!)
  }
  world.runFor(4000)
  awaitLocal(C)
  mesh.isolate(mesh.addresses[C]!, true)
  mesh.crash(P, false)
  world.runFor(2)
  runUntil(mesh, 'a write is confirmed', () => writer.call('SET k new') === '+OK', 1)
  assert.ok(!read().includes(OLD))
})

test('11: a replica that has missed writes serves reads only after it has caught up', () => {
  const { at, awaitLocal, C, mesh, nodeOf, P, readersAt } = leased()
  const [writer, read] = [at(P), readersAt(C, 200)]
  // The entry is lost with the link.
  mesh.isolate(mesh.addresses[C]!, true)
  writer.call('SET k new')
  nodeOf(P).pool.to(nodeOf(C).settings.id)!.close('silent')
  nodeOf(C).pool.to(nodeOf(P).settings.id)!.close('silent')
  mesh.isolate(mesh.addresses[C]!, false)
  assert.ok(!read().includes(OLD))
  awaitLocal(C)
  assert.equal(at(C).call('GET k'), NEW)
})

test('11: a holder stops serving as soon as the primary reports an entry that it lacks', () => {
  const { C, isLocal, nodeOf, P } = leased()
  const { logWriter } = nodeOf(P).replication
  assert.ok(isLocal(C))
  nodeOf(C).replication.heldLeases.onProgress(nodeOf(P).settings.id, 0, logWriter.lastSentIndex + 1)
  assert.ok(!isLocal(C))
})

test("12: a key expires by the primary's clock, even if the holder's clock is ahead or behind", () => {
  for (const offsetMs of [2000, -2000]) {
    const { at, awaitLocal, C, mesh, P, world } = leased()
    world.stepWallClock(mesh.addresses[C]!, offsetMs)
    const [writer, reader] = [at(P), at(C)]
    writer.call('SET k new PX 6000')
    const endMs = world.nowMs + 6000
    awaitLocal(C)
    for (; world.nowMs < endMs - 30; world.runFor(20)) assert.equal(reader.call('GET k'), NEW)
    world.run(endMs)
    for (; world.nowMs < endMs + 2500; world.runFor(20)) assert.equal(reader.call('GET k'), '(nil)')
  }
})

test('12: a key does not expire on the holder while PERSIST is in flight', () => {
  const { at, awaitLocal, C, P, readersAt, slow, world } = leased()
  const [writer, read] = [at(P), readersAt(C)]
  writer.call('SET k new PX 1000')
  const endMs = world.nowMs + 1000
  awaitLocal(C)
  slow(P, C, 40)
  world.run(endMs - 12)
  writer.send('PERSIST k')
  assert.deepEqual([read(), writer.take()], [[NEW], ':1'])
})

test('12: a replica also serves a slot whose keys expire constantly', () => {
  const { A, at, awaitLocal, every, keepReading, mesh, P, timeOf, world } = scenarioWith()
  mesh.up.forEach(grantEagerly)
  const writer = at(P)
  writer.call('SET {t}stays 1')
  let count = 0
  every(1, () => writer.send(`SET {t}${count++} 1 PX 30`))
  world.runFor(500)
  keepReading(A)
  assert.ok(timeOf(() => awaitLocal(A, 'GET {t}stays')) < 1500)
})

test('13: FLUSHALL and SWAPDB wait out the lease of an unreachable node', () => {
  for (const request of ['FLUSHALL', 'FLUSHDB', 'SWAPDB 0 1']) {
    const { A, at, C, mesh, nodeOf, P, readersAt } = leased()
    const [writer, read] = [at(A), readersAt(C)]
    mesh.isolate(mesh.addresses[C]!, true)
    for (const number of [A, P]) nodeOf(number).pool.to(nodeOf(C).settings.id)!.close('silent')
    const reply = writer.call(request)
    assert.ok(reply !== '+OK' || !read().includes(OLD), request)
  }
})

test('14: eviction on the primary accounts for reads on replicas', () => {
  const { A, at, keepReading, P, world } = leased({ maxmemory: '100mb', 'maxmemory-policy': 'allkeys-lru' })
  const primary = at(P)
  primary.call('MSET hot 1 cold 1')
  world.runFor(500)
  keepReading(A, 'hot')
  world.runFor(6000)
  assert.match(primary.call('OBJECT IDLETIME hot'), /^:[01]$/)
  assert.match(primary.call('OBJECT IDLETIME cold'), /^:[67]$/)
})

test('15: a holder that stays slow delays only a few writes', () => {
  const { A, at, awaitLocal, C, keepReading, nodeOf, P, slow, timeOf, world } = scenarioWith()
  nodeOf(P).replication.grantedLeases.limits.readsPerWriteMin = 0
  for (const number of [A, C]) keepReading(number)
  awaitLocal(C)
  slow(C, P, 26)
  const writer = at(P)
  let delayed = 0
  for (let write = 0; write < 100; write++) {
    if (timeOf(() => writer.call('INCR n')) > 20) delayed++
    world.runFor(50)
  }
  assert.ok(delayed <= 12, `${delayed} of 100 writes have waited`)
  assert.ok(delayed > 0 && nodeOf(P).replication.grantedLeases.counters.late > 0)
})

test('a lease is granted only while it saves more than it costs', () => {
  const { A, at, awaitLocal, C, every, keepReading, nodeOf, P, world } = scenarioWith()
  const { grantedLeases } = nodeOf(P).replication
  world.runFor(1000)
  assert.equal(grantedLeases.count, 0)
  keepReading(A)
  awaitLocal(A)
  const writer = at(C)
  every(4, () => writer.send('INCR n'))
  world.runFor(1000)
  assert.equal(grantedLeases.count, 0)
})

test('replica-leases controls whether replicas serve reads, which they do only in single-primary mode', () => {
  const cases: [Directives, boolean][] = [
    [{}, true],
    [{ 'replica-leases': 'no' }, false],
    [{ placement: 'sharded' }, false],
    [{ placement: 'sharded', 'replica-leases': 'yes' }, false],
  ]
  for (const [directives, isExpected] of cases) {
    const { keepReading, mesh, world } = scenarioWith(directives)
    for (const number of [0, 1, 2]) keepReading(number)
    world.runFor(1000)
    const counts = mesh.up.map((node) => node.mesh.routing.router.leaseReads.count)
    assert.equal(counts.filter((count) => count > 100).length, isExpected ? 2 : 0, JSON.stringify(directives))
  }
})

test('a read at QUORUM through a replica takes one round trip, and uses no lease', () => {
  const { A, at, C, P, slow, timeOf } = leased()
  const client = at(A)
  client.call('MESH CONSISTENCY READ quorum WRITE quorum')
  for (const from of [P, A, C]) for (const to of [P, A, C]) if (from !== to) slow(from, to, 20)
  const waitMs = timeOf(() => assert.equal(client.call('GET k'), OLD))
  assert.ok(waitMs > 40 && waitMs < 50, `${waitMs} ms`)
})

test('under faults and clock drift, no replica read is staler than a read on the primary', () => {
  const reports = [1, 2].map((seed) => runLeases({ seed }))
  assert.deepEqual(
    reports.flatMap(({ violations }) => violations),
    [],
  )
  assert.ok(reports.every(({ leaseReads }) => leaseReads > 0))
})
