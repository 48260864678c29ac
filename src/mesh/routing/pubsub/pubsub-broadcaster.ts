/**
 * Broadcasts pub/sub messages to subscribers on other nodes. The data node that runs a PUBLISH is its *broadcaster*: the primary in
 * single-primary mode, and otherwise the publisher's node. Edge nodes forward the command to the primary of slot 0.
 *
 * PROBLEM. A Redis subscriber gets every message, or loses its connection, and applications rely on that to know when to reload
 * their state. Here the messages cross a second link, which can fail without the subscriber noticing. So can the broadcaster itself,
 * along with messages that it has acknowledged and not yet sent.
 *
 * RULES.
 *   1. Each node tells the data nodes what its clients subscribe to (subscriber-counts.ts). A broadcaster sends it only those messages,
 *      in one numbered frame per event loop iteration.
 *   2. The broadcaster keeps all frames for a while (message-backlog.ts). After a link failure, the receiver resends its subscriptions
 *      and resumes the stream after its last frame. It does the same if a SUBSCRIBE has returned before the broadcaster has confirmed
 *      it. If the backlog does not reach back far enough, the broadcaster reports a gap.
 *   3. A broadcaster acknowledges a PUBLISH only while it is registered with a majority of witnesses, which it must renew
 *      (broadcaster-registration.ts). A node that cannot reach a peer can therefore ask them whether it may be missing messages
 *      (broadcaster-watcher.ts).
 *   4. There is a gap if such a broadcaster is dead, or stays away for MESSAGE_GAP_MS, or if the witnesses cannot be asked for that
 *      long. A broadcaster that shuts down ends its streams first, and so leaves no gap.
 *   5. On a gap, the receiver disconnects its subscribers (message-inbox.ts).
 *   6. The frames of a new primary wait for those of its predecessors (term-order.ts).
 *   7. Messages in the log need no registration, because the next primary sends them again (pending-messages.ts).
 *      The log does not reach back far, however, so a broadcaster also registers while any subscriber's node is overdue.
 *   8. A message that arrives late does not reach the clients that have subscribed since (subscription-order.ts).
 *
 * EXAMPLE. The edge node E has a subscriber, and loses its links after frame 7 of the primary A. A broadcasts frame 8, and hands over
 * to B, which broadcasts a frame in the next term. E reaches B first, holds that frame, and learns from the witnesses that A is
 * registered. It reaches A, resumes after frame 7, and delivers frame 8 and then B's. Had A crashed, E would have disconnected its
 * subscriber. Had the third node crashed, which is not registered, nobody would have noticed.
 */

import type { Args } from '../../../../resp/index.ts'
import type { Broadcaster } from '../../../redis/session/channels.ts'
import type { Session } from '../../../redis/session/session.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { PeerIdentity } from '../../../transport/link-ports.ts'
import type { LoggedMessages } from '../../replication/writes/logged-messages.ts'
import {
  FRAME_BYTES,
  type FramePosition,
  type MessagePosition,
  messageBytesOf,
  readMessages,
  writeEvent,
  writeMessage,
} from '../../replication/writes/pubsub-codec.ts'
import { Forwarded } from '../forwarding/forwarded-requests.ts'
import { DOWN } from '../forwarding/refusals.ts'
import { BroadcasterRegistration } from './broadcaster-registration.ts'
import { BroadcasterWitnesses, type BroadcasterWitnessesDeps } from './broadcaster-witnesses.ts'
import { MessageInbox, type MessageInboxDeps } from './message-inbox.ts'
import { MonitorBroadcaster, type MonitorBroadcasterDeps } from './monitor-broadcaster.ts'
import { OutboundStreams, type OutboundStreamsDeps } from './outbound-streams.ts'
import type { SubscriberCounts, SubscriptionListener } from './subscriber-counts.ts'

export type PubsubBroadcasterDeps = Omit<OutboundStreamsDeps, 'counts'> &
  Omit<MessageInboxDeps, 'counts' | 'ownTerm' | 'witnesses'> &
  Omit<BroadcasterWitnessesDeps, 'streamTo'> &
  Omit<MonitorBroadcasterDeps, 'counts' | 'edgeBytesMax'> & {
    readonly counts: SubscriberCounts
    /** If false, this node only receives messages, and never registers. */
    readonly broadcastsMessages: boolean
    readonly log: LoggedMessages
    /** Resumes the requests that have waited for the registration. */
    onRegistered(): void
  }

const TOO_MANY_MESSAGES = 'ERR a script or transaction cannot publish more than 64 MB: split it'

export class PubsubBroadcaster implements Broadcaster {
  readonly inbox: MessageInbox
  readonly monitorLines: MonitorBroadcaster
  readonly streams: OutboundStreams
  readonly witnesses: BroadcasterWitnesses
  readonly #deps: PubsubBroadcasterDeps
  readonly #registration: BroadcasterRegistration
  /** The messages of the next frame. */
  readonly #open = new ByteWriter()
  /** Whether this node's own subscribers have yet to get them. */
  #isOpenDeferred = false
  /** It follows the shard only between frames, so that messages which were released late keep the term of their publisher. */
  #term = 0
  #isLeaving = false

