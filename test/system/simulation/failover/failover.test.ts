/* Manual failover: the primary moves without a client error, or the request is refused with a reason. */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect, createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { failOver, primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import {
  repeat,
  replyOf,
  runUntil,
  runUntilStable,
  SHARDED,
} from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

/** The data nodes and a new edge node. */
function withEdgeNode(mesh: DataMesh): DataNode[] {
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node is ready', () => edges.areStable)
  return [...mesh.up, ...edges.nodes]
}

/** By workload: the requests of a client's nth round, each with the reply that Redis would give. */
const WORKLOADS: Record<string, (key: string, n: number) => [request: string, reply: RegExp][]> = {
  counter: (key, n) => [
    [`INCR ${key}`, exactly(n)],
    [`GET ${key}`, exactly(n)],
    [`SETNX ${key} 0`, exactly(0)],
  ],
  transaction: (key, n) => [
    ['MULTI', /OK/],
    [`INCR ${key}`, /QUEUED/],
    [`INCR other-${key}`, /QUEUED/],
    ['EXEC', new RegExp(`\\b${n}\\D+${n}\\b`)],
  ],
  script: (key, n) => [[`EVAL return(redis.call('INCR',KEYS[1])) 1 ${key}`, exactly(n)]],
  queue: (key, n) => [
    [`RPUSH ${key} ${n}`, exactly(1)],
    [`BLMOVE ${key} done-${key} LEFT LEFT 0`, exactly(n)],
  ],
  waiter: (key, n) => [
    [`INCR ${key}`, exactly(n)],
    ['WAIT 1 0', /^:[12]$/],
  ],
  flusher: () => [
    ['SELECT 1', /OK/],
    ['FLUSHDB', /OK/],
  ],
  keyspace: () => [
    ['DBSIZE', /^\W?\d+$/],
    ['KEYS none*', /^\W+$/],
  ],
  publisher: (key, n) => [[`PUBLISH news ${key}/${n}/`, /^\W?\d+$/]],
}

function exactly(n: number): RegExp {
  return new RegExp(`^\\W*${n}\\W*$`)
}

/** Starts a client that keeps several rounds in flight. The returned function stops it, checks it and counts the rounds. */
function startWorkload(mesh: DataMesh, node: DataNode, name: string, gapMsMax = 30): () => number {
  const client = connect(mesh, node)
  const sent: [string, RegExp][] = []
  let rounds = 0
  let isStopped = false
  const sendRound = (): void => {
    if (isStopped) return
    mesh.world.at(mesh.world.nowMs + mesh.world.rng.between(1, gapMsMax), sendRound)
    if (sent.length - client.replies.length > 6) return
    for (const step of WORKLOADS[name]!(`${name}-${node.name}`, ++rounds)) {
      sent.push(step)
      client.send(step[0])
    }
  }
  sendRound()
  return () => {
    isStopped = true
    runUntil(mesh, 'all replies', () => client.state.isClosed || client.replies.length === sent.length, 1)
    assert.ok(!client.state.isClosed, `${name} at ${node.name} was disconnected`)
    for (const [at, [request, reply]] of sent.entries())
      assert.match(client.replies[at]!, reply, `${request} at ${node.name}: ${client.replies[at]}`)
    return rounds
  }
}

for (const [name, directives, oneWayMs] of [
  ['with the defaults', {}, 0],
  ['with disks, quorum reads and a distant node', { appendonly: 'yes', 'read-consistency': 'quorum' }, 40],
] as const) {
  test(`pipelined clients at owners, a standby and an edge node do not notice failovers ${name}`, () => {
    const { mesh } = createClientFixture(() => ({ placement: 'single-primary', ...directives }), 4)
    const owners = [0, 1, 2, 3].filter((number) => mesh.nodes[number]!.mesh.roles.ownsAll)
    if (oneWayMs > 0) new PermanentFaults(mesh).delay(owners[1]!, oneWayMs)
    const nodes = withEdgeNode(mesh)
    const subscribers = nodes.map((node) => connect(mesh, node))
    for (const subscriber of subscribers) subscriber.call('SUBSCRIBE news')
    mesh.world.runFor(200)
    const clients = nodes.flatMap((node) =>
      Object.keys(WORKLOADS).map((workload) => ({
        node,
        workload,
        stop: startWorkload(mesh, node, workload, 40 + 8 * oneWayMs),
      })),
    )
    for (const [move, rank] of [1, 0, 1, 2, 0].entries()) {
      assert.equal(failOver(mesh, move % 4, owners[rank]), 'OK')
      assert.equal(primaryOf(mesh), owners[rank])
    }
    const results = clients.map((client) => ({ ...client, rounds: client.stop() }))
    mesh.world.runFor(500)
    for (const { node, rounds } of results.filter(({ workload }) => workload === 'publisher')) {
      const published = Array.from({ length: rounds }, (_, at) => `${at + 1}`)
      for (const { replies } of subscribers) {
        const received = replies
          .filter((text) => text.includes(`-${node.name}/`))
          .map((text) => text.split('/')[1])
        assert.deepEqual(received, published)
      }
    }
    runUntilStable(mesh)
  })
}

test('no request waits for a timeout or a long backoff during failovers', () => {
  const { mesh, replica } = createClientFixture()
  const clients = [0, 1, 2].map((number) => repeat(mesh, number, `INCR counter-${number}`))
  for (let move = 0; move < 30; move++) assert.equal(failOver(mesh, move % 2, (replica + move) % 3), 'OK')
  for (const client of clients) client.isStopped = true
  runUntil(mesh, 'all replies', () => clients.every(({ isDone }) => isDone))
  for (const [at, operation] of clients.flatMap(({ history }) => [...history.entries()])) {
    const waitMs = operation.returnedMs - operation.invokedMs
    assert.equal(replyOf(operation), String(at + 1))
    assert.ok(waitMs < 100, `${waitMs} ms of virtual time`)
  }
})

test('connection state survives failovers', async (t) => {
  const { mesh, at } = createClientFixture()
  const nodes = withEdgeNode(mesh)
  const writer = at(0)

  await t.test('WATCH aborts a transaction if and only if the key has changed', () => {
    for (const change of ['PING', 'INCR watched', 'DEL watched', 'SWAPDB 0 1', 'FLUSHALL']) {
      writer.call('SET watched 1')
      const clients = nodes.map((node) => connect(mesh, node))
      // A new term aborts the watch of a missing key.
      for (const client of clients) client.call('WATCH watched')
      assert.equal(failOver(mesh, 0), 'OK')
      writer.call(change)
      for (const client of clients) {
        client.call('MULTI')
        client.call('SET result 1')
        assert.match(client.call('EXEC'), change === 'PING' ? /OK/ : /nil/, change)
      }
    }
  })

  await t.test('a blocked client keeps waiting, however often the primary moves', () => {
    const clients = nodes.map((node) => connect(mesh, node))
    for (const client of clients) client.send('BLPOP jobs 0')
    for (let move = 0; move < 5; move++) {
      mesh.world.runFor(3000)
      assert.equal(failOver(mesh, 0), 'OK')
    }
    writer.call('RPUSH jobs work work work work')
    for (const client of clients) assert.match(client.take(), /work/)
  })

  await t.test('a key that was cached before a failover is invalidated', () => {
    const clients = nodes.map((node) => connect(mesh, node))
    for (const client of clients)
      for (const request of ['HELLO 3', 'CLIENT TRACKING ON']) client.call(request)
    mesh.world.runFor(500)
    for (const client of clients) client.call('GET cached')
    assert.equal(failOver(mesh, 0), 'OK')
    writer.call('SET cached new')
    for (const client of clients) assert.match(client.take(), /invalidate/)
  })
})

test('a failover changes no placement, is logged everywhere, and lasts until the target restarts', () => {
  const { mesh, replica, other } = createClientFixture()
  const { placement } = mesh.nodes[other]!.mesh
  assert.equal(failOver(mesh, other, replica), 'OK')
  assert.equal(mesh.nodes[other]!.mesh.placement, placement)
  for (const node of mesh.up)
    assert.ok(
      node.mesh.eventLog.events.some(({ text }) => text.startsWith(`n${replica} is now the preferred`)),
    )
  assert.ok(mesh.up.every((node) => node.mesh.members.preferredId))
  mesh.crash(replica, false)
  mesh.start(replica)
  runUntilStable(mesh)
  // Either survivor may win the election, depending on which notices the failure first.
  assert.notEqual(primaryOf(mesh), replica)
  assert.ok(mesh.up.every((node) => !node.mesh.members.preferredId))
})

test('of simultaneous failovers, one wins and the others are refused', () => {
  const { mesh, replica, other } = createClientFixture()
  const stops = mesh.up.map((node) => startWorkload(mesh, node, 'counter'))
  const winners: number[] = []
  for (const number of [replica, replica, other]) {
    const { failover, settings } = mesh.nodes[number]!.mesh
    failover.request(settings.id, false, (result) => 'primaryId' in result && winners.push(number))
  }
  mesh.world.runFor(1000)
  for (const stop of stops) stop()
  runUntilStable(mesh)
  assert.deepEqual(winners, [primaryOf(mesh)])
})

test('a failover that cannot work is refused with the reason, and has no later effect', () => {
  const { mesh, primary } = createClientFixture(() => ({ placement: 'single-primary' }), 4)
  const standby = mesh.up.findIndex((node) => !node.mesh.roles.ownsAll)
  const replica = [0, 1, 2].find((number) => number !== primary && number !== standby)!
  assert.match(failOver(mesh, standby, standby), /is a standby .* choose one of n\d, n\d, n\d/)

  const faults = new PermanentFaults(mesh)
  faults.isolate(replica)
  assert.match(failOver(mesh, replica, replica, true), /cannot reach a quorum/)
  mesh.world.runFor(2000)
  assert.match(failOver(mesh, primary, replica), /unreachable or not ready/)
  faults.heal()
  runUntilStable(mesh)
  assert.equal(primaryOf(mesh), primary)

  mesh.nodes[primary]!.mesh.replication.isBehind = () => true
  assert.match(failOver(mesh, replica, replica), /still receiving writes/)
  assert.equal(failOver(mesh, replica, replica, true), 'OK')

  assert.match(failOver(createClientFixture(() => SHARDED, 2).mesh, 0), /the mesh is sharded/)
  assert.match(failOver(createClientFixture(() => ({}), 1).mesh, 0), /no other owner/)
})

test('a DBSIZE that reaches the former primary after a failover counts the keys of the new one', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  const client = at(other)
  assert.equal(client.call('SET key value'), '+OK')
  mesh.world.setLink(mesh.addresses[other]!, mesh.addresses[primary]!, {
    latencyMsMin: 100,
    latencyMsMax: 101,
  })
  mesh.nodes[primary]!.mesh.failover.request(mesh.nodes[replica]!.mesh.settings.id, false, () => {})
  for (let count = 0; count < 100; count++) {
    client.send('DBSIZE')
    mesh.world.runFor(10)
  }
  assert.equal(primaryOf(mesh), replica)
  for (let count = 0; count < 100; count++) assert.equal(client.take(), ':1')
})
