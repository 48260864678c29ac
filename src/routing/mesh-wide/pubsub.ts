/**
 * Pub/sub across the mesh. Relays messages between publishers and subscribers on different nodes, and publishes this
 * node's view of each member on the membership channels.
 */

import { type GossipEvent, heartbeatChannel, type Membership } from '../../../gossip/index.ts'
import type { MembershipMessage } from '../../membership/membership-message.ts'
import type { MeshServices } from '../../membership/services.ts'
import type { Clock } from '../../scheduling/clock.ts'
import type { Channels } from '../../session/channels.ts'
import { ByteReader } from '../../store/byte-writer.ts'
import type { Link } from '../../transport/link.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import type { VerbFields } from '../../transport/verbs.ts'
import { verbs } from '../../transport/verbs.ts'
import { mayAccessChannel } from '../../users/user.ts'
import { decodeNodeMeta } from '../peer-status.ts'
import { HeldMessages } from '../pubsub/held-messages.ts'
import type { DeliveryStatus, MessageCounts, MessageFrame } from '../pubsub/message-queues.ts'
import {
  countsOf,
  filterMessages,
  type MessageLog,
  PubsubRelay,
  startFrameOf,
} from '../pubsub/pubsub-relay.ts'

export interface MeshPubsubDeps
  extends Pick<
    MeshServices,
    | 'clock'
    | 'handlers'
    | 'leases'
    | 'membership'
    | 'node'
    | 'peerStatuses'
    | 'pool'
    | 'requests'
    | 'roles'
    | 'settings'
    | 'wake'
  > {
  readonly edgeLinks: {
    readonly count: number
    publish(
      fields: VerbFields<'edge-publish'>,
      bodyFor: (id: string) => Buffer,
      fromId: string,
      onSent: (isAccepted: boolean) => void,
    ): void
  }
  readonly log: MessageLog
  readonly routing: { readonly replyCache: { onDataFrom(peerId: string): void } }
  readonly edge: { readonly relayId: string | undefined } | undefined
}

export class MeshPubsub {
  readonly relay: PubsubRelay
  readonly channel: MeshChannel
  readonly #held: HeldMessages
  readonly #deps: MeshPubsubDeps

  constructor(deps: MeshPubsubDeps) {
    this.#deps = deps
    const { leases, membership, peerStatuses, pool, settings } = deps
    const { channels } = deps.node
    channels.gate = this.#held = new HeldMessages(leases)
    this.relay = new PubsubRelay(deps.node, {
      leases,
      log: deps.log,
      peers: () => this.#peers(),
      send: (peerId, { bytes, count, length }) =>
        pool.to(peerId)?.send(verbs.publish, [count], bytes, 0, length) ?? false,
      requestAck: (peerId, callback) => this.#requestDeliveryAck(peerId, callback),
      toEdges: (frame) => this.#sendToEdges(frame),
      wake: deps.wake,
    })
    this.channel = new MeshChannel({
      cluster: settings.cluster,
      selfId: settings.id,
      channels,
      membership,
      nameOf: (id) => (id === settings.id ? settings.name : peerStatuses.get(id)?.nodeMeta.name || id),
      clock: deps.clock,
    })
    deps.handlers.bind('publish', (from, { body, bytes, end, fields, start }) => {
      const count = fields[0]
      if (from.peer.edgeUser === undefined) return this.#onMessages(from.peer.id, count, bytes, start, end)
      const allowed = this.#filterAllowed(from.peer.id, body, true)
      this.#onMessages(from.peer.id, count, allowed, 0, allowed.length)
    })
    deps.handlers.bind('edge-publish', (from, arrival) => {
      const { fields } = arrival
      const [count] = fields
      const body = this.#filterAllowed(from.peer.id, arrival.body, true)
      if (from.peer.isEdge)
        this.#relayToEdges(countsOf(count, new ByteReader(body, 0, body.length)), body, from.peer.id)
      else this.#onMessages(from.peer.id, count, body, 0, body.length)
    })
    deps.handlers.bind('delivered', (from, { correlation }) => {
      this.#whenDelivered(() => from.reply(correlation, []))
    })
  }

