/**
 * Tracks the subscribers of each channel, shard channel and pattern, and writes messages directly to their reply
 * writers. Names are latin1 strings (one character per byte), so they are binary-safe. The subscribe and unsubscribe
 * commands write their own replies.
 */
import { type Args, longReplyBytesMin } from '../../../resp/index.ts'
import { matchesGlob } from '../../config/glob.ts'
import { maySeeChannel } from '../users/user.ts'
import { RemoteSubscribers } from './remote-subscribers.ts'
import { type Kind, type Session, Subscriptions } from './session.ts'

/** Limits for one client; channels, patterns and shard channels together. */
export const SUBSCRIPTIONS_MAX = 262144
export const SUBSCRIPTION_BYTES_MAX = 64 * 1024 * 1024
const TOO_MANY = 'ERR too many subscriptions for one client'
const TOO_LONG = 'ERR the names of all subscriptions of one client are too long'

const LINE_END = Buffer.from('\r\n')

/** Passes published messages to subscribers on other nodes. */
export interface Broadcaster {
  /** Whether this node may acknowledge a PUBLISH now. If not, it asks to be registered as a broadcaster. */
  tryRegister(): boolean
  /** A slot whose owners can witness that registration, or undefined if there is none. */
  readonly witnessSlot: number | undefined
  /** Returns an error if the message cannot be published. */
  refusalOf(args: Args, isLogged: boolean): string | undefined
  /**
   * Arguments 1 and 2 are the channel and the message. `isLogged` means that it is part of a write, and must be delivered only if
   * that takes effect. A client that publishes faster than other nodes can deliver is throttled.
   *
   * Returns true if the message must wait. The broadcaster then delivers it to the subscribers on this node too.
   */
  publish(session: Session, args: Args, isShard: boolean, isLogged: boolean): boolean
  /** Called after the reply to a PUBLISH outside a script or transaction has been written, to record it for a failover. */
  onReplied(session: Session): void
  /** Drops the logged messages of the running request, which is being rolled back. */
  discardDeferred(): void
  /** Broadcasts a keyspace event, which the subscribers on this node have already received. No client is throttled. */
  publishEvent(channel: string, message: Uint8Array, start: number, end: number): void
  /**
   * Calls `done` once the other nodes know of the subscriptions and monitors of this node, but never synchronously. A subscription
   * counts as begun only then, so its reply must wait even while no node is linked.
   */
  whenCountsPropagate(done: () => void): void
  /** Broadcasts a MONITOR line to other nodes. */
  show(line: string): void
  /** Called when a publish is forwarded to another node. Throttles the client if that node cannot keep up. */
  onForwarded(session: Session, args: Args, primaryId: string): void
}

/** When a subscription was requested, and when its reply was released. The latter is Infinity until then. */
export interface SubscriptionStart {
  readonly requestedMs: number
  repliedMs: number
}

/** Without a mesh, no message arrives late. */
const UNTIMED: SubscriptionStart = { requestedMs: 0, repliedMs: 0 }

type SubscriberFilter = (session: Session, start: SubscriptionStart) => boolean

interface Listeners {
  readonly text: string
  readonly name: Buffer
  readonly sessions: Map<Session, SubscriptionStart>
}

type MessageType = 'message' | 'pmessage' | 'smessage'

export class Channels {
  /** Number of sessions with at least one subscription. */
  subscriberCount = 0
  readonly slow = new SlowSubscribers()
  readonly remote = new RemoteSubscribers()
  /** Messages have been published while this node had no broadcaster. */
  hasLocalOnlyMessages = false
  /** Called when the subscriber count for a name has changed. */
  onChange: (kind: Kind, name: string) => void = () => {}
  beginSubscription: () => SubscriptionStart = () => UNTIMED
  /** Called for each subscriber before a message is written to it. */
  gate: { hold(session: Session): void } | null = null
  readonly #listeners: Readonly<Record<Kind, Map<string, Listeners>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  }
  /** Set while publishing a message that some subscribers must not receive. */
  #isExcluded: SubscriberFilter | null = null

