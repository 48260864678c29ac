/**
 * Mesh pubsub [Machine]: publish and subscribe in a mesh. Relays messages between publishers and subscribers at different
 * nodes, and tells the subscribers of the membership channels what this node sees of each member.
 */
import { type GossipEvent, heartbeatChannel, type Membership } from '../../gossip/index.ts'
import { decodeNodeMeta } from '../routing/peer-status.ts'
import type { Counted, Hearing, MessageFrame } from '../routing/pubsub/message-queues.ts'
import { PubsubRelay } from '../routing/pubsub/pubsub-relay.ts'
import type { Clock } from '../scheduling/clock.ts'
import type { Channels } from '../session/channels.ts'
import { type Callback, nothing } from '../transport/link-ports.ts'
import { verbs } from '../transport/verbs.ts'
import type { EdgeLinks } from './edge/edge-links.ts'
import type { MeshParts } from './parts.ts'

export interface MeshPubsubPorts extends MeshParts {
  readonly edgeLinks: EdgeLinks
  readonly edge: { readonly relayId: string | undefined } | undefined
}

/** How long SPUBLISH waits for the subscriber counts of other nodes; nodes that are silent for longer are not counted. */
const COUNT_DEADLINE_MS = 1000

export class MeshPubsub {
  readonly relay: PubsubRelay
  readonly channel: MeshChannel
  readonly #ports: MeshPubsubPorts

  constructor(ports: MeshPubsubPorts) {
    this.#ports = ports
    const { peerStatuses, membership, pool, settings } = ports
    const { channels } = ports.node.state
    this.relay = new PubsubRelay(channels, {
      peers: () => this.#peers(),
      send: (peerId, count, body, length) =>
        pool.to(peerId)?.send(verbs.publish, [count], body, 0, length) ?? false,
      request: (peerId, count, body, length, counted) => this.#request(peerId, count, body, length, counted),
      hear: (peerId, callback) => this.#hear(peerId, callback),
      toEdges: (frame) => this.#toEdges(frame),
      wake: ports.wake,
    })
    this.channel = new MeshChannel({
      cluster: settings.cluster,
      selfId: settings.id,
      channels,
      membership,
      nameOf: (id) => (id === settings.id ? settings.name : peerStatuses.get(id)?.nodeMeta.name || id),
      clock: ports.clock,
    })
    ports.handlers.bind('publish', (_from, { bytes, end, fields, start }) => {
      this.relay.onMessages(fields[0] as number, bytes, start, end)
    })
    ports.handlers.bind('edge-publish', (from, { body, fields }) => {
      const [count, isShard] = fields as [number, boolean]
      if (from.peer.isEdge) this.#passOn(count, isShard, body, from.peer.id)
      else if (isShard) this.relay.onShardMessages(count, body, 0, body.length)
      else this.relay.onMessages(count, body, 0, body.length)
    })
    ports.handlers.bind('shard-publish', (from, { bytes, correlation, end, fields, start }) => {
      if (fields[0] === 0) {
        this.#ports.node.state.channels.slow.whenCaughtUp(() => from.answer(correlation, []))
        return
      }
      const answer = this.relay.onShardMessages(fields[0] as number, bytes, start, end)
      if (answer === undefined) from.fail(correlation, 'malformed publish frame')
      else from.answer(correlation, [], answer.bytes, 0, answer.length)
    })
  }

  /** Called when the peers have changed. Without peers, publishing needs no relay and is as cheap as on a standalone node. */
  onMembers(): void {
    const isAlone = this.#ports.peerStatuses.all().next().done === true && this.#ports.edgeLinks.count === 0
    this.#ports.node.state.relay = isAlone ? null : this.relay
  }

  onTick(nowMs: number): void {
    this.relay.onTick(nowMs)
    this.channel.onTick(nowMs)
  }

  /** Edge nodes have no links to each other, so one data node passes their messages on. */
  #toEdges({ bytes, count, counted, length }: MessageFrame): void {
    const { edge, edgeLinks, pool } = this.#ports
    const relayId = edge?.relayId
    if (relayId !== undefined)
      pool.send(relayId, verbs.edgePublish, [count, counted !== null], bytes, 0, length)
    else if (edgeLinks.count > 0) this.#passOn(count, counted !== null, bytes.subarray(0, length), '')
  }

  #passOn(count: number, isShard: boolean, body: Buffer, fromId: string): void {
    const sent = isShard ? 'shardSent' : 'sent'
    this.#ports.edgeLinks.publish([count, isShard], body, fromId, (isTaken) => {
      this.relay.counters[isTaken ? sent : 'dropped'] += count
    })
  }

  *#peers(): Iterable<string> {
    for (const { id, isAlive } of this.#ports.peerStatuses.all()) if (isAlive) yield id
  }

  #request(peerId: string, count: number, body: Buffer, length: number, counted: Counted): boolean {
    const link = this.#ports.pool.to(peerId)
    if (link === undefined) return false
    const done: Callback = (outcome) => {
      if (outcome.kind === 'answer') counted(outcome.bytes, outcome.start, outcome.end)
      else counted(undefined, 0, 0)
    }
    link.request(verbs.shardPublish, [count], body, COUNT_DEADLINE_MS, done, 0, length)
    return true
  }

  /**
   * Asks the peer to reply once its subscribers have received all earlier messages. The question is a `shard-publish` frame
   * without messages: frames are served in order, so the peer has delivered all messages before it.
   */
  #hear(peerId: string, callback: (hearing: Hearing) => void): void {
    this.#ports.pool.request(
      peerId,
      verbs.shardPublish,
      [0],
      nothing,
      Number.POSITIVE_INFINITY,
      (outcome) => {
        if (outcome.kind === 'answer') callback('heard')
        else callback(outcome.reason === 'overload' ? 'later' : 'gone')
      },
    )
  }
}

