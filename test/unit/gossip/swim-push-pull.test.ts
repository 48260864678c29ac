/*
 * Tests push/pull sync on a single SWIM member: digests, delta exchange, joins, unknown members, and how far a received
 * member list is trusted.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { MemberRecord } from '../../../gossip/member.ts'
import type { Message } from '../../../gossip/messages.ts'
import { BUCKET_COUNT, bucketOf, hashOfId } from '../../../gossip/swim/digest.ts'
import { Members } from '../../../gossip/swim/members.ts'
import { ACK, DEAD, type Entry, PING, PUSH_PULL, SUSPECT, SYNC } from '../../../gossip/swim/messages.ts'
import { recordOf, SwimHarness } from './swim-harness.ts'

function entryOf(record: MemberRecord, rank = 0): Entry {
  const { id, generation, incarnation, address, roles, meta } = record
  return [id, generation, incarnation, address, roles, meta, rank]
}

/** The digest of a list of these members. */
function sumsOf(self: MemberRecord, ...others: MemberRecord[]): number[] {
  const members = new Members(self, () => 0, 0)
  for (const other of others) members.add(other, 0)
  return members.sums
}

const bucketOfId = (id: string): number => bucketOf(hashOfId(id))
const reply = (...entries: Entry[]): Message => [PUSH_PULL, true, false, [], entries]

test('equal digests end the exchange without a reply', () => {
  const harness = SwimHarness.withPeers(3)
  const sums = sumsOf(recordOf('n1'), recordOf('n0'), recordOf('n2'), recordOf('n3'))
  harness.receive('n1', [SYNC, false, sums], true)
  assert.deepEqual(harness.packets, [])
  assert.equal(harness.swim.counters.syncsEqual, 1)
})

test('if digests differ, only the differing buckets are sent, over a stream', () => {
  const harness = SwimHarness.withPeers(40)
  const others = Array.from({ length: 40 }, (_, at) => recordOf(`n${at + 1}`))
  others[4] = recordOf('n5', { incarnation: 3 })
  harness.receive('n1', [SYNC, false, sumsOf(recordOf('n0'), ...others)], true)
  assert.equal(harness.packets.length, 1)
  assert.equal(harness.packets[0]!.transport, 'stream')
  const [, isReply, isJoin, buckets, entries] = harness.packets[0]!.messages[0] as unknown as [
    number,
    boolean,
    boolean,
    number[],
    Entry[],
  ]
  assert.deepEqual([isReply, isJoin, buckets], [false, false, [bucketOfId('n5')]])
  assert.ok(entries.some(([id]) => id === 'n5'))
  assert.ok(entries.every(([id]) => bucketOfId(id) === bucketOfId('n5')))
})

test('a received list is merged, and records that the other side lacks are sent back', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receiveAlive(recordOf('n1', { incarnation: 4 }))
  harness.clearRecorded()
  const all = Array.from({ length: BUCKET_COUNT }, (_, bucket) => bucket)
  const entries = [entryOf(recordOf('n1')), entryOf(recordOf('n7')), entryOf(recordOf('n2'))]
  harness.receive('n7', [PUSH_PULL, false, false, all, entries], true)
  assert.deepEqual(harness.events, ['joined n7 1000.0'])
  const [back] = harness.sent(PUSH_PULL)
  assert.equal(back!.to, recordOf('n7').address)
  assert.equal(back!.message[1], true)
  const ids = (back!.message[4] as Entry[]).map(([id, , incarnation]) => `${id}.${incarnation}`)
  assert.deepEqual(ids.sort(), ['n0.0', 'n1.4'])
})

test('a reply never gets a reply', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', reply(entryOf(recordOf('n8'))), true)
  assert.deepEqual(harness.events, ['joined n8 1000.0'])
  assert.deepEqual(harness.packets, [])
})

test('a dead member in a list counts only as a suspicion by the sender of the list', () => {
  const harness = SwimHarness.withPeers(3)
  harness.receive('n2', reply(entryOf(recordOf('n1'), 2)), true)
  assert.deepEqual(harness.events, ['suspect n1 1000.0 by n2'])
  harness.receive('n3', reply(entryOf(recordOf('n1'), 2)), true)
  assert.equal(harness.swim.counters.confirmations, 0, 'a list confirms nothing')
  assert.equal(harness.livenessOf('n1'), 'suspect')
})

test('a leave in a list is accepted; unknown members that are dead or have left are ignored', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive(
    'n2',
    reply(entryOf(recordOf('n1'), 3), entryOf(recordOf('n8'), 3), entryOf(recordOf('n9'), 2)),
    true,
  )
  assert.deepEqual(harness.events, ['left n1 1000.0'])
  assert.equal(harness.swim.size, 3)
})

test('an unknown suspect member in a list is added and suspected', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n2', reply(entryOf(recordOf('n8'), 1)), true)
  assert.deepEqual(harness.events, ['joined n8 1000.0', 'suspect n8 1000.0 by n2'])
})

test('a list that suspects this member gets a refutation', () => {
  for (const rank of [1, 2, 3]) {
    const harness = SwimHarness.withPeers(2)
    harness.receive('n2', reply(entryOf(recordOf('n0', { incarnation: 2 }), rank)), true)
    assert.equal(harness.swim.self.incarnation, 3)
  }
})

