/* A simulated mesh with an edge node, and an audience. */
import assert from 'node:assert/strict'
import type { DataNode } from '../data-node.ts'
import { EdgeNodes } from '../edge-nodes.ts'
import { Scene, type SceneOptions } from '../raft/scene.ts'
import { Audience, type Publisher, type PublishKind, type Subscriber } from './audience.ts'

export class PubsubScene extends Scene {
  readonly audience = new Audience(this.mesh)
  readonly edges: EdgeNodes

  constructor(options: SceneOptions = {}, edgeCount = 1) {
    super(options)
    this.edges = new EdgeNodes(this.mesh, edgeCount)
    this.runUntil('the edge nodes are ready', () => this.edges.areStable)
  }

  get edge(): DataNode {
    return this.edges.nodes[0]!
  }

  /** The primary of slot 0 comes first. */
  get dataNodes(): [primary: DataNode, other: DataNode, third: DataNode] {
    const isPrimary = ({ mesh }: DataNode): number => Number(mesh.roles.primaryId(0) === mesh.settings.id)
    return this.mesh.up.sort((a, b) => isPrimary(b) - isPrimary(a)) as [DataNode, DataNode, DataNode]
  }

  subscribe({ address }: DataNode, channel?: string, isPattern?: boolean): Subscriber {
    const subscriber = this.audience.subscriber(address, channel, isPattern)
    this.runUntil('the subscription is confirmed', () => subscriber.isSubscribed)
    return subscriber
  }

  /** Starts a publisher that sends a message every `intervalMs`, unless too many are unanswered. */
  keepPublishing(
    { address }: DataNode,
    { bytes = 0, intervalMs = 100, kind = 'plain' as PublishKind } = {},
  ): Publisher {
    const publisher = this.audience.publisher(address, kind)
    this.audience.repeat(intervalMs, () => publisher.mayPublish && publisher.publish(bytes))
    this.runUntil('a message is acknowledged', () => publisher.acknowledgedCount > 0)
    return publisher
  }

  isolateFor({ address }: DataNode, durationMs: number): void {
    this.mesh.isolate(address, true)
    this.runFor(durationMs)
    this.mesh.isolate(address, false)
  }

  kill(node: DataNode, isPowerLost: boolean): void {
    this.mesh.crash(this.mesh.nodes.indexOf(node), isPowerLost)
    if (isPowerLost) this.audience.abandon(node.address)
  }

  /** Lets everything settle, and checks the messages. Exactly these subscribers must have been disconnected. */
  finish(...disconnected: Subscriber[]): void {
    this.runFor(20_000)
    this.audience.stop()
    this.runFor(1000)
    const addressesOf = (subscribers: Subscriber[]): string[] =>
      subscribers.map(({ address }) => address).sort()
    assert.deepEqual(addressesOf(this.audience.disconnected), addressesOf(disconnected))
    this.audience.check()
    assert.deepEqual([...this.mesh.faults, ...this.edges.faults], [])
  }
}