  constructor(deps: PubsubBroadcasterDeps) {
    const { accessOf, clock, counts, grantedLeases, handlers, log, mayMonitor, monitors, nameOf } = deps
    const { node, onDelivered, pauses, pool, report, roles, self, wake } = deps
    this.#deps = deps
    const streams = (this.streams = new OutboundStreams({
      accessOf,
      clock,
      counts,
      grantedLeases,
      handlers,
      pool,
      wake,
      term: () => this.#term,
    }))
    const witnesses = (this.witnesses = new BroadcasterWitnesses({
      clock,
      handlers,
      pool,
      roles,
      self,
      wake,
      streamTo: (peer) => this.#streamTo(peer),
    }))
    const ownTerm = (): number => (deps.broadcastsMessages ? this.#updateTerm() : Number.POSITIVE_INFINITY)
    const inbox = (this.inbox = new MessageInbox({
      clock,
      counts,
      handlers,
      nameOf,
      node,
      onDelivered,
      pauses,
      pool,
      report,
      self,
      wake,
      ownTerm,
      witnesses,
    }))
    this.monitorLines = new MonitorBroadcaster({
      counts,
      handlers,
      mayMonitor,
      monitors,
      pool,
      wake,
      edgeBytesMax: () => streams.edgeFlowControl.windowBytes(),
    })
    this.#registration = new BroadcasterRegistration(clock, witnesses, deps.onRegistered)
    log.onReady = (messages, position, publishedMs) => this.#onReleased(messages, position, publishedMs)
    counts.listener = this.#subscriptionListener()
    handlers.bind('delivered', (from, { correlation }) => {
      const epoch = inbox.streams.epochOf(from.peer.id)
      const reply = (): void => from.reply(correlation, [epoch])
      node.channels.slow.whenCaughtUp(() =>
        this.#broadcastsFor(from.peer) ? streams.whenWritable(reply) : reply(),
      )
    })
  }

  #subscriptionListener(): SubscriptionListener {
    const { inbox, streams } = this
    const { counts, roles, self } = this.#deps
    return {
      onLocalChange: () => inbox.onSubscriptionsChanged(),
      onUnconfirmed: (peerId) => inbox.streams.restart(peerId),
      onClockSample: (peerId, sample) => inbox.streams.onClockSample(peerId, sample),
      onRemoteChange: (peerId, isReplacing) => {
        streams.onSubscriptionsChanged(peerId, isReplacing)
        if (isReplacing) this.#updateUnknownSubscribers()
      },
      mayLackBroadcaster: () => {
        const primaryId = roles.primaryId(0) ?? ''
        return inbox.hasLostStreams || (primaryId !== self.id && !counts.dataNodeIds.has(primaryId))
      },
    }
  }

  /** Must precede the link's subscriber counts. */
  onDataLinkUp(peer: PeerIdentity): void {
    this.streams.onDataLinkUp(peer)
    this.inbox.streams.onLinkUp(peer)
    this.witnesses.onLinkUp(peer)
  }

  /** An edge node only receives messages. */
  onEdgeLinkUp(peer: PeerIdentity): void {
    this.streams.onEdgeLinkUp(peer)
  }

  onLinkDown(peerId: string): void {
    this.streams.onLinkDown(peerId)
    this.inbox.streams.onLinkDown(peerId)
    this.#updateUnknownSubscribers()
  }

