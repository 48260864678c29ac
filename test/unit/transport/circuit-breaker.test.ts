/*
 * Tests the circuit breaker: requests fail fast for an unresponsive peer, and a responsive peer is never excluded.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { Breaker } from '../../../src/transport/circuit-breaker.ts'
import type { Outcome } from '../../../src/transport/link-ports.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { TransportHarness } from './transport-harness.ts'

const LIMITS = { deadlinesMax: 5, quietMs: 2000, backoff: { firstMs: 400, maxMs: 3200 } }

function breaker(): Breaker {
  return new Breaker(LIMITS, () => 1, 0)
}

function linkedPair() {
  const world = new TransportHarness()
  const a = world.node('a')
  const b = world.node('b')
  world.connectAll()
  a.pool.to('b')
  world.run(10)
  return { a, b, world }
}

function opened(nowMs = 3000): Breaker {
  const one = breaker()
  for (let i = 0; i < LIMITS.deadlinesMax; i++) one.onDeadline(nowMs)
  assert.equal(one.circuit, 'open')
  return one
}

test('the circuit opens after several missed deadlines in a row, and reports it once', () => {
  const one = breaker()
  const opens = Array.from({ length: 7 }, () => one.onDeadline(3000))
  assert.deepEqual(opens, [false, false, false, false, true, false, false])
  assert.equal(one.tryAcquire(3000), false)
})

test('any reply resets the count of missed deadlines', () => {
  const one = breaker()
  for (let i = 0; i < 40; i++) {
    one.onDeadline(3000 + i * 1000)
    if (i % 4 === 3) one.onReply(3000 + i * 1000)
  }
  assert.equal(one.circuit, 'closed')
})

test('deadlines missed together shortly after a reply count as one', () => {
  const one = breaker()
  one.onReply(2500)
  for (let i = 0; i < 100; i++) one.onDeadline(4000)
  assert.equal(one.circuit, 'closed')
  one.onDeadline(4500)
  assert.equal(one.circuit, 'open')
})

test('an open circuit lets single requests through, at intervals that double up to a limit', () => {
  const one = opened(3000)
  const admitted: number[] = []
  for (let nowMs = 3000; nowMs < 20_000; nowMs += 100) {
    if (!one.tryAcquire(nowMs)) continue
    admitted.push(nowMs - 3000)
    assert.equal(one.tryAcquire(nowMs), false)
    one.onDeadline(nowMs)
  }
  assert.deepEqual(admitted, [400, 1200, 2800, 6000, 9200, 12_400, 15_600])
})

test('the first reply closes the circuit and resets its interval', () => {
  const one = opened(3000)
  for (const nowMs of [3400, 4200, 5800]) assert.equal(one.tryAcquire(nowMs), true)
  one.onReply(5900)
  assert.deepEqual([one.circuit, one.tryAcquire(5900)], ['closed', true])
  for (let i = 0; i < LIMITS.deadlinesMax; i++) one.onDeadline(8000)
  assert.deepEqual([one.tryAcquire(8399), one.tryAcquire(8400)], [false, true])
})

test('a peer that replies only to pings gets single requests, and all requests once it replies to one', () => {
  const { a, b, world } = linkedPair()
  let [isDeaf, received] = [true, 0]
  b.verbs.bind('forward', (from, { correlation }) => {
    received++
    if (!isDeaf) from.reply(correlation, [0, 0])
  })
  const outcomes: string[] = []
  const note = (outcome: Outcome) =>
    outcomes.push(outcome.kind === 'reply' ? 'reply' : `${outcome.reason}: ${outcome.detail}`)
  const request = () => a.pool.request('b', verbs.forward, [0, 0, 0], Buffer.alloc(1), 500, note)
  for (let second = 0; second < 20; second++) {
    for (let i = 0; i < 10; i++) request()
    world.run(1000)
  }
  assert.ok(a.pool.isUp('b'), 'pings are answered')
  assert.equal(outcomes.length, 200)
  assert.ok(received < 50, `${received} of 200 were sent`)
  assert.equal(outcomes.at(-1), 'overload: the peer does not reply')
  assert.deepEqual([a.pool.context.counters.circuitsOpened, a.pool.linkHealth('b')?.circuit], [1, 'open'])
  isDeaf = false
  for (let i = 0; i < 11; i++) {
    request()
    world.run(1000)
  }
  assert.equal(outcomes.at(-1), 'reply')
  assert.equal(a.pool.linkHealth('b')?.circuit, 'closed')
})

test('requests without a deadline are sent even if the circuit is open', () => {
  const { a, b, world } = linkedPair()
  let received = 0
  b.verbs.bind('forward', () => void received++)
  const request = (deadlineMs: number) =>
    a.pool.request('b', verbs.forward, [0, 0, 0], Buffer.alloc(1), deadlineMs, () => {})
  for (let i = 0; i < 30; i++) {
    request(200)
    world.run(100)
  }
  assert.equal(a.pool.linkHealth('b')?.circuit, 'open')
  const before = received
  request(Number.POSITIVE_INFINITY)
  world.run(10)
  assert.equal(received, before + 1)
})

// Seed 500289 of the data simulator with 1,024 slots: a healthy primary got no requests for up to 10 s.
test('a peer that replied too late for a long time gets all requests within a second after it is fast again', () => {
  const { a, b, world } = linkedPair()
  let [step, delaySteps] = [0, 0]
  let owed: { readonly step: number; readonly reply: () => void }[] = []
  b.verbs.bind('forward', (from, { correlation }) => {
    owed.push({ step, reply: () => from.reply(correlation, [0, 0]) })
  })
  const circuitAfter = (steps: number) => {
    for (const end = step + steps; step < end; step++) {
      a.pool.request('b', verbs.forward, [0, 0, 0], Buffer.alloc(1), 500, () => {})
      world.run(100)
      for (const one of owed) if (one.step + delaySteps <= step) one.reply()
      owed = owed.filter((one) => one.step + delaySteps > step)
    }
    return a.pool.linkHealth('b')?.circuit
  }
  for (const slowSteps of [200, 230, 260]) {
    delaySteps = 8
    assert.notEqual(circuitAfter(slowSteps), 'closed')
    delaySteps = 0
    assert.equal(circuitAfter(10), 'closed')
  }
})

test('deadlines that pass while this process is paused do not open the circuit of a healthy peer', () => {
  const { a, b, world } = linkedPair()
  b.verbs.bind('forward', (from, { correlation }) => from.reply(correlation, [0, 0]))
  for (let i = 0; i < 10; i++) a.pool.request('b', verbs.forward, [0, 0, 0], Buffer.alloc(1), 500, () => {})
  world.clock.nowMs += 3000
  a.pool.onTick(world.clock.nowMs)
  assert.equal(a.pool.linkHealth('b')?.circuit, 'closed')
})
