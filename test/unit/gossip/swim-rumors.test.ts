/*
 * Tests how a SWIM member handles gossip about other members, itself and duplicates of its id, including leaves,
 * evictions and updates.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ACK, ALIVE, aliveOf, DEAD, PING, SUSPECT } from '../../../gossip/swim/messages.ts'
import { INCARNATION_JUMP_MAX } from '../../../gossip/swim/precedence.ts'
import { recordOf, SwimHarness, senderOf } from './swim-harness.ts'

const broadcastsOf = (harness: SwimHarness): unknown[] => [...harness.swim.takeBroadcasts(1400)]

test('an unknown member joins with its own message, once, and the message is forwarded', () => {
  const harness = SwimHarness.withPeers(0)
  harness.receiveAlive(recordOf('n1'))
  harness.receiveAlive(recordOf('n1'), senderOf('n2'))
  assert.deepEqual(harness.events, ['joined n1 1000.0'])
  assert.deepEqual(broadcastsOf(harness), [aliveOf(recordOf('n1'))])
  assert.equal(harness.swim.aliveCount, 2)
})

test('a member refutes a suspicion with a higher incarnation, by broadcast and by an immediate reply to the sender', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', [SUSPECT, 'n0', 1000, 5, 'n2'])
  assert.equal(harness.swim.self.incarnation, 6)
  assert.equal(harness.swim.awarenessScore, 1)
  const refutation = aliveOf(recordOf('n0', { incarnation: 6 }))
  assert.deepEqual(broadcastsOf(harness), [refutation])
  assert.deepEqual(harness.sent(ALIVE)[0], {
    to: recordOf('n1').address,
    transport: 'datagram',
    atMs: harness.nowMs,
    message: refutation,
  })
  harness.receive('n1', [DEAD, 'n0', 1000, 6, 'n1'])
  assert.equal(harness.swim.self.incarnation, 7)
  assert.deepEqual(harness.events, ['self refuted 1000.6', 'self refuted 1000.7'])
})

test('an outdated suspicion causes only a reply to its sender', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', [SUSPECT, 'n0', 1000, 5, 'n2'])
  harness.clearRecorded()
  harness.receive('n1', [SUSPECT, 'n0', 1000, 5, 'n2'])
  harness.receive('n1', [DEAD, 'n0', 400, 9, 'n2'])
  assert.equal(harness.swim.self.incarnation, 6)
  assert.equal(harness.swim.awarenessScore, 1)
  assert.equal(harness.swim.counters.staleRumors, 2)
  assert.equal(harness.sent(ALIVE).length, 2)
  assert.deepEqual(harness.events, [])
})

test('a death report about a later incarnation of this member makes it choose an even later one', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', [SUSPECT, 'n0', 2000, 3, 'n2'])
  assert.equal(harness.swim.self.generation, 1000, 'a suspect may be a namesake that still lives')
  harness.receive('n1', [DEAD, 'n0', 2000, 3, 'n2'])
  assert.deepEqual([harness.swim.self.generation, harness.swim.self.incarnation], [2001, 0])
  assert.deepEqual(harness.events, ['self new-generation 2001.0'])
  assert.equal(harness.swim.counters.newGenerations, 1)
})

test('a ping to a later generation of this member makes it choose an even later one', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receive('n1', [PING, 7, 'n0', 3000])
  assert.equal(harness.swim.self.generation, 3001)
  assert.deepEqual(
    harness.packets[0]!.messages.map((message) => message[0]),
    [ACK, ALIVE],
  )
})

test('an incarnation that jumps too far is refused, about others and about ourselves', () => {
  const harness = SwimHarness.withPeers(1)
  const far = INCARNATION_JUMP_MAX + 1
  harness.receive('n2', [SUSPECT, 'n1', 1000, far, 'n2'])
  harness.receive('n2', [DEAD, 'n1', 1000, far, 'n2'])
  harness.receiveAlive(recordOf('n1', { incarnation: far }))
  harness.receive('n2', [DEAD, 'n0', 1000, far, 'n2'])
  harness.receiveAlive(recordOf('n0', { incarnation: far }), senderOf('n2'))
  assert.equal(harness.swim.counters.jumpsRefused, 5)
  assert.deepEqual(harness.events, [])
  assert.equal(harness.swim.self.incarnation, 0)
  assert.equal(harness.livenessOf('n1'), 'alive')
})

test('a member can still refute when its incarnation or generation has reached the maximum', () => {
  const harness = SwimHarness.withPeers(1, {}, recordOf('n0', { incarnation: 0xffffffff }))
  harness.receive('n1', [SUSPECT, 'n0', 1000, 0xffffffff, 'n1'])
  assert.deepEqual([harness.swim.self.generation, harness.swim.self.incarnation], [1001, 0])
  harness.receive('n1', [DEAD, 'n0', 2 ** 52, 0, 'n1'])
  assert.equal(harness.swim.self.generation, 1001)
  assert.equal(harness.swim.counters.jumpsRefused, 1)
})

test('an outdated alive message about a dead member sends it the death report, once per interval', () => {
  const harness = SwimHarness.withPeers(3)
  harness.receive('n2', [DEAD, 'n1', 1000, 4, 'n2'])
  harness.clearRecorded()
  const moved = recordOf('n1', { incarnation: 2, address: '10.0.0.9:7999' })
  harness.receiveAlive(moved, senderOf('n3'))
  harness.receiveAlive(moved, senderOf('n3'))
  const accusations = harness.sent(DEAD)
  assert.deepEqual(
    accusations.map(({ to, message }) => [to, message]),
    [['10.0.0.9:7999', [DEAD, 'n1', 1000, 4, 'n0']]],
  )
  assert.equal(harness.livenessOf('n1'), 'dead')
  harness.receiveAlive(recordOf('n1', { incarnation: 5 }))
  assert.deepEqual(harness.events, ['alive n1 1000.5'])
})

test('a dead member that contacts us gets its death report', () => {
  const harness = SwimHarness.withPeers(3)
  harness.receive('n2', [DEAD, 'n1', 1000, 0, 'n2'])
  harness.clearRecorded()
  harness.receive('n1', [PING, 7, 'n0', 1000])
  assert.equal(harness.sent(ACK).length, 1)
  assert.equal(harness.sent(DEAD)[0]!.to, recordOf('n1').address)
})

test('dead members are contacted one per interval, as long as they are listed', () => {
  const harness = SwimHarness.withPeers(3, { relayCount: 0 })
  for (const id of ['n1', 'n2', 'n3']) harness.receive('n9', [DEAD, id, 1000, 0, 'n9'])
  while (harness.swim.takeBroadcasts(1e6).length > 0);
  harness.clearRecorded()
  harness.advance(6000)
  const knocks = harness.sent(DEAD).filter(({ transport: way }) => way === 'datagram')
  assert.equal(knocks.length, 6)
  assert.equal(new Set(knocks.slice(0, 3).map(({ to }) => to)).size, 3)
})

test('dead members get gossip for thirty seconds, and members that left get none', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n9', [DEAD, 'n1', 1000, 0, 'n9'])
  harness.receive('n2', [DEAD, 'n2', 1000, 0, 'n2'])
  const gossipTo = (): Set<string> => {
    harness.packets = []
    harness.swim.updateSelf({ meta: Uint8Array.of(harness.nowMs & 255) })
    harness.advance(1000)
    return new Set(harness.packets.filter(({ transport: way }) => way === 'packed').map(({ to }) => to))
  }
  assert.deepEqual([...gossipTo()], [recordOf('n1').address])
  harness.advance(30_000)
  assert.deepEqual([...gossipTo()], [])
})

test('a leave is not a death: no suspicion, no contact attempts, and older messages change nothing', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n1', [DEAD, 'n1', 1000, 0, 'n1'])
  assert.deepEqual(harness.events, ['left n1 1000.0'])
  harness.receiveAlive(recordOf('n1'), senderOf('n2'))
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  harness.receive('n2', [DEAD, 'n1', 1000, 0, 'n2'])
  assert.equal(harness.livenessOf('n1'), 'left')
  assert.equal(harness.swim.aliveCount, 2)
  harness.receiveAlive(recordOf('n1', { generation: 2000 }))
  assert.deepEqual(harness.events, ['left n1 1000.0', 'joined n1 2000.0'])
})

test('a dead member that turns out to have left is reported as left', () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n2', [DEAD, 'n1', 1000, 0, 'n2'])
  harness.receive('n1', [DEAD, 'n1', 1000, 0, 'n1'])
  assert.deepEqual(harness.events, ['dead n1 1000.0', 'left n1 1000.0'])
})

test('a leaving member retransmits its leave like any broadcast, and keeps replying until stopped', () => {
  const harness = SwimHarness.withPeers(3)
  harness.swim.leave()
  harness.swim.leave()
  assert.equal(harness.swim.hasLeft, false)
  harness.receive('n1', [SUSPECT, 'n0', 1000, 0, 'n1'])
  harness.advance(2000)
  assert.equal(harness.swim.hasLeft, true)
  assert.deepEqual(
    harness.events.filter((event) => event.startsWith('self')),
    ['self-left'],
  )
  const goodbyes = harness.sent(DEAD)
  assert.equal(goodbyes.length, 4)
  assert.ok(goodbyes.every(({ message }) => message[4] === 'n0'))
  assert.equal(harness.swim.self.incarnation, 0, 'a leaving member does not refute')
  harness.receive('n1', [PING, 7, 'n0', 1000])
  assert.equal(harness.sent(ACK).length, 1)
})

test('a member that is stopped by its own leave event sets no more timers', () => {
  const harness = SwimHarness.withPeers(3)
  const { push } = harness.events
  // As in production, the leave event stops this member.
  harness.events.push = (...lines: string[]) => {
    if (lines.includes('self-left')) {
      harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
      harness.swim.stop()
    }
    return push.apply(harness.events, lines)
  }
  harness.swim.leave()
  harness.advance(60_000)
  assert.equal(harness.events.at(-1), 'self-left')
  harness.clearRecorded()
  harness.advance(60_000)
  assert.equal(harness.packets.length, 0)
  assert.equal(harness.timersCount, 0)
})

test('a member without peers leaves immediately', () => {
  const harness = SwimHarness.withPeers(0)
  harness.swim.leave()
  harness.advance(500)
  assert.deepEqual(harness.events, ['self-left'])
})

test('a restart of a live member is reported as alive, and other changes as an update', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receiveAlive(recordOf('n1', { generation: 2000, roles: ['dc-a'] }))
  harness.receiveAlive(recordOf('n1', { generation: 2000, incarnation: 1, roles: ['dc-a'] }))
  harness.receiveAlive(
    recordOf('n1', { generation: 2000, incarnation: 2, roles: ['dc-a'], address: '10.0.0.9:7001' }),
  )
  assert.deepEqual(harness.events, [
    'alive n1 2000.0',
    'updated n1 2000.0 from 1000.0',
    'updated n1 2000.2 from 2000.1',
  ])
})

test('an address change without a later generation or higher incarnation is a conflict', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receiveAlive(recordOf('n1', { address: '10.0.0.9:7001' }))
  assert.equal(harness.swim.get('n1')!.record.address, recordOf('n1').address)
  assert.equal(harness.swim.counters.idConflicts, 1)
  assert.deepEqual(harness.events, [])
})

test('updating the local record bumps the incarnation and is broadcast; an oversized update is refused', () => {
  const harness = SwimHarness.withPeers(1)
  assert.equal(harness.swim.updateSelf({ roles: ['b', 'a', 'b'], meta: Uint8Array.of(1) }), true)
  assert.deepEqual(harness.swim.self.roles, ['a', 'b'])
  assert.equal(harness.swim.self.incarnation, 1)
  assert.deepEqual(harness.events, ['self updated 1000.1'])
  assert.deepEqual(broadcastsOf(harness), [aliveOf(harness.swim.self)])
  assert.equal(harness.swim.updateSelf({ meta: new Uint8Array(513) }), false)
  assert.equal(harness.swim.updateSelf({ roles: ['no role'] }), false)
  assert.equal(harness.swim.updateSelf({ address: 'nowhere' }), false)
  assert.equal(harness.swim.self.incarnation, 1)
})

test('an evicted process stays evicted: only a restarted one can join', () => {
  const harness = SwimHarness.withPeers(2)
  harness.swim.evict('n1')
  harness.swim.evict('n0')
  harness.swim.evict('n99')
  assert.equal(harness.livenessOf('n1'), undefined)
  harness.receiveAlive(recordOf('n1', { incarnation: 50 }))
  assert.equal(harness.livenessOf('n1'), undefined)
  assert.equal(harness.swim.counters.departedRefused, 1)
  assert.deepEqual(harness.packets, [])
  harness.receiveAlive(recordOf('n1', { generation: 1001 }))
  assert.deepEqual(harness.events, ['joined n1 1001.0'])
  assert.equal(harness.swim.departedCount, 0)
})

test('standalone SWIM evicts dead members after a timeout, and the same process can return by refuting', () => {
  const harness = SwimHarness.withPeers(1, { evictAfterMs: 10_000 })
  harness.receive('n2', [DEAD, 'n1', 1000, 4, 'n2'])
  harness.advance(9000)
  assert.equal(harness.livenessOf('n1'), 'dead')
  harness.advance(3000)
  assert.equal(harness.livenessOf('n1'), undefined)
  assert.deepEqual(harness.events, ['dead n1 1000.4', 'evicted n1 1000.4'])
  harness.clearRecorded()
  harness.receiveAlive(recordOf('n1', { incarnation: 3 }))
  assert.deepEqual(harness.sent(DEAD)[0]!.message, [DEAD, 'n1', 1000, 4, 'n0'])
  harness.receiveAlive(recordOf('n1', { incarnation: 5 }))
  assert.deepEqual(harness.events, ['joined n1 1000.5'])
})

test('a member considered dead or left is notified over the transport it used, or over a stream if datagrams are lost', () => {
  const ways = (harness: SwimHarness): string[] => harness.sent(DEAD).map(({ transport: way }) => way)
  for (const [isStream, way] of [
    [true, 'stream'],
    [false, 'datagram'],
  ] as const) {
    const harness = SwimHarness.withPeers(2, { evictAfterMs: 10_000 })
    harness.receive('n2', [DEAD, 'n1', 1000, 4, 'n2'])
    harness.receive('n1', [PING, 7, 'n0', 1000], isStream)
    assert.deepEqual(ways(harness), [way])
    harness.advance(12_000)
    harness.clearRecorded()
    harness.receiveAlive(recordOf('n1'), senderOf('n1', isStream))
    assert.deepEqual(ways(harness), [way])
  }
  const harness = SwimHarness.withPeers(1)
  for (let probe = 0; probe < 3; probe++) {
    harness.advanceUntilSent(PING)
    harness.advance(510)
    const ping = harness.sent(PING).find(({ transport: way }) => way === 'stream')!
    harness.receive('n1', [ACK, ping.message[1]], true)
  }
  assert.equal(harness.swim.isUdpBlocked('n1'), true)
  harness.receive('n2', [DEAD, 'n1', 1000, 4, 'n2'])
  assert.equal(harness.advanceUntilSent(DEAD).transport, 'stream')
})

test('a suspicion is refuted over the path on which it arrived', () => {
  const harness = SwimHarness.withPeers(1)
  for (const isStream of [true, false]) harness.receive('n1', [DEAD, 'n0', 1000, 0, 'n1'], isStream)
  assert.deepEqual(
    harness.sent(ALIVE).map(({ transport: way }) => way),
    ['stream', 'datagram'],
  )
})

test('when two processes share an id, the later one wins; the other is notified once and stops sending', () => {
  const rival = recordOf('n0', { generation: 2000, address: '10.0.0.9:7000' })
  const loser = SwimHarness.withPeers(1)
  loser.swim.updateSelf({ meta: Uint8Array.of(1) })
  loser.clearRecorded()
  loser.receiveAlive(rival, senderOf('n1'))
  loser.receiveAlive({ ...rival, incarnation: 1 }, senderOf('n1'))
  assert.deepEqual(loser.events, ['id-conflict n0 2000.0 at 10.0.0.9:7000'])
  assert.equal(loser.swim.counters.idConflicts, 1)
  assert.deepEqual(broadcastsOf(loser), [])
  loser.receive('n1', [SUSPECT, 'n0', 1000, 5, 'n1'])
  assert.deepEqual(broadcastsOf(loser), [])
  assert.deepEqual(loser.packets, [])

  const winner = SwimHarness.withPeers(1)
  winner.receiveAlive(recordOf('n0', { generation: 500, address: '10.0.0.9:7000' }), senderOf('n1'))
  assert.deepEqual(winner.sent(ALIVE)[0]!.message, aliveOf(recordOf('n0')))
  assert.deepEqual(winner.events, [])
})

test('when two processes share an id and generation, the lower address wins', () => {
  const near = SwimHarness.withPeers(1)
  near.receiveAlive(recordOf('n0', { address: '10.0.0.1:10000', incarnation: 4 }), senderOf('n1'))
  assert.deepEqual(near.events, ['self refuted 1000.5'])
  const far = SwimHarness.withPeers(1, {}, recordOf('n0', { address: '10.0.0.1:10000' }))
  far.receiveAlive(recordOf('n0', { incarnation: 4 }), senderOf('n1'))
  assert.deepEqual(far.events, ['id-conflict n0 1000.4 at 10.0.0.1:7000'])
})

test('packets with our id from another address are counted, and their sender learns of us', () => {
  const harness = SwimHarness.withPeers(1)
  const twin = { id: 'n0', address: '10.0.0.9:7000', isStream: false }
  harness.swim.onMessage(twin, [PING, 7, 'n0', 1000])
  assert.equal(harness.swim.counters.idConflicts, 1)
  assert.deepEqual(
    harness.packets.map(({ to, messages }) => [to, messages[0]![0]]),
    [['10.0.0.9:7000', ALIVE]],
  )
  harness.clearRecorded()
  harness.receiveAlive(recordOf('n0', { generation: 500, address: twin.address }), twin)
  assert.deepEqual(harness.packets, [], 'no answer to an answer')
  harness.receive('n0', [PING, 8, 'n0', 1000])
  assert.deepEqual(harness.packets, [], 'our own packet')
  assert.equal(harness.swim.counters.idConflicts, 1)
})

test('a member reclaims its id when the conflicting process dies', () => {
  const harness = SwimHarness.withPeers(1)
  harness.receiveAlive(recordOf('n0', { generation: 2000, address: '10.0.0.9:7000' }), senderOf('n1'))
  harness.clearRecorded()
  harness.receive('n1', [DEAD, 'n0', 2000, 0, 'n1'])
  assert.deepEqual(harness.events, ['self new-generation 2001.0'])
  assert.deepEqual(broadcastsOf(harness), [aliveOf(recordOf('n0', { generation: 2001 }))])
})
