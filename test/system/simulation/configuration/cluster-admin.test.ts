/*
 * Tests the administrative commands of Redis Cluster and Sentinel: RESET, MEET, FORGET, the failover commands and the
 * replication offsets.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { splitAddress } from '../../../../gossip/index.ts'
import { INVITATIONS_MAX } from '../../../../gossip/invitations.ts'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { connect, createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import {
  repeat,
  replyOf,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
} from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { post, status } from '../../../simulation/harness/operator.ts'

const viewAt = (mesh: DataMesh, number: number) => mesh.nodes[number]!.node.state.mesh
const call = (mesh: DataMesh, number: number, request: string) =>
  connect(mesh, mesh.nodes[number]!).call(request)
const nodeCounts = (mesh: DataMesh): number[] => mesh.up.map(({ node }) => node.state.mesh.nodes().length)

function meet(mesh: DataMesh, from: number, to: number): void {
  const { host, port } = splitAddress(mesh.addresses[to]!)
  assert.equal(call(mesh, from, `CLUSTER MEET ${host} 6379 ${port}`), '+OK')
}

function assertDetached(mesh: DataMesh, number: number, cause: RegExp): void {
  const others = mesh.size - 1
  assert.deepEqual(
    nodeCounts(mesh),
    mesh.nodes.map((_node, at) => (at === number ? 1 : others)),
  )
  for (const request of ['GET k', 'SET k lost', 'FLUSHALL']) assert.match(call(mesh, number, request), cause)
  assert.match(call(mesh, number, 'CLUSTER INFO'), /cluster_state:fail/)
  assert.equal(mesh.nodes[number]!.mesh.readiness.isReady, false)
  assert.match(status(mesh, number).summary, /CLUSTER (RESET|FORGET)/)
}

test('a reset primary stops serving until either side sends MEET, and no other client notices', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const counter = repeat(mesh, replica, 'INCR k', 500)
  for (const [from, to] of [
    [primary, replica],
    [replica, primary],
  ] as const) {
    const blocked = at(primary)
    blocked.send(`BLPOP queue${from} 0`)
    assert.equal(call(mesh, primary, 'CLUSTER RESET'), '+OK')
    assert.equal(send(mesh, replica, `RPUSH queue${from} job`), '1')
    mesh.world.runFor(25_000)
    assertDetached(mesh, primary, /^-CLUSTERDOWN .*CLUSTER RESET/)
    assert.equal(mesh.nodes[primary]!.node.space.totalKeyCount(), 0)
    // A primary still serves until it has transferred its role.
    const wasServed = blocked.replies[0] === `["queue${from}", "job"]`
    assert.equal(send(mesh, replica, `LLEN queue${from}`), wasServed ? '0' : '1')
    const isReleased = wasServed || blocked.state.isClosed || blocked.replies[0]?.startsWith('-')
    assert.ok(isReleased, 'the blocked client is released')
    meet(mesh, from, to)
    runUntilStable(mesh)
    assert.equal(call(mesh, primary, 'GET k'), '"500"')
  }
  assert.ok(counter.history.every((operation, index) => replyOf(operation) === String(index + 1)))
})

test('subcommands named RESET are queued in a transaction', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  for (const client of [at(primary), at(replica)]) {
    for (const request of ['CLUSTER RESET', 'SLOWLOG RESET', 'LATENCY RESET'])
      assert.deepEqual(['MULTI', request, 'DISCARD'].map(client.call), ['+OK', '+QUEUED', '+OK'])
    assert.match(['MULTI', 'CLUSTER RESET', 'EXEC'].map(client.call)[2]!, /cannot be part of a transaction/)
  }
  assert.ok(mesh.isStable)
})

for (const command of ['RESET', 'FORGET'])
  test(`a node logs that it left because of ${command}, and not because it failed`, () => {
    const { lines, mesh } = new DiskFixture()
    mesh.world.runFor(2000)
    lines.length = 0
    if (command === 'RESET') call(mesh, 0, 'CLUSTER RESET')
    else call(mesh, 1, `CLUSTER FORGET ${viewAt(mesh, 0).selfId}`)
    mesh.world.runFor(3000)
    assert.match(lines.join('\n'), new RegExp(`this node .* CLUSTER ${command}`))
    meet(mesh, 1, 0)
    runUntilStable(mesh)
    mesh.world.runFor(2000)
    assert.match(lines.join('\n'), /this node has joined/)
    assert.doesNotMatch(lines.join('\n'), /did not respond/)
  })

test('RESET hands over the only copy of a key, and the last node with keys refuses it', () => {
  const { mesh } = createClientFixture(() => SHARDED, 2, 1)
  for (let i = 0; i < 20; i++) send(mesh, 0, `SET k${i} v`)
  assert.equal(call(mesh, 0, 'CLUSTER RESET HARD'), '+OK')
  assert.equal(send(mesh, 1, 'DBSIZE'), '20')
  assert.match(call(mesh, 1, 'CLUSTER RESET'), /can't be called with master nodes containing keys/)
  meet(mesh, 1, 0)
  runUntilStable(mesh)
  assert.equal(send(mesh, 0, 'DBSIZE'), '20')
})

test('the only relay between two nodes refuses to leave, but either of them may', () => {
  const { mesh } = createClientFixture()
  new PermanentFaults(mesh).cut(0, 1)
  mesh.world.runFor(10_000)
  const leave = (node: string): string => post(mesh, 2, '/cluster/leave', { node })
  assert.match(leave('n2'), /409.*n0 and n1 reach each other only through n2/)
  assert.match(call(mesh, 2, 'CLUSTER RESET'), /only through n2/)
  assert.match(leave('n1'), /n1 is handing over/)
})

test('RESET of all nodes at once loses nothing', () => {
  const { at, mesh } = createClientFixture()
  send(mesh, 0, 'SET k v')
  const clients = [0, 1, 2].map(at)
  // With this latency, all nodes have sent their reports before any of them has finished its check.
  const faults = new PermanentFaults(mesh)
  for (const number of [0, 1, 2]) faults.delay(number, 20)
  for (const client of clients) client.send('CLUSTER RESET')
  const refused = clients
    .map((client) => client.take())
    .findIndex((reply) => /cannot be reset now/.test(reply))
  assert.notEqual(refused, -1, 'one node must refuse')
  assert.equal(send(mesh, refused, 'GET k'), 'v')
})

test('a node that is cut off during RESET keeps its keys and rejoins', () => {
  const { at, mesh, primary } = createClientFixture()
  send(mesh, 0, 'SET k v')
  const client = at(primary)
  client.send('CLUSTER RESET')
  const { decommission } = mesh.nodes[primary]!.mesh.members
  runUntil(mesh, 'the handover begins', () => decommission.state === 'handing-over', 1)
  mesh.isolate(mesh.addresses[primary]!, true)
  assert.match(client.take(), /^-(ERR this node lost contact|TIMEOUT)/)
  assert.equal(mesh.nodes[primary]!.node.space.totalKeyCount(), 1)
  mesh.isolate(mesh.addresses[primary]!, false)
  runUntilStable(mesh)
  assert.equal(send(mesh, primary, 'GET k'), 'v')
})

test('with disks, the mesh restarts without a reset node, which brings no deleted key back', () => {
  const scenario = new DiskFixture()
  const { mesh, primary, replicas } = scenario
  scenario.call('MSET k 1 deleted 1')
  assert.equal(call(mesh, primary, 'CLUSTER RESET'), '+OK')
  assert.equal(send(mesh, replicas[0]!, 'DEL deleted'), '1')
  scenario.losePower(replicas)
  scenario.start(replicas)
  const hasRejoined = (at: number): boolean => {
    const { members, readiness } = mesh.nodes[at]!.mesh
    return readiness.isReady && members.isUp
  }
  runUntil(mesh, 'both have rejoined', () => replicas.every(hasRejoined))
  assertDetached(mesh, primary, /CLUSTER RESET/)
  meet(mesh, primary, replicas[0]!)
  runUntilStable(mesh)
  assert.equal(send(mesh, primary, 'INCR k'), '2')
  scenario.restart()
  assert.deepEqual(scenario.call('GET k', 'EXISTS deleted'), ['"2"', ':0'])
})

test('a node that is forgotten and reset, as by redis-cli --cluster del-node, can join another mesh', () => {
  const mesh = new DataMesh({
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    seedsOf: () => [],
  })
  mesh.world.runFor(2000)
  send(mesh, 0, 'MSET k old {k}2 old')
  send(mesh, 2, 'SET k new')
  meet(mesh, 0, 1)
  mesh.world.runFor(10_000)
  assert.equal(call(mesh, 0, `CLUSTER FORGET ${viewAt(mesh, 1).selfId}`), '+OK')
  assert.equal(call(mesh, 1, 'CLUSTER RESET SOFT'), '+OK')
  mesh.world.runFor(70_000)
  assert.deepEqual(nodeCounts(mesh), [1, 1, 1])
  meet(mesh, 1, 2)
  mesh.world.runFor(10_000)
  assert.deepEqual(nodeCounts(mesh), [1, 2, 2])
  assert.deepEqual(
    [0, 1, 2].map((number) => send(mesh, number, 'GET k')),
    ['old', 'new', 'new'],
  )
  assert.equal(send(mesh, 1, 'DBSIZE'), '1')
})

test('FORGET keeps a running node out for 60 seconds, or until MEET', () => {
  const { mesh, primary, replica } = createClientFixture()
  const forget = `CLUSTER FORGET ${viewAt(mesh, primary).selfId}`
  send(mesh, primary, 'SET k 1')
  assert.equal(call(mesh, replica, forget), '+OK')
  for (const waitMs of [1000, 58_000]) {
    mesh.world.runFor(waitMs)
    assertDetached(mesh, primary, /^-CLUSTERDOWN .*CLUSTER FORGET/)
  }
  assert.equal(send(mesh, replica, 'INCR k'), '2')
  mesh.world.runFor(10_000)
  assert.ok(mesh.isStable)
  assert.equal(call(mesh, replica, forget), '+OK')
  meet(mesh, replica, primary)
  mesh.world.runFor(10_000)
  assert.ok(mesh.isStable)
  assert.equal(send(mesh, primary, 'INCR k'), '3')
})

test('the 60 seconds count from FORGET, also for a node that learns of it late', () => {
  const { mesh, primary, replica } = createClientFixture()
  mesh.world.pause(mesh.addresses[replica]!)
  assert.equal(call(mesh, primary, `CLUSTER FORGET ${viewAt(mesh, replica).selfId}`), '+OK')
  mesh.world.runFor(40_000)
  mesh.world.resume(mesh.addresses[replica]!)
  mesh.world.runFor(15_000)
  assertDetached(mesh, replica, /CLUSTER FORGET/)
  mesh.world.runFor(15_000)
  assert.ok(mesh.isStable)
})

test('the number of pending MEET requests is limited', () => {
  const view = viewAt(createClientFixture(() => ({}), 1).mesh, 0)
  for (let port = 1; port <= INVITATIONS_MAX; port++) assert.equal(view.meet('10.9.9.9', port), undefined)
  assert.match(view.meet('10.9.9.8', 1)!, /too many nodes have not replied/)
})

test('replication offsets count bytes, show a lagging replica, and continue across restarts and failovers', () => {
  const { mesh, other, primary, replica } = createClientFixture()
  const offsetsAt = (number: number): number[] =>
    mesh.up.map((node) => viewAt(mesh, number).replicationOffset(node.mesh.settings.id))
  const settledOffset = (): number => {
    runUntilStable(mesh)
    mesh.world.runFor(5000)
    const offsets = new Set([0, 1, 2].flatMap(offsetsAt))
    assert.equal(offsets.size, 1, String([...offsets]))
    return [...offsets][0]!
  }
  const write = `SET k ${'v'.repeat(1000)}`
  send(mesh, primary, write)
  const size = settledOffset()
  assert.ok(size > 1000 && size < 1100, String(size))
  assert.match(call(mesh, replica, 'INFO replication'), new RegExp(`master_repl_offset:${size}\\b`))
  assert.match(call(mesh, replica, 'ROLE'), new RegExp(`:${size}\\b`))
  assert.equal(
    call(mesh, replica, 'CLUSTER SHARDS').match(new RegExp(`offset\\W+${size}\\b`, 'g'))?.length,
    3,
  )

  mesh.isolate(mesh.addresses[replica]!, true)
  mesh.world.runFor(4000)
  send(mesh, primary, write)
  assert.equal(offsetsAt(primary)[primary]! - offsetsAt(primary)[replica]!, size)
  mesh.isolate(mesh.addresses[replica]!, false)
  assert.equal(settledOffset(), 2 * size)

  mesh.crash(primary, false)
  mesh.start(primary)
  assert.equal(settledOffset(), 2 * size)
  send(mesh, other, write)
  assert.equal(settledOffset(), 3 * size)
})

test('each failover command replies once the primary has moved, and +switch-master announces it', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  const subscriber = at(other)
  subscriber.call('SUBSCRIBE +switch-master')
  mesh.world.runFor(2000)
  const addressOf = (number: number): string => {
    const { host, port } = viewAt(mesh, number).nodes()[0]!
    return `${host} ${port}`
  }
  let current = primary
  const failOver = (number: number, request: string): number => {
    const former = current
    assert.equal(call(mesh, number, request), '+OK')
    current = mesh.up.findIndex(({ node }) => node.state.mesh.explainSlot(0).isServedHere)
    assert.match(subscriber.take(), new RegExp(`mymaster ${addressOf(former)} ${addressOf(current)}`))
    return current
  }
  assert.match(call(mesh, primary, 'CLUSTER FAILOVER'), /send CLUSTER FAILOVER to a replica/)
  assert.match(call(mesh, other, `FAILOVER TO ${addressOf(primary)}`), /is not a replica/)
  assert.match(call(mesh, other, 'FAILOVER FORCE'), /requires both a timeout and target/)
  assert.match(['MULTI', 'FAILOVER', 'EXEC'].map(at(other).call)[2]!, /cannot be part of a transaction/)
  assert.match(
    call(mesh, other, `FAILOVER TO ${addressOf(replica)} TIMEOUT 1`),
    /within 1 ms.*longer timeout/,
  )
  assert.equal(failOver(replica, 'CLUSTER FAILOVER'), replica)
  assert.equal(failOver(other, 'CLUSTER FAILOVER TAKEOVER'), other)
  assert.equal(failOver(other, `FAILOVER TO ${addressOf(replica)} TIMEOUT 5000`), replica)
  assert.equal(failOver(other, `FAILOVER TO ${addressOf(primary)} FORCE TIMEOUT 1`), primary)
  failOver(primary, 'FAILOVER')
  failOver(primary, 'SENTINEL FAILOVER mymaster')
})

test('FAILOVER gives up after its TIMEOUT if the replica is behind, and is visible until then', (t) => {
  const { at, mesh, primary } = createClientFixture()
  t.mock.method(mesh.nodes[primary]!.mesh.replication, 'isBehind', () => true)
  const client = at(primary)
  client.send('FAILOVER TIMEOUT 500')
  assert.match(call(mesh, primary, 'INFO replication'), /master_failover_state:failover-in-progress/)
  assert.match(call(mesh, primary, 'SENTINEL FAILOVER mymaster'), /^-INPROG/)
  assert.match(call(mesh, primary, 'FAILOVER ABORT'), /cannot be aborted/)
  mesh.world.runFor(600)
  assert.match(client.replies[0]!, /^-ERR /)
  assert.ok(viewAt(mesh, primary).explainSlot(0).isServedHere)
})

test('standbys and sharded meshes refuse a failover with the reason', () => {
  const singlePrimary = createClientFixture(() => ({}), 2, 1)
  assert.match(call(singlePrimary.mesh, singlePrimary.replica, 'CLUSTER FAILOVER'), /^-ERR .*standby/)
  const { mesh } = createClientFixture(() => SHARDED, 2)
  for (const request of ['CLUSTER FAILOVER', 'FAILOVER', 'SENTINEL FAILOVER mymaster'])
    assert.match(call(mesh, 0, request), /^-.*sharded/)
})
