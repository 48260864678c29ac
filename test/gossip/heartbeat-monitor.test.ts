/*
 * The heartbeat ladder, case by case as in the second document: construction, start and stop, registration,
 * heartbeats, timeouts, revival, callbacks, configuration, and two connected nodes. Time is a number.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { MembershipEvent } from '../../gossip/events.ts'
import {
  HeartbeatLadder,
  heartbeatChannel,
  type LadderPeer,
  type LadderPorts,
  type ReplicaPort,
} from '../../gossip/heartbeats/heartbeat-monitor.ts'
import { LADDER_DEFAULTS, type LadderConfig } from '../../gossip/heartbeats/heartbeat-stages.ts'
import { SimulatedWorld } from '../support/simulated-world.ts'

const A = { clusterName: 'c1', nodeId: 'a' }

/** A clock that the test sets, and a heartbeat port that records. */
class HandClock implements LadderPorts {
  nowMs = 1000
  onMissed = (_id: string): void => {}
  readonly beats: { readonly channel: string; readonly to: readonly string[] }[] = []
  private timers: { readonly dueMs: number; readonly run: () => void }[] = []

  monotonicMs(): number {
    return this.nowMs
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.nowMs
  }

  random(): number {
    return 0.5
  }

  isCrossDc(id: string): boolean {
    return id.startsWith('far')
  }

  after(delayMs: number, run: () => void): void {
    this.timers.push({ dueMs: this.nowMs + delayMs, run })
  }

  beat(channel: string, to: readonly LadderPeer[]): void {
    this.beats.push({ channel, to: to.map((peer) => peer.id) })
  }

  advance(byMs: number): void {
    const endMs = this.nowMs + byMs
    for (;;) {
      const next = this.timers.filter((timer) => timer.dueMs <= endMs).sort((x, y) => x.dueMs - y.dueMs)[0]
      if (next === undefined) break
      this.timers = this.timers.filter((timer) => timer !== next)
      this.nowMs = next.dueMs
      next.run()
    }
    this.nowMs = endMs
  }
}

class RecordingReplica implements ReplicaPort {
  readonly calls: string[] = []

  markAlive(id: string, isAlive: boolean): void {
    this.calls.push(`${id} ${isAlive ? 'alive' : 'not alive'}`)
  }

  remove(id: string): void {
    this.calls.push(`${id} removed`)
  }
}

function ladderOf(changes: Partial<LadderConfig> = {}) {
  const clock = new HandClock()
  const replica = new RecordingReplica()
  const ladder = new HeartbeatLadder(A, { ...LADDER_DEFAULTS, ...changes }, clock, replica)
  const events: string[] = []
  ladder.addCallback((event) => events.push(`${event.type} ${event.id}`))
  return { clock, replica, ladder, events }
}

// Construction

test('a new ladder is stopped, without peers and with zero counters', () => {
  const { ladder, clock } = ladderOf()
  assert.equal(ladder.isRunning, false)
  assert.equal(ladder.peersCount, 0)
  assert.ok(Object.values(ladder.counters).every((count) => count === 0))
  assert.deepEqual(clock.beats, [])
  assert.equal(ladder.channel, '__system.membership.c1.a')
})

test('the default timeouts are one, three, five and ten seconds', () => {
  const { heartbeatMs, suspectMs, deadMs, evictMs } = ladderOf().ladder.config
  assert.deepEqual([heartbeatMs, suspectMs, deadMs, evictMs], [1000, 3000, 5000, 10_000])
})

// Start and stop

test('a started ladder sends a heartbeat at once and then at every interval, on the channel of its node', () => {
  const { ladder, clock } = ladderOf()
  ladder.start()
  clock.advance(3500)
  assert.deepEqual(
    clock.beats.map((beat) => beat.channel),
    Array(4).fill(heartbeatChannel('c1', 'a')),
  )
  assert.equal(ladder.counters.heartbeatsSent, 4)
})

test('starting twice sends one heartbeat per interval, and stopping twice has no further effect', () => {
  const { ladder, clock } = ladderOf()
  ladder.start()
  ladder.start()
  clock.advance(2000)
  assert.equal(clock.beats.length, 3)
  ladder.stop()
  ladder.stop()
  assert.equal(ladder.isRunning, false)
  clock.advance(10_000)
  assert.equal(clock.beats.length, 3)
})

test('a ladder that is restarted soon after a stop has one timer, not two', () => {
  const { ladder, clock } = ladderOf()
  ladder.start()
  clock.advance(500)
  ladder.stop()
  ladder.start()
  clock.advance(3000)
  assert.equal(clock.beats.length, 1 + 4)
})

// Peer registration

