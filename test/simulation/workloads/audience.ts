/*
 * Publishers and subscribers for a simulated mesh, and the check of what they have seen: each subscriber gets every acknowledged
 * message once and in its publisher's order, or is disconnected. It gets none from before its subscription.
 */
import assert from 'node:assert/strict'
import type { Reply } from '../../support/reply.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import { LocalConnection } from './local-reads/connection.ts'

const SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', ARGV[1], ARGV[2])"
const READING_SCRIPT = "redis.call('GET', KEYS[1]) return redis.call('PUBLISH', ARGV[1], ARGV[2])"
/** A read that is not confirmed is refused or repeated, which a message that has left must prevent. */
const READING_LEVELS = 'MESH CONSISTENCY READ QUORUM WRITE ONE'
const PIPELINE_MAX = 3
/** Nodes exchange times in whole milliseconds. */
const CLOCK_RESOLUTION_MS = 1

export const PUBLISH_COMMANDS = {
  plain: (channel: string, text: string) => ['PUBLISH', channel, text],
  shard: (channel: string, text: string) => ['SPUBLISH', channel, text],
  script: (channel: string, text: string) => [
    'EVAL',
    SCRIPT,
    '1',
    `count:${text.split('-')[0]}`,
    channel,
    text,
  ],
  reading: (channel: string, text: string) => ['EVAL', READING_SCRIPT, '1', 'unchanged', channel, text],
}
export type PublishKind = keyof typeof PUBLISH_COMMANDS

interface Published {
  readonly id: string
  readonly sentMs: number
  repliedMs: number
  state: 'unknown' | 'acknowledged' | 'refused'
}

/** One connection that publishes on one channel. */
export class Publisher {
  readonly messages: Published[] = []
  readonly address: string
  readonly channel: string
  readonly connection: LocalConnection
  readonly errors: string[] = []
  readonly kind: PublishKind
  readonly #mesh: DataMesh
  readonly #number: number

  constructor(mesh: DataMesh, address: string, number: number, channel: string, kind: PublishKind) {
    this.#mesh = mesh
    this.#number = number
    this.address = address
    this.channel = channel
    this.kind = kind
    this.connection = new LocalConnection(mesh, address, kind === 'reading' ? [READING_LEVELS] : [])
  }

  get acknowledgedCount(): number {
    return this.messages.filter(({ state }) => state === 'acknowledged').length
  }

  get mayPublish(): boolean {
    return this.connection.state === 'open' && this.connection.pendingCount < PIPELINE_MAX
  }

  /** The message is padded to `bytes`. */
  publish(bytes = 0): void {
    const id = `${this.#number}-${this.messages.length}`
    const { world } = this.#mesh
    const message: Published = {
      id,
      sentMs: world.nowMs,
      repliedMs: Number.POSITIVE_INFINITY,
      state: 'unknown',
    }
    this.messages.push(message)
    const onReply = ({ type, value }: Reply): void => {
      message.repliedMs = world.nowMs
      if (type === 'error') this.errors.push(String(value))
      if (type !== 'error') message.state = 'acknowledged'
      else if (!String(value).startsWith('TIMEOUT')) message.state = 'refused'
    }
    this.connection.send([[PUBLISH_COMMANDS[this.kind](this.channel, id.padEnd(bytes)), onReply]])
  }
}

/** One connection that subscribes to one channel, both as a plain channel or pattern and as a shard channel. */
export class Subscriber {
  readonly address: string
  readonly channel: string
  readonly connection: LocalConnection
  /** The IDs of the messages. */
  readonly inbox: string[] = []
  /** When it sent its subscriptions, and when each was confirmed. The shard channel's may take much longer. */
  requestedMs = Number.POSITIVE_INFINITY
  subscribedMs = Number.POSITIVE_INFINITY
  shardSubscribedMs = Number.POSITIVE_INFINITY

