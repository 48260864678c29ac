/*
 * Tests relayed links between bare pools: routes, ordering, flap damping, backpressure, limits and hostile peers.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Probation } from '../../../src/runtime/scheduling/probation.ts'
import { MeshKeys, meshKeyOf } from '../../../src/transport/mesh-keys.ts'
import { SWEEP_INTERVAL_MS } from '../../../src/transport/relay/relays.ts'
import { QUERIES_PER_ROUND_MAX } from '../../../src/transport/relay/route-search.ts'
import { HELD_BYTES_MAX, Splice } from '../../../src/transport/relay/splice.ts'
import { PROTOCOL, verbs } from '../../../src/transport/verbs.ts'
import type { WireEvents } from '../../../src/transport/wires.ts'
import { RawPeer } from './raw-peer.ts'
import { type NodeOptions, rngOf, TransportHarness } from './transport-harness.ts'

/** Nodes have one-letter IDs. `links` lists the pairs with a working path, such as `ab bc`. Raw peers reach all nodes. */
function network(links: string, optionsOf: (id: string) => NodeOptions = () => ({}), seed = 1) {
  const open = new Set(links.split(' '))
  const random = rngOf(seed)
  const latencyMs = ([from]: string, [to]: string): number =>
    open.has(`${from}${to}`) || open.has(`${to}${from}`) || from === 'x' || to === 'x' ? 3 * random() : -1
  const harness = new TransportHarness({ latencyMs }, seed)
  for (const id of new Set(links.replaceAll(' ', ''))) harness.node(id, optionsOf(id))
  harness.connectAll()
  for (const { pool } of harness.nodes.values()) for (const id of harness.nodes.keys()) pool.to(id)
  harness.run(3000)
  const node = (id: string) => harness.nodes.get(id)!
  const via = (from: string, to: string) => node(from).pool.upLink(to)?.via.join('')
  return { harness, node, open, via }
}

/** A raw peer with this ID, which requests a tunnel unless the route is empty. */
function rawPeer(harness: TransportHarness, to: string, id: string, route = '', isEdge = false): RawPeer {
  const peer = new RawPeer(harness, to)
  peer.helloFields = () => helloOf(id, route, isEdge)
  harness.run(100)
  return peer
}

function helloOf(id: string, route = '', isEdge = false): unknown[] {
  return [
    PROTOCOL,
    'test',
    id,
    1,
    'x:1',
    1,
    '',
    '',
    isEdge,
    false,
    false,
    '',
    Buffer.alloc(16),
    0,
    [...route],
  ]
}

test('a link passes through at most seven relays, and moves to a shorter route when one appears', () => {
  const { harness, node, open, via } = network('ab bc cd de ef fg gh hi ij')
  harness.run(5000)
  assert.deepEqual([via('a', 'i'), via('i', 'a'), via('a', 'j')], ['bcdefgh', 'hgfedcb', undefined])
  open.add('ci')
  harness.run(10_000)
  assert.deepEqual([via('a', 'i'), via('a', 'j')], ['bc', 'bci'])
  assert.ok(!node('a').events.some((event) => event.startsWith('down')))
})

test('no route to a dead node survives in a ring', () => {
  const { harness, node, via } = network('ab bc ca cd')
  harness.kill('d')
  harness.run(3000)
  for (const id of 'abc') assert.deepEqual([via(id, 'd'), node(id).pool.relays.splicesCount], [undefined, 0])
})

test('frames arrive once and in order while both ends return to the direct path', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { harness, node, open, via } = network('ab bc', undefined, seed)
    const received = { a: [] as number[], c: [] as number[] }
    for (const id of ['a', 'c'] as const)
      node(id).verbs.bind('monitor-lines', (_from, { fields }) => void received[id].push(fields[0]))
    open.add('ac')
    const sent = Array.from({ length: 200 }, (_, number) => number)
    for (const number of sent) {
      node('a').pool.send('c', verbs.monitorLines, [number])
      node('c').pool.send('a', verbs.monitorLines, [number])
      harness.run(3)
    }
    harness.run(100)
    assert.deepEqual(received, { a: sent, c: sent })
    assert.deepEqual([via('a', 'c'), node('b').pool.relays.splicesCount], ['', 0])
  }
})

test('if the relay dies during the return, a lost frame is always reported as a lost link', () => {
  for (let seed = 0; seed < 40; seed++) {
    const { harness, node, open, via } = network('ab bc', undefined, seed)
    const { events, verbs: handlers } = node('c')
    let [sentCount, expected, hasSilentGap] = [0, 0, false]
    handlers.bind('monitor-lines', (_from, { fields }) => {
      hasSilentGap ||= fields[0] !== expected++ && !events.some((event) => event.startsWith('down a'))
    })
    const sendFor = (ms: number): void => {
      for (let left = ms; left > 0; left--) {
        node('a').pool.send('c', verbs.monitorLines, [sentCount++])
        harness.run(1)
      }
    }
    open.add('ac')
    while (via('a', 'c') !== '' && via('c', 'a') !== '') harness.run(1)
    sendFor(seed % 12)
    harness.kill('b')
    sendFor(50)
    harness.run(3000)
    assert.deepEqual([hasSilentGap, via('a', 'c')], [false, ''], `seed ${seed}`)
  }
})

