/*
 * Tests that an abandoned write never overwrites a later one, wherever its frame was delayed (docs/internals/fencing.md).
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { PERMIT_WINDOW_MS } from '../../../../src/runtime/scheduling/timings.ts'
import type { VerbSpec } from '../../../../src/transport/verbs.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { connect, createClientFixture, type Directives } from '../../fixtures/client-fixture.ts'
import { failOver } from '../../fixtures/failover-helpers.ts'
import { isPrimary, keyAt, runUntil, runUntilStable, withoutRelays } from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'
import { FENCING_RULES } from '../../mutations/fencing-rules.ts'

type Client = ReturnType<typeof connect>
type Rule = keyof typeof FENCING_RULES

const CONFIGURATIONS: Readonly<Record<string, Directives>> = {
  'single-primary': {},
  'single-primary, persistent': { appendonly: 'yes' },
  sharded: { placement: 'sharded' },
}

/** Creates a stable three-node mesh and a key served by the node `primary`. */
function setUp(directives: Directives = {}, without?: Rule) {
  const scenario = createClientFixture(() => directives)
  const { mesh } = scenario
  const primary = directives.placement === 'sharded' ? 0 : scenario.primary
  const [replica, other] = [(primary + 1) % 3, (primary + 2) % 3]
  if (without !== undefined) for (const node of mesh.up) FENCING_RULES[without](node)
  return { ...scenario, primary, replica, other, key: keyAt(mesh, primary) }
}

function startEdge(mesh: DataMesh, without?: Rule) {
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node is ready', () => edges.areStable)
  if (without !== undefined) FENCING_RULES[without](edges.nodes[0]!)
  return edges.nodes[0]!
}

function awaitUnknownOutcome(mesh: DataMesh, client: Client): void {
  awaitOutcome(mesh, client)
  if (!client.state.isClosed) assert.match(client.take(), /^-TIMEOUT /)
}

/** Waits until the client has a reply or is disconnected, and returns how long that took. */
function awaitOutcome(mesh: DataMesh, client: Client): number {
  const startMs = mesh.world.nowMs
  runUntil(mesh, 'the outcome is reported', () => client.state.isClosed || client.replies.length > 0, 1)
  return mesh.world.nowMs - startMs
}

/** Long enough for every retransmission, and for the repair of all copies. */
function settle(mesh: DataMesh): void {
  mesh.world.runFor(5000)
  runUntilStable(mesh)
  runUntil(mesh, 'the copies are equal', () => mesh.slotsThatDiffer().length === 0, 1000)
}

function readAtQuorum(client: Client, key: string): string {
  client.call('MESH CONSISTENCY READ quorum')
  return client.call(`GET ${key}`)
}

/** Blocks the event loop of a node, while its thread sends busy notices. */
function keepBusy(mesh: DataMesh, number: number, durationMs: number): void {
  mesh.world.pause(mesh.addresses[number]!)
  for (let busyMs = 200; busyMs <= durationMs; busyMs += 200) {
    mesh.world.runFor(200)
    mesh.nodes[number]!.sendBusyNotices(busyMs)
  }
  mesh.world.resume(mesh.addresses[number]!)
}

for (const [name, directives] of Object.entries(CONFIGURATIONS)) {
  test(`a write in the socket of a frozen primary undoes no later SET or DEL (${name})`, () => {
    const { at, key, mesh } = setUp(directives)
    for (const [frozenMs, later, expected] of [
      [0, `SET ${key} new`, '"new"'],
      [4000, `DEL ${key}`, '(nil)'],
    ] as const) {
      const primary = mesh.nodes.findIndex((_, number) => isPrimary(mesh, number, key))
      const coordinator = (primary + 1) % 3
      const client = at(coordinator)
      mesh.world.pause(mesh.addresses[primary]!)
      client.send(`SET ${key} old`)
      assert.ok(awaitOutcome(mesh, client) < 2700, 'the new term fences the write before its deadline does')
      assert.equal(client.take(), '+OK')
      assert.doesNotMatch(at(coordinator).call(later), /^-/)
      mesh.world.runFor(frozenMs)
      mesh.world.resume(mesh.addresses[primary]!)
      settle(mesh)
      assert.equal(readAtQuorum(at(coordinator), key), expected)
    }
  })

  test(`the outcome of a write at a killed primary is reported after the failover, not after the deadline (${name})`, () => {
    const { at, key, mesh, primary, replica } = setUp(directives)
    const client = at(replica)
    mesh.world.pause(mesh.addresses[primary]!)
    client.send(`SETRANGE ${key} 0 ${'x'.repeat(2 ** 20)}`)
    mesh.world.runFor(10)
    mesh.crash(primary, false)
    const killedMs = mesh.world.nowMs
    assert.match(client.take(), /^-TRYAGAIN /)
    assert.equal(at(replica).call(`SET ${key} new`), '+OK')
    assert.ok(
      mesh.world.nowMs - killedMs < 500,
      `the key was unavailable for ${mesh.world.nowMs - killedMs} ms`,
    )
    assert.equal(mesh.nodes[replica]!.mesh.routing.forwardProtocol.fencing.counters.byTerm, 1)
  })

  test(`DEL of an absent key supersedes a write that only a deposed primary has (${name})`, () => {
    const { at, key, mesh, primary, replica } = setUp(directives)
    const [second, third] = [`{${key}}2`, `{${key}}3`]
    const client = at(primary)
    at(replica).call(`SET ${third} v`)
    mesh.isolate(mesh.addresses[primary]!, true)
    client.send(`SET ${key} orphan`)
    client.send(`SET ${second} orphan`)
    for (const _ of [key, second]) assert.match(client.take(), /^-TIMEOUT /)
    assert.equal(at(replica).call(`DEL ${key}`), ':0')
    assert.equal(at(replica).call(`DEL ${second} ${third}`), ':1')
    mesh.isolate(mesh.addresses[primary]!, false)
    settle(mesh)
    for (const one of [key, second]) assert.equal(readAtQuorum(at(replica), one), '(nil)')
  })
}

