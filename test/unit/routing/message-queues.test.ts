/*
 * Tests pub/sub backpressure: fast publishers wait for nodes with a backlog, but not for unresponsive nodes.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../resp/index.ts'
import type { DeliveryStatus } from '../../../src/routing/pubsub/message-queues.ts'
import { PubsubRelay } from '../../../src/routing/pubsub/pubsub-relay.ts'
import { Channels } from '../../../src/session/channels.ts'
import { createInternalSession } from '../../../src/session/internal-session.ts'
import { Monitors } from '../../../src/session/monitors.ts'
import type { Session } from '../../../src/session/session.ts'
import { NO_LEASES } from '../../support/no-leases.ts'

const MESSAGE = Buffer.alloc(100_000)
const WINDOW = 10
const PATIENCE_MS = 1000

/** A publisher and its peers. The test controls message delivery. */
class Harness {
  nowMs = 0
  readonly peers = new Set(['b', 'c'])
  /** How many messages each node has received. */
  readonly arrived: Record<string, number> = { b: 0, c: 0 }
  /** The links to these nodes accept no output. */
  readonly unreachable = new Set<string>()
  readonly relay: PubsubRelay
  readonly #questions: { peerId: string; callback: (hearing: DeliveryStatus) => void }[] = []

  constructor() {
    const take = (peerId: string, { count }: { count: number }): boolean => {
      if (this.unreachable.has(peerId)) return false
      this.arrived[peerId]! += count
      return true
    }
    this.relay = new PubsubRelay(
      { channels: new Channels(), monitors: new Monitors() },
      {
        peers: () => this.peers,
        send: take,
        requestAck: (peerId, callback) => void this.#questions.push({ peerId, callback }),
        wake() {},
        leases: NO_LEASES,
        toEdges: () => {},
      },
    )
    this.relay.queues.limits.windowBytes = WINDOW * MESSAGE.length
    this.relay.queues.limits.timeoutMs = PATIENCE_MS
    this.tick(0)
  }

  /** Replies to all requests that a node has received, including those that arrive meanwhile. */
  answer(peerId: string, hearing: DeliveryStatus): void {
    for (let at = 0; at < this.#questions.length; at++) {
      if (this.#questions[at]!.peerId !== peerId) continue
      this.#questions.splice(at--, 1)[0]!.callback(hearing)
    }
  }

  tick(ms: number): void {
    this.nowMs += ms
    this.relay.onTick(this.nowMs)
  }
}

class Publisher {
  published = 0
  readonly session: Session
  #holds = 0

  constructor() {
    const session = createInternalSession()
    const connection = {
      ...session.connection,
      hold: () => void this.#holds++,
      release: () => void this.#holds--,
    }
    this.session = Object.assign(session, { connection })
  }

  get isHeld(): boolean {
    return this.#holds > 0
  }