test('a node that has not noticed the cut gives up its direct link when the relayed one arrives', () => {
  const { harness, open, via } = network('ab bc ac', (id) =>
    id === 'c' ? { linkLimits: { silenceMs: 60_000 } } : {},
  )
  open.delete('ac')
  harness.run(2500)
  assert.deepEqual([via('a', 'c'), via('c', 'a')], ['b', 'b'])
})

test('a partition that is injected at only one end keeps the link on its relay', () => {
  const { harness, node, via } = network('ab bc ac')
  node('c').faults.partition(['a:7000'])
  harness.run(15_000)
  assert.equal(via('a', 'c'), 'b')
  assert.equal(node('a').events.filter((event) => event.startsWith('down')).length, 1)
})

test('each return to a flapping path waits twice as long', () => {
  const { harness, open, via } = network('ab bc ac')
  const waitsSeconds = [1, 2, 3, 4].map(() => {
    open.delete('ac')
    while (via('a', 'c') !== 'b') harness.run(50)
    open.add('ac')
    const startMs = harness.clock.nowMs
    while (via('a', 'c') !== '') harness.run(50)
    harness.run(100)
    return Math.round((harness.clock.nowMs - startMs) / 1000)
  })
  assert.deepEqual(waitsSeconds, [1, 2, 4, 8])
})

test('the wait for a flapping path is limited, and a stable minute clears it', () => {
  const probation = new Probation('flapping-path')
  for (let flap = 0; flap < 20; flap++) {
    probation.onReturned(0)
    probation.onDemoted(0)
  }
  assert.equal(probation.lengthMs, 60_000)
  probation.onReturned(60_000)
  probation.onDemoted(120_000)
  assert.equal(probation.lengthMs, 1000)
})

test('a refused dial after a relayed link is no evidence that the peer has exited', () => {
  const { harness, node, open } = network('ab bc')
  for (const id of 'ac') harness.network.unlisten(`${id}:7000`)
  open.add('ac')
  harness.kill('b')
  harness.run(3000)
  const { events } = node('a')
  assert.ok(events.includes('down c lost') && events.includes('unreachable c:7000 c'))
  assert.ok(!events.includes('unreachable c:7000 c refused'))
})

test('a relayed link follows a key rotation without going down', () => {
  const [former, next] = [meshKeyOf(Buffer.alloc(32, 1)), meshKeyOf(Buffer.alloc(32, 2))]
  const keys = new MeshKeys([former, next])
  const { harness, node, via } = network('ab bc', () => ({ keys }))
  keys.replace([next])
  harness.run(6000)
  assert.equal(via('a', 'c'), 'b')
  assert.ok(!node('a').events.some((event) => event.startsWith('down')))
})

test('a neighbor that offers routes but cannot carry them is passed over', () => {
  for (const faulty of 'bd') {
    const { harness, node, open, via } = network('ab bc ad dc ac bd')
    node(faulty).pool.relays.refusalOf = () => 'route'
    open.delete('ac')
    harness.run(3000)
    assert.equal(via('a', 'c'), faulty === 'b' ? 'd' : 'b')
  }
})

test('a search reaches every neighbor, although one round queries only a few', () => {
  const harness = new TransportHarness({ latencyMs: ([from], [to]) => (from === 'a' && to === 'z' ? -1 : 1) })
  const { pool } = harness.node('a')
  const neighbors = Array.from({ length: 2 * QUERIES_PER_ROUND_MAX }, (_, at) => harness.node(`n${at}`))
  harness.node('z')
  harness.connectAll()
  for (const { id } of neighbors) pool.to(id)
  neighbors.at(-1)!.pool.to('z')
  pool.to('z')
  harness.run(310)
  assert.equal(pool.context.counters.requests, QUERIES_PER_ROUND_MAX)
  harness.run(500)
  assert.deepEqual(pool.viaOf('z'), [neighbors.at(-1)!.id])
})

test('a receiver that does not read slows the sender down, and the relay buffers little', () => {
  const { harness, node } = network('ab bc')
  const body = Buffer.alloc(256 * 1024)
  let receivedCount = 0
  node('c').verbs.bind('monitor-lines', () => void receivedCount++)
  node('c').faults.set('b:7000', { isCutIn: true })
  for (let count = 0; count < 64; count++) node('a').pool.send('c', verbs.monitorLines, [1], body)
  harness.run(1000)
  assert.ok(node('b').pool.relays.counters.bytesCopied < 2 * 2 ** 20)
  assert.ok(node('a').pool.upLink('c')!.queuedBytes > 12 * 2 ** 20)
  node('c').faults.heal()
  harness.run(1000)
  assert.equal(receivedCount, 64)
})

test('a splice is closed if its transport ignores backpressure', () => {
  const listeners: WireEvents[] = []
  let closedCount = 0
  const open = (events: WireEvents) => {
    listeners.push(events)
    return { write: () => false, close: () => void closedCount++, pause() {}, resume() {} }
  }
  new Splice([...'abc'], { onCopied() {}, onClosed() {} }, open, open)
  for (let count = 0; count < 3; count++) listeners[0]!.onBytes(Buffer.alloc(HELD_BYTES_MAX))
  assert.equal(closedCount, 2)
})