  #onMessages(peerId: string, count: number, bytes: Buffer, start: number, end: number): void {
    const mayHaveDelivered = this.relay.onMessages(count, bytes, start, end)
    // A subscriber may react to a message by reading a cached key.
    if (mayHaveDelivered) this.#deps.routing.replyCache.onDataFrom(peerId)
  }

  onLinkUp(link: Link): void {
    for (const position of this.#deps.log.positions) link.send(verbs.publish, [0], startFrameOf(position))
  }

  /** Called when the peers have changed. Without peers, publishing needs no relay and is as cheap as on a standalone node. */
  onMembers(): void {
    const isAlone = this.#deps.peerStatuses.all().next().done === true && this.#deps.edgeLinks.count === 0
    this.#deps.node.relay = isAlone ? null : this.relay
  }

  /** Called at the end of each event loop iteration, after the batches were sent. */
  flush(): void {
    this.relay.flush()
    this.#held.flush()
  }

  onTick(nowMs: number): void {
    this.relay.onTick(nowMs)
    this.channel.onTick(nowMs)
  }

  /**
   * In single-primary mode the primary publishes on behalf of all nodes' clients, so it also propagates backpressure
   * from the nodes it relays to.
   */
  #whenDelivered(done: () => void): void {
    const { node, roles, settings } = this.#deps
    const isPublisher = roles.isSinglePrimary && roles.primaryId(0) === settings.id
    node.channels.slow.whenCaughtUp(() => (isPublisher ? this.relay.queues.whenWritable(done) : done()))
  }

  /** Edge nodes have no links to each other, so a data node relays their messages. */
  #sendToEdges(frame: MessageFrame): void {
    const { bytes, count, length } = frame
    const { edge, edgeLinks, pool } = this.#deps
    const relayId = edge?.relayId
    if (relayId !== undefined) pool.send(relayId, verbs.edgePublish, [count], bytes, 0, length)
    else if (edgeLinks.count > 0) this.#relayToEdges(frame, bytes.subarray(0, length), '')
  }

  #relayToEdges(counts: MessageCounts, body: Buffer, fromId: string): void {
    const bodyFor = (id: string): Buffer => this.#filterAllowed(id, body, false)
    this.#deps.edgeLinks.publish([counts.count], bodyFor, fromId, (isAccepted) =>
      this.relay.onSent(counts, isAccepted),
    )
  }

  /**
   * Filters messages to those that a restricted edge node's ACL user may publish or receive. Only data nodes may
   * originate keyspace events, MONITOR lines and log positions.
   */
  #filterAllowed(peerId: string, body: Buffer, isFromPeer: boolean): Buffer {
    const { node, pool, requests } = this.#deps
    if (pool.isTrusted(peerId)) return body
    const user = requests.userOf(peerId)
    const may = (command: string): boolean => node.users.may(user, command)
    return filterMessages(body, (kind, channel) => {
      if (kind === 'position') return !isFromPeer
      if (kind === 'line') return !isFromPeer && may('monitor')
      if (!mayAccessChannel(user, channel, false)) return false
      if (isFromPeer) return kind !== 'event' && may(kind === 'shard' ? 'spublish' : 'publish')
      return kind === 'shard' ? may('ssubscribe') : may('subscribe') || may('psubscribe')
    })
  }

  *#peers(): Iterable<string> {
    for (const { id, isAlive } of this.#deps.peerStatuses.all()) if (isAlive) yield id
  }

  /**
   * Asks the peer to reply once its subscribers have received all earlier messages. Relies on frames being processed in
   * order. The result is 'heard' (delivered), 'later' (link overloaded, retry) or 'gone' (peer unreachable).
   */
  #requestDeliveryAck(peerId: string, callback: (result: DeliveryStatus) => void): void {
    this.#deps.pool.request(peerId, verbs.delivered, [], EMPTY_BODY, Number.POSITIVE_INFINITY, (outcome) => {
      if (outcome.kind === 'reply') callback('heard')
      else callback(outcome.reason === 'overload' ? 'later' : 'gone')
    })
  }
}

export interface MeshChannelDeps {
  readonly cluster: string
  readonly selfId: string
  readonly channels: Channels
  readonly membership: Membership
  /** The name given by the operator, or the node id. */
  nameOf(id: string): string
  readonly clock: Clock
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
  /** Listener for the embedding application. Receives all events except heartbeats. */
  onEvent: ((message: MembershipMessage) => void) | undefined
  readonly #deps: MeshChannelDeps
  /** Each member's last-seen time as of the previous heartbeat message. */
  #lastSeenMs = new Map<string, number>()
  #sentMs = Number.NEGATIVE_INFINITY

  constructor(deps: MeshChannelDeps) {
    this.#deps = deps
    deps.membership.events.subscribe((event) => this.#onGossip(event))
  }

  onTick(nowMs: number): void {
    const { channels, membership, selfId } = this.#deps
    const { heartbeats } = membership
    if (!channels.hasListeners || nowMs - this.#sentMs < HEARTBEAT_MS) return
    if (heartbeats === undefined || !heartbeats.isRunning) return
    this.#sentMs = nowMs
    this.#publish('heartbeat', selfId)
    const lastSeenMs = new Map<string, number>()
    for (const peer of heartbeats.peers()) {
      lastSeenMs.set(peer.id, peer.lastSeenMs)
      if (peer.lastSeenMs > (this.#lastSeenMs.get(peer.id) ?? peer.lastSeenMs))
        this.#publish('heartbeat', peer.id)
    }
    this.#lastSeenMs = lastSeenMs
  }

  #onGossip(event: GossipEvent): void {
    if (!this.#deps.channels.hasListeners && this.onEvent === undefined) return
    if ('member' in event) {
      const { id, generation, status } = event.member
      this.#publish(event.type, id, {
        generation,
        status: event.type === 'member_removed' ? 'removed' : status,
      })
    } else if ('record' in event && event.record !== undefined) {
      const { id, generation, meta } = event.record
      this.#publish(event.type, id, { generation, name: decodeNodeMeta(meta).name || this.#deps.nameOf(id) })
    } else if ('id' in event) {
      this.#publish(event.type, event.id)
    } else if (event.type === 'leader_changed') {
      if (event.to !== undefined) this.#publish('leader_changed', event.to)
    } else if (event.type.startsWith('self_')) {
      this.#publish(event.type, this.#deps.selfId)
    }
  }

  #publish(event: MembershipMessage['event'], node: string, known: Partial<MembershipMessage> = {}): void {
    const { channels, cluster, membership } = this.#deps
    const { agreement, swim } = membership.generation
    const localView = swim.get(node)
    const agreed = agreement.state.members.get(node)
    const message: MembershipMessage = {
      event,
      node,
      name: known.name ?? this.#deps.nameOf(node),
      status: known.status ?? agreed?.status ?? 'removed',
      liveness: event === 'peer_evicted' ? 'evicted' : (localView?.liveness ?? 'evicted'),
      generation: known.generation ?? localView?.record.generation ?? agreed?.generation ?? 0,
      at: Math.floor(this.#deps.clock.wallMs()),
    }
    if (event !== 'heartbeat') this.onEvent?.(message)
    const bytes = Buffer.from(JSON.stringify(message), 'utf8')
    channels.publish(heartbeatChannel(cluster, node), bytes, 0, bytes.length, PREFIX)
  }
}