export interface MeshChannelParts {
  readonly cluster: string
  readonly selfId: string
  readonly channels: Channels
  readonly membership: Membership
  /** The name given by the operator, or the node id. */
  nameOf(id: string): string
  readonly clock: Clock
}

/** One message, as JSON. Liveness is what this node believes, status what all have agreed on. */
export interface MembershipMessage {
  readonly event: string
  /** Id of the member, 40 hex characters. */
  readonly node: string
  readonly name: string
  readonly status: string
  readonly liveness: string
  /** When the current process of the member started, in wall milliseconds; 0: no longer known. */
  readonly birth: number
  /** When this node saw the event, in wall milliseconds. */
  readonly at: number
}

/** Minimum time between two published heartbeats of a member. */
const HEARTBEAT_MS = 1000
/** Only patterns that begin with this prefix match, because subscribers of `*` want client messages only. */
const PREFIX = '__system.'

/**
 * Publishes what this node sees of each member to its own subscribers. Each member has a channel,
 * `__system.membership.<mesh>.<id of the member>`, with one heartbeat a second and all events of the member.
 *
 * Every node publishes only its own view, and nothing is sent to other nodes. So subscribers at different nodes may see
 * different events, on purpose. Without subscribers it costs nothing.
 */
export class MeshChannel {
  readonly #parts: MeshChannelParts
  /** When each member had last been heard at the previous heartbeat message. */
  #heardMs = new Map<string, number>()
  #sentMs = Number.NEGATIVE_INFINITY

  constructor(parts: MeshChannelParts) {
    this.#parts = parts
    parts.membership.events.subscribe((event) => this.#onGossip(event))
  }

  onTick(nowMs: number): void {
    const { channels, membership, selfId } = this.#parts
    const { heartbeats } = membership
    if (!channels.hasListeners || nowMs - this.#sentMs < HEARTBEAT_MS) return
    if (heartbeats === undefined || !heartbeats.isRunning) return
    this.#sentMs = nowMs
    this.#publish('heartbeat', selfId)
    const heardMs = new Map<string, number>()
    for (const peer of heartbeats.peers()) {
      heardMs.set(peer.id, peer.heardMs)
      if (peer.heardMs > (this.#heardMs.get(peer.id) ?? peer.heardMs)) this.#publish('heartbeat', peer.id)
    }
    this.#heardMs = heardMs
  }

  #onGossip(event: GossipEvent): void {
    if (!this.#parts.channels.hasListeners) return
    if ('member' in event) {
      const { id, birth, status } = event.member
      this.#publish(event.type, id, { birth, status: event.type === 'member_removed' ? 'removed' : status })
    } else if ('record' in event && event.record !== undefined) {
      const { id, birth, meta } = event.record
      this.#publish(event.type, id, { birth, name: decodeNodeMeta(meta).name || this.#parts.nameOf(id) })
    } else if ('id' in event) {
      this.#publish(event.type, event.id)
    } else if (event.type === 'leader_changed') {
      if (event.to !== undefined) this.#publish('leader_changed', event.to)
    } else if (event.type.startsWith('self_')) {
      this.#publish(event.type, this.#parts.selfId)
    }
  }

  #publish(event: string, node: string, known: Partial<MembershipMessage> = {}): void {
    const { channels, cluster, membership } = this.#parts
    const { agreement, swim } = membership.life
    const believed = swim.get(node)
    const agreed = agreement.state.members.get(node)
    const message: MembershipMessage = {
      event,
      node,
      name: known.name ?? this.#parts.nameOf(node),
      status: known.status ?? agreed?.status ?? 'removed',
      liveness: event === 'peer_evicted' ? 'evicted' : (believed?.liveness ?? 'evicted'),
      birth: known.birth ?? believed?.record.birth ?? agreed?.birth ?? 0,
      at: Math.floor(this.#parts.clock.wallMs()),
    }
    const bytes = Buffer.from(JSON.stringify(message), 'utf8')
    channels.publish(heartbeatChannel(cluster, node), bytes, 0, bytes.length, PREFIX)
  }
}
