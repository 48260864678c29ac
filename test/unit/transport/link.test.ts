/*
 * Tests an open link: ordering, exactly one reply per request, limits, and closing on any malformed frame.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { slabBytes } from '../../../resp/index.ts'
import type { LinkLimits, Outcome } from '../../../src/transport/link-ports.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { RawPeer } from './raw-peer.ts'
import { ANY_MESH, TransportHarness } from './transport-harness.ts'

const body = Buffer.from('hello')

function textOf(outcome: Outcome): string {
  return outcome.kind === 'reply'
    ? `reply ${outcome.body.toString('latin1')}`
    : `${outcome.reason}: ${outcome.detail}`
}

function pairOf(linkLimits: Partial<LinkLimits> = {}, isBeating = () => false) {
  const world = new TransportHarness()
  const a = world.node('a', { linkLimits, isBeating })
  const b = world.node('b', { linkLimits, isBeating })
  world.connectAll()
  a.pool.to('b')
  world.run(10)
  assert.ok(a.pool.isUp('b') && b.pool.isUp('a'))
  const outcomes: string[] = []
  const request = (text: string, deadlineMs = 1000) =>
    a.pool.request('b', verbs.forward, [0, 0, 0], Buffer.from(text), deadlineMs, (outcome) =>
      outcomes.push(`${text.slice(0, 8)} ${textOf(outcome)}`),
    )
  return { world, a, b, outcomes, request }
}

test('one-way frames arrive in order with their bodies', () => {
  const { world, a, b } = pairOf()
  const got: string[] = []
  b.verbs.bind('monitor-lines', (from, arrival) => {
    got.push(`${from.peer.id} ${arrival.fields[0]} ${arrival.body.toString()} ${arrival.correlation}`)
  })
  for (let at = 0; at < 3; at++) assert.ok(a.pool.send('b', verbs.monitorLines, [at], body, at))
  assert.deepEqual(got, [], 'nothing leaves before the end of the turn')
  world.run(1)
  assert.deepEqual(got, ['a 0 hello 0', 'a 1 ello 0', 'a 2 llo 0'])
})

test('only the last frame in the queue can be amended', () => {
  const { world, a, b } = pairOf()
  const got: string[] = []
  b.verbs.bind('shard', (_from, arrival) => void got.push(arrival.body.toString()))
  const link = a.pool.upLink('b')!
  const send = (text: string): number => link.forceSend(verbs.shard, [], Buffer.from(text), text.length)
  // The head has one byte, and the tail begins after the dash.
  const amend = (serial: number, text: string): boolean =>
    link.tryAmend(serial, Buffer.from(text), 1, 2, text.length)
  const first = send('1ab')
  assert.ok(amend(first, '2-cd') && amend(first, '3-'))
  const second = send('4ef')
  assert.ok(!amend(first, '5-gh'), 'it would overtake the second frame')
  assert.ok(!amend(second, `6-${'x'.repeat(slabBytes)}`), 'its chunk has no room')
  world.run(1)
  assert.ok(!amend(second, '7-ij'), 'it has left')
  assert.deepEqual(got, ['3abcd', '4ef'])
})

test('each request gets exactly one reply, in any order and at any time', () => {
  const { world, a, b, outcomes, request } = pairOf()
  b.verbs.bind('forward', (from, arrival) => {
    const { correlation } = arrival
    const text = arrival.body.toString()
    const delayMs = Number(text)
    if (delayMs === 0) from.reply(correlation, [0, 0], Buffer.from('at once'))
    else world.clock.after(delayMs, () => from.reply(correlation, [0, 0], Buffer.from(`after ${text}`)))
  })
  for (const delayMs of ['30', '10', '0', '20']) request(delayMs)
  assert.deepEqual(outcomes, [])
  world.run(40)
  assert.deepEqual(outcomes, [
    '0 reply at once',
    '10 reply after 10',
    '20 reply after 20',
    '30 reply after 30',
  ])
  assert.equal(a.pool.to('b')!.waitingCount, 0)
  assert.equal(b.pool.to('a')!.inboundCount, 0)
})

test('an answer leaves right after its chunk, but waits for the flush while the wire keeps reading', () => {
  const world = new TransportHarness()
  const { pool, verbs: handlers } = world.node('a')
  handlers.bind('forward', (from, { correlation }) => void from.reply(correlation, [0, 0], body))
  const peer = new RawPeer(world, 'a')
  world.run(10)
  // Like the group commit of a node that has only one source of input.
  pool.context.inputObserver = { isScheduled: false, onInputStart() {}, onInputEnd: () => pool.flush() }
  const link = pool.upLink('stranger')!
  const receive = (correlation: number, willReadAgain: boolean): void => {
    const frame = peer.frameOf(verbs.forward.number, correlation, [0, 0, 0])
    link.onBytes(frame, frame.length, willReadAgain)
  }
  receive(1, false)
  assert.equal(link.queuedBytes, 0)
  receive(2, true)
  assert.ok(link.queuedBytes > 0)
  world.run(10)
  const replies = peer.received.filter(([verb]) => verb === verbs.reply.number)
  assert.deepEqual(
    replies.map(([, correlation]) => correlation),
    [1, 2],
  )
})

test('a refusal, an unknown verb and an unbound verb fail the request and keep the link open', () => {
  const { world, a, b, outcomes, request } = pairOf()
  request('unbound')
  world.run(5)
  b.verbs.bind('forward', (from, arrival) => from.fail(arrival.correlation, 'not the primary'))
  request('bound')
  const unknown = {
    number: 99,
    name: 'tomorrow',
    fields: [],
    bodyBytesMax: 10,
    reply: { fields: [], bodyBytesMax: 0 },
  }
  const link = a.pool.to('b')!
  link.request(unknown, [], body, 1000, (outcome) => outcomes.push(`tomorrow ${textOf(outcome)}`))
  link.send({ ...unknown, reply: undefined }, [], body)
  world.run(5)
  assert.deepEqual(outcomes, [
    'unbound refused: unknown verb',
    'bound refused: not the primary',
    'tomorrow refused: unknown verb',
  ])
  assert.equal(b.pool.context.counters.unknownVerbs, 3)
  assert.ok(a.pool.isUp('b'))
})

test('a request fails at its deadline, and a later reply is only counted', () => {
  const { world, a, b, outcomes, request } = pairOf()
  b.verbs.bind('forward', (from, { correlation }) =>
    world.clock.after(300, () => from.reply(correlation, [0, 0], body)),
  )
  request('short', 100)
  request('long', 1000)
  world.run(99)
  assert.deepEqual(outcomes, [])
  world.run(60)
  assert.deepEqual(outcomes, ['short deadline: no reply in time'])
  world.run(300)
  assert.equal(outcomes[1], 'long reply hello')
  assert.equal(a.pool.context.counters.lateReplies, 1)
  assert.equal(a.pool.context.counters.requestsFailed.deadline, 1)
})

test('a pausable request does not time out while the clock is paused for a busy peer', () => {
  const world = new TransportHarness()
  let pausableMs = 0
  const a = world.node('a', { pausableMs: () => pausableMs })
  const b = world.node('b')
  world.connectAll()
  const expired: string[] = []
  for (const verb of [verbs.scrubValue, verbs.scrubDigests]) {
    b.verbs.bind(verb.name, () => {})
    a.pool.request('b', verb, [], body, 100, () => expired.push(verb.name))
  }
  world.run(1000)
  assert.deepEqual(expired, ['scrub-digests'])
  pausableMs = 200
  world.run(100)
  assert.deepEqual(expired, ['scrub-digests', 'scrub-value'])
})

test('when the link closes, every pending request fails once', () => {
  const { world, a, b, outcomes, request } = pairOf()
  b.verbs.bind('forward', () => {})
  request('one', Number.POSITIVE_INFINITY)
  request('two')
  world.run(5)
  world.kill('b')
  request('three')
  world.run(5)
  assert.deepEqual(outcomes, ['one closed: reset', 'two closed: reset', 'three closed: reset'])
  request('four')
  assert.equal(outcomes.length, 3, 'never inside the call')
  world.run(3000)
  assert.deepEqual(outcomes[3], 'four closed: the peer is unreachable')
  assert.equal(outcomes.length, 4)
  assert.deepEqual(a.events.slice(0, 3), ['up b', 'down b lost', 'unreachable b:7000 b refused'])
})

test('pending requests are limited in count and bytes', () => {
  const { world, a, b, outcomes, request } = pairOf({ pendingCountMax: 3, pendingBytesMax: 1000 })
  b.verbs.bind('forward', (from, { correlation }) =>
    world.clock.after(5, () => from.reply(correlation, [0, 0], body)),
  )
  for (const text of ['1', '2', '3', '4']) request(text)
  world.run(10)
  assert.deepEqual(outcomes.splice(0), [
    '4 overload: too many requests are waiting',
    '1 reply hello',
    '2 reply hello',
    '3 reply hello',
  ])
  request('x'.repeat(5000))
  request('y'.repeat(500))
  world.run(10)
  assert.deepEqual(outcomes.splice(0), [
    'yyyyyyyy overload: too many bytes are waiting',
    'xxxxxxxx reply hello',
  ])
  const { requestsFailed, requestsShed } = a.pool.context.counters
  assert.deepEqual([requestsFailed.overload, requestsShed], [2, 2])
})

test('an oversized request is sent if earlier ones are within the limit, with a deadline scaled to its size', () => {
  const { world, b, outcomes, request } = pairOf({ pendingBytesMax: 1000 })
  b.verbs.bind('forward', (from, { correlation }) =>
    world.clock.after(150, () => from.reply(correlation, [0, 0], body)),
  )
  request('1', 1000)
  request('x'.repeat(1_000_000), 100)
  request('y'.repeat(5000), 1000)
  world.run(400)
  assert.deepEqual(outcomes.splice(0), [
    'yyyyyyyy overload: too many bytes are waiting',
    '1 reply hello',
    'xxxxxxxx reply hello',
  ])
})

test('output for a peer that does not read is limited', () => {
  const { world, a, b, outcomes, request } = pairOf({ outputBytesMax: 3000000 })
  b.verbs.bind('monitor-lines', () => {})
  a.faults.set('b:7000', { isCutOut: true })
  const chunk = Buffer.alloc(1000000)
  let sentCount = 0
  for (let turn = 0; turn < 10; turn++) {
    if (a.pool.send('b', verbs.monitorLines, [0], chunk)) sentCount++
    world.run(1)
  }
  request('x')
  world.run(1)
  assert.ok(sentCount >= 3 && sentCount <= 5, `${sentCount}`)
  const { framesDropped, framesShed } = a.pool.context.counters
  assert.deepEqual([framesDropped, framesShed], [10 - sentCount, 10 - sentCount])
  assert.ok(a.pool.to('b')!.queuedBytes <= 3000000 + 100)
  a.faults.heal()
  world.run(100)
  assert.equal(a.pool.to('b')!.queuedBytes, 0)
  assert.equal(outcomes.length, 1)
})

test('requests over the pending reply limit fail, as do replies that the peer does not read', () => {
  const { world, a, b, outcomes, request } = pairOf({ inboundCountMax: 2, replyBytesMax: 2500000 })
  const owed: (() => void)[] = []
  b.verbs.bind('forward', (from, { correlation }) =>
    owed.push(() => from.reply(correlation, [0, 0], Buffer.alloc(2000000))),
  )
  for (const text of ['1', '2', '3']) request(text)
  world.run(5)
  assert.deepEqual(outcomes.splice(0), ['3 overload: too many requests are waiting'])
  assert.equal(b.pool.context.counters.requestsRefused, 1)
  for (const reply of owed) reply()
  world.run(5)
  assert.equal(outcomes.length, 2)
  assert.ok(outcomes.includes('2 unanswered: the peer is not reading its replies'))
  assert.equal(b.pool.context.counters.repliesWithheld, 1)
  assert.ok(a.pool.isUp('b'))
})

test('an idle link is pinged and stays open; a silent one is closed if requests wait', () => {
  const { world, a, b, outcomes, request } = pairOf()
  world.run(20000)
  assert.ok(a.pool.isUp('b') && b.pool.isUp('a'))
  assert.equal(a.pool.context.counters.linksReady, 1)
  b.verbs.bind('forward', () => {})
  request('blocking', Number.POSITIVE_INFINITY)
  world.run(20000)
  assert.deepEqual(outcomes, [], 'a peer that answers pings may take its time')
  world.network.losePower('b:7000')
  world.nodes.delete('b')
  world.run(4000)
  assert.deepEqual(outcomes, ['blocking closed: silent'])
  assert.equal(a.pool.context.counters.silentLinks, 1)
  assert.ok(a.events.includes('down b lost'))
  request('after')
  world.run(100)
  assert.deepEqual(outcomes[1], 'after closed: the peer is unreachable', 'no request waits for a silent peer')
})

test('an idle link pings every ten seconds while heartbeats arrive, and a later request does not close it', () => {
  let isBeating = true
  const { world, a, b, outcomes, request } = pairOf({}, () => isBeating)
  world.run(1000)
  for (const { pool } of [a, b]) pool.context.isIdle = true
  const framesBefore = a.pool.context.counters.framesOut
  world.run(35_000)
  const framesCount = a.pool.context.counters.framesOut - framesBefore
  assert.ok(framesCount >= 3 && framesCount <= 6, `${framesCount} frames`)
  world.run(8000)
  b.verbs.bind('forward', () => {})
  request('x', Number.POSITIVE_INFINITY)
  world.run(500)
  assert.deepEqual(outcomes, [])
  isBeating = false
  world.network.losePower('b:7000')
  world.run(4000)
  assert.deepEqual(outcomes, ['x closed: silent'])
})

test('after its own pause a node does not treat its peers as silent', () => {
  const { world, a, request, b, outcomes } = pairOf()
  b.verbs.bind('forward', (from, { correlation }) => from.reply(correlation, [0, 0], body))
  request('x', 100000)
  const link = a.pool.to('b')!
  world.clock.nowMs += 60000
  link.onTick(world.clock.nowMs)
  assert.ok(link.isUp)
  world.run(100)
  assert.deepEqual(outcomes, ['x reply hello'])
})

test('a handler that throws closes only its own link', () => {
  const { world, a, b } = pairOf()
  b.verbs.bind('monitor-lines', () => {
    throw new Error('impossible')
  })
  a.pool.send('b', verbs.monitorLines, [0], body)
  world.run(200)
  assert.equal((b.faultsSeen[0] as Error).message, 'impossible')
  assert.equal(b.pool.context.counters.faults, 1)
  assert.deepEqual(a.events.slice(0, 2), ['up b', 'down b'])
  assert.ok(a.pool.isUp('b'), 'it was dialled again')
})

test('malformed frames of a known verb close the link and are counted', () => {
  const cases: [string, (unknownPeer: RawPeer) => void][] = [
    ['wrong arity', (s) => s.send(verbs.monitorLines.number, 0, [])],
    ['wrong type', (s) => s.send(verbs.monitorLines.number, 0, ['x'])],
    ['a request without a number', (s) => s.send(verbs.forward.number, 0, [0, 0, 0])],
    ['a statement with a number', (s) => s.send(verbs.monitorLines.number, 5, [1])],
    ['a body where none may be', (s) => s.send(verbs.ping.number, 5, [], body)],
    ['a second hello', (s) => s.send(verbs.hello.number, 0, s.helloFields())],
    ['a number that is in use', (s) => s.send(verbs.forward.number, 8, [0, 0, 0], body, 2)],
    ['a header beyond its frame', (s) => s.write(Buffer.from([0, 0, 0, 5, 0, 90, 0x92, 1, 0]))],
    ['a header that is none', (s) => s.write(Buffer.from([0, 0, 0, 5, 0, 3, 0x91, 0x91, 0x91]))],
    ['a length beyond all bounds', (s) => s.write(Buffer.from([0xff, 0xff, 0xff, 0xff, 0, 0]))],
  ]
  for (const [name, act] of cases) {
    const world = new TransportHarness()
    const node = world.node('a')
    node.verbs.bind('monitor-lines', () => {})
    node.verbs.bind('forward', () => {})
    const unknownPeer = new RawPeer(world, 'a')
    world.run(10)
    assert.ok(unknownPeer.isUp, name)
    act(unknownPeer)
    world.run(10)
    assert.ok(unknownPeer.isClosed, name)
    assert.equal(node.pool.context.counters.badFrames, 1, name)
  }
})

test('replies without a request are only counted', () => {
  const world = new TransportHarness()
  const node = world.node('a')
  const unknownPeer = new RawPeer(world, 'a')
  world.run(10)
  unknownPeer.send(verbs.reply.number, 12345, [], body)
  unknownPeer.send(verbs.failure.number, 12345, [0, 'so there'])
  world.run(10)
  assert.equal(node.pool.context.counters.lateReplies, 2)
  assert.ok(!unknownPeer.isClosed)
})

test('garbage after the handshake only closes the link', () => {
  for (let seed = 1; seed <= 150; seed++) {
    const world = new TransportHarness(undefined, seed)
    const node = world.node('a')
    for (const name of ['monitor-lines', 'shard', 'gossip'] as const) node.verbs.bind(name, () => {})
    node.verbs.bind('forward', (from, { correlation }) => from.reply(correlation, [0, 0]))
    const unknownPeer = new RawPeer(world, 'a')
    world.run(5)
    assert.ok(unknownPeer.isUp)
    for (let count = 0; count < 20; count++) {
      const frame = unknownPeer.frameOf(
        1 + Math.floor(world.random() * 30),
        count,
        [1, 0, 0].slice(count % 4),
        body,
      )
      if (world.random() < 0.5)
        frame[Math.floor(world.random() * frame.length)] = Math.floor(world.random() * 256)
      unknownPeer.write(
        frame.subarray(0, world.random() < 0.1 ? Math.floor(world.random() * frame.length) : undefined),
      )
    }
    world.run(100)
    assert.deepEqual(node.faultsSeen, [])
  }
})

test('a refusal that follows the welcome closes the link, and is not reported as a malformed frame', () => {
  const world = new TransportHarness()
  const a = world.node('a')
  world.node('b', { meshes: { ...ANY_MESH, admits: () => false } })
  world.connectAll()
  a.pool.to('b')
  world.run(10)
  assert.equal(a.pool.isUp('b'), false)
  assert.doesNotMatch(a.logLines.join('\n'), /malformed/)
  assert.match(a.logLines.join('\n'), /b.* has refused this node/)
})
