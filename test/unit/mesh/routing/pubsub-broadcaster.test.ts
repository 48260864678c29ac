/* PUBLISH and SPUBLISH at one node, subscribers at others. */

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { FRAME_BYTES, readMessages } from '../../../../src/mesh/replication/writes/pubsub-codec.ts'
import { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'shard')) as [string, string, string]

function bulks(kind: string, ...args: string[]): string {
  return `*${args.length + 1}\r\n${[kind, ...args].map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
}

/** The first node is registered already, so that its first message does not wait for it. */
function registeredHarness(count: number): MeshHarness {
  const harness = new MeshHarness(count)
  harness.nodes[0]!.client().request('PUBLISH unheard x')
  harness.messageFrames = 0
  return harness
}

test('a message reaches subscribers and patterns at every node once, and PUBLISH counts them all', () => {
  const harness = new MeshHarness(3)
  const listeners = harness.nodes.map((node) => node.client())
  for (const listener of listeners) listener.request('SUBSCRIBE news', 'PSUBSCRIBE n*')
  for (const node of harness.nodes) {
    assert.equal(node.client().request('PUBLISH news hi'), ':6\r\n')
    harness.settle()
    for (const listener of listeners) {
      const expected = bulks('message', 'news', 'hi') + bulks('pmessage', 'n*', 'news', 'hi')
      assert.equal(listener.read(), expected)
    }
  }
})

test('messages from one event loop iteration are sent in one frame, and only where they have subscribers', () => {
  const harness = registeredHarness(3)
  const listener = harness.nodes[2]!.client()
  listener.request('SUBSCRIBE a b')
  const publisher = harness.nodes[0]!.client()
  publisher.request('PUBLISH a 1', 'PUBLISH b 2', 'PUBLISH a 3', 'PUBLISH c 4')
  harness.settle()
  assert.equal(harness.messageFrames, 1)
  assert.equal(
    listener.read(),
    bulks('message', 'a', '1') + bulks('message', 'b', '2') + bulks('message', 'a', '3'),
  )
  assert.equal(harness.nodes[2]!.broadcaster.inbox.counters.received, 3)
  assert.equal(harness.nodes[0]!.broadcaster.streams.counters.sent, 3)
})

test('channels and messages can contain any bytes', () => {
  const harness = registeredHarness(2)
  const [here, there] = [harness.nodes[0]!.client(), harness.nodes[1]!.client()]
  const odd = Buffer.from([0, 255, 13, 10, 128])
  there.session.writer.reset(false)
  harness.nodes[1]!.turn(there.session, Args.from('SUBSCRIBE', odd, ''))
  harness.settle(() => there.hasReply)
  there.read()
  harness.nodes[0]!.turn(here.session, Args.from('PUBLISH', odd, odd))
  harness.nodes[0]!.turn(here.session, Args.from('PUBLISH', '', ''))
  harness.settle()
  assert.equal(
    there.read(),
    bulks('message', odd.toString('latin1'), odd.toString('latin1')) + bulks('message', '', ''),
  )
})

test('clients can subscribe to a shard channel at any node, and SPUBLISH at any node reaches and counts all of them', () => {
  for (const channel of [A, B, C]) {
    const harness = new MeshHarness(3)
    const listeners = harness.nodes.map((node) => node.client())
    for (const listener of listeners) {
      assert.equal(
        listener.request(`SSUBSCRIBE ${channel}`),
        `${bulks('ssubscribe', channel)}:1\r\n`.replace('*2', '*3'),
      )
    }
    listeners[0]!.request(`SUBSCRIBE ${channel}`)
    for (const node of harness.nodes) {
      assert.equal(node.client().request(`SPUBLISH ${channel} hi`), ':3\r\n')
      for (const listener of listeners) assert.equal(listener.read(), bulks('smessage', channel, 'hi'))
    }
  }
})

test('replies of SPUBLISH keep their order, and its messages are sent in one frame', () => {
  const harness = registeredHarness(3)
  harness.nodes[1]!.client().request(`SSUBSCRIBE ${A} ${B}`)
  const publisher = harness.nodes[0]!.client()
  const replies = publisher.request(`SPUBLISH ${A} 1`, 'PING', `SPUBLISH ${C} 2`, `SPUBLISH ${B} 3`, 'PING')
  assert.equal(replies, ':1\r\n+PONG\r\n:0\r\n:1\r\n+PONG\r\n')
  assert.equal(harness.messageFrames, 1)
})

test('a client can subscribe to shard channels of several slots, and unsubscribe from each', () => {
  const harness = new MeshHarness(3)
  const [listener, publisher] = [harness.nodes[0]!.client(), harness.nodes[1]!.client()]
  listener.request(`SSUBSCRIBE ${A} ${B} ${C}`)
  assert.equal(publisher.request(`SPUBLISH ${C} 1`), ':1\r\n')
  listener.read()
  assert.match(listener.request(`SUNSUBSCRIBE ${C} ${B}`), /:1\r\n$/)
  assert.equal(publisher.request(`SPUBLISH ${C} 2`, `SPUBLISH ${A} 3`), ':0\r\n:1\r\n')
  assert.equal(listener.read(), bulks('smessage', A, '3'))
  assert.equal(
    harness.nodes.every(({ node }) => node.state.channels.shardChannelCount <= 1),
    true,
  )
})

test("with redirects on, SSUBSCRIBE replies -MOVED with the primary of the channel's slot", () => {
  const harness = new MeshHarness(3)
  const node = harness.nodes[0]!
  node.configure('redirect', 'moved')
  const client = node.client()
  for (const line of [`SSUBSCRIBE ${B}`, `SPUBLISH ${B} x`, `SSUBSCRIBE ${B} ${B}`]) {
    assert.match(client.request(line), /^-MOVED \d+ node-1:6379\r\n$/)
  }
  assert.match(client.request(`SSUBSCRIBE ${A} ${B}`), /^-CROSSSLOT /)
  assert.match(client.request(`SSUBSCRIBE ${A}`), /:1\r\n$/)
  assert.equal(node.client().request('PUBLISH any x'), ':0\r\n')
  assert.match(
    client.request(`SUNSUBSCRIBE ${A} ${B}`),
    /:0\r\n$/,
    'a subscriber of this node may unsubscribe',
  )
  assert.equal(node.node.state.channels.shardChannelCount, 0)
})

test('shard channels work immediately, even while their slots are pending', () => {
  const harness = new MeshHarness(3)
  harness.holdsAcks = true
  harness.kill(1)
  const client = harness.nodes[0]!.client()
  assert.match(client.request(`SSUBSCRIBE ${B}`), /:1\r\n$/)
  assert.equal(harness.nodes[0]!.client().request(`SPUBLISH ${B} x`), ':1\r\n')
})

test('PUBLISH in a transaction reaches every node, and returns the number of all subscribers', () => {
  const harness = new MeshHarness(3)
  const listeners = harness.nodes.map((node) => node.client())
  const far = `far{${B}}`
  for (const listener of listeners) listener.request('SUBSCRIBE plain', `SSUBSCRIBE ${B}`)
  const client = harness.nodes[0]!.client()
  const replies = client.request('MULTI', `SET ${far} 1`, 'PUBLISH plain x', `SPUBLISH ${B} y`, 'EXEC')
  assert.match(replies, /\*3\r\n\+OK\r\n:3\r\n:3\r\n$/)
  harness.settle()
  for (const listener of listeners) {
    assert.equal(listener.read(), bulks('message', 'plain', 'x') + bulks('smessage', B, 'y'))
  }
})

test('SPUBLISH does not wait for an unresponsive node', () => {
  const harness = new MeshHarness(3)
  const listeners = harness.nodes.map((node) => node.client())
  for (const listener of listeners) listener.request(`SSUBSCRIBE ${A}`)
  harness.nodes[0]!.dropsFramesTo.add('node-2')
  assert.equal(harness.nodes[0]!.client().request(`SPUBLISH ${A} x`), ':3\r\n')
})

test('PUBLISH works with CLIENT REPLY OFF', () => {
  const harness = new MeshHarness(2)
  const listener = harness.nodes[1]!.client()
  listener.request(`SSUBSCRIBE ${A}`)
  const publisher = harness.nodes[0]!.client()
  assert.equal(publisher.request('CLIENT REPLY SKIP', `SPUBLISH ${A} x`, 'PING'), '+PONG\r\n')
  assert.equal(listener.read(), bulks('smessage', A, 'x'))
})

test('a node without peers does not encode messages', () => {
  const harness = new MeshHarness(1)
  harness.nodes[0]!.client().request('PUBLISH c x', 'SPUBLISH c x')
  assert.equal(harness.messageFrames, 0)
  assert.equal(harness.nodes[0]!.broadcaster.streams.backlog.bytes, 0)
})

test('a large burst of messages is sent in several frames', () => {
  const harness = registeredHarness(2)
  const listener = harness.nodes[1]!.client()
  listener.request('SUBSCRIBE c')
  const message = 'x'.repeat(FRAME_BYTES / 4)
  harness.nodes[0]!.client().request(...Array<string>(15).fill(`PUBLISH c ${message}`))
  harness.settle()
  assert.equal(harness.messageFrames, 5)
  assert.equal(listener.read(), bulks('message', 'c', message).repeat(15))
})

test('a malformed frame yields the messages that precede the corruption', () => {
  const sound = Buffer.from([1, 0, 0, 0, 97, 1, 0, 0, 0, 120])
  const broken = Buffer.concat([sound, Buffer.from([200, 0, 0, 0, 98])])
  assert.deepEqual(readMessages(broken), [
    { kind: 'message', channel: 'a', start: 0, payloadStart: 9, end: 10 },
  ])
})

test('a broadcaster that has ended its stream leaves no gap, even if it gets one more link before it exits', () => {
  const harness = registeredHarness(3)
  const [broadcaster, receiver] = harness.nodes as [HarnessNode, HarnessNode]
  const listener = receiver.client()
  listener.request('SUBSCRIBE news')
  broadcaster.client().request('PUBLISH news last')
  broadcaster.mesh.pubsub.prepareExit(() => {})
  harness.advance(100)
  harness.relink(0, 1)
  harness.kill(0)
  harness.advance(20_000)
  assert.equal(receiver.broadcaster.inbox.counters.disconnected, 0)
})

test('a node that is still starting acknowledges no message, which only its own subscribers would get', () => {
  const harness = new MeshHarness(3)
  const starting = new HarnessNode(harness, 'starting', 9)
  harness.alive.add(starting.id)
  starting.mesh.start([])
  assert.match(starting.client().request('PUBLISH news early'), /^-CLUSTERDOWN/)
})
