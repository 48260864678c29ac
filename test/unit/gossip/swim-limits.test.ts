/*
 * Exercises every SWIM limit, and checks that hostile messages neither throw nor make changes reserved for the member
 * itself.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Message } from '../../../gossip/messages.ts'
import { LAN_CONFIG, validateSwimConfig } from '../../../gossip/swim/config.ts'
import { BUCKET_COUNT } from '../../../gossip/swim/digest.ts'
import {
  ACK,
  NACK,
  PING,
  PUSH_PULL,
  RELAY,
  SUSPECT,
  SWIM_MESSAGE_SPECS,
  SYNC,
} from '../../../gossip/swim/messages.ts'
import { SEEDS_MAX } from '../../../gossip/swim/push-pull.ts'
import { Prng } from '../../support/prng.ts'
import { isWellFormed, recordOf, SwimHarness } from './swim-harness.ts'

test('a full member list rejects and counts new members until an eviction frees capacity', () => {
  const harness = SwimHarness.withPeers(5, { membersMax: 4 })
  assert.equal(harness.swim.size, 4)
  assert.equal(harness.swim.counters.membersRefused, 2)
  harness.swim.assume([recordOf('n8')])
  assert.equal(harness.swim.counters.membersRefused, 3)
  harness.swim.evict('n1')
  harness.receiveAlive(recordOf('n9'))
  assert.equal(harness.livenessOf('n9'), 'alive')
})

test('the evicted member history is bounded and counts dropped entries', () => {
  const harness = SwimHarness.withPeers(3, { departedMax: 2 })
  for (const id of ['n1', 'n2', 'n3']) harness.swim.evict(id)
  assert.equal(harness.swim.departedCount, 2)
  assert.equal(harness.swim.counters.departedForgotten, 1)
})

test('the broadcast queue is bounded and counts dropped entries', () => {
  const harness = SwimHarness.withPeers(0, { broadcastsMax: 3 })
  for (let each = 1; each <= 5; each++) harness.receiveAlive(recordOf(`n${each}`))
  assert.equal(harness.swim.broadcastsWaiting, 3)
  assert.equal(harness.swim.counters.broadcastsDropped, 2)
})

test('probes in flight are limited', () => {
  const harness = SwimHarness.withPeers(5, { probesMax: 2 })
  for (const id of ['n1', 'n2', 'n3']) harness.swim.onLinkDown(id)
  assert.equal(harness.swim.probesInFlight, 2)
  assert.equal(harness.swim.counters.probesRefused, 1)
})

test('indirect pings are limited, and completed ones free capacity', () => {
  const harness = SwimHarness.withPeers(3, { relaysMax: 2 })
  for (let sequence = 0; sequence < 5; sequence++) harness.receive('n1', [RELAY, sequence, 'n2'])
  assert.equal(harness.sent(PING).length, 2)
  assert.equal(harness.swim.counters.relaysRefused, 3)
  harness.advance(1000)
  harness.receive('n1', [RELAY, 9, 'n2'])
  assert.equal(harness.swim.counters.relaysServed, 3)
})

test('replies to digest mismatches are rate-limited', () => {
  const harness = SwimHarness.withPeers(1, { syncRepliesPerSecond: 2 })
  const sums = new Array<number>(BUCKET_COUNT).fill(0)
  for (let each = 0; each < 5; each++) harness.receive('n1', [SYNC, false, sums], true)
  assert.equal(harness.sent(PUSH_PULL).length, 2)
  assert.equal(harness.swim.counters.syncsRefused, 3)
  harness.advance(1000)
  harness.clearRecorded()
  harness.receive('n1', [SYNC, false, sums], true)
  assert.equal(harness.sent(PUSH_PULL).length, 1)
})

test('seeds are limited', () => {
  const harness = SwimHarness.withPeers(0)
  harness.swim.join(Array.from({ length: 100 }, (_, at) => `10.1.0.1:${1000 + at}`))
  assert.equal(harness.sent(SYNC).length, SEEDS_MAX)
})

test('a list is sent in messages with a limited number of records and complete buckets', () => {
  const harness = SwimHarness.withPeers(2000)
  harness.receive('n1', [SYNC, true, new Array<number>(BUCKET_COUNT).fill(0)], true)
  const messages = harness.sent(PUSH_PULL).map(({ message }) => message)
  assert.ok(messages.length >= 3)
  const counts = messages.map((message) => (message[4] as unknown[]).length)
  assert.ok(Math.max(...counts) < 700, `${counts}`)
  assert.equal(
    counts.reduce((sum, count) => sum + count),
    2001,
  )
  const buckets = messages.flatMap((message) => message[3] as number[])
  assert.deepEqual(
    buckets,
    Array.from({ length: BUCKET_COUNT }, (_, at) => at),
  )
})

test('forged incarnations are refused however high, and the member stays unchanged', () => {
  const harness = SwimHarness.withPeers(2)
  for (const incarnation of [2 ** 21, 2 ** 31, 2 ** 32 - 1]) {
    harness.receive('n2', [7, 'n1', 1000, incarnation, 'n2'])
    harness.receive('n2', [6, 'n1', 1000, incarnation, 'n2'])
  }
  assert.equal(harness.livenessOf('n1'), 'alive')
  assert.equal(harness.swim.counters.jumpsRefused, 6)
})

test('configuration changes are atomic and apply immediately', () => {
  const harness = SwimHarness.withPeers(5)
  assert.match(harness.swim.configure({ probeIntervalMs: 400 })[0]!, /pingTimeoutMs must be below/)
  assert.equal(harness.swim.config.probeIntervalMs, 1000)
  assert.deepEqual(harness.swim.configure({ pingTimeoutMs: 100, relayCount: 1, membersMax: 6 }), [])
  const ping = harness.advanceUntilSent(PING)
  harness.advance(100)
  assert.equal(harness.sent(RELAY).length, 1)
  harness.receive(ping.message[2] as string, [ACK, ping.message[1]])
  harness.receiveAlive(recordOf('n9'))
  assert.equal(harness.swim.counters.membersRefused, 1)
  assert.throws(() => new SwimHarness({ gossipFanOut: 0 }), /gossipFanOut/)
  assert.deepEqual(validateSwimConfig({ ...LAN_CONFIG, evictAfterMs: 10_000 }), [])
})

/** Any well-formed message about a few members, with numbers near each other and near the limits. */
function anyMessage(prng: Prng): Message {
  const id = (): string => `n${prng.below(8)}`
  const generation = (): number => prng.pick([0, 999, 1000, 1001, 2000, 2 ** 52 - 1, 2 ** 52])
  const incarnation = (): number => prng.pick([0, 1, 2, 3, 2 ** 20, 2 ** 21, 2 ** 32 - 1])
  const sequence = (): number => prng.pick([0, 1, prng.bits(), 2 ** 32 - 1])
  const record = (): unknown[] => [
    id(),
    generation(),
    incarnation(),
    prng.pick([recordOf(id()).address, '[::1]:1', 'host.example:65535']),
    prng.pick([[], ['a'], ['a', 'dc-b']]),
    prng.bytes(prng.pick([0, 1, 512])),
  ]
  switch (prng.between(1, 9)) {
    case PING:
      return [PING, sequence(), id(), generation()]
    case ACK:
      return [ACK, sequence()]
    case RELAY:
      return [RELAY, sequence(), id()]
    case NACK:
      return [NACK, sequence()]
    case 5:
      return [5, ...record()]
    case SUSPECT:
      return [SUSPECT, id(), generation(), incarnation(), id()]
    case 7:
      return [7, id(), generation(), incarnation(), id()]
    case SYNC:
      return [SYNC, prng.chance(0.5), Array.from({ length: BUCKET_COUNT }, () => prng.bits())]
    default: {
      const entries = Array.from({ length: prng.below(6) }, () => [...record(), prng.below(4)])
      return [PUSH_PULL, prng.chance(0.5), prng.chance(0.5), [prng.below(BUCKET_COUNT)], entries]
    }
  }
}

