/*
 * Lost frames of forwarded requests: each request runs once, and none overtakes another, however many frames and
 * replies are lost.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../resp/index.ts'
import { frameNumberOf, rawsAt } from '../../src/routing/forwarding/forward-codec.ts'
import { FrameOrder } from '../../src/routing/forwarding/frame-order.ts'
import { Forwards } from '../../src/routing/forwarding.ts'
import { Clock, rngOf } from '../transport/mesh-world.ts'

const BIRTH = 1
/** How long it takes to detect that the last frame was lost. */
const INQUIRY_MS = 100

/**
 * One node that forwards requests, another that runs them, and a link between them that loses a share of its frames.
 */
function lossyPair(lossShare: number, seed: number) {
  const clock = new Clock()
  const rng = rngOf(seed)
  const order = new FrameOrder(() => true)
  const ran: number[] = []
  const replies: string[] = []
  const forwards: Forwards = new Forwards({
    ask: (_peerId, previous, body, length, answered) => {
      const own = Buffer.from(body.subarray(0, length))
      const isLost = rng() < lossShare
      const answerMs = rng() < lossShare ? INQUIRY_MS : 1
      if (isLost) return clock.after(INQUIRY_MS, () => answered({ kind: 'lost', lastTaken: undefined }))
      clock.after(1, () => {
        if (order.takes('a', BIRTH, previous, frameNumberOf(own))) {
          const numbers = [...own.toString('latin1', rawsAt(own)).matchAll(/k\r\n\$\d+\r\n(\d+)/g)]
          ran.push(...numbers.map((match) => Number(match[1])))
          const bytes = repliesTo(numbers.length)
          clock.after(answerMs, () => answered({ kind: 'answer', bytes, start: 0, end: bytes.length }))
        } else {
          const lastTaken = order.lastOf('a', BIRTH)
          clock.after(answerMs, () => answered({ kind: 'lost', lastTaken }))
        }
      })
    },
    keepsOrder: () => true,
    askReplies: () => {},
    linkOf: () => undefined,
    primaryId: () => 'b',
    clock: {
      monotonicMs: () => clock.nowMs,
      wallMs: () => clock.nowMs,
      after: (delayMs, run) => clock.after(delayMs, run),
    },
    wake: () => {},
    withScript: () => undefined,
    onRoom: () => {},
  })
  const link = { fillSlot: (_place: number, reply: Buffer) => void replies.push(reply.toString('latin1')) }
  const send = (number: number): void => {
    const asked = { slot: 1, isWrite: true, database: 0, clientFlags: 0, tries: 0, asker: null, request: 0 }
    const item = { link, place: 0, ...asked, order: 0, isDone: false, start: 0, end: 0 }
    forwards.forward('b', Args.from('SET', 'k', String(number)), item)
  }
  return { clock, forwards, order, ran, replies, send }
}

function repliesTo(count: number): Buffer {
  const head = Buffer.alloc(4 + 4 * count)
  head.writeUInt32LE(count, 0)
  for (let at = 0; at < count; at++) head.writeUInt32LE(5, 4 + 4 * at)
  return Buffer.concat([head, Buffer.from('+OK\r\n'.repeat(count))])
}

test('whatever frames are lost, each request runs once, in the order of sending', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { clock, forwards, ran, replies, send } = lossyPair(0.3, seed)
    for (let number = 0; number < 300; number++) {
      send(number)
      if (number % 3 > 0) continue
      forwards.flush()
      clock.run(number % 5)
    }
    forwards.flush()
    clock.run(20_000)
    assert.deepEqual(
      ran,
      Array.from({ length: 300 }, (_, number) => number),
      `seed ${seed}`,
    )
    assert.deepEqual([replies.length, new Set(replies).size, forwards.count], [300, 1, 0])
    assert.ok(forwards.counters.framesLost > 10)
  }
})

test('a request that never arrives is reported as not run', () => {
  const { clock, forwards, ran, replies, send } = lossyPair(1, 1)
  send(1)
  for (let ms = 0; ms < 200_000; ms += 50) {
    forwards.flush()
    clock.run(50)
  }
  assert.deepEqual([ran, replies], [[], ['-CLUSTERDOWN the primary of the slot does not answer\r\n']])
})

test('a frame of a closed link does not run after a later frame has arrived', () => {
  const order = new FrameOrder(() => true)
  assert.ok(order.takes('a', BIRTH, 0, 1))
  assert.ok(order.takes('a', BIRTH, 1, 3))
  assert.ok(!order.takes('a', BIRTH, 1, 2))
  assert.equal(order.lastOf('a', BIRTH), 3)
  assert.ok(order.takes('a', BIRTH + 1, 0, 1), 'a new life begins anew')
  assert.ok(!order.takes('a', BIRTH, 3, 4), 'and ends the one before')
})

test('above the limit of remembered peers the first one without a link is forgotten', () => {
  const order = new FrameOrder((peerId) => peerId === 'a')
  order.limits.peersMax = 2
  for (const id of ['a', 'b', 'c']) order.takes(id, BIRTH, 0, 7)
  assert.deepEqual(
    ['a', 'b', 'c'].map((id) => order.lastOf(id, BIRTH)),
    [7, 0, 7],
  )
})

test('requests of a restarted node are accepted even if its clock was set back', () => {
  const order = new FrameOrder(() => true)
  const [before, after] = [2000, 1000]
  assert.ok(order.takes('a', before, 0, 1))
  assert.ok(order.takes('a', before, 1, 2))
  assert.ok(!order.takes('a', after, 1, 2), 'a frame before it was lost')
  assert.equal(order.lastOf('a', after), 0)
  assert.ok(order.takes('a', after, 0, 3))
  assert.ok(order.takes('a', after, 3, 4))
})
