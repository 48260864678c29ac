/*
 * What subscribers see when links and nodes fail (src/mesh/routing/pubsub/pubsub-broadcaster.ts). `finish` checks that those which are still
 * connected have got every acknowledged message, once and in order.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { PubsubScene } from '../../../simulation/fixtures/pubsub-scene.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'

const PLACES: Record<string, (scene: PubsubScene) => DataNode> = {
  'a data node': (scene) => scene.dataNodes[2],
  'an edge node': (scene) => scene.edge,
}

function subscribeEverywhere(scene: PubsubScene) {
  return [...scene.dataNodes, scene.edge].map((node) => scene.subscribe(node))
}

for (const placement of ['single-primary', 'sharded']) {
  const options = { directives: { placement } }

  for (const [place, nodeOf] of Object.entries(PLACES)) {
    test(`an outage of 10 s is replayed to the subscribers: ${place}, ${placement}`, () => {
      const scene = new PubsubScene(options)
      const subscriber = scene.subscribe(nodeOf(scene))
      const publisher = scene.keepPublishing(scene.dataNodes[0])
      scene.isolateFor(nodeOf(scene), 10_000)
      assert.ok(publisher.acknowledgedCount - subscriber.inbox.length > 80)
      scene.finish()
    })

    test(`${place} disconnects its subscribers during an outage of 30 s: ${placement}`, () => {
      const scene = new PubsubScene(options)
      const node = nodeOf(scene)
      const subscriber = scene.subscribe(node)
      scene.subscribe(scene.dataNodes[1])
      scene.keepPublishing(scene.dataNodes[0])
      scene.isolateFor(node, 30_000)
      assert.equal(subscriber.isConnected, false)
      assert.equal(node.mesh.pubsub.broadcaster.inbox.counters.disconnected, 1)
      assert.match(
        scene.logLines.join(),
        /disconnected 1 subscriber that may have missed messages: \S+ is unreachable/,
      )
      scene.finish(subscriber)
    })

    test(`a client that subscribes at ${place} during an outage gets all later messages: ${placement}`, () => {
      const scene = new PubsubScene(options)
      const [node, [primary]] = [nodeOf(scene), scene.dataNodes]
      scene.keepPublishing(primary)
      scene.mesh.isolate(node.address, true)
      scene.subscribe(node)
      scene.isolateFor(node, 5000)
      scene.finish()
    })

    test(`a replay leaves out what was published before a subscription: ${place}, ${placement}`, () => {
      const scene = new PubsubScene(options)
      const node = nodeOf(scene)
      const early = scene.subscribe(node)
      scene.keepPublishing(scene.dataNodes[0], { intervalMs: 20 })
      scene.mesh.isolate(node.address, true)
      scene.runFor(3000)
      const late = scene.subscribe(node)
      scene.isolateFor(node, 2000)
      scene.finish()
      assert.ok(early.inbox.length - late.inbox.length >= 149)
    })
  }

  test(`a planned failover and a drain of the primary disconnect nobody else: ${placement}`, () => {
    const scene = new PubsubScene({ ...options, size: 4 })
    const subscribers = subscribeEverywhere(scene)
    for (const node of [...scene.dataNodes, scene.edge]) scene.keepPublishing(node, { intervalMs: 20 })
    const [primary] = scene.dataNodes
    const successor = scene.dataNodes.find((node) => node !== primary && node.mesh.roles.owns(0))!
    if (placement === 'single-primary') {
      assert.equal(scene.call(scene.mesh.nodes.indexOf(successor), 'CLUSTER FAILOVER'), '+OK')
      scene.runUntil('the successor serves', () => scene.dataNodes[0] === successor)
    }
    const [leaving] = scene.dataNodes
    scene.drain(scene.mesh.nodes.indexOf(leaving))
    scene.finish(...subscribers.filter(({ address }) => address === leaving.address))
  })

  for (const isPowerLost of [false, true]) {
    const end = isPowerLost ? 'power loss' : 'crash'

    test(`the ${end} of a node that has broadcast nothing disconnects nobody else: ${placement}`, () => {
      const scene = new PubsubScene(options)
      const [, , atVictim] = subscribeEverywhere(scene)
      scene.keepPublishing(scene.dataNodes[0])
      scene.kill(scene.dataNodes[2], isPowerLost)
      scene.finish(atVictim!)
    })

    test(`the ${end} of a broadcaster disconnects the subscribers, who may have missed its last messages: ${placement}`, () => {
      const scene = new PubsubScene(options)
      const [primary, other] = scene.dataNodes
      const subscribers = [other, scene.edge].map((node) => scene.subscribe(node))
      scene.keepPublishing(primary)
      scene.kill(primary, isPowerLost)
      scene.runFor(isPowerLost ? 17_000 : 1000)
      assert.deepEqual(scene.audience.disconnected, subscribers)
      scene.subscribe(other)
      scene.keepPublishing(other)
      scene.finish(...subscribers)
    })
  }
}

test('the crash of a primary that has published only in scripts, or not lately, disconnects nobody', () => {
  const scene = new PubsubScene()
  const [primary, other] = scene.dataNodes
  const subscribers = [other, scene.edge].map((node) => scene.subscribe(node))
  scene.call(scene.primary, 'PUBLISH news early')
  scene.runFor(15_000)
  scene.keepPublishing(other, { kind: 'script' })
  scene.kill(primary, false)
  scene.finish()
  for (const { inbox } of subscribers) assert.ok(inbox.length > 150)
})

test('a client that subscribes just after the crash of the primary gets no earlier message of a script', () => {
  const scene = new PubsubScene()
  const [primary, other, third] = scene.dataNodes
  scene.keepPublishing(other, { kind: 'script' })
  scene.runFor(2000)
  scene.kill(primary, false)
  for (const { address } of [other, third, scene.edge]) scene.audience.subscriber(address)
  scene.finish()
})

test('a message that waits behind an uncommitted one does not reach a client that subscribes meanwhile', () => {
  const scene = new PubsubScene()
  const [primary, ...replicas] = scene.dataNodes
  const { audience, mesh } = scene
  const early = scene.subscribe(primary)
  const script = audience.publisher(primary.address, 'script')
  scene.keepPublishing(primary, { intervalMs: 10 })
  for (const { address } of replicas) mesh.world.pause(address)
  script.publish()
  scene.runFor(20)
  const { length } = early.inbox
  scene.runFor(80)
  for (const { address } of [primary, scene.edge]) audience.subscriber(address)
  scene.runFor(100)
  assert.equal(early.inbox.length, length)
  for (const { address } of replicas) mesh.world.resume(address)
  scene.finish()
})

test('a client that subscribes while a message waits for a lease holder gets it, because it may have read the old value', () => {
  const scene = new PubsubScene()
  const [primary, holder] = scene.dataNodes
  const { mesh } = scene
  const [writer, reader] = [scene.connect(scene.primary), scene.connect(mesh.nodes.indexOf(holder))]
  writer.call('PUBLISH unheard x')
  scene.subscribe(scene.edge)
  scene.audience.repeat(1, () => reader.send('GET k'))
  scene.runUntil('the replica holds a lease', () => primary.mesh.replication.grantedLeases.count > 0)
  mesh.world.pause(holder.address)
  writer.write(Buffer.from('SET k new\r\nPUBLISH news changed\r\n'))
  scene.runFor(10)
  const subscriber = scene.audience.subscriber(scene.edge.address)
  scene.runFor(20)
  assert.deepEqual(writer.replies, [])
  mesh.world.resume(holder.address)
  scene.audience.stop()
  scene.finish()
  assert.deepEqual(subscriber.inbox, ['changed'])
})

test('a subscriber is disconnected if its node cannot tell whether a message came before its subscription', () => {
  const scene = new PubsubScene()
  const { edge, mesh } = scene
  scene.subscribe(edge)
  scene.keepPublishing(scene.dataNodes[0], { intervalMs: 20 })
  mesh.isolate(edge.address, true)
  scene.runFor(3000)
  const late = scene.subscribe(edge)
  scene.subscribe(edge, 'quiet')
  // The links return with a round trip that is longer than the subscription took.
  const slow = { latencyMsMin: 150, latencyMsMax: 150, lossRate: 0 }
  for (const address of mesh.addresses) {
    mesh.world.setLink(address, edge.address, slow)
    mesh.world.setLink(edge.address, address, slow)
  }
  scene.isolateFor(edge, 1000)
  scene.finish(late)
  assert.match(scene.logLines.join(), /published a message just as they subscribed/)
})

test('a gap does not disconnect the clients that listen only to what their own node publishes', () => {
  const scene = new PubsubScene()
  const [primary, other] = scene.dataNodes
  const sentinelClient = scene.connect(scene.mesh.nodes.indexOf(other))
  sentinelClient.call('SUBSCRIBE +switch-master')
  const subscriber = scene.subscribe(other)
  scene.keepPublishing(primary)
  scene.kill(primary, false)
  scene.finish(subscriber)
  assert.equal(sentinelClient.state.isClosed, false)
})

test('an outage that does not fit the backlog disconnects the subscribers', () => {
  const scene = new PubsubScene({ directives: { 'pubsub-backlog-size': '100kb' } })
  const subscriber = scene.subscribe(scene.edge)
  scene.keepPublishing(scene.dataNodes[0], { bytes: 10_000 })
  scene.isolateFor(scene.edge, 8000)
  scene.finish(subscriber)
  assert.match(scene.logLines.join(), /Raise pubsub-backlog-size/)
})

test('keyspace notifications are replayed too', () => {
  const scene = new PubsubScene({ directives: { 'notify-keyspace-events': 'E$' } })
  const subscriber = scene.subscribe(scene.edge, '__keyevent@0__:set')
  scene.mesh.isolate(scene.edge.address, true)
  for (const key of 'abcdefgh') {
    scene.call(scene.primary, `SET ${key} 1`)
    scene.runFor(1000)
  }
  scene.mesh.isolate(scene.edge.address, false)
  scene.finish()
  assert.equal(subscriber.inbox.join(''), 'abcdefgh')
})

test("a publisher's order holds at a node that hears the new primary before the old one", () => {
  const scene = new PubsubScene()
  const [primary, other] = scene.dataNodes
  const subscriber = scene.subscribe(scene.edge)
  scene.keepPublishing(other)
  scene.mesh.world.cut(primary.address, scene.edge.address)
  scene.runFor(300)
  assert.equal(scene.call(scene.mesh.nodes.indexOf(other), 'CLUSTER FAILOVER'), '+OK')
  scene.runUntil('messages are held', () => scene.edge.mesh.pubsub.broadcaster.inbox.order.bytes > 0)
  scene.mesh.world.mend(primary.address, scene.edge.address)
  scene.finish()
  assert.ok(subscriber.inbox.length > 200)
})

test('the messages that wait for those of a previous primary are limited', () => {
  const scene = new PubsubScene()
  const [primary, other] = scene.dataNodes
  const { order } = scene.edge.mesh.pubsub.broadcaster.inbox
  const subscriber = scene.subscribe(scene.edge)
  scene.call(scene.primary, 'PUBLISH news last')
  Object.defineProperty(order.limits, 'bytesMax', { get: () => 50_000, set() {} })
  scene.mesh.world.pause(primary.address)
  scene.awaitService(scene.mesh.nodes.indexOf(other))
  scene.keepPublishing(other, { bytes: 10_000 })
  scene.runFor(2000)
  assert.equal(order.overflowCount, 1)
  scene.mesh.world.resume(primary.address)
  scene.finish(subscriber)
})

test('a node that is cut off stops acknowledging messages before the others give it up', () => {
  const scene = new PubsubScene({ directives: { placement: 'sharded' } })
  const [, other, third] = scene.dataNodes
  const subscriber = scene.subscribe(other)
  const publisher = scene.keepPublishing(third)
  scene.mesh.isolate(third.address, true)
  scene.runUntil('the subscriber is disconnected', () => !subscriber.isConnected)
  const { acknowledgedCount } = publisher
  scene.subscribe(other)
  scene.runFor(5000)
  assert.equal(publisher.acknowledgedCount, acknowledgedCount)
  assert.match(publisher.errors.at(-1)!, /^CLUSTERDOWN/)
  scene.mesh.isolate(third.address, false)
  scene.finish(subscriber)
})

test('the first link of a new node may fail before its stream has begun', () => {
  const scene = new PubsubScene()
  scene.subscribe(scene.edge)
  scene.keepPublishing(scene.dataNodes[0])
  scene.runFor(20_000)
  const { address, mesh } = scene.nodeAt(scene.mesh.addNode())
  const hasLink = (): boolean => scene.edge.mesh.pool.isUp(mesh.settings.id)
  assert.ok(scene.mesh.world.runUntil(hasLink, 10_000, 0.1))
  scene.mesh.world.cut(address, scene.edge.address)
  scene.runFor(5000)
  scene.mesh.world.mend(address, scene.edge.address)
  scene.finish()
})

test('plain messages keep their order while those of scripts wait for the commits of several shards', () => {
  const scene = new PubsubScene({ size: 5, directives: { placement: 'sharded' } })
  const [node, other] = scene.dataNodes
  scene.subscribe(other)
  for (let count = 0; count < 30; count++)
    scene.keepPublishing(node, { kind: 'script', intervalMs: 20 + count })
  scene.keepPublishing(node, { intervalMs: 0.3 })
  scene.runFor(1000)
  scene.audience.stop()
  scene.finish()
})

test('edge nodes and data nodes of a mesh with several replica groups choose the same witnesses', () => {
  const scene = new PubsubScene({ size: 6, directives: { placement: 'sharded' } })
  const slotsOf = (): unknown[] =>
    [...scene.mesh.up, scene.edge].map(({ mesh }) => mesh.pubsub.broadcaster.witnesses.slot)
  assert.deepEqual(slotsOf(), Array(7).fill(0))
  const [primary] = scene.dataNodes
  const subscriber = scene.subscribe(scene.edge)
  scene.keepPublishing(primary)
  scene.kill(primary, false)
  scene.runFor(2000)
  assert.deepEqual(slotsOf(), Array(6).fill(0))
  assert.equal(subscriber.isConnected, false)
})

test('a client that subscribes at a distant node without any link gets all later messages', () => {
  const scene = new PubsubScene()
  const { edge, mesh } = scene
  const distant = { latencyMsMin: 40, latencyMsMax: 40, lossRate: 0 }
  for (const address of mesh.addresses) {
    mesh.world.setLink(address, edge.address, distant)
    mesh.world.setLink(edge.address, address, distant)
  }
  scene.runFor(10_000)
  const [publisher, subscriber] = [scene.connect(scene.primary), connect(mesh, edge)]
  mesh.isolate(edge.address, true)
  scene.runUntil('its links are closed', () => edge.node.state.others === null)
  publisher.call('PUBLISH unheard x')
  subscriber.call('SUBSCRIBE news')
  publisher.call('PUBLISH news first')
  scene.runFor(500)
  publisher.call('PUBLISH news second')
  scene.isolateFor(edge, 500)
  scene.finish()
  assert.match(subscriber.replies.join(), /first.*second/)
})

test('a client that subscribes during an outage gets all later messages of a broadcaster whose clock is 2 % faster', () => {
  const scene = new PubsubScene({ clockRateSpread: 0.01, seed: 2 }, 3)
  const [primary] = scene.dataNodes
  const nodes = [primary, ...scene.edges.nodes]
  const startsMs = nodes.map(({ mesh }) => mesh.clock.monotonicMs())
  scene.runFor(1000)
  const elapsedMs = nodes.map(({ mesh }, at) => mesh.clock.monotonicMs() - startsMs[at]!)
  const slow = nodes[elapsedMs.findIndex((ms) => ms < elapsedMs[0]! - 10)]
  assert.ok(slow, `no edge node has a slower clock than the primary: ${elapsedMs}`)
  scene.keepPublishing(primary, { intervalMs: 10 })
  scene.mesh.isolate(slow.address, true)
  scene.subscribe(slow)
  // This one gets its reply sooner, because the node no longer waits for the primary.
  scene.subscribe(slow)
  scene.isolateFor(slow, 8000)
  scene.finish()
})

test('a client that has subscribed and read the old value under a lease gets a message that is committed after that lease', () => {
  const scene = new PubsubScene()
  const [primary, holder, third] = scene.dataNodes
  const { audience, mesh } = scene
  const [writer, reader] = [scene.connect(scene.primary), scene.connect(mesh.nodes.indexOf(holder))]
  const late = scene.connect(mesh.nodes.indexOf(holder))
  writer.call('SET k old')
  scene.subscribe(scene.edge)
  audience.repeat(1, () => reader.send('GET k'))
  scene.runUntil('the replica holds a lease', () => primary.mesh.replication.grantedLeases.count > 0)
  scene.runFor(10)
  audience.stop()
  for (const { address } of [holder, third])
    mesh.world.setLink(primary.address, address, { latencyMsMin: 200, latencyMsMax: 200 })
  writer.send(['EVAL', "redis.call('SET', 'k', 'new') redis.call('PUBLISH', 'news', 'changed')", '0'])
  scene.runFor(5)
  const subscriber = scene.subscribe(scene.edge)
  assert.equal(late.call('GET k'), '"old"')
  scene.finish()
  assert.deepEqual(subscriber.inbox, ['changed'])
})

function readUnderLeaseOfDeadPrimary(isRevoked: boolean): void {
  const scene = new PubsubScene()
  const [primary, holder] = scene.dataNodes
  const { audience, mesh } = scene
  const [writer, reader] = [scene.connect(scene.primary), scene.connect(mesh.nodes.indexOf(holder))]
  const late = scene.connect(mesh.nodes.indexOf(holder))
  const subscriber = connect(mesh, scene.edge)
  writer.call('SET k old')
  scene.subscribe(scene.edge)
  audience.repeat(1, () => reader.send('GET k'))
  scene.runUntil('the replica holds a lease', () => primary.mesh.replication.grantedLeases.count > 0)
  scene.runFor(10)
  audience.stop()
  mesh.world.setLink(primary.address, holder.address, { latencyMsMin: 5000, latencyMsMax: 5000 })
  if (isRevoked) primary.mesh.replication.grantedLeases.revokeAll()
  writer.send(['EVAL', "redis.call('SET', 'k', 'new') redis.call('PUBLISH', 'other', 'changed')", '0'])
  scene.runFor(30)
  subscriber.call('SUBSCRIBE other')
  assert.equal(late.call('GET k'), '"old"')
  scene.kill(primary, true)
  scene.runFor(20_000)
  assert.equal(late.call('GET k'), '"new"')
  assert.ok(
    subscriber.state.isClosed || subscriber.replies.join().includes('changed'),
    'the message was skipped',
  )
}

test("a client that has subscribed and read the old value under a dead primary's lease gets the message from its successor", () =>
  readUnderLeaseOfDeadPrimary(false))

test('the successor also sends that message if the lease was revoked, but its holder never learned of that', () =>
  readUnderLeaseOfDeadPrimary(true))