test('a splice without traffic is closed, and that of an idle link is not', () => {
  const { harness, node, via } = network('ab bc', () => ({
    linkLimits: { firstByteMs: 1e6, handshakeMs: 1e6 },
  }))
  node('a').pool.relays.dial([...'bc'], { onOpen() {}, onBytes() {}, onDrain() {}, onClosed() {} })
  harness.run(100)
  assert.equal(node('b').pool.relays.splicesCount, 2)
  harness.run(2 * SWEEP_INTERVAL_MS)
  assert.deepEqual([node('b').pool.relays.splicesCount, via('a', 'c')], [1, 'b'])
})

test('relayed links are limited per origin and in total, and non-members get only half', () => {
  const { harness, node } = network('ab bc ac', () => ({ linkLimits: { firstByteMs: 4000 } }))
  const { relays } = node('b').pool
  Object.assign(relays.limits, { splicesCountMax: 6, perOriginMax: 2 })
  for (const id of 'yz') rawPeer(harness, 'b', id)
  const acceptedCounts = ['ybc', 'zbc', 'abc', 'cba'].map(
    (route) => [1, 2, 3].filter(() => rawPeer(harness, 'b', route[0]!, route).isUp).length,
  )
  assert.deepEqual(acceptedCounts, [2, 1, 2, 1])
  assert.equal(relays.counters.refused, 6)
})

test('a relay refuses routes that loop, are too long, are forged or leave the mesh', () => {
  const { harness, node } = network('ab bc ac')
  rawPeer(harness, 'b', 'y')
  rawPeer(harness, 'b', 'z', '', true)
  for (const route of ['ybcb', 'ybcadefghi', 'abc', 'ybq', 'ybz', 'yb', 'yac', 'byc'])
    assert.ok(!rawPeer(harness, 'b', 'y', route).isUp, route)
  assert.ok(!rawPeer(harness, 'b', 'q', 'qbc').isUp, 'the origin has no link')
  assert.ok(!rawPeer(harness, 'b', 'z', 'azbc', true).isUp, 'an edge node poses as a relay')
  assert.ok(!rawPeer(harness, 'b', 'a', 'abc', true).isUp, 'an edge node poses as a member')
  assert.equal(node('b').pool.relays.splicesCount, 0)
  assert.ok(rawPeer(harness, 'b', 'z', 'zbc', true).isUp)
  assert.ok(rawPeer(harness, 'b', 'z', 'zac', true).isUp, 'a load balancer has chosen another first relay')
  for (const route of ['z', 'za', 'zab', 'zaq'])
    assert.ok(!rawPeer(harness, 'b', 'z', route, true).isUp, route)
  assert.deepEqual(node('b').faultsSeen, [])
})

test('a tunnel needs the secret, and admits only the origin of its route', () => {
  const secured = network('ab bc ac', () => ({ secret: 'open sesame' }))
  const guesser = new RawPeer(secured.harness, 'b')
  guesser.helloFields = () => helloOf('a', 'abc').with(6, '00000000')
  secured.harness.run(100)
  assert.deepEqual([guesser.isUp, guesser.isClosed], [false, true])
  assert.equal(secured.node('b').pool.context.counters.refusals.secret, 1)

  const { harness, via } = network('ab bc ac')
  rawPeer(harness, 'b', 'y')
  for (const id of 'qy') {
    rawPeer(harness, 'b', 'y', 'ybc').send(verbs.hello.number, 0, helloOf(id))
    harness.run(100)
  }
  assert.deepEqual([via('c', 'q'), via('c', 'y')], [undefined, 'b'])
})

test('a tunnel cannot be opened inside another one to exceed the limit of relays', () => {
  const { harness, node } = network('ab bc ac')
  for (const id of 'bc') rawPeer(harness, id, 'y')
  rawPeer(harness, 'b', 'y', 'ybc').send(verbs.hello.number, 0, helloOf('y', 'yca'))
  harness.run(100)
  assert.equal(node('c').pool.context.counters.refusals.route, 1)
})

test('route queries from a non-member do not crowd out those of a member', () => {
  const { harness, node } = network('ab bc ac yb')
  const relay = node('b').pool
  relay.isMember = (id) => id !== 'y'
  relay.relays.limits.splicesCountMax = 16
  const target = relay.upLink('c')!
  const offers: string[] = []
  // This holds back the ping for which the queries wait.
  target.cork()
  for (const id of `${'y'.repeat(16)}a`) {
    node(id).pool.request('b', verbs.reach, ['c', target.peer.address], Buffer.alloc(0), 5000, (outcome) => {
      if (outcome.kind === 'reply' && outcome.fields[0].length > 0) offers.push(id)
    })
    node(id).pool.flush()
    harness.run(10)
  }
  target.uncork()
  harness.run(200)
  assert.equal(offers.sort().join(''), `a${'y'.repeat(8)}`)
})
