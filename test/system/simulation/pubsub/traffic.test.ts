/* Where pub/sub messages are sent, and what happens if they are published faster than a node takes them. */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PubsubScene } from '../../../simulation/fixtures/pubsub-scene.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'

const MESSAGE_BYTES = 100_000
const FLOOD = { bytes: MESSAGE_BYTES, intervalMs: 1 }

function receivedCountOf({ mesh }: DataNode): number {
  const { received, shardReceived } = mesh.pubsub.broadcaster.inbox.counters
  return received + shardReceived
}

function delayAcks({ mesh }: PubsubScene, from: DataNode, to: DataNode, latencyMs: number): void {
  mesh.world.setLink(from.address, to.address, {
    latencyMsMin: latencyMs,
    latencyMsMax: latencyMs,
    lossRate: 0,
  })
}

for (const kind of ['plain', 'shard', 'script'] as const) {
  test(`a message goes only to the nodes that have a subscriber for it (${kind})`, () => {
    const scene = new PubsubScene({ size: 5 }, 2)
    const [primary, exact, matching, ...others] = scene.dataNodes
    const subscribers = [
      scene.subscribe(exact),
      scene.subscribe(matching, 'news', true),
      scene.subscribe(scene.edge),
    ]
    const bystanders = [...others, scene.edges.nodes[1]!]
    for (const node of bystanders.slice(1)) scene.subscribe(node, 'sport', true)
    const publisher = scene.keepPublishing(primary, { kind, intervalMs: 1000 })
    scene.finish()
    for (const { inbox } of subscribers) assert.equal(inbox.length, publisher.acknowledgedCount)
    assert.deepEqual(bystanders.map(receivedCountOf), [0, 0, 0])
  })
}

test('a client that publishes faster than a data node takes the messages is paused, and none is lost', () => {
  const scene = new PubsubScene({ directives: { 'pubsub-backlog-size': '100kb' } })
  const [primary, other] = scene.dataNodes
  const subscriber = scene.subscribe(other)
  delayAcks(scene, other, primary, 200)
  const publisher = scene.keepPublishing(primary, FLOOD)
  scene.runFor(1000)
  assert.ok(
    publisher.acknowledgedCount > 30 && publisher.acknowledgedCount < 100,
    `${publisher.acknowledgedCount}`,
  )
  assert.ok(primary.mesh.pubsub.broadcaster.streams.backlog.bytes < 10 * MESSAGE_BYTES)
  scene.audience.stop()
  scene.finish()
  assert.equal(subscriber.inbox.length, publisher.messages.length)
})

test('each of many publishers may exceed the window by one message, within the limit of the backlog', () => {
  for (const bytesMax of [2 ** 28, 2 ** 21]) {
    const scene = new PubsubScene({ directives: { 'pubsub-backlog-size': '100kb' } })
    const [primary, other] = scene.dataNodes
    const { backlog } = primary.mesh.pubsub.broadcaster.streams
    Object.defineProperty(backlog.limits, 'bytesMax', { get: () => bytesMax, set() {} })
    const subscriber = scene.subscribe(other)
    delayAcks(scene, other, primary, 100)
    const publishers = Array.from({ length: 60 }, () => scene.audience.publisher(primary.address))
    scene.runUntil('all are connected', () => publishers.every(({ mayPublish }) => mayPublish))
    scene.call(scene.primary, 'PUBLISH other x')
    for (const publisher of publishers) publisher.publish(MESSAGE_BYTES)
    const isOverflowing = bytesMax < 60 * MESSAGE_BYTES
    scene.finish(...(isOverflowing ? [subscriber] : []))
    assert.equal(backlog.overflowCount > 0, isOverflowing)
  }
})

test('a frozen data node delays publishers only briefly, and catches up', () => {
  const scene = new PubsubScene()
  const [primary, other] = scene.dataNodes
  scene.subscribe(other)
  const publisher = scene.keepPublishing(primary, { bytes: MESSAGE_BYTES, intervalMs: 50 })
  scene.mesh.world.pause(other.address)
  scene.runFor(6000)
  assert.ok(publisher.acknowledgedCount > 70, `${publisher.acknowledgedCount}`)
  scene.audience.stop()
  scene.mesh.world.resume(other.address)
  scene.finish()
})

test('a frozen edge node delays nobody, takes bounded memory, and then disconnects its subscribers', () => {
  const scene = new PubsubScene({ size: 1, directives: { 'pubsub-backlog-size': '1mb' } }, 2)
  const [{ mesh }] = scene.dataNodes
  Object.defineProperty(mesh.pubsub.broadcaster.streams.limits, 'edgeBytes', {
    get: () => 2_000_000,
    set() {},
  })
  const [frozen, healthy] = scene.edges.nodes.map((node) => scene.subscribe(node))
  scene.mesh.world.pause(scene.edge.address)
  const publisher = scene.keepPublishing(scene.dataNodes[0], { bytes: MESSAGE_BYTES, intervalMs: 5 })
  scene.runFor(600)
  scene.audience.stop()
  assert.ok(publisher.acknowledgedCount >= 119)
  assert.ok(mesh.pool.linkHealth(scene.edge.mesh.settings.id)!.queuedBytes < 1_200_000)
  scene.runFor(3000)
  assert.ok(mesh.pubsub.broadcaster.streams.backlog.bytes <= 2 ** 20)
  scene.mesh.world.resume(scene.edge.address)
  scene.finish(frozen!)
  assert.equal(healthy!.inbox.length, publisher.acknowledgedCount)
})

test('the first message after a subscription is not delayed, so it precedes the reply to its PUBLISH', () => {
  const scene = new PubsubScene()
  for (const node of [scene.dataNodes[1], scene.edge]) {
    const publisher = scene.audience.publisher(node.address)
    const subscriber = scene.subscribe(node)
    publisher.publish()
    assert.ok(scene.mesh.world.runUntil(() => publisher.acknowledgedCount === 1, 1000, 0.01))
    scene.runFor(0.05)
    assert.equal(subscriber.inbox.length, 1)
  }
})
