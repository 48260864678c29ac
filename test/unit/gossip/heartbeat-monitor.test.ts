/*
 * Tests the heartbeat monitor with a fake clock: construction, start and stop, registration, heartbeats, timeouts,
 * revival, callbacks, configuration, and two connected nodes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { MembershipEvent } from '../../../gossip/events.ts'
import {
  HeartbeatMonitor,
  heartbeatChannel,
  type MonitorPeer,
  type MonitorPorts,
  type ReplicaPort,
} from '../../../gossip/heartbeats/heartbeat-monitor.ts'
import { MONITOR_DEFAULTS, type MonitorConfig } from '../../../gossip/heartbeats/heartbeat-stages.ts'
import { SimulatedWorld } from '../../support/simulated-world.ts'

const A = { clusterName: 'c1', nodeId: 'a' }

/** A manually advanced clock that also records sent heartbeats. */
class FakeMonitorPorts implements MonitorPorts {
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

  memberOf(id: string): { roles: string[] } {
    return { roles: id.startsWith('far') ? ['dc-far'] : [] }
  }

  after(delayMs: number, run: () => void): void {
    this.timers.push({ dueMs: this.nowMs + delayMs, run })
  }

  beat(channel: string, to: readonly MonitorPeer[]): void {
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

function monitorOf(changes: Partial<MonitorConfig> = {}) {
  const clock = new FakeMonitorPorts()
  const replica = new RecordingReplica()
  const monitor = new HeartbeatMonitor(A, { ...MONITOR_DEFAULTS, ...changes }, clock, replica)
  const events: string[] = []
  monitor.addCallback((event) => events.push(`${event.type} ${event.id}`))
  return { clock, replica, monitor, events }
}

// Construction

test('a new monitor is stopped, without peers and with zero counters', () => {
  const { monitor, clock } = monitorOf()
  assert.equal(monitor.isRunning, false)
  assert.equal(monitor.peersCount, 0)
  assert.ok(Object.values(monitor.counters).every((count) => count === 0))
  assert.deepEqual(clock.beats, [])
  assert.equal(monitor.channel, '__system.membership.c1.a')
})

test('the default timeouts are one, three, five and ten seconds', () => {
  const { heartbeatMs, suspectMs, deadMs, evictMs } = monitorOf().monitor.config
  assert.deepEqual([heartbeatMs, suspectMs, deadMs, evictMs], [1000, 3000, 5000, 10_000])
})

// Start and stop

test("a started monitor sends a heartbeat immediately and then every interval, on its node's channel", () => {
  const { monitor, clock } = monitorOf()
  monitor.start()
  clock.advance(3500)
  assert.deepEqual(
    clock.beats.map((beat) => beat.channel),
    Array(4).fill(heartbeatChannel('c1', 'a')),
  )
  assert.equal(monitor.counters.heartbeatsSent, 4)
})

test('starting twice sends one heartbeat per interval, and stopping twice has no further effect', () => {
  const { monitor, clock } = monitorOf()
  monitor.start()
  monitor.start()
  clock.advance(2000)
  assert.equal(clock.beats.length, 3)
  monitor.stop()
  monitor.stop()
  assert.equal(monitor.isRunning, false)
  clock.advance(10_000)
  assert.equal(clock.beats.length, 3)
})

test('a monitor that is restarted soon after a stop has one timer, not two', () => {
  const { monitor, clock } = monitorOf()
  monitor.start()
  clock.advance(500)
  monitor.stop()
  monitor.start()
  clock.advance(3000)
  assert.equal(clock.beats.length, 1 + 4)
})

// Peer registration

test('registering a peer emits peer_joined, marks its replica alive, and is counted', () => {
  const { monitor, replica, events } = monitorOf()
  assert.equal(monitor.registerPeer('b', 'h:1'), true)
  assert.deepEqual(events, ['peer_joined b'])
  assert.deepEqual(replica.calls, ['b alive'])
  assert.equal(monitor.counters.peersJoined, 1)
  assert.equal(monitor.peer('b')?.stage, 'alive')
  assert.equal(monitor.peer('b')?.endpoint, 'h:1')
})

test('registering a known peer, the local id or a malformed id changes nothing', () => {
  const { monitor, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  assert.equal(monitor.registerPeer('b', 'h:2'), false)
  assert.equal(monitor.registerPeer('a', 'h:3'), false)
  assert.equal(monitor.registerPeer('', 'h:4'), false)
  assert.equal(monitor.registerPeer('with space', 'h:5'), false)
  assert.equal(monitor.peer('b')?.endpoint, 'h:1')
  assert.deepEqual(events, ['peer_joined b'])
})

test('a removed peer is reported as left, and its replica is removed', () => {
  const { monitor, replica, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  assert.equal(monitor.removePeer('b'), true)
  assert.equal(monitor.removePeer('b'), false)
  assert.deepEqual(events, ['peer_joined b', 'peer_left b'])
  assert.deepEqual(replica.calls, ['b alive', 'b not alive', 'b removed'])
  assert.equal(monitor.peersCount, 0)
})

// Heartbeat processing

test('the first heartbeat of an unknown peer registers it', () => {
  const { monitor, events } = monitorOf()
  assert.equal(monitor.onHeartbeat('c1', 'b', 'h:1'), 'joined')
  assert.deepEqual(events, ['peer_joined b'])
  assert.equal(monitor.counters.heartbeatsReceived, 1)
})

test('a heartbeat refreshes a known peer, and its endpoint only if it contains one', () => {
  const { monitor, clock } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  clock.advance(700)
  assert.equal(monitor.onHeartbeat('c1', 'b', ''), 'refreshed')
  assert.equal(monitor.peer('b')?.lastSeenMs, clock.nowMs)
  assert.equal(monitor.peer('b')?.endpoint, 'h:1')
  monitor.onHeartbeat('c1', 'b', 'h:2')
  assert.equal(monitor.peer('b')?.endpoint, 'h:2')
})

test('heartbeats from self and from other clusters are ignored and counted separately', () => {
  const { monitor, events } = monitorOf()
  assert.equal(monitor.onHeartbeat('c1', 'a', 'h:1'), 'ignored')
  assert.equal(monitor.onHeartbeat('c2', 'b', 'h:1'), 'ignored')
  assert.equal(monitor.counters.heartbeatsReceived, 0)
  assert.equal(monitor.counters.heartbeatsIgnored, 2)
  assert.equal(monitor.peersCount, 0)
  assert.deepEqual(events, [])
})

test('heartbeats of new peers above the limit, and malformed ones, are refused and counted', () => {
  const { monitor } = monitorOf({ peersCountMax: 2 })
  monitor.onHeartbeat('c1', 'b', '')
  monitor.onHeartbeat('c1', 'c', '')
  assert.equal(monitor.onHeartbeat('c1', 'd', ''), 'refused')
  assert.equal(monitor.onHeartbeat('c1', 'b', ''), 'refreshed')
  assert.equal(monitor.onHeartbeat('c1', 'b', 'x'.repeat(300)), 'refused')
  assert.equal(monitor.onHeartbeat('c1', 'bad\nid', ''), 'refused')
  assert.equal(monitor.counters.heartbeatsRefused, 3)
  assert.equal(monitor.peersCount, 2)
})

// Failure detection

test('a silent peer becomes suspect, dead and evicted at its timeouts, not a millisecond earlier', () => {
  const { monitor, clock, replica, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  const joinedMs = clock.nowMs
  const seen: string[] = []
  for (const ageMs of [2999, 3000, 4999, 5000, 9999, 10_000]) {
    monitor.scan(joinedMs + ageMs)
    seen.push(`${ageMs} ${monitor.peer('b')?.stage}`)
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
  const { peersSuspected, peersDead, peersEvicted } = monitor.counters
  assert.deepEqual([peersSuspected, peersDead, peersEvicted], [1, 1, 1])
})

test('one scan after a long silence emits suspect, dead and evicted, in this order', () => {
  const { monitor, clock, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  monitor.scan(clock.nowMs + 60_000)
  assert.deepEqual(events, ['peer_joined b', 'peer_suspect b', 'peer_dead b', 'peer_evicted b'])
})

test('if the clock is behind the last heartbeat, the peer counts as just seen', () => {
  const { monitor, clock, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  monitor.scan(clock.nowMs - 50_000)
  assert.equal(monitor.peer('b')?.stage, 'alive')
  assert.deepEqual(events, ['peer_joined b'])
})

test('a peer in another data center gets every third heartbeat, and may be silent for ten seconds', () => {
  const { clock, events, monitor } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  monitor.registerPeer('far', 'h:2')
  monitor.start()
  clock.advance(8900)
  const beaten = clock.beats.map(({ to }) => to.join(' '))
  assert.deepEqual(beaten, ['b far', 'b', 'b', 'b far', 'b', 'b', 'b far', 'b', 'b'])
  assert.equal(monitor.counters.peerHeartbeatsSent, 12)
  assert.ok(!events.includes('peer_suspect far'))
  clock.advance(1200)
  assert.ok(events.includes('peer_suspect far'))
})

test('each missed heartbeat is counted and reported once', () => {
  const { clock, monitor } = monitorOf()
  const missed: string[] = []
  clock.onMissed = (id) => missed.push(id)
  monitor.registerPeer('b', 'h:1')
  monitor.registerPeer('far', 'h:2')
  monitor.start()
  for (let beat = 0; beat < 5; beat++) {
    clock.advance(1000)
    monitor.onHeartbeat('c1', 'b', '')
    if (beat % 3 === 2) monitor.onHeartbeat('c1', 'far', '')
  }
  assert.equal(monitor.counters.heartbeatsMissed, 0)
  clock.advance(3600)
  assert.equal(monitor.counters.heartbeatsMissed, 3, 'two of b and one of far')
  assert.deepEqual(missed.sort(), ['b', 'b', 'far'])
})

// Revival

test('a heartbeat revives a suspect or dead peer, emits an event, and resets its last-seen time', () => {
  const { monitor, clock, replica, events } = monitorOf()
  monitor.registerPeer('b', 'h:1')
  monitor.scan(clock.nowMs + 3000)
  clock.advance(3000)
  assert.equal(monitor.onHeartbeat('c1', 'b', ''), 'revived')
  monitor.scan(clock.nowMs + 5000)
  clock.advance(5000)
  assert.equal(monitor.peer('b')?.stage, 'dead')
  assert.equal(monitor.onHeartbeat('c1', 'b', ''), 'revived')
  monitor.scan(clock.nowMs + 2999)
  assert.equal(monitor.peer('b')?.stage, 'alive')
  assert.deepEqual(events, [
    'peer_joined b',
    'peer_suspect b',
    'peer_alive b',
    'peer_suspect b',
    'peer_dead b',
    'peer_alive b',
  ])
  assert.equal(monitor.counters.peersRevived, 2)
  assert.equal(replica.calls.at(-1), 'b alive')
})

// Event callbacks

test('callbacks are numbered from one and receive timestamped events until removed', () => {
  const { clock, monitor } = monitorOf()
  const received: MembershipEvent[] = []
  const callbackId = monitor.addCallback((event) => received.push(event))
  assert.equal(callbackId, 2)
  monitor.registerPeer('b', 'h:1')
  assert.deepEqual(received, [{ type: 'peer_joined', id: 'b', wallMs: clock.wallMs() }])
  assert.equal(monitor.removeCallback(callbackId), true)
  assert.equal(monitor.removeCallback(callbackId), false)
  monitor.registerPeer('c', 'h:2')
  assert.equal(received.length, 1)
})

test('a callback can add and remove callbacks and change peers', () => {
  const { clock, monitor, events } = monitorOf()
  const received: string[] = []
  const once = monitor.addCallback((event) => {
    received.push(`once ${event.id}`)
    monitor.removeCallback(once)
    monitor.addCallback((later) => received.push(`later ${later.type} ${later.id}`))
  })
  monitor.addCallback((event) => {
    if (event.type === 'peer_suspect' && event.id === 'b') monitor.onHeartbeat('c1', 'b', '')
    if (event.type === 'peer_suspect' && event.id === 'c') monitor.removePeer('c')
    if (event.type === 'peer_evicted') monitor.registerPeer(event.id, '')
  })
  for (const id of ['b', 'c', 'd']) monitor.registerPeer(id, '')
  clock.advance(20_000)
  monitor.scan(clock.nowMs)
  assert.equal(monitor.peer('b')?.stage, 'alive')
  assert.equal(monitor.peer('c'), undefined)
  assert.equal(monitor.peer('d')?.stage, 'alive')
  assert.deepEqual(received.slice(0, 3), ['once b', 'later peer_joined c', 'later peer_joined d'])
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
  const { monitor } = monitorOf()
  const before = monitor.config
  assert.match(monitor.configure({ suspectMs: 1000 })!, /suspectMs must be above heartbeatMs/)
  assert.match(monitor.configure({ deadMs: 2000 })!, /deadMs/)
  assert.match(monitor.configure({ evictMs: 4000 })!, /evictMs/)
  assert.match(monitor.configure({ heartbeatMs: 0 })!, /heartbeatMs must be above 0/)
  assert.match(monitor.configure({ heartbeatMs: Number.NaN })!, /heartbeatMs/)
  assert.match(monitor.configure({ sampleCount: -1 })!, /sampleCount/)
  assert.match(monitor.configure({ peersCountMax: 0 })!, /peersCountMax/)
  assert.equal(monitor.config, before)
  assert.throws(
    () => new HeartbeatMonitor(A, { ...MONITOR_DEFAULTS, deadMs: 1 }, new FakeMonitorPorts()),
    /deadMs/,
  )
})

test('new timeouts and a new interval apply at run time', () => {
  const { monitor, clock, events } = monitorOf()
  monitor.start()
  monitor.registerPeer('b', 'h:1')
  assert.equal(monitor.configure({ heartbeatMs: 100, suspectMs: 300, deadMs: 500, evictMs: 1000 }), undefined)
  clock.advance(950)
  assert.equal(clock.beats.length, 1 + 9)
  assert.deepEqual(events, ['peer_joined b', 'peer_suspect b', 'peer_dead b'])
  clock.advance(50)
  assert.equal(monitor.peersCount, 0)
})

// Two nodes

test('two connected nodes find each other by heartbeats; a crashed one is evicted, and joins again', () => {
  const world = new SimulatedWorld({ seed: 7 })
  const registered: string[] = []
  const start = (nodeId: string, address: string) => {
    const replica = new RecordingReplica()
    const generation: { monitor?: HeartbeatMonitor } = {}
    const events: string[] = []
    world.restart(address, (ports) => {
      const monitor = new HeartbeatMonitor(
        { clusterName: 'c1', nodeId },
        MONITOR_DEFAULTS,
        {
          ...ports,
          beat(channel, to) {
            const bytes = Buffer.from(JSON.stringify([channel.split('.')[2], nodeId, address]), 'latin1')
            for (const peer of to) ports.sendDatagram(peer.endpoint, bytes)
          },
        },
        replica,
      )
      monitor.addCallback((event) => events.push(`${event.type} ${event.id}`))
      monitor.start()
      generation.monitor = monitor
      return {
        onDatagram(_from, bytes) {
          const [cluster, id, endpoint] = JSON.parse(Buffer.from(bytes).toString('latin1'))
          if (monitor.onHeartbeat(cluster, id, endpoint) === 'joined') registered.push(`${id} at ${nodeId}`)
        },
        onStream() {},
        onStreamFailed() {},
      }
    })
    return { monitor: generation.monitor!, replica, events }
  }
  const a = start('a', '10.0.0.1:1')
  const b = start('b', '10.0.0.2:1')
  // Only one of them knows the other at first: the heartbeats do the rest.
  a.monitor.registerPeer('b', '10.0.0.2:1')
  world.runFor(60_000)
  assert.deepEqual(registered, ['a at b'])
  assert.deepEqual([a.events, b.events], [['peer_joined b'], ['peer_joined a']])
  assert.ok(a.monitor.counters.heartbeatsReceived > 50 && b.monitor.counters.heartbeatsReceived > 50)

  world.crash('10.0.0.2:1')
  world.runFor(12_000)
  assert.deepEqual(a.events.slice(1), ['peer_suspect b', 'peer_dead b', 'peer_evicted b'])
  assert.deepEqual(a.replica.calls.slice(-2), ['b not alive', 'b removed'])

  const restarted = start('b', '10.0.0.2:1')
  restarted.monitor.registerPeer('a', '10.0.0.1:1')
  world.runFor(3000)
  assert.deepEqual(a.events.at(-1), 'peer_joined b')
  assert.equal(a.replica.calls.at(-1), 'b alive')
  assert.equal(restarted.monitor.peer('a')?.stage, 'alive')
})