  /** A node that is leaving refuses to publish, and ends its streams. */
  setLeaving(isLeaving: boolean): void {
    this.#isLeaving = isLeaving
    this.flush()
    this.streams.setFinished(isLeaving && !this.#deps.log.hasPending)
  }

  onTick(nowMs: number): void {
    this.streams.onTick(nowMs)
    this.inbox.onTick(nowMs)
    this.#updateUnknownSubscribers()
    if (this.#deps.broadcastsMessages && this.streams.isOverdue(nowMs)) this.#registration.use(nowMs)
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    const open = this.#open
    if (open.length === 0) return
    const messages = open.copy()
    open.clear()
    this.#broadcast(messages, undefined, this.#deps.clock.monotonicMs(), this.#isOpenDeferred)
  }

  // Broadcaster implementation.

  tryRegister(): boolean {
    return this.#mayBroadcast() && this.#registration.use(this.#deps.clock.monotonicMs())
  }

  get witnessSlot(): number | undefined {
    return this.#mayBroadcast() ? this.witnesses.slot : undefined
  }

  /** A script or transaction cannot wait for the registration, so it is enough that it is about to be granted. */
  refusalOf(args: Args, isLogged: boolean): string | undefined {
    if (isLogged && !this.#deps.log.hasRoomFor(messageBytesOf(args))) return TOO_MANY_MESSAGES
    const mayPublish = this.#registration.isValid && !this.#isLeaving
    return mayPublish || this.witnessSlot !== undefined ? undefined : DOWN
  }

  publish(session: Session, args: Args, isShard: boolean, isLogged: boolean): boolean {
    const { log, self } = this.#deps
    const bytes = messageBytesOf(args)
    const term = this.#updateTerm()
    const pending = log.writerFor(isLogged, bytes)
    if (!isLogged || pending === null) this.tryRegister()
    const isDeferred = pending !== null || this.inbox.mustHold(self.id, term) || this.#hasDeferred()
    writeMessage(pending ?? this.#writerFor(bytes, isDeferred), args, isShard)
    this.streams.onPublished(session, bytes)
    return isDeferred
  }

  onReplied({ connection, replyStart }: Session): void {
    if (!(connection instanceof Forwarded)) return
    const receipts = this.#deps.log.receiptWriter()
    if (receipts !== null) connection.addReceipt(receipts, replyStart)
  }

  publishEvent(channel: string, message: Uint8Array, start: number, end: number): void {
    this.#updateTerm()
    this.tryRegister()
    writeEvent(this.#writerFor(channel.length + end - start, false), channel, message, start, end)
  }

  discardDeferred(): void {
    this.#deps.log.discardRequest()
  }

  onForwarded(session: Session, args: Args, primaryId: string): void {
    this.streams.onForwarded(session, messageBytesOf(args), primaryId)
  }

  whenCountsPropagate(done: () => void): void {
    this.#deps.counts.whenPropagated(done)
  }

  show(line: string): void {
    this.monitorLines.add(line)
  }

  #mayBroadcast(): boolean {
    return this.#deps.broadcastsMessages && !this.#isLeaving
  }

  #hasDeferred(): boolean {
    return this.#isOpenDeferred && this.#open.length > 0
  }

  /** If so, the peer's publishers must also feel the backpressure from the nodes that this one broadcasts to. */
  #broadcastsFor({ id }: PeerIdentity): boolean {
    const { roles, self } = this.#deps
    return (roles.isSinglePrimary || this.streams.linkedEdges.has(id)) && roles.primaryId(0) === self.id
  }

  #streamTo(peer: PeerIdentity | undefined): readonly [epoch: number, sentTerm: number] {
    const term = this.#updateTerm()
    if (peer === undefined) return [0, term]
    const stream = this.streams.of(peer)
    return [stream?.epoch ?? 0, stream?.sentTerm ?? 0]
  }

  #updateTerm(): number {
    const term = this.#deps.term()
    if (term !== this.#term) this.flush()
    return (this.#term = term)
  }

  /** Keyspace events are generated only for channels with subscribers. */
  #updateUnknownSubscribers(): void {
    this.#deps.node.channels.remote.hasUnreachable = this.streams.hasUnknownSubscribers
  }

  /** Returns the writer for a message of roughly this size, after closing the open frame if the message does not belong in it. */
  #writerFor(bytes: number, isDeferred: boolean): ByteWriter {
    const open = this.#open
    if (open.length + bytes > FRAME_BYTES || isDeferred !== this.#isOpenDeferred) this.flush()
    if (open.length === 0) this.#deps.wake()
    this.#isOpenDeferred = isDeferred
    return open
  }

  /** Every primary divides an entry into the same frames. */
  #onReleased(bytes: Buffer, position: MessagePosition | undefined, publishedMs: number): void {
    this.flush()
    if (position !== undefined) this.#updateTerm()
    // A lease may have ended while the messages waited for the commit.
    const visibleMs = Math.max(publishedMs, this.#deps.grantedLeases.lastEndMs)
    let [start, part] = [0, 0]
    const broadcastUpTo = (end: number): void => {
      this.#broadcast(
        Buffer.from(bytes.subarray(start, end)),
        position && { ...position, part: part++ },
        visibleMs,
        true,
      )
      start = end
    }
    if (bytes.length > FRAME_BYTES)
      for (const message of readMessages(bytes))
        if (message.start > start && message.end - start > FRAME_BYTES) broadcastUpTo(message.start)
    broadcastUpTo(bytes.length)
    this.#deps.wake()
  }

  #broadcast(
    messages: Buffer,
    position: FramePosition | undefined,
    publishedMs: number,
    isDeferred: boolean,
  ): void {
    const frame = { term: this.#term, messages, position }
    this.streams.append(frame, publishedMs)
    if (!isDeferred) return
    const { clock, grantedLeases, self } = this.#deps
    // The gate holds the messages for the subscribers of this moment until they are visible.
    const localMs = grantedLeases.isHolding ? clock.monotonicMs() : publishedMs
    this.inbox.accept(self.id, { ...frame, published: { earliestMs: localMs, latestMs: localMs } })
  }
}