  /** Publishes until the client has to wait, but at most this many messages. */
  publish({ relay }: Harness, count: number): void {
    for (let left = count; left > 0 && !this.isHeld; left--) {
      relay.publish(this.session, Args.from('PUBLISH', 'c', MESSAGE))
      this.published++
    }
    relay.flush()
  }
}

test('a client that publishes faster than messages can be sent waits, and every message arrives', () => {
  const harness = new Harness()
  const publisher = new Publisher()
  for (let round = 0; round < 20; round++) {
    publisher.publish(harness, 1000)
    assert.ok(publisher.isHeld)
    assert.ok(harness.relay.queues.queuedBytes <= 4 * MESSAGE.length, 'hardly more waits than the link takes')
    harness.answer('b', 'heard')
    assert.ok(publisher.isHeld, 'the other one has yet to hear')
    harness.answer('c', 'heard')
    assert.ok(!publisher.isHeld)
  }
  assert.ok(publisher.published >= 20 * WINDOW)
  assert.deepEqual(harness.arrived, { b: publisher.published, c: publisher.published })
  assert.equal(harness.relay.counters.dropped, 0)
})

test('each of many publishers may have one extra message in flight, and resumes when the queue drains', () => {
  const harness = new Harness()
  const publishers = Array.from({ length: 100 }, () => new Publisher())
  for (const publisher of publishers) publisher.publish(harness, 1)
  const held = publishers.filter(({ isHeld }) => isHeld).length
  assert.ok(held >= publishers.length - WINDOW - 4)
  assert.equal(
    harness.arrived.b! * MESSAGE.length + harness.relay.queues.queuedBytes > 99 * MESSAGE.length,
    true,
  )
  for (const peerId of ['b', 'c']) harness.answer(peerId, 'heard')
  assert.deepEqual(harness.arrived, { b: 100, c: 100 })
  assert.ok(publishers.every(({ isHeld }) => !isHeld))
})

test('a hung node delays publishers once, briefly, and not again until it replies', () => {
  const harness = new Harness()
  const publisher = new Publisher()
  publisher.publish(harness, 1000)
  harness.answer('b', 'heard')
  harness.tick(PATIENCE_MS)
  assert.ok(publisher.isHeld)
  harness.tick(1)
  assert.ok(!publisher.isHeld)
  for (let round = 0; round < 10; round++) {
    publisher.publish(harness, WINDOW / 2)
    harness.answer('b', 'heard')
    assert.ok(!publisher.isHeld)
  }
  assert.equal(harness.arrived.c, publisher.published, 'its link has taken all of it')
  harness.answer('c', 'heard')
  publisher.publish(harness, 1000)
  assert.ok(publisher.isHeld, 'it is waited for again')
})

test('a node that is unreachable or gone loses messages and delays no publisher', () => {
  for (const end of ['cut off', 'gone']) {
    const harness = new Harness()
    const publisher = new Publisher()
    publisher.publish(harness, 1000)
    harness.answer('b', 'heard')
    if (end === 'gone') {
      harness.peers.delete('c')
      harness.tick(1)
    } else {
      harness.unreachable.add('c')
      harness.answer('c', 'gone')
    }
    assert.ok(!publisher.isHeld, end)
    publisher.publish(harness, WINDOW / 2)
    assert.equal(harness.arrived.b, publisher.published)
    assert.ok(harness.arrived.c! < publisher.published)
  }
})

test('a request is resent if the link was full', () => {
  const harness = new Harness()
  const publisher = new Publisher()
  publisher.publish(harness, 1000)
  harness.answer('b', 'heard')
  harness.answer('c', 'later')
  assert.ok(publisher.isHeld)
  harness.tick(1)
  harness.answer('c', 'heard')
  assert.ok(!publisher.isHeld)
  assert.equal(harness.arrived.c, publisher.published)
})

test('messages to shard channels count against the same limit', () => {
  const harness = new Harness()
  const publisher = new Publisher()
  for (let i = 0; i < 1000 && !publisher.isHeld; i++)
    harness.relay.publishToShard(publisher.session, Args.from('SPUBLISH', 'c', MESSAGE))
  assert.ok(publisher.isHeld)
  for (const peerId of ['b', 'c']) harness.answer(peerId, 'heard')
  assert.ok(!publisher.isHeld)
  assert.equal(harness.relay.counters.dropped, 0)
})

test('the queue for one node is limited, and further messages are dropped', () => {
  const harness = new Harness()
  harness.relay.queues.limits.queueBytes = 5 * MESSAGE.length
  for (let i = 0; i < 100; i++) new Publisher().publish(harness, 1)
  const { queuedBytes } = harness.relay.queues
  assert.ok(queuedBytes > 4 * MESSAGE.length && queuedBytes <= 5 * MESSAGE.length)
  for (const peerId of ['b', 'c']) harness.answer(peerId, 'heard')
  const { dropped } = harness.relay.counters
  assert.ok(dropped > 0)
  assert.equal(harness.arrived.b! + harness.arrived.c!, 200 - dropped)
})
