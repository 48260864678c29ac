/**
 * Pub/sub across the mesh. Carries messages between publishers and subscribers on different nodes, and publishes this
 * node's view of each member on the membership channels.
 */

import { type GossipEvent, heartbeatChannel, type Membership } from '../../../gossip/index.ts'
import type { Channels } from '../../redis/session/channels.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { mayAccessChannel } from '../../redis/users/user.ts'
import type { Clock, MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import type { Link } from '../../transport/link.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import type { MeshMembers } from '../membership/members.ts'
import type { MembershipMessage } from '../membership/membership-message.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import { decodeNodeMeta } from '../membership/peer-status.ts'
import type { MeshSettings } from '../membership/settings.ts'
import type { GrantedLeases } from '../replication/leases/granted-leases.ts'
import type { SlotRoles } from '../replication/roles/slot-roles.ts'
import type { LoggedMessages } from '../replication/writes/logged-messages.ts'
import type { Message } from '../replication/writes/pubsub-codec.ts'
import type { ForwardProtocol } from '../routing/forwarding/forward-protocol.ts'
import type { Parking } from '../routing/forwarding/parking.ts'
import { MessageGate } from '../routing/pubsub/message-gate.ts'
import { PubsubBroadcaster } from '../routing/pubsub/pubsub-broadcaster.ts'
import type { SubscriberCounts } from '../routing/pubsub/subscriber-counts.ts'

export interface MeshPubsubDeps {
  readonly clock: MeshClock
  readonly forwardProtocol: ForwardProtocol
  readonly grantedLeases: GrantedLeases
  readonly handlers: Verbs
  readonly members: MeshMembers
  readonly membership: Membership
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly settings: MeshSettings
  readonly broadcastsMessages: boolean
  readonly counts: SubscriberCounts
  readonly log: LoggedMessages
  readonly routing: { readonly parking: Parking; readonly replyCache: { onDataFrom(peerId: string): void } }
  wake(): void
  /** The latest term of slot 0's shard that this node knows. */
  term(): number
  nameOf(nodeId: string): string
}

export class MeshPubsub {
  readonly broadcaster: PubsubBroadcaster
  readonly channel: MeshChannel
  readonly #gate: MessageGate
  readonly #deps: MeshPubsubDeps
  #isExiting = false

  constructor(deps: MeshPubsubDeps) {
    const { clock, counts, grantedLeases, handlers, log, nameOf, node } = deps
    const { pauses, pool, broadcastsMessages, roles, term, wake } = deps
    const { forwardProtocol, membership, peerStatuses, routing, settings } = deps
    this.#deps = deps
    const { channels, config } = node
    channels.gate = this.#gate = new MessageGate(grantedLeases)
    this.broadcaster = new PubsubBroadcaster({
      clock,
      counts,
      grantedLeases,
      handlers,
      log,
      nameOf,
      node,
      pauses,
      pool,
      broadcastsMessages,
      roles,
      term,
      wake,
      monitors: node.monitors,
      self: pool.context.identity,
      accessOf: (peerId) => this.#accessOf(peerId),
      mayMonitor: (peerId) =>
        pool.isTrusted(peerId) || node.users.may(forwardProtocol.userOf(peerId), 'monitor'),
      // A subscriber may react to a message by reading a cached key.
      onDelivered: (peerId) => routing.replyCache.onDataFrom(peerId),
      onRegistered: () => routing.parking.releaseWhere((slot) => roles.isServed(slot)),
      report: (...args) => node.log.report(...args),
    })
    const applyBacklogSize = (): void => {
      this.broadcaster.streams.backlog.limits.sizeBytes = config.number('pubsub-backlog-size')
    }
    applyBacklogSize()
    config.onChange('pubsub-backlog-size', applyBacklogSize)
    this.channel = new MeshChannel({
      cluster: settings.cluster,
      selfId: settings.id,
      channels,
      membership,
      givenNameOf: (id) => (id === settings.id ? settings.name : peerStatuses.get(id)?.nodeMeta.name || id),
      clock: deps.clock,
    })
  }

  onDataLinkUp(link: Link): void {
    this.broadcaster.onDataLinkUp(link.peer)
    this.onMembers()
  }

  onEdgeLinkUp(link: Link): void {
    this.broadcaster.onEdgeLinkUp(link.peer)
    this.onMembers()
  }

  /** Called when the peers have changed, and when streams may have expired. */
  onMembers(): void {
    const { clock, node, peerStatuses, broadcastsMessages } = this.#deps
    const { streams } = this.broadcaster
    const isAlone = broadcastsMessages && streams.count === 0 && peerStatuses.all().next().done === true
    // Without a broadcaster, publishing is as cheap as on a standalone node.
    node.broadcaster = isAlone ? null : this.broadcaster
    if (!node.channels.hasLocalOnlyMessages) return
    node.channels.hasLocalOnlyMessages = false
    streams.backlog.recordGap(clock.monotonicMs())
  }

  /** Ends the message streams, so that the exit of this node disconnects no subscriber. `done` waits for frozen peers too. */
  prepareExit(done: () => void): void {
    this.#isExiting = true
    this.broadcaster.setLeaving(true)
    this.broadcaster.streams.whenDelivered(done)
  }

  /** Called at the end of each event loop iteration, after the log entries were sent. */
  flush(): void {
    this.broadcaster.flush()
    this.#gate.flush()
  }

  onTick(nowMs: number): void {
    this.broadcaster.setLeaving(this.#isExiting || this.#deps.members.decommission.state === 'left')
    this.broadcaster.onTick(nowMs)
    this.onMembers()
    this.channel.onTick(nowMs)
  }

  /** A node with an edge key gets only the messages that its ACL user may receive. */
  #accessOf(peerId: string): ((message: Message) => boolean) | undefined {
    const { node, pool, forwardProtocol } = this.#deps
    if (pool.isTrusted(peerId)) return undefined
    const user = forwardProtocol.userOf(peerId)
    const may = (command: string): boolean => node.users.may(user, command)
    return ({ channel, kind }) =>
      mayAccessChannel(user, channel, false) &&
      (kind === 'shard' ? may('ssubscribe') : may('subscribe') || may('psubscribe'))
  }
}

export interface MeshChannelDeps {
  readonly cluster: string
  readonly selfId: string
  readonly channels: Channels
  readonly membership: Membership
  /** The name given by the operator, or the node id. */
  givenNameOf(id: string): string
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
      this.#publish(event.type, id, {
        generation,
        name: decodeNodeMeta(meta).name || this.#deps.givenNameOf(id),
      })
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
      name: known.name ?? this.#deps.givenNameOf(node),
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
