/*
 * Tests the link pool: when members are dialed, unreachable members, restarted processes, unknown nodes, and leaving.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { backoffMs } from '../../../src/transport/backoff.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { RawPeer } from './raw-peer.ts'
import { TransportHarness } from './transport-harness.ts'

const body = Buffer.from('hello')
const bOnly = [{ id: 'b', address: 'b:7000' }]

test('a member is dialed on the first request, and requests wait for the connection', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b')
  const got: string[] = []
  b.verbs.bind('gossip', (from, arrival) => got.push(`${from.peer.id} ${arrival.body}`))
  world.connectAll()
  world.run(500)
  assert.equal(a.pool.counters.dials, 0)
  assert.equal(a.pool.to('b'), undefined, 'not up yet')
  assert.ok(a.pool.send('b', verbs.gossip, [], body))
  world.run(10)
  assert.deepEqual(got, ['a hello'])
  assert.equal(a.pool.to('b')!.peer.id, 'b')
  assert.equal(a.pool.send('stranger', verbs.gossip, [], body), false)
  assert.deepEqual(
    a.pool.describe().map(({ id, address, direction }) => ({ id, address, direction })),
    [{ id: 'b', address: 'b:7000', direction: 'to' }],
  )
})

test('a member whose port is closed is dialed up to ten times a second, and requests fail immediately', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  world.node('b')
  world.connectAll()
  a.pool.to('b')
  world.run(10)
  world.kill('b')
  world.run(20000)
  const { dials } = a.pool.counters
  assert.ok(dials > 100 && dials <= 201, `${dials} dials in 20 s`)
  assert.equal(a.pool.send('b', verbs.gossip, [], body), false)
  const outcomes: string[] = []
  a.pool.request('b', verbs.forward, [0, 0, 0], body, 9999, (outcome) => outcomes.push(outcome.kind))
  world.run(0)
  assert.deepEqual(outcomes, ['failed'])
  world.node('b', { generation: 2 })
  world.run(2500)
  assert.equal(a.events.at(-1), 'up b')
  assert.ok(a.pool.isUp('b'))
})

test('an unreachable member is dialed with backoff', () => {
  const world = new TransportHarness({ latencyMs: () => -1 })
  const a = world.node('a')
  world.node('b')
  world.connectAll()
  a.pool.to('b')
  world.run(60_000)
  const { dials } = a.pool.counters
  assert.ok(dials > 3 && dials < 40, `${dials} dials in 60 s`)
})

test('backoff doubles up to its limit, and half of it is jitter', () => {
  const limits = { firstMs: 50, maxMs: 2000 }
  assert.equal(backoffMs(0, limits, 0), 25)
  assert.equal(backoffMs(0, limits, 1), 50)
  assert.equal(backoffMs(3, limits, 0.5), 300)
  assert.equal(backoffMs(1000, limits, 1), 2000)
})

test('a restarted peer replaces its former process, whose requests fail', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b')
  b.verbs.bind('forward', () => {})
  world.connectAll()
  const outcomes: string[] = []
  a.pool.request('b', verbs.forward, [0, 0, 0], body, 60000, (outcome) =>
    outcomes.push(outcome.kind === 'failed' ? outcome.detail : outcome.kind),
  )
  world.run(10)
  // The machine fails without closing its connections, and is back before any node has noticed.
  world.network.losePower('b:7000')
  world.nodes.delete('b')
  const again = world.node('b', { generation: 2 })
  again.pool.onMembers([{ id: 'a', address: 'a:7000' }])
  again.pool.to('a')
  world.run(100)
  assert.deepEqual(outcomes, ['replaced'])
  assert.deepEqual(a.events, ['up b', 'down b', 'up b'])
  assert.equal(a.pool.to('b')!.peer.generation, 2)
  assert.equal(a.pool.linksCount, 1)
})

test('a connection from the former process of a connected peer is refused', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b', { generation: 2 })
  world.connectAll()
  b.pool.to('a')
  world.run(10)
  world.network.unlisten('b:7000')
  const ghost = world.node('b', { generation: 1 })
  ghost.pool.onMembers([{ id: 'a', address: 'a:7000' }])
  ghost.pool.to('a')
  world.run(200)
  assert.ok(a.pool.context.counters.refusals.identity > 0)
  assert.equal(a.pool.to('b')!.peer.generation, 2)
})

test('another node at the address of a member is not mistaken for it', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  world.node('b')
  a.pool.onMembers([{ id: 'c', address: 'b:7000' }])
  a.pool.to('c')
  world.run(40)
  assert.ok(a.events.length > 0)
  assert.ok(a.events.every((event) => event === 'unreachable b:7000 c refused'))
})

test('links of a removed member are closed; links of unknown nodes may stay for a while', () => {
  const world = new TransportHarness()
  const a = world.node('a', { limits: { nonMemberTtlMs: 5000 } })
  const b = world.node('b')
  world.connectAll()
  a.pool.to('b')
  world.run(10)
  b.pool.onMembers([])
  a.pool.onMembers([])
  world.run(1000)
  assert.equal(a.pool.linksCount + b.pool.linksCount, 0)
  assert.deepEqual(a.events, ['up b', 'down b'])
  b.pool.onMembers([{ id: 'a', address: 'a:7000' }])
  b.pool.to('a')
  world.run(1000)
  assert.ok(a.pool.isUp('b'), 'an authenticated unknown peer is accepted')
  a.pool.onMembers(bOnly)
  world.run(30000)
  assert.ok(a.pool.isUp('b'), 'and stays when it becomes a member')
  assert.equal(a.events.filter((event) => event === 'up b').length, 2)
})

test('a node known only by its address is dialed, and known by its ID afterwards', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b')
  const got: string[] = []
  b.verbs.bind('gossip', (from, arrival) => {
    got.push(arrival.body.toString())
    b.pool.sendToAddress(from.peer.address, verbs.gossip, [], Buffer.from('welcome'))
  })
  a.verbs.bind('gossip', (from, arrival) => got.push(`${from.peer.id} says ${arrival.body}`))
  assert.ok(a.pool.sendToAddress('b:7000', verbs.gossip, [], body))
  world.run(10)
  assert.deepEqual(got, ['hello', 'b says welcome'])
  assert.equal(a.pool.counters.dials + b.pool.counters.dials, 1, 'the answer came back on the same link')
  world.connectAll()
  assert.ok(a.pool.to('b')?.isUp)
  a.pool.sendToAddress('nobody:1', verbs.gossip, [], body)
  a.pool.sendToAddress('a:7000', verbs.gossip, [], body)
  world.run(100)
  assert.ok(a.events.includes('unreachable nobody:1  refused'))
  assert.ok(
    a.events.some((event) => event.startsWith('unreachable a:7000')),
    'a node is no peer of its own',
  )
  world.run(3000)
  assert.equal(a.pool.linksCount, 1)
})

test('a member that is also dialed by its address ends up with one link', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const world = new TransportHarness({ latencyMs: () => world.random() * 3 }, seed)
    const a = world.node('a')
    const b = world.node('b')
    let gotCount = 0
    b.verbs.bind('monitor-lines', () => gotCount++)
    a.pool.sendToAddress('b:7000', verbs.monitorLines, [1])
    a.pool.onMembers(bOnly)
    a.pool.send('b', verbs.monitorLines, [2])
    b.pool.onMembers([{ id: 'a', address: 'a:7000' }])
    if (seed % 2 === 0) b.pool.to('a')
    world.run(200)
    assert.equal(gotCount, 2)
    assert.equal(a.pool.linksCount, 1)
    assert.equal(b.pool.linksCount, 1)
    assert.equal(a.pool.context.counters.framesDropped + b.pool.context.counters.framesDropped, 0)
  }
})

test('the numbers of unknown nodes and of links are limited', () => {
  const world = new TransportHarness()
  const a = world.node('a', { limits: { nonMembersCountMax: 2, linksCountMax: 3 } })
  for (const id of ['b', 'c', 'd', 'e', 'f', 'g']) {
    const node = world.node(id)
    node.pool.onMembers([{ id: 'a', address: 'a:7000' }])
    node.pool.to('a')
  }
  world.run(40)
  assert.equal(a.pool.describe().length, 2)
  assert.ok(a.pool.context.counters.refusals.capacity > 0)
  assert.ok(a.pool.counters.rejected > 0)
  for (let at = 0; at < 10; at++) a.pool.sendToAddress(`x${at}:1`, verbs.gossip, [], body)
  assert.ok(a.pool.linksCount <= 3)
})

test('close ends all links and fails every request', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b')
  b.verbs.bind('forward', () => {})
  world.connectAll()
  const outcomes: string[] = []
  a.pool.request('b', verbs.forward, [0, 0, 0], body, 5000, (outcome) => outcomes.push(outcome.kind))
  world.run(10)
  a.pool.close()
  assert.deepEqual(outcomes, ['failed'])
  assert.equal(a.pool.linksCount, 0)
  world.run(100)
  assert.equal(b.pool.linksCount, 0)
})

test('verbs are declared once and bound once, except those of the link itself', () => {
  const row = { number: 50, name: 'x', fields: [], bodyBytesMax: 0, reply: undefined }
  assert.throws(() => new Verbs([row, { ...row, name: 'y' }]), /twice/)
  assert.throws(() => new Verbs([row, { ...row, number: 51 }]), /twice/)
  assert.throws(() => new Verbs([{ ...row, number: 128 }]), /number/)
  const table = new Verbs()
  table.bind('gossip', () => {})
  assert.throws(() => table.bind('gossip', () => {}), /twice/)
  assert.throws(() => table.bind('hello', () => {}), /cannot be bound/)
  // @ts-expect-error: no such verb
  assert.throws(() => table.bind('nonsense', () => {}), /cannot be bound/)
})

test('the id of the node at an address is known while a link to it is up', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  world.node('b')
  world.connectAll()
  assert.equal(a.pool.idAt('b:7000'), undefined, 'not linked yet')
  a.pool.to('b')
  world.run(10)
  assert.equal(a.pool.idAt('b:7000'), 'b')
  assert.equal(a.pool.idAt('nobody:7000'), undefined)
  world.kill('b')
  world.run(10)
  assert.equal(a.pool.idAt('b:7000'), undefined)
})

test('an edge node is made to redial if its only link has lost against one that then closes', () => {
  const world = new TransportHarness()
  const { pool } = world.node('a')
  const [later, delayed] = [2, 1].map((linkSerial) => {
    const edge = new RawPeer(world, 'a', { isEdge: true, linkSerial })
    world.run(20)
    return edge
  })
  assert.ok(later!.isUp && delayed!.isUp && !delayed!.isClosed)
  pool.upLink('stranger')!.close('silent')
  world.run(20)
  assert.ok(delayed!.isClosed)
})