test('a list with a later incarnation of this member makes it choose an even later one', () => {
  for (const rank of [0, 2, 3]) {
    const harness = SwimHarness.withPeers(2)
    harness.receive('n2', reply(entryOf(recordOf('n0', { generation: 5000 }), rank)), true)
    assert.deepEqual(harness.events, ['self new-generation 5001.0'])
  }
})

test('a joining member contacts every seed except itself, and does not forward what it learns', () => {
  const harness = SwimHarness.withPeers(0)
  harness.swim.join(['10.0.0.1:7001', '10.0.0.1:7000', '10.0.0.1:7002', '10.0.0.1:7001'])
  assert.deepEqual(
    harness.sent(SYNC).map(({ to, transport: way, message }) => [to, way, message[1]]),
    [
      ['10.0.0.1:7001', 'stream', true],
      ['10.0.0.1:7002', 'stream', true],
    ],
  )
  assert.equal(harness.swim.hasJoined, false)
  while (harness.swim.takeBroadcasts(1400).length > 0);
  const entries = [entryOf(recordOf('n1')), entryOf(recordOf('n2'))]
  harness.receive('n1', [PUSH_PULL, false, true, [], entries], true)
  assert.deepEqual(harness.events, ['joined n1 1000.0', 'joined n2 1000.0'])
  assert.equal(harness.swim.hasJoined, true)
  assert.equal(harness.swim.broadcastsWaiting, 0)
})

test('a member without peers contacts its seeds again with backoff; one with peers does not', () => {
  const harness = SwimHarness.withPeers(0, { probeIntervalMs: 100_000, pauseMs: 200_000 })
  harness.swim.join(['10.0.0.1:7001'])
  harness.advance(10_000)
  const early = harness.sent(SYNC).length
  assert.ok(early >= 4 && early <= 7, `${early}`)
  harness.clearRecorded()
  harness.advance(60_000)
  const late = harness.sent(SYNC).length
  assert.ok(late >= 2 && late <= 8, `${late}`)
  harness.receiveAlive(recordOf('n1'))
  harness.clearRecorded()
  harness.advance(25_000)
  assert.ok(harness.sent(SYNC).every(({ message }) => message[1] === false))
})

test('a seed with no known live member is contacted on every push/pull', () => {
  const harness = SwimHarness.withPeers(1, { relayCount: 0, pushPullIntervalMs: 1000 })
  harness.swim.join(['10.0.0.1:7001', '10.9.9.9:7000'])
  harness.clearRecorded()
  harness.advance(1000)
  const called = new Set(harness.sent(SYNC).map(({ to }) => to))
  harness.advance(10_000)
  for (const { to } of harness.sent(SYNC)) called.add(to)
  assert.deepEqual([...called].sort(), ['10.0.0.1:7001', '10.9.9.9:7000'])
})

test('a large mesh syncs lists less often when stable, and every interval when changing', () => {
  const harness = SwimHarness.withPeers(99, {
    pushPullIntervalMs: 1000,
    probeIntervalMs: 60_000,
    pauseMs: 100_000,
  })
  harness.advance(1000)
  harness.clearRecorded()
  harness.advance(12_000)
  assert.equal(harness.sent(SYNC).length, 4)
  harness.receive('n1', reply(entryOf(recordOf('n200'))), true)
  harness.clearRecorded()
  harness.advance(1000)
  assert.equal(harness.sent(SYNC).length, 1)
})

// Guards gossip/swim/swim.ts: without datagrams no gossip arrives, so member lists are the only source of updates.
test('lists are compared six times as often while a member is reachable only by streams', () => {
  const harness = SwimHarness.withPeers(1, { pushPullIntervalMs: 30_000 })
  const comparisonsIn = (durationMs: number, isStream: boolean): number => {
    let count = 0
    for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
      harness.clearRecorded()
      harness.advance(50)
      count += harness.sent(SYNC).length
      for (const { message, transport: way } of harness.sent(PING))
        if ((way === 'stream') === isStream) harness.receive('n1', [ACK, message[1]], isStream)
    }
    return count
  }
  assert.equal(comparisonsIn(60_000, false), 2)
  comparisonsIn(60_000, true)
  assert.equal(harness.swim.isUdpBlocked('n1'), true)
  assert.equal(comparisonsIn(60_000, true), 12)
})

test('an unknown member that pings us gets a request for its list, once per interval', () => {
  const harness = SwimHarness.withPeers(0)
  harness.receive('n7', [PING, 1, 'n0', 1000])
  harness.receive('n8', [PING, 1, 'n0', 1000])
  assert.deepEqual(
    harness.sent(SYNC).map(({ to }) => to),
    [recordOf('n7').address],
  )
  harness.advance(1000)
  harness.receive('n8', [PING, 1, 'n0', 1000])
  assert.equal(harness.sent(SYNC).length, 2)
})

test('members restored from a previous run are listed immediately, and reported only to the host application', () => {
  const harness = new SwimHarness()
  harness.swim.assume([recordOf('n1'), recordOf('n2'), recordOf('n1'), recordOf('n0')])
  harness.swim.start()
  assert.deepEqual(harness.events, ['joined n1 1000.0', 'joined n2 1000.0'])
  assert.equal(harness.swim.broadcastsWaiting, 1, 'our own record only')
})

test('gossip by a suspect accuser about an unknown member changes nothing', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receive('n1', [SUSPECT, 'n9', 1000, 0, 'n1'])
  harness.receive('n1', [DEAD, 'n9', 1000, 0, 'n1'])
  assert.deepEqual(harness.events, [])
  assert.equal(harness.swim.broadcastsWaiting, 0)
})