test('a write delayed in the network expires before its isolated coordinator reports an unknown outcome', () => {
  const valueAfter = (without?: Rule): string => {
    const { at, key, mesh, primary } = setUp({}, without)
    const edge = startEdge(mesh, without)
    const client = connect(mesh, edge)
    client.call(`SET ${key} first`)
    // The primary must not notice by itself that the link has ended.
    mesh.nodes[primary]!.mesh.pool.context.limits.silenceMs = 60_000
    mesh.isolate(edge.address, true)
    client.send(`SET ${key} old`)
    awaitUnknownOutcome(mesh, client)
    at(primary).call(`SET ${key} new`)
    // A new link would replace the old one, and so fence the write too.
    withoutRelays(mesh)
    mesh.wires.setRejecting(edge.address, mesh.addresses[primary]!, true)
    mesh.isolate(edge.address, false)
    settle(mesh)
    return readAtQuorum(at(primary), key)
  }
  assert.equal(valueAfter(), '"new"')
  assert.equal(valueAfter('permits-expire'), '"old"')
})

test('a new term fences a delayed write, even if the monotonic clock of the primary has stood still', () => {
  const valueAfter = (without?: Rule): string => {
    const { at, key, mesh, primary, replica } = setUp({}, without)
    const edge = startEdge(mesh, without)
    const client = connect(mesh, edge)
    const address = mesh.addresses[primary]!
    client.call(`SET ${key} first`)
    mesh.nodes[primary]!.mesh.pool.context.limits.silenceMs = 60_000
    const suspendedAtMs = mesh.world.nowMs
    mesh.world.pause(address)
    withoutRelays(mesh)
    mesh.world.cut(edge.address, address)
    client.send(`SET ${key} old`)
    assert.equal(client.take(), '+OK')
    at(replica).call(`SET ${key} new`)
    mesh.world.processAt(address).suspendedMs += mesh.world.nowMs - suspendedAtMs
    mesh.world.resume(address)
    runUntil(mesh, 'the node is back', () => mesh.isStable, 10)
    assert.equal(failOver(mesh, primary, primary), 'OK')
    mesh.wires.setRejecting(edge.address, address, true)
    mesh.world.mend(edge.address, address)
    settle(mesh)
    return readAtQuorum(at(replica), key)
  }
  assert.equal(valueAfter(), '"new"')
  assert.equal(valueAfter('term-fences-permits'), '"old"')
})

test('after a link was reset, the same primary confirms the fence on the next link', () => {
  const { at, key, mesh, primary, replica } = setUp()
  const [from, to] = [mesh.addresses[replica]!, mesh.addresses[primary]!]
  const client = at(replica)
  mesh.world.pause(to)
  client.send(`SET ${key} old`)
  mesh.world.runFor(10)
  mesh.wires.resetConnections(from, to, false)
  mesh.world.runFor(10)
  mesh.world.resume(to)
  assert.ok(awaitOutcome(mesh, client) < PERMIT_WINDOW_MS - 500)
  assert.equal(client.take(), '+OK')
  assert.equal(mesh.nodes[replica]!.mesh.routing.forwardProtocol.fencing.counters.byLink, 1)
})

test('writes whose permits expire while the primary is busy run once, in order and without an error', () => {
  for (const directives of [CONFIGURATIONS['single-primary']!, CONFIGURATIONS.sharded!]) {
    const { at, key, mesh, primary, replica } = setUp(directives)
    const client = at(replica)
    for (let i = 1; i <= 8; i++)
      mesh.world.at(mesh.world.nowMs + i * 900, () => client.send(`RPUSH ${key} ${i}`))
    keepBusy(mesh, primary, 8000)
    for (let i = 1; i <= 8; i++) assert.equal(client.take(), `:${i}`)
    assert.equal(client.call(`LRANGE ${key} 0 -1`), '["1", "2", "3", "4", "5", "6", "7", "8"]')
    assert.ok(mesh.nodes[replica]!.mesh.forwards.counters.fenced > 0)
  }
})

