/*
 * Tests that no forwarded request runs twice when a peer refuses or loses frames.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { frameNumberOf, rawRequestsOf } from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { NO_TRIES, newItem } from '../../../../src/mesh/routing/forwarding/forward-frame.ts'
import { Forwards } from '../../../../src/mesh/routing/forwarding/forwards.ts'
import { FrameOrder } from '../../../../src/mesh/routing/forwarding/frame-order.ts'
import { Clock, rngOf } from '../../transport/transport-harness.ts'
import { COORDINATOR_PORTS } from './forward-ports.ts'

const GENERATION = 1

/** One node that forwards requests, and another that refuses a share of the frames and runs the others. */
function lossyPair(lossShare: number, seed: number) {
  const clock = new Clock()
  const rng = rngOf(seed)
  const order = new FrameOrder(() => true)
  const ran: number[] = []
  const replies: string[] = []
  let isBreaking = false
  const forwards: Forwards = new Forwards({
    ...COORDINATOR_PORTS,
    request: (_peerId, previous, body, length, callback) => {
      const own = Buffer.from(body.subarray(0, length))
      if (isBreaking) {
        isBreaking = false
        return clock.after(1, () => callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false }))
      }
      if (rng() < lossShare)
        return clock.after(2, () => callback({ kind: 'failed', mayHaveRun: false, isOverloaded: true }))
      clock.after(1, () => {
        if (order.tryAccept('a', GENERATION, previous, frameNumberOf(own))) {
          const numbers = [
            ...rawRequestsOf(own)
              .toString('latin1')
              .matchAll(/k\r\n\$\d+\r\n(\d+)/g),
          ]
          ran.push(...numbers.map((match) => Number(match[1])))
          const bytes = repliesTo(numbers.length)
          clock.after(1, () => callback({ kind: 'reply', bytes, start: 0, end: bytes.length }))
        } else {
          const lastTaken = order.lastOf('a', GENERATION)
          clock.after(1, () => callback({ kind: 'out-of-order', lastAccepted: lastTaken }))
        }
      })
    },
    fetchReplies: () => {},
    distanceMs: () => 0,
    linkSerial: () => 1,
    connectionOf: () => undefined,
    primaryId: () => 'b',
    clock: {
      monotonicMs: () => clock.nowMs,
      wallMs: () => clock.nowMs,
      after: (delayMs, run) => clock.after(delayMs, run),
    },
    wake: () => {},
    withScript: () => undefined,
    onCapacity: () => {},
  })
  const receiver = {
    fillReply: (_place: number, reply: Buffer) => void replies.push(reply.toString('latin1')),
  }
  const send = (number: number): void => {
    const fields = {
      slot: 1,
      isWrite: true,
      database: 0,
      clientFlags: 0,
      tries: NO_TRIES,
      origin: null,
      request: 0,
    }
    const item = newItem({ receiver, ...fields })
    forwards.forward('b', Args.from('SET', 'k', String(number)), item)
  }
  const breakNext = (): void => void (isBreaking = true)
  return { breakNext, clock, forwards, order, ran, replies, send }
}

function repliesTo(count: number): Buffer {
  const head = Buffer.alloc(4 + 4 * count)
  head.writeUInt32LE(count, 0)
  for (let at = 0; at < count; at++) head.writeUInt32LE(5, 4 + 4 * at)
  return Buffer.concat([head, Buffer.from('+OK\r\n'.repeat(count))])
}

test('frames after a refused one are resent, and each request runs at most once', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { clock, forwards, ran, replies, send } = lossyPair(0.1, seed)
    for (let number = 0; number < 300; number++) {
      send(number)
      forwards.flush()
      clock.run(number % 2)
    }
    for (let ms = 0; ms < 5000; ms += 10) {
      forwards.flush()
      clock.run(10)
    }
    assert.equal(new Set(ran).size, ran.length, `seed ${seed}`)
    assert.equal(replies.filter((reply) => reply === '+OK\r\n').length, ran.length, `seed ${seed}`)
    assert.deepEqual([replies.length, forwards.count], [300, 0])
    assert.ok(forwards.counters.framesResent > 10)
  }
})

test('after a link fails with a frame in flight, later frames run once and in order', () => {
  const { clock, forwards, ran, replies, send, breakNext } = lossyPair(0, 1)
  for (let number = 0; number < 5; number++) {
    if (number === 1) breakNext()
    send(number)
    forwards.flush()
  }
  clock.run(100)
  assert.deepEqual(ran, [0, 2, 3, 4])
  assert.deepEqual(
    replies.map((reply) => reply.split(/\s/)[0]),
    ['-TIMEOUT', '+OK', '+OK', '+OK', '+OK'],
  )
})

test('a frame of a closed link does not run after a later frame has arrived', () => {
  const order = new FrameOrder(() => true)
  assert.ok(order.tryAccept('a', GENERATION, 0, 1))
  assert.ok(order.tryAccept('a', GENERATION, 1, 3))
  assert.ok(!order.tryAccept('a', GENERATION, 1, 2))
  assert.equal(order.lastOf('a', GENERATION), 3)
  assert.ok(order.tryAccept('a', GENERATION + 1, 0, 1), 'a new life begins anew')
  assert.ok(!order.tryAccept('a', GENERATION, 3, 4), 'and ends the one before')
})

test('over the limit of tracked peers, the first disconnected one is evicted', () => {
  const order = new FrameOrder((peerId) => peerId === 'a')
  order.limits.peersMax = 2
  for (const id of ['a', 'b', 'c']) order.tryAccept(id, GENERATION, 0, 7)
  assert.deepEqual(
    ['a', 'b', 'c'].map((id) => order.lastOf(id, GENERATION)),
    [7, 0, 7],
  )
})

test('requests of a restarted node are accepted even if its clock was set back', () => {
  const order = new FrameOrder(() => true)
  const [before, after] = [2000, 1000]
  assert.ok(order.tryAccept('a', before, 0, 1))
  assert.ok(order.tryAccept('a', before, 1, 2))
  assert.ok(!order.tryAccept('a', after, 1, 2), 'a frame before it is missing')
  assert.equal(order.lastOf('a', after), 0)
  assert.ok(order.tryAccept('a', after, 0, 3))
  assert.ok(order.tryAccept('a', after, 3, 4))
})
