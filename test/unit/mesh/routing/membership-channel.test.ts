/*
 * Tests the publishing of member heartbeats and membership events to the node's local clients.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EventBus, type GossipEvent, type Membership, type MonitorPeer } from '../../../../gossip/index.ts'
import type { MembershipMessage } from '../../../../src/mesh/membership/membership-message.ts'
import { encodeNodeMeta } from '../../../../src/mesh/membership/peer-status.ts'
import { MeshChannel } from '../../../../src/mesh/services/pubsub.ts'
import { Channels } from '../../../../src/redis/session/channels.ts'

const SELF = 'a'.repeat(40)
const PEER = 'b'.repeat(40)
const TICK_MS = 50
const meta = encodeNodeMeta({ clientPort: 1, httpPort: 2, hasCaughtUp: true, host: 'h', name: 'node-b' })
const record = { id: PEER, generation: 7, incarnation: 0, address: 'h:1', roles: [], meta }
const member = { id: PEER, generation: 7, address: 'h:1', roles: [], status: 'up' as const, upNumber: 2 }

class Harness {
  nowMs = 1000
  isListening = true
  readonly reported: (readonly [channel: string, message: MembershipMessage])[] = []
  readonly events = new EventBus<GossipEvent>()
  readonly peers: { id: string; lastSeenMs: number }[] = []
  readonly channel: MeshChannel
  readonly #channels = new Channels()

  constructor() {
    Object.defineProperty(this.#channels, 'hasListeners', { get: () => this.isListening })
    this.#channels.publish = (channel, bytes, start, end, prefix) => {
      assert.equal(prefix, '__system.', 'a subscriber of all client channels does not get the message')
      const text = Buffer.from(bytes.subarray(start, end)).toString('utf8')
      return this.reported.push([channel, JSON.parse(text) as MembershipMessage])
    }
    const membership = {
      events: this.events,
      heartbeats: { isRunning: true, peers: () => this.peers.values() as IterableIterator<MonitorPeer> },
      generation: {
        swim: { get: (id: string) => (id === PEER ? { record, liveness: 'suspect' } : undefined) },
        agreement: { state: { members: new Map([[PEER, member]]) } },
      },
    }
    this.channel = new MeshChannel({
      cluster: 'mesh',
      selfId: SELF,
      channels: this.#channels,
      membership: membership as unknown as Membership,
      givenNameOf: (id) => (id === SELF ? 'node-a' : id),
      clock: { monotonicMs: () => this.nowMs, wallMs: () => 1234.5, after: () => {} },
    })
  }

  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += TICK_MS
      this.channel.onTick(this.nowMs)
    }
  }

  heartbeatsOf(id: string): number {
    return this.reported.filter(([, { event, node }]) => event === 'heartbeat' && node === id).length
  }
}

test('an event is published on the channel of its member, with its liveness and its agreed status', () => {
  const harness = new Harness()
  harness.events.emit({ type: 'peer_suspect', id: PEER, record })
  assert.deepEqual(harness.reported, [
    [
      `__system.membership.mesh.${PEER}`,
      {
        event: 'peer_suspect',
        node: PEER,
        name: 'node-b',
        status: 'up',
        liveness: 'suspect',
        generation: 7,
        at: 1234,
      },
    ],
  ])
})

test('changes of status, of the leader and of this node are published, and internal events are not', () => {
  const harness = new Harness()
  harness.events.emit({ type: 'member_downed', member: { ...member, status: 'down' } })
  harness.events.emit({ type: 'member_removed', member: { ...member, status: 'down' }, previous: 'down' })
  harness.events.emit({ type: 'leader_changed', from: SELF, to: PEER })
  harness.events.emit({ type: 'self_downed' })
  harness.events.emit({ type: 'convergence', isConverged: true })
  harness.events.emit({ type: 'peer_evicted', id: PEER })
  assert.deepEqual(
    harness.reported.map(([, { event, node, status }]) => [event, node, status]),
    [
      ['member_downed', PEER, 'down'],
      ['member_removed', PEER, 'removed'],
      ['leader_changed', PEER, 'up'],
      ['self_downed', SELF, 'removed'],
      ['peer_evicted', PEER, 'up'],
    ],
  )
  assert.equal(harness.reported.at(-1)![1].liveness, 'evicted')
})

test('the channel reports heartbeats once a second, and nothing for an unresponsive member', () => {
  const harness = new Harness()
  harness.peers.push({ id: PEER, lastSeenMs: 0 }, { id: 'silent', lastSeenMs: 0 })
  for (let i = 0; i < 100; i++) {
    harness.peers[0]!.lastSeenMs = harness.nowMs
    harness.pass(TICK_MS)
  }
  assert.equal(harness.heartbeatsOf(SELF), 5)
  assert.equal(harness.heartbeatsOf(PEER), 4, 'the first look only learns when it was heard')
  assert.equal(harness.heartbeatsOf('silent'), 0)
})

test('nothing is published without subscribers', () => {
  const harness = new Harness()
  harness.isListening = false
  harness.pass(3000)
  harness.events.emit({ type: 'peer_dead', id: PEER, record })
  assert.deepEqual(harness.reported, [])
})
