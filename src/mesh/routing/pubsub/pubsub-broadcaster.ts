/**
 * Relays pub/sub messages to subscribers on other nodes. The data node that runs a PUBLISH is its *relay*: the primary in
 * single-primary mode, and otherwise the publisher's node. Edge nodes forward the command to the primary of slot 0.
 *
 * PROBLEM. A Redis subscriber gets every message, or loses its connection, and applications rely on that to know when to reload
 * their state. Here the messages cross a second link, which can fail without the subscriber noticing. So can the relay itself,
 * along with messages that it has acknowledged and not yet sent.
 *
 * RULES.
 *   1. Each node tells the data nodes what its clients subscribe to (subscriber-counts.ts). A relay sends it only those messages,
 *      in one numbered frame per event loop iteration.
 *   2. The relay keeps all frames for a while (message-backlog.ts). After a link failure, the receiver resends its subscriptions
 *      and resumes the stream after its last frame. It does the same if a SUBSCRIBE has returned before the relay has confirmed
 *      it. If the backlog does not reach back far enough, the relay reports a gap.
 *   3. A relay acknowledges a PUBLISH only under a lease, which it renews with a majority of witnesses (broadcaster-registration.ts). A node
 *      that cannot reach a peer can therefore ask them whether it may be missing messages (broadcaster-watcher.ts).
 *   4. There is a gap if such a relay is dead, or stays away for MESSAGE_GAP_MS, or if the witnesses cannot be asked for that
 *      long. A relay that shuts down ends its streams first, and so leaves no gap.
 *   5. On a gap, the receiver disconnects its subscribers (message-inbox.ts).
 *   6. The frames of a new primary wait for those of its predecessors (term-order.ts).
 *   7. Messages in the log need no lease, because the next primary sends them again (src/mesh/replication/writes/pending-messages.ts).
 *      The log does not reach back far, however, so a relay also takes the lease while any subscriber's node is overdue.
 *
 * EXAMPLE. The edge node E has a subscriber, and loses its links after frame 7 of the primary A. A relays frame 8, and hands over
 * to B, which relays a frame in the next term. E reaches B first, holds that frame, and learns from the witnesses that A has a
 * lease. It reaches A, resumes after frame 7, and delivers frame 8 and then B's. Had A crashed, E would have disconnected its
 * subscriber. Had the third node crashed, which has no lease, nobody would have noticed.
 */

import type { Args } from '../../../../resp/index.ts'
import type { MessageRelay } from '../../../redis/session/channels.ts'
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
} from '../../replication/writes/message-codec.ts'
import { DOWN } from '../forwarding/refusals.ts'
import { RelayLease } from './broadcaster-registration.ts'
import { RelayWitnesses, type RelayWitnessesDeps } from './broadcaster-witnesses.ts'
import { MessageInbox, type MessageInboxDeps } from './message-inbox.ts'
import { MonitorRelay, type MonitorRelayDeps } from './monitor-broadcaster.ts'
import { OutboundStreams, type OutboundStreamsDeps } from './outbound-streams.ts'
import type { SubscriberCounts } from './subscriber-counts.ts'

export type PubsubRelayDeps = Omit<OutboundStreamsDeps, 'counts'> &
  Omit<MessageInboxDeps, 'counts' | 'ownTerm' | 'witnesses'> &
  Omit<RelayWitnessesDeps, 'streamTo'> &
  Omit<MonitorRelayDeps, 'counts' | 'edgeBytesMax'> & {
    readonly counts: SubscriberCounts
    /** If false, this node only receives messages, and never has the lease. */
    readonly relaysMessages: boolean
    readonly log: LoggedMessages
    /** Resumes the requests that have waited for the lease. */
    onLeaseAcquired(): void
  }

const TOO_MANY_MESSAGES = 'ERR a script or transaction cannot publish more than 64 MB: split it'

export class PubsubRelay implements MessageRelay {
  readonly inbox: MessageInbox
  readonly monitorLines: MonitorRelay
  readonly streams: OutboundStreams
  readonly witnesses: RelayWitnesses
  readonly #deps: PubsubRelayDeps
  readonly #lease: RelayLease
  /** The messages of the next frame. */
  readonly #open = new ByteWriter()
  /** Whether this node's own subscribers have yet to get them. */
  #isOpenDeferred = false
  /** It follows the shard only between frames, so that messages which were released late keep the term of their publisher. */
  #term = 0
  #isLeaving = false