test('a write gets a longer permit each time, and an error if the primary refuses them all', () => {
  const { at, key, mesh, primary, replica } = setUp()
  const { forwards, routing } = mesh.nodes[replica]!.mesh
  const issue = routing.forwardProtocol.fencing.issue.bind(routing.forwardProtocol.fencing)
  const windows: number[] = []
  routing.forwardProtocol.fencing.issue = (peerId, windowMs) => {
    windows.push(Math.round(windowMs! / PERMIT_WINDOW_MS))
    return { ...issue(peerId, windowMs), deadlineMs: 0 }
  }
  assert.match(at(replica).call(`SET ${key} v`), /^-CLUSTERDOWN /)
  assert.deepEqual(windows.slice(0, 7), [1, 1, 2, 4, 8, 16, 16])
  assert.deepEqual([at(primary).call(`GET ${key}`), forwards.count], ['(nil)', 0])
})

test("a deferred write from an abandoned frame is not run by its client's later fetch", () => {
  const { at, key, mesh, primary, replica } = setUp(CONFIGURATIONS.sharded)
  const client = at(replica)
  const long = `{${key}}long`
  client.call(`SET ${long} ${'x'.repeat(300_000)}`)
  // The reply to the next frame is lost, although its link stays open.
  const { pool } = mesh.nodes[replica]!.mesh
  const request = pool.request.bind(pool)
  pool.request = (id, verb, fields, body, deadlineMs, callback, ...range) => {
    if (verb.name === 'forward') pool.request = request
    const lose = () => callback({ kind: 'failed', reason: 'deadline', detail: '' })
    request<VerbSpec>(id, verb, fields, body, deadlineMs, verb.name === 'forward' ? lose : callback, ...range)
  }
  client.write(
    Buffer.concat([`GETSET ${long} y`, `SET ${key} old`].map((line) => encodeRequest(line.split(' ')))),
  )
  assert.match(client.take(), /^-TIMEOUT /)
  // The coordinator finds that the second write has not run, and sends it again.
  assert.equal(client.take(), '+OK')
  at(primary).call(`SET ${key} new`)
  client.call(`GET ${long}`)
  settle(mesh)
  assert.equal(readAtQuorum(at(primary), key), '"new"')
})

test('after a pause, a data node drops the unread writes of clients that have hung up', () => {
  for (const [role, isClockStopped] of [
    ['replica', false],
    ['primary', false],
    ['replica', true],
  ] as const) {
    const scenario = setUp()
    const { at, key, mesh, other } = scenario
    const address = mesh.addresses[scenario[role]]!
    const [leaving, staying] = [at(scenario[role]), at(scenario[role])]
    mesh.world.pause(address)
    leaving.send(`SET ${key} old`)
    staying.send('SET kept 1')
    // Shorter than the link inactivity timeout, so that only the pause itself is detected.
    mesh.world.runFor(1600)
    leaving.close()
    mesh.world.runFor(10)
    if (isClockStopped) mesh.world.processAt(address).suspendedMs += 1610
    mesh.world.resume(address)
    assert.equal(staying.take(), '+OK')
    settle(mesh)
    assert.equal(readAtQuorum(at(other), key), '(nil)', role)
  }
})

test('a flush that waits in the socket of a frozen replica removes no later write', () => {
  const { at, key, mesh, other, primary } = setUp()
  mesh.world.pause(mesh.addresses[other]!)
  const client = at(primary)
  assert.equal(client.call('FLUSHALL'), '+OK')
  client.call(`SET ${key} new`)
  mesh.world.runFor(10)
  mesh.world.resume(mesh.addresses[other]!)
  settle(mesh)
  assert.equal(readAtQuorum(at(primary), key), '"new"')
})

test('a blocked client whose timeout ends while the primary is busy gets nil, and no element is popped for it', () => {
  const { at, key, mesh, primary, replica } = setUp()
  const [worker, producer] = [at(replica), at(primary)]
  worker.send(`BLPOP ${key} 1`)
  mesh.world.runFor(10)
  keepBusy(mesh, primary, 8000)
  assert.equal(worker.take(), '(nil-array)')
  assert.equal(producer.call(`RPUSH ${key} job`), ':1')
  assert.equal(producer.call(`LLEN ${key}`), ':1')
})

test('a delivered element is not put back when a firewall refuses connections but heartbeats continue', () => {
  const { at, key, mesh, primary, replica } = setUp()
  const [from, to] = [mesh.addresses[replica]!, mesh.addresses[primary]!]
  const [worker, producer] = [at(replica), at(primary)]
  worker.send(`BLPOP ${key} 0`)
  mesh.world.runFor(10)
  withoutRelays(mesh)
  // The reply arrives, but its acknowledgement does not.
  mesh.world.cut(from, to)
  producer.call(`RPUSH ${key} job`)
  assert.equal(worker.take(), `["${key}", "job"]`)
  mesh.wires.dropUnsent(mesh.world.processAt(from))
  mesh.wires.setRejecting(from, to, true)
  mesh.wires.resetConnections(from, to, true)
  mesh.world.mend(from, to)
  mesh.world.runFor(4000)
  mesh.wires.setRejecting(from, to, false)
  settle(mesh)
  assert.equal(at(primary).call(`LLEN ${key}`), ':0')
})