  get channelCount(): number {
    return this.#listeners.channel.size
  }
  get patternCount(): number {
    return this.#listeners.pattern.size
  }
  get shardChannelCount(): number {
    return this.#listeners.shard.size
  }

  /** If false, no message can reach a local subscriber, so publishers can skip building the channel name. */
  get hasListeners(): boolean {
    return this.#listeners.channel.size !== 0 || this.#listeners.pattern.size !== 0
  }

  /** Returns an error if the additional subscriptions would exceed the session's limits. */
  refusal(session: Session, count: number, nameBytes: number): string | undefined {
    const subscriptions = session.subscriptions
    if (count + (subscriptions === null ? 0 : subscriptions.count) > SUBSCRIPTIONS_MAX) return TOO_MANY
    const bytes = nameBytes + (subscriptions === null ? 0 : subscriptions.nameBytes)
    return bytes > SUBSCRIPTION_BYTES_MAX ? TOO_LONG : undefined
  }

  subscribe(session: Session, kind: Kind, name: string): void {
    if (session.subscriptions === null) {
      session.subscriptions = new Subscriptions()
      this.subscriberCount++
      session.connection.setListening(true)
    }
    const subscriptions = session.subscriptions
    if (subscriptions[kind].has(name)) return
    subscriptions[kind].add(name)
    subscriptions.nameBytes += name.length
    const { sessions } = this.#listeners[kind].getOrInsertComputed(name, () => ({
      text: name,
      name: Buffer.from(name, 'latin1'),
      sessions: new Map(),
    }))
    sessions.set(session, this.beginSubscription())
    this.onChange(kind, name)
  }

  unsubscribe(session: Session, kind: Kind, name: string): void {
    const subscriptions = session.subscriptions
    if (subscriptions === null || !subscriptions[kind].delete(name)) return
    subscriptions.nameBytes -= name.length
    const listeners = this.#listeners[kind].get(name)!
    listeners.sessions.delete(session)
    if (listeners.sessions.size === 0) this.#listeners[kind].delete(name)
    this.onChange(kind, name)
    if (subscriptions.count !== 0) return
    session.subscriptions = null
    this.subscriberCount--
    session.connection.setListening(session.isMonitor)
  }

  /** Removes all subscriptions of a closed or reset session. */
  forget(session: Session): void {
    this.slow.forget(session)
    const subscriptions = session.subscriptions
    if (subscriptions === null) return
    for (const kind of ['channel', 'pattern', 'shard'] as const) {
      for (const name of subscriptions[kind]) this.unsubscribe(session, kind, name)
    }
  }

  /**
   * Sends a message to the subscribers of the channel and of matching patterns. Returns how many
   * subscribers received the message. Only patterns that begin with `prefix` count, so that a node's
   * messages about itself do not reach subscribers of `*`.
   */
  publish(channel: string, message: Uint8Array, start: number, end: number, prefix = ''): number {
    const listeners = this.#listeners.channel.get(channel)
    if (listeners === undefined && this.#listeners.pattern.size === 0) return 0
    const name = listeners?.name ?? Buffer.from(channel, 'latin1')
    const isLong = isLongMessage(name, end - start)
    // The body is identical for every pattern and protocol version, so encode it only once.
    let body: Buffer | undefined
    let receivers = 0
    if (listeners !== undefined) {
      if (isLong)
        this.#shareWith(listeners, 'message', channel, (body = encodeBody(name, message, start, end)))
      else this.#copyTo(listeners, 'message', channel, name, message, start, end)
      receivers += listeners.sessions.size
    }
    for (const pattern of this.#listeners.pattern.values()) {
      if (!pattern.text.startsWith(prefix)) continue
      if (!matchesGlob(pattern.name, 0, pattern.name.length, name, 0, name.length, false)) continue
      if (isLong)
        this.#shareWith(pattern, 'pmessage', channel, (body ??= encodeBody(name, message, start, end)))
      else this.#copyTo(pattern, 'pmessage', channel, name, message, start, end)
      receivers += pattern.sessions.size
    }
    return receivers
  }

  /** How many subscribers `publish` would reach. */
  receiversOf(channel: string): number {
    const name = Buffer.from(channel, 'latin1')
    let receivers = this.listenerCount('channel', channel)
    for (const pattern of this.#listeners.pattern.values())
      if (matchesGlob(pattern.name, 0, pattern.name.length, name, 0, name.length, false))
        receivers += pattern.sessions.size
    return receivers
  }

  /** Like `publish` or `publishToShard`, for a message that is not for all subscribers. */
  publishExcept(
    isExcluded: SubscriberFilter,
    isShard: boolean,
    channel: string,
    message: Uint8Array,
    start: number,
    end: number,
  ): void {
    this.#isExcluded = isExcluded
    if (isShard) this.publishToShard(channel, message, start, end)
    else this.publish(channel, message, start, end)
    this.#isExcluded = null
  }

  /** Publishes only to TLS or only to plaintext subscribers. Used for messages that contain port numbers. */
  publishByKind(isTls: boolean, channel: string, message: Uint8Array, prefix: string): void {
    this.#isExcluded = ({ connection }) => connection.isTls !== isTls
    this.publish(channel, message, 0, message.length, prefix)
    this.#isExcluded = null
  }

  publishToShard(channel: string, message: Uint8Array, start: number, end: number): number {
    const listeners = this.#listeners.shard.get(channel)
    if (listeners === undefined) return 0
    const { name } = listeners
    if (isLongMessage(name, end - start))
      this.#shareWith(listeners, 'smessage', undefined, encodeBody(name, message, start, end))
    else this.#copyTo(listeners, 'smessage', undefined, name, message, start, end)
    return listeners.sessions.size
  }

  namesOf(kind: Kind): Iterable<string> {
    return this.#listeners[kind].keys()
  }

  /** Returns the names with local subscribers (on any node if `withRemote`), optionally filtered by `pattern`. */
  active(kind: Kind, pattern: Uint8Array | undefined, withRemote = false): Buffer[] {
    const local = this.#listeners[kind]
    const all = withRemote
      ? new Map<string, { name: Buffer }>([...local, ...this.remote.byName[kind]])
      : local
    const names: Buffer[] = []
    for (const { name } of all.values()) {
      const isWanted =
        pattern === undefined || matchesGlob(pattern, 0, pattern.length, name, 0, name.length, false)
      if (isWanted) names.push(name)
    }
    return names
  }

  listenerCount(kind: Kind, name: string): number {
    const listeners = this.#listeners[kind].get(name)
    return listeners === undefined ? 0 : listeners.sessions.size
  }

  /**
   * Copies a short message into the output of each subscriber. Its payload is bytes[start, end). `channelText` is undefined for a
   * shard channel. Any other may carry keyspace notifications, which a pattern such as `*` must not reveal to a user who is confined to
   * other databases.
   */
  #copyTo(
    to: Listeners,
    type: MessageType,
    channelText: string | undefined,
    channel: Buffer,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): void {
    const pattern = type === 'pmessage' ? to.name : null
    for (const [session, since] of to.sessions) {
      if (channelText !== undefined && !maySeeChannel(session.user, channelText)) continue
      if (this.#isExcluded?.(session, since)) continue
      this.gate?.hold(session)
      const { connection, writer } = session
      if (connection.isReplying) {
        // The writer holds an unfinished reply, so the message must be queued separately.
        connection.sendShared(encodeHeader(writer.protocol, type, pattern))
        connection.sendShared(encodeBody(channel, bytes, start, end))
        continue
      }
      writer.push(pattern === null ? 3 : 4)
      writer.bulkText(type)
      if (pattern !== null) writer.bulkBuffer(pattern)
      writer.bulkBuffer(channel)
      writer.bulk(bytes, start, end)
      connection.markDirty()
    }
  }

  /** Queues the same bytes of a long message for all subscribers, so that their number does not multiply its size. */
  #shareWith(to: Listeners, type: MessageType, channelText: string | undefined, body: Buffer): void {
    const pattern = type === 'pmessage' ? to.name : null
    const headers: Partial<Record<2 | 3, Buffer>> = {}
    for (const [session, since] of to.sessions) {
      if (channelText !== undefined && !maySeeChannel(session.user, channelText)) continue
      if (this.#isExcluded?.(session, since)) continue
      this.gate?.hold(session)
      const { connection, protocol } = session
      connection.sendShared((headers[protocol] ??= encodeHeader(protocol, type, pattern)))
      connection.sendShared(body)
      this.slow.onWritten(session)
    }
  }
}

function isLongMessage(channel: Buffer, payloadBytes: number): boolean {
  return channel.length + payloadBytes >= longReplyBytesMin
}

/** The part of a message that precedes the channel. */
function encodeHeader(protocol: 2 | 3, type: MessageType, pattern: Buffer | null): Buffer {
  const values = pattern === null ? [Buffer.from(type)] : [Buffer.from(type), pattern]
  return encodeBulks(`${protocol === 2 ? '*' : '>'}${values.length + 2}\r\n`, values)
}

/** The channel and payload of a message. */
function encodeBody(channel: Buffer, bytes: Uint8Array, start: number, end: number): Buffer {
  return encodeBulks('', [channel, bytes.subarray(start, end)])
}

function encodeBulks(prefix: string, values: readonly Uint8Array[]): Buffer {
  const parts = values.flatMap((value) => [Buffer.from(`$${value.length}\r\n`), value, LINE_END])
  return Buffer.concat([Buffer.from(prefix), ...parts])
}

/** The error for a command that a subscribed RESP2 client may not run. */
export function subscribedModeError(commandName: string): string {
  return (
    `ERR Can't execute '${commandName}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET ` +
    'are allowed in this context'
  )
}

/** The soft limit of `pubsub`, which allows this many unread bytes for a minute. */
export const BEHIND_BYTES = 8 * 2 ** 20
export const WAIT_MS_MAX = 1000

/**
 * Tracks subscribers that are behind on reading large messages. A publisher of large messages is paused until these
 * subscribers have caught up, on this node and on others.
 *
 * A large message costs the publisher one request, but costs the node one non-blocking write per subscriber. Without
 * backpressure, a fast publisher would fill the subscribers' output buffers up to the `pubsub` limit, and healthy
 * clients would be disconnected.
 *
 * A publisher waits at most WAIT_MS_MAX from the moment a subscriber fell behind. After that, the output buffer limit
 * applies, as in Redis.
 */
class SlowSubscribers {
  readonly #behind = new Set<Session>()
  /** The subscribers for which publishers still wait, and when each fell behind; NaN until the next tick. */
  readonly #awaited = new Map<Session, number>()
  #waiting: (() => void)[] = []

  /** A long message was written to this session. */
  onWritten(session: Session): void {
    if (session.connection.queuedBytes < BEHIND_BYTES || this.#behind.has(session)) return
    this.#behind.add(session)
    this.#awaited.set(session, Number.NaN)
  }

  /** Called when some of the session's output has been flushed to the kernel. */
  onDrain(session: Session): void {
    if (this.#behind.size > 0 && session.connection.queuedBytes < BEHIND_BYTES / 2) this.forget(session)
  }

  /** The session has closed or caught up. */
  forget(session: Session): void {
    if (this.#behind.delete(session)) this.#stopAwaiting(session)
  }

  onTick(nowMs: number): void {
    for (const [session, sinceMs] of this.#awaited) {
      if (Number.isNaN(sinceMs)) this.#awaited.set(session, nowMs)
      else if (nowMs - sinceMs >= WAIT_MS_MAX) this.#stopAwaiting(session)
    }
  }

  /** Stops reading from a publisher until all slow subscribers have caught up or used up their time. */
  holdBack(publisher: Session): void {
    if (this.#awaited.size === 0) return
    publisher.connection.hold()
    this.whenCaughtUp(() => publisher.connection.release())
  }

  /** Calls `done`, now or later, when publishers need not wait for any subscriber. */
  whenCaughtUp(done: () => void): void {
    if (this.#awaited.size > 0) this.#waiting.push(done)
    else done()
  }

  #stopAwaiting(session: Session): void {
    if (!this.#awaited.delete(session) || this.#awaited.size > 0) return
    const waiting = this.#waiting
    this.#waiting = []
    for (const done of waiting) done()
  }
}