test('registering a peer emits peer_joined, marks its replica alive, and is counted', () => {
  const { ladder, replica, events } = ladderOf()
  assert.equal(ladder.registerPeer('b', 'h:1'), true)
  assert.deepEqual(events, ['peer_joined b'])
  assert.deepEqual(replica.calls, ['b alive'])
  assert.equal(ladder.counters.peersJoined, 1)
  assert.equal(ladder.peer('b')?.rung, 'alive')
  assert.equal(ladder.peer('b')?.endpoint, 'h:1')
})

test('registering a known peer, the own id or a malformed id changes nothing', () => {
  const { ladder, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  assert.equal(ladder.registerPeer('b', 'h:2'), false)
  assert.equal(ladder.registerPeer('a', 'h:3'), false)
  assert.equal(ladder.registerPeer('', 'h:4'), false)
  assert.equal(ladder.registerPeer('with space', 'h:5'), false)
  assert.equal(ladder.peer('b')?.endpoint, 'h:1')
  assert.deepEqual(events, ['peer_joined b'])
})

test('a removed peer is reported as left, and its replica is removed', () => {
  const { ladder, replica, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  assert.equal(ladder.removePeer('b'), true)
  assert.equal(ladder.removePeer('b'), false)
  assert.deepEqual(events, ['peer_joined b', 'peer_left b'])
  assert.deepEqual(replica.calls, ['b alive', 'b not alive', 'b removed'])
  assert.equal(ladder.peersCount, 0)
})

// Heartbeat processing

test('the first heartbeat of an unknown peer registers it', () => {
  const { ladder, events } = ladderOf()
  assert.equal(ladder.onHeartbeat('c1', 'b', 'h:1'), 'joined')
  assert.deepEqual(events, ['peer_joined b'])
  assert.equal(ladder.counters.heartbeatsReceived, 1)
})

test('a heartbeat refreshes a known peer, and its endpoint only if it contains one', () => {
  const { ladder, clock } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  clock.advance(700)
  assert.equal(ladder.onHeartbeat('c1', 'b', ''), 'refreshed')
  assert.equal(ladder.peer('b')?.heardMs, clock.nowMs)
  assert.equal(ladder.peer('b')?.endpoint, 'h:1')
  ladder.onHeartbeat('c1', 'b', 'h:2')
  assert.equal(ladder.peer('b')?.endpoint, 'h:2')
})

test('own heartbeats and those of another cluster are ignored and counted separately', () => {
  const { ladder, events } = ladderOf()
  assert.equal(ladder.onHeartbeat('c1', 'a', 'h:1'), 'ignored')
  assert.equal(ladder.onHeartbeat('c2', 'b', 'h:1'), 'ignored')
  assert.equal(ladder.counters.heartbeatsReceived, 0)
  assert.equal(ladder.counters.heartbeatsIgnored, 2)
  assert.equal(ladder.peersCount, 0)
  assert.deepEqual(events, [])
})

test('heartbeats of new peers above the limit, and malformed ones, are refused and counted', () => {
  const { ladder } = ladderOf({ peersCountMax: 2 })
  ladder.onHeartbeat('c1', 'b', '')
  ladder.onHeartbeat('c1', 'c', '')
  assert.equal(ladder.onHeartbeat('c1', 'd', ''), 'refused')
  assert.equal(ladder.onHeartbeat('c1', 'b', ''), 'refreshed')
  assert.equal(ladder.onHeartbeat('c1', 'b', 'x'.repeat(300)), 'refused')
  assert.equal(ladder.onHeartbeat('c1', 'bad\nid', ''), 'refused')
  assert.equal(ladder.counters.heartbeatsRefused, 3)
  assert.equal(ladder.peersCount, 2)
})

// Failure detection

test('a silent peer becomes suspect, dead and evicted at its timeouts, not a millisecond earlier', () => {
  const { ladder, clock, replica, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  const joinedMs = clock.nowMs
  const seen: string[] = []
  for (const ageMs of [2999, 3000, 4999, 5000, 9999, 10_000]) {
    ladder.scan(joinedMs + ageMs)
    seen.push(`${ageMs} ${ladder.peer('b')?.rung}`)
  }
  assert.deepEqual(seen, [
    '2999 alive',
    '3000 suspect',
    '4999 suspect',
    '5000 dead',
    '9999 dead',
    '10000 undefined',
  ])
  assert.deepEqual(events, ['peer_joined b', 'peer_suspect b', 'peer_dead b', 'peer_evicted b'])
  assert.deepEqual(replica.calls, ['b alive', 'b not alive', 'b removed'])
  const { peersSuspected, peersDead, peersEvicted } = ladder.counters
  assert.deepEqual([peersSuspected, peersDead, peersEvicted], [1, 1, 1])
})

test('one scan after a long silence emits suspect, dead and evicted, in this order', () => {
  const { ladder, clock, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  ladder.scan(clock.nowMs + 60_000)
  assert.deepEqual(events, ['peer_joined b', 'peer_suspect b', 'peer_dead b', 'peer_evicted b'])
})

test('if the clock is behind the last heartbeat, the peer counts as just heard', () => {
  const { ladder, clock, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  ladder.scan(clock.nowMs - 50_000)
  assert.equal(ladder.peer('b')?.rung, 'alive')
  assert.deepEqual(events, ['peer_joined b'])
})

test('a peer in another data centre gets every third heartbeat, and can be silent for ten seconds', () => {
  const { clock, events, ladder } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  ladder.registerPeer('far', 'h:2')
  ladder.start()
  clock.advance(8900)
  const beaten = clock.beats.map(({ to }) => to.join(' '))
  assert.deepEqual(beaten, ['b far', 'b', 'b', 'b far', 'b', 'b', 'b far', 'b', 'b'])
  assert.equal(ladder.counters.peersBeaten, 12)
  assert.ok(!events.includes('peer_suspect far'))
  clock.advance(1200)
  assert.ok(events.includes('peer_suspect far'))
})

test('each missed heartbeat is counted and reported once', () => {
  const { clock, ladder } = ladderOf()
  const missed: string[] = []
  clock.onMissed = (id) => missed.push(id)
  ladder.registerPeer('b', 'h:1')
  ladder.registerPeer('far', 'h:2')
  ladder.start()
  for (let beat = 0; beat < 5; beat++) {
    clock.advance(1000)
    ladder.onHeartbeat('c1', 'b', '')
    if (beat % 3 === 2) ladder.onHeartbeat('c1', 'far', '')
  }
  assert.equal(ladder.counters.heartbeatsMissed, 0)
  clock.advance(3600)
  assert.equal(ladder.counters.heartbeatsMissed, 3, 'two of b and one of far')
  assert.deepEqual(missed.sort(), ['b', 'b', 'far'])
})

// Revival

test('a heartbeat revives a suspect or dead peer, emits an event, and resets its silence', () => {
  const { ladder, clock, replica, events } = ladderOf()
  ladder.registerPeer('b', 'h:1')
  ladder.scan(clock.nowMs + 3000)
  clock.advance(3000)
  assert.equal(ladder.onHeartbeat('c1', 'b', ''), 'revived')
  ladder.scan(clock.nowMs + 5000)
  clock.advance(5000)
  assert.equal(ladder.peer('b')?.rung, 'dead')
  assert.equal(ladder.onHeartbeat('c1', 'b', ''), 'revived')
  ladder.scan(clock.nowMs + 2999)
  assert.equal(ladder.peer('b')?.rung, 'alive')
  assert.deepEqual(events, [
    'peer_joined b',
    'peer_suspect b',
    'peer_alive b',
    'peer_suspect b',
    'peer_dead b',
    'peer_alive b',
  ])
  assert.equal(ladder.counters.peersRevived, 2)
  assert.equal(replica.calls.at(-1), 'b alive')
})

// Event callbacks

test('callbacks are numbered from one, get events with their time, and none after their removal', () => {
  const { clock, ladder } = ladderOf()
  const heard: MembershipEvent[] = []
  const callbackId = ladder.addCallback((event) => heard.push(event))
  assert.equal(callbackId, 2)
  ladder.registerPeer('b', 'h:1')
  assert.deepEqual(heard, [{ type: 'peer_joined', id: 'b', wallMs: clock.wallMs() }])
  assert.equal(ladder.removeCallback(callbackId), true)
  assert.equal(ladder.removeCallback(callbackId), false)
  ladder.registerPeer('c', 'h:2')
  assert.equal(heard.length, 1)
})

test('a callback can add and remove callbacks and change peers', () => {
  const { clock, ladder, events } = ladderOf()
  const heard: string[] = []
  const once = ladder.addCallback((event) => {
    heard.push(`once ${event.id}`)
    ladder.removeCallback(once)
    ladder.addCallback((later) => heard.push(`later ${later.type} ${later.id}`))
  })
  ladder.addCallback((event) => {
    if (event.type === 'peer_suspect' && event.id === 'b') ladder.onHeartbeat('c1', 'b', '')
    if (event.type === 'peer_suspect' && event.id === 'c') ladder.removePeer('c')
    if (event.type === 'peer_evicted') ladder.registerPeer(event.id, '')
  })
  for (const id of ['b', 'c', 'd']) ladder.registerPeer(id, '')
  clock.advance(20_000)
  ladder.scan(clock.nowMs)
  assert.equal(ladder.peer('b')?.rung, 'alive')
  assert.equal(ladder.peer('c'), undefined)
  assert.equal(ladder.peer('d')?.rung, 'alive')
  assert.deepEqual(heard.slice(0, 3), ['once b', 'later peer_joined c', 'later peer_joined d'])
  assert.deepEqual(events.slice(3), [
    'peer_suspect b',
    'peer_alive b',
    'peer_suspect c',
    'peer_left c',
    'peer_suspect d',
    'peer_dead d',
    'peer_evicted d',
    'peer_joined d',
  ])
})

// Configuration

test('an invalid configuration returns an error and changes nothing', () => {
  const { ladder } = ladderOf()
  const before = ladder.config
  assert.match(ladder.configure({ suspectMs: 1000 })!, /suspectMs must be above heartbeatMs/)
  assert.match(ladder.configure({ deadMs: 2000 })!, /deadMs/)
  assert.match(ladder.configure({ evictMs: 4000 })!, /evictMs/)
  assert.match(ladder.configure({ heartbeatMs: 0 })!, /heartbeatMs must be above 0/)
  assert.match(ladder.configure({ heartbeatMs: Number.NaN })!, /heartbeatMs/)
  assert.match(ladder.configure({ sampleCount: -1 })!, /sampleCount/)
  assert.match(ladder.configure({ peersCountMax: 0 })!, /peersCountMax/)
  assert.equal(ladder.config, before)
  assert.throws(() => new HeartbeatLadder(A, { ...LADDER_DEFAULTS, deadMs: 1 }, new HandClock()), /deadMs/)
})

test('new timeouts and a new interval apply at run time', () => {
  const { ladder, clock, events } = ladderOf()
  ladder.start()
  ladder.registerPeer('b', 'h:1')
  assert.equal(ladder.configure({ heartbeatMs: 100, suspectMs: 300, deadMs: 500, evictMs: 1000 }), undefined)
  clock.advance(950)
  assert.equal(clock.beats.length, 1 + 9)
  assert.deepEqual(events, ['peer_joined b', 'peer_suspect b', 'peer_dead b'])
  clock.advance(50)
  assert.equal(ladder.peersCount, 0)
})

// Two nodes

test('two connected nodes find each other by heartbeats; a crashed one is evicted, and joins again', () => {
  const world = new SimulatedWorld({ seed: 7 })
  const registered: string[] = []
  const start = (nodeId: string, address: string) => {
    const replica = new RecordingReplica()
    const life: { ladder?: HeartbeatLadder } = {}
    const events: string[] = []
    world.restart(address, (ports) => {
      const ladder = new HeartbeatLadder(
        { clusterName: 'c1', nodeId },
        LADDER_DEFAULTS,
        {
          ...ports,
          beat(channel, to) {
            const bytes = Buffer.from(JSON.stringify([channel.split('.')[2], nodeId, address]), 'latin1')
            for (const peer of to) ports.sendDatagram(peer.endpoint, bytes)
          },
        },
        replica,
      )
      ladder.addCallback((event) => events.push(`${event.type} ${event.id}`))
      ladder.start()
      life.ladder = ladder
      return {
        onDatagram(_from, bytes) {
          const [cluster, id, endpoint] = JSON.parse(Buffer.from(bytes).toString('latin1'))
          if (ladder.onHeartbeat(cluster, id, endpoint) === 'joined') registered.push(`${id} at ${nodeId}`)
        },
        onStream() {},
        onStreamFailed() {},
      }
    })
    return { ladder: life.ladder!, replica, events }
  }
  const a = start('a', '10.0.0.1:1')
  const b = start('b', '10.0.0.2:1')
  // Only one of them knows the other at first: the heartbeats do the rest.
  a.ladder.registerPeer('b', '10.0.0.2:1')
  world.runFor(60_000)
  assert.deepEqual(registered, ['a at b'])
  assert.deepEqual([a.events, b.events], [['peer_joined b'], ['peer_joined a']])
  assert.ok(a.ladder.counters.heartbeatsReceived > 50 && b.ladder.counters.heartbeatsReceived > 50)

  world.crash('10.0.0.2:1')
  world.runFor(12_000)
  assert.deepEqual(a.events.slice(1), ['peer_suspect b', 'peer_dead b', 'peer_evicted b'])
  assert.deepEqual(a.replica.calls.slice(-2), ['b not alive', 'b removed'])

  const reborn = start('b', '10.0.0.2:1')
  reborn.ladder.registerPeer('a', '10.0.0.1:1')
  world.runFor(3000)
  assert.deepEqual(a.events.at(-1), 'peer_joined b')
  assert.equal(a.replica.calls.at(-1), 'b alive')
  assert.equal(reborn.ladder.peer('a')?.rung, 'alive')
})