test('a hundred thousand hostile messages: nothing throws, all limits hold, and all sent messages are well formed', () => {
  const prng = new Prng(99)
  const harness = SwimHarness.withPeers(4, {
    membersMax: 6,
    broadcastsMax: 5,
    relaysMax: 10,
    departedMax: 3,
    evictAfterMs: 5000,
  })
  let generation = 0
  for (let each = 0; each < 100_000; each++) {
    const message = anyMessage(prng)
    assert.ok(isWellFormed(message), JSON.stringify(message))
    const sender = {
      id: `n${prng.below(9)}`,
      address: recordOf(`n${prng.below(9)}`).address,
      isStream: prng.chance(0.5),
    }
    harness.swim.onMessage(sender, message)
    if (prng.chance(0.01)) harness.advance(prng.below(500))
    if (prng.chance(0.001)) harness.swim.evict(`n${prng.below(8)}`)
    if (harness.packets.length > 1000) harness.clearRecorded()
    const { swim } = harness
    assert.ok(swim.size <= 6 && swim.broadcastsWaiting <= 5 && swim.departedCount <= 3)
    assert.ok(swim.suspicionCount <= swim.size && swim.self.generation >= generation)
    generation = swim.self.generation
  }
  assert.equal(harness.swim.self.id, 'n0')
  assert.equal(harness.swim.self.address, recordOf('n0').address)
  assert.ok(harness.swim.counters.jumpsRefused > 0)
})

test('message kinds of other subsystems are counted and ignored', () => {
  const harness = SwimHarness.withPeers(1)
  for (const kind of [0, 10, 20, 59, -1]) harness.receive('n1', [kind, 'whatever'])
  assert.equal(harness.swim.counters.messagesUnknown, 5)
  assert.deepEqual(harness.packets, [])
  assert.equal(SWIM_MESSAGE_SPECS.length, 9)
})