  constructor(mesh: DataMesh, address: string, channel: string, isPattern: boolean) {
    this.address = address
    this.channel = channel
    // In RESP3, messages and confirmations are pushes, and so cannot be mistaken for each other's replies.
    this.connection = new LocalConnection(mesh, address, ['HELLO 3'])
    this.connection.onMessage = ({ value }) => {
      const words = (value as Reply[]).map((item) => String(item.value))
      if (words[0]!.endsWith('message')) this.inbox.push(words.at(-1)!.trimEnd())
      else if (words[0] === 'ssubscribe') this.shardSubscribedMs = mesh.world.nowMs
      else if (['subscribe', 'psubscribe'].includes(words[0]!)) this.subscribedMs = mesh.world.nowMs
    }
    const subscribe = (): void => {
      if (this.connection.state === 'connecting') return mesh.world.at(mesh.world.nowMs + 1, subscribe)
      const first = isPattern ? ['PSUBSCRIBE', `${channel}*`] : ['SUBSCRIBE', channel]
      this.requestedMs = mesh.world.nowMs
      if (this.isConnected)
        this.connection.send([first, ['SSUBSCRIBE', channel]].map((args) => [args, () => {}]))
    }
    subscribe()
  }

  get isConnected(): boolean {
    return this.connection.state !== 'closed'
  }

  get isSubscribed(): boolean {
    return Number.isFinite(this.shardSubscribedMs)
  }
}

export class Audience {
  readonly publishers: Publisher[] = []
  readonly subscribers: Subscriber[] = []
  readonly #mesh: DataMesh
  #isStopped = false

  constructor(mesh: DataMesh) {
    this.#mesh = mesh
  }

  get disconnected(): Subscriber[] {
    return this.subscribers.filter(({ isConnected }) => !isConnected)
  }

  subscriber(address: string, channel = 'news', isPattern = false): Subscriber {
    const subscriber = new Subscriber(this.#mesh, address, channel, isPattern)
    this.subscribers.push(subscriber)
    return subscriber
  }

  publisher(address: string, kind: PublishKind = 'plain', channel = 'news'): Publisher {
    const publisher = new Publisher(this.#mesh, address, this.publishers.length, channel, kind)
    this.publishers.push(publisher)
    return publisher
  }

  /** Calls `step` at this interval until the audience is stopped. */
  repeat(intervalMs: number, step: () => void): void {
    const { world } = this.#mesh
    if (this.#isStopped) return
    step()
    world.at(world.nowMs + intervalMs, () => this.repeat(intervalMs, step))
  }

  /** Closes the connections to a machine that has lost power, as TCP keepalive would. */
  abandon(address: string): void {
    for (const client of [...this.publishers, ...this.subscribers])
      if (client.address === address) client.connection.close()
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Call once the messages have had time to arrive. A message may precede a subscription by as much as the clocks drift in an outage. */
  check(driftMs = 0): void {
    for (const subscriber of this.subscribers) {
      const { address, channel, inbox } = subscriber
      const positions = new Map(inbox.map((id, at) => [id, at]))
      const repeated = inbox.find((id, at) => positions.get(id) !== at)
      assert.equal(repeated, undefined, `${address} got ${repeated} twice`)
      for (const publisher of this.publishers)
        if (publisher.channel === channel) checkPair(publisher, subscriber, positions, driftMs)
    }
  }
}

/** A subscriber that was disconnected may have missed the last messages of a publisher, but none before one that it has got. */
function checkPair(
  { kind, messages }: Publisher,
  subscriber: Subscriber,
  positions: ReadonlyMap<string, number>,
  driftMs: number,
): void {
  const { address, isConnected, requestedMs } = subscriber
  const subscribedMs = kind === 'shard' ? subscriber.shardSubscribedMs : subscriber.subscribedMs
  let lastPosition = -1
  let missingId: string | undefined
  for (const { id, repliedMs, sentMs, state } of messages) {
    const position = positions.get(id)
    const message = `${id} (sent at ${Math.round(sentMs)})`
    if (state === 'refused') assert.equal(position, undefined, `${address} got ${message}, which was refused`)
    if (state !== 'acknowledged') continue
    if (position === undefined) {
      if (sentMs > subscribedMs) missingId ??= message
      continue
    }
    assert.equal(missingId, undefined, `${address} got ${message} without ${missingId}`)
    assert.ok(
      repliedMs + CLOCK_RESOLUTION_MS + driftMs >= requestedMs,
      `${address} got ${message}, but subscribed only at ${Math.round(requestedMs)}`,
    )
    assert.ok(position > lastPosition, `${address} got ${message} out of order`)
    lastPosition = position
  }
  if (isConnected)
    assert.equal(missingId, undefined, `${address} is still connected, but has missed ${missingId}`)
}