  constructor(deps: PubsubRelayDeps) {
    this.#deps = deps
    const { clock, counts, handlers, log, node } = deps
    const streams = (this.streams = new OutboundStreams({ ...deps, term: () => this.#term }))
    const witnesses = (this.witnesses = new RelayWitnesses({
      ...deps,
      streamTo: (peer) => this.#streamTo(peer),
    }))
    const ownTerm = (): number => (deps.relaysMessages ? this.#updateTerm() : Number.POSITIVE_INFINITY)
    const inbox = (this.inbox = new MessageInbox({ ...deps, ownTerm, witnesses }))
    this.monitorLines = new MonitorRelay({
      ...deps,
      edgeBytesMax: () => streams.edgeFlowControl.windowBytes(),
    })
    this.#lease = new RelayLease(clock, witnesses, deps.onLeaseAcquired)
    log.onReady = (messages, position) => this.#onReleased(messages, position)
    counts.listener = {
      onLocalChange: () => inbox.onSubscriptionsChanged(),
      onUnconfirmed: (peerId) => inbox.streams.restart(peerId),
      onRemoteChange: (peerId, isReplacing) => {
        streams.onSubscriptionsChanged(peerId, isReplacing)
        if (isReplacing) this.#updateUnknownSubscribers()
      },
    }
    handlers.bind('delivered', (from, { correlation }) => {
      const epoch = inbox.streams.epochOf(from.peer.id)
      const reply = (): void => from.reply(correlation, [epoch])
      node.channels.slow.whenCaughtUp(() =>
        this.#relaysFor(from.peer) ? streams.whenWritable(reply) : reply(),
      )
    })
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
    if (this.#deps.relaysMessages && this.streams.isOverdue(nowMs)) this.#lease.use(nowMs)
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    const open = this.#open
    if (open.length === 0) return
    const messages = open.copy()
    open.clear()
    this.#relay(messages, undefined, this.#isOpenDeferred)
  }

  // MessageRelay implementation.

  tryAcquireLease(): boolean {
    return this.#mayRelay && this.#lease.use(this.#deps.clock.monotonicMs())
  }

  get witnessSlot(): number | undefined {
    return this.#mayRelay ? this.witnesses.slot : undefined
  }

  /** A script or transaction cannot wait for the lease, so it is enough that the lease is about to be granted. */
  refusalOf(args: Args, isLogged: boolean): string | undefined {
    if (isLogged && !this.#deps.log.hasRoomFor(messageBytesOf(args))) return TOO_MANY_MESSAGES
    const mayPublish = this.#lease.isHeld && !this.#isLeaving
    return mayPublish || this.witnessSlot !== undefined ? undefined : DOWN
  }

  publish(session: Session, args: Args, isShard: boolean, isLogged: boolean): boolean {
    const { log, self } = this.#deps
    const bytes = messageBytesOf(args)
    const term = this.#updateTerm()
    const pending = log.writerFor(isLogged, bytes)
    if (!isLogged || pending === null) this.tryAcquireLease()
    const isDeferred = pending !== null || this.inbox.mustHold(self.id, term) || this.#hasDeferred
    writeMessage(pending ?? this.#writerFor(bytes, isDeferred), args, isShard)
    this.streams.onPublished(session, bytes)
    return isDeferred
  }

  publishEvent(channel: string, message: Uint8Array, start: number, end: number): void {
    this.#updateTerm()
    this.tryAcquireLease()
    writeEvent(this.#writerFor(channel.length + end - start, false), channel, message, start, end)
  }

  discardDeferred(): void {
    this.#deps.log.discardRequest()
  }

  onForwarded(session: Session, args: Args, primaryId: string): void {
    this.streams.onForwarded(session, messageBytesOf(args), primaryId)
  }

  show(line: string): void {
    this.monitorLines.add(line)
  }

  get #mayRelay(): boolean {
    return this.#deps.relaysMessages && !this.#isLeaving
  }

  get #hasDeferred(): boolean {
    return this.#isOpenDeferred && this.#open.length > 0
  }

  /** If so, the peer's publishers must also feel the backpressure from the nodes that this one relays to. */
  #relaysFor({ id }: PeerIdentity): boolean {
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
  #onReleased(bytes: Buffer, position: MessagePosition | undefined): void {
    this.flush()
    if (position !== undefined) this.#updateTerm()
    let [start, part] = [0, 0]
    const relayUpTo = (end: number): void => {
      this.#relay(Buffer.from(bytes.subarray(start, end)), position && { ...position, part: part++ }, true)
      start = end
    }
    if (bytes.length > FRAME_BYTES)
      for (const message of readMessages(bytes))
        if (message.start > start && message.end - start > FRAME_BYTES) relayUpTo(message.start)
    relayUpTo(bytes.length)
    this.#deps.wake()
  }

  #relay(messages: Buffer, position: FramePosition | undefined, isDeferred: boolean): void {
    const frame = { term: this.#term, messages, position }
    this.streams.append(frame)
    if (isDeferred) this.inbox.accept(this.#deps.self.id, frame)
  }
}
