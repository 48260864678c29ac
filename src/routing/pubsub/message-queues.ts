/**
 * Per-peer pub/sub message queues, with backpressure for publishers. A client that publishes faster than the peers can
 * deliver is paused until there is capacity. Similarly, redis-server reads further requests only after it has written
 * the messages.
 *
 * A client is paused after it has published, so at most one message or transaction per client waits in a queue. Paused
 * clients are resumed in order while capacity remains, each charged with the size of its last publish.
 */
import type { Session } from '../../session/session.ts'

/** On a node with a memory limit, the limit of a queue is a share of that memory. */
const QUEUE_BYTES_MAX = 256 * 2 ** 20

export class MessageQueues {
  limits: MessageQueueLimits = { windowBytes: 2 ** 20, queueBytes: QUEUE_BYTES_MAX, timeoutMs: 2000 }
  readonly #ports: MessageQueuePorts
  readonly #onSent: (frame: MessageFrame, isAccepted: boolean) => void
  readonly #queues = new Map<string, MessageQueue>()
  /** Paused clients, with the size of each one's last publish. */
  readonly #held = new Map<Session, number>()
  /** Callbacks for other nodes that have paused their publishers until there is capacity here. */
  readonly #waiting: (() => void)[] = []
  #nowMs = 0
  /** Whether any queue is full, in which case publishers are paused. */
  #isFull = false

  /** `onSent` is called once for each frame and node. */
  constructor(ports: MessageQueuePorts, onSent: (frame: MessageFrame, isAccepted: boolean) => void) {
    this.#ports = {
      send: (peerId, frame) => ports.send(peerId, frame),
      requestAck: (peerId, callback) =>
        ports.requestAck(peerId, (status) => {
          callback(status)
          // A query that the link could not accept is retried on the next tick.
          if (status !== 'later') this.#updateBackpressure()
        }),
    }
    this.#onSent = onSent
  }

  /** Bytes queued for the node that is farthest behind. */
  get queuedBytes(): number {
    let bytes = 0
    for (const queue of this.#queues.values()) bytes = Math.max(bytes, queue.queuedBytes)
    return bytes
  }

  offer(peerIds: Iterable<string>, frame: MessageFrame): void {
    for (const peerId of peerIds) this.#queueFor(peerId).offer(frame)
    this.#updateBackpressure()
  }

  /** Pauses the publisher if a queue is full. */
  onPublished(session: Session, bytes: number): void {
    if (!this.#isFull || this.#held.has(session)) return
    this.#held.set(session, bytes)
    session.connection.hold()
  }

  /** Counts a message that is forwarded as a request against the peer's window, like a relayed one. */
  onForwarded(session: Session, bytes: number, peerId: string): void {
    const queue = this.#queueFor(peerId)
    queue.count(bytes)
    this.#isFull ||= queue.freeBytes <= 0
    this.onPublished(session, bytes)
  }

  whenWritable(done: () => void): void {
    this.#waiting.push(done)
    this.#updateBackpressure()
  }

  onTick(nowMs: number, peerIds: Iterable<string>): void {
    this.#nowMs = nowMs
    if (this.#queues.size === 0) return
    const alive = new Set(peerIds)
    for (const [peerId, queue] of this.#queues) {
      if (alive.has(peerId)) queue.onTick(nowMs)
      else {
        this.#queues.delete(peerId)
        queue.drop()
      }
    }
    this.#updateBackpressure()
  }

  #queueFor(peerId: string): MessageQueue {
    let queue = this.#queues.get(peerId)
    if (queue === undefined) {
      queue = new MessageQueue(peerId, this.limits, this.#ports, this.#nowMs, this.#onSent)
      this.#queues.set(peerId, queue)
    }
    return queue
  }

  #updateBackpressure(): void {
    let freeBytes = Number.POSITIVE_INFINITY
    for (const queue of this.#queues.values()) freeBytes = Math.min(freeBytes, queue.freeBytes)
    this.#isFull = freeBytes <= 0
    for (const [session, bytes] of this.#held) {
      if (freeBytes <= 0) break
      freeBytes -= bytes
      this.#held.delete(session)
      session.connection.release()
    }
    if (!this.#isFull) while (this.#waiting.length > 0) this.#waiting.shift()!()
    if (this.#held.size + this.#waiting.length > 0)
      for (const queue of this.#queues.values()) queue.requestAckNow()
  }
}

/**
 * `heard`: the peer has delivered everything sent earlier. `later`: the query was not sent. `gone`: the peer is
 * unreachable.
 */
export type DeliveryStatus = 'heard' | 'later' | 'gone'

export interface MessageQueuePorts {
  /** The bytes are used only during the call. Returns false if there is no link or it did not accept them. */
  send(peerId: string, frame: MessageFrame): boolean
  /**
   * Requests an acknowledgment that the peer has delivered everything sent so far. `callback` is called once, never
   * synchronously.
   */
  requestAck(peerId: string, callback: (status: DeliveryStatus) => void): void
}

interface MessageQueueLimits {
  /** Bytes sent to a node and not yet delivered there. */
  windowBytes: number
  /** Bytes that may wait for one node; messages beyond that are lost. */
  queueBytes: number
  /** Publishers stop waiting for a peer that has delivered none of its outstanding messages for this long. */
  timeoutMs: number
}

export interface MessageCounts {
  readonly count: number
  /** How many of them are for shard channels. */
  readonly shardCount: number
}

/** A batch of messages. The same frame is sent to all peers. */
export class MessageFrame implements MessageCounts {
  readonly count: number
  readonly length: number
  readonly shardCount: number
  bytes: Buffer
  #isKept = false

  /** The bytes are borrowed until `keep`. */
  constructor(count: number, bytes: Buffer, length: number, shardCount = 0) {
    this.count = count
    this.bytes = bytes
    this.length = length
    this.shardCount = shardCount
  }

  keep(): void {
    if (this.#isKept) return
    this.#isKept = true
    this.bytes = Buffer.from(this.bytes.subarray(0, this.length))
  }
}

const ACK_INTERVAL_BYTES = 256 * 1024

/**
 * Outgoing messages for one peer. At most `windowBytes` of undelivered messages are in flight on the link. Further
 * messages are queued here, and their publishers are paused.
 *
 * A delivery acknowledgment is requested every `ACK_INTERVAL_BYTES`. If the peer does not reply within `timeoutMs` or
 * its link closes, publishers stop waiting for it until it replies again: its messages go straight to the link, and any
 * that the link does not accept are dropped.
 */
class MessageQueue {
  readonly peerId: string
  queuedBytes = 0
  readonly #limits: MessageQueueLimits
  readonly #ports: MessageQueuePorts
  readonly #onSent: (frame: MessageFrame, isAccepted: boolean) => void
  readonly #queue: MessageFrame[] = []
  /** Bytes sent, and not known to be delivered. */
  #unackedBytes = 0
  /** The part of `#unackedBytes` for which no acknowledgment has been requested yet. */
  #bytesSinceAckRequest = 0
  #pendingAcks = 0
  #isUnresponsive = false
  #lastAckMs = 0
  #nowMs: number

  constructor(
    peerId: string,
    limits: MessageQueueLimits,
    ports: MessageQueuePorts,
    nowMs: number,
    onSent: (frame: MessageFrame, isAccepted: boolean) => void,
  ) {
    this.peerId = peerId
    this.#limits = limits
    this.#ports = ports
    this.#nowMs = nowMs
    this.#onSent = onSent
  }

  /** Bytes that may be published before clients are paused. If everything has been delivered, this is the queue limit. */
  get freeBytes(): number {
    if (this.#isUnresponsive || this.#unackedBytes === 0) return this.#limits.queueBytes
    return this.#limits.windowBytes - this.#unackedBytes
  }

  offer(frame: MessageFrame): void {
    if (this.#queue.length === 0 && this.#isWindowOpen) return this.#send(frame)
    if (this.queuedBytes + frame.length > this.#limits.queueBytes) return this.#onSent(frame, false)
    frame.keep()
    this.#queue.push(frame)
    this.queuedBytes += frame.length
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs
    if (this.#unackedBytes === 0) this.#lastAckMs = nowMs
    else if (!this.#isWindowOpen && nowMs - this.#lastAckMs > this.#limits.timeoutMs)
      this.#isUnresponsive = true
    this.#maybeRequestAck()
    this.#pump()
  }

  /** Drops the queued messages when the peer is down or has left the mesh. */
  drop(): void {
    for (const frame of this.#queue.splice(0)) this.#onSent(frame, false)
  }

  get #isWindowOpen(): boolean {
    return this.#isUnresponsive || this.#unackedBytes < this.#limits.windowBytes
  }

  #pump(): void {
    let next = 0
    while (next < this.#queue.length && this.#isWindowOpen) {
      const frame = this.#queue[next++]!
      this.queuedBytes -= frame.length
      this.#send(frame)
    }
    this.#queue.splice(0, next)
  }

  #send(frame: MessageFrame): void {
    const isAccepted = this.#ports.send(this.peerId, frame)
    this.#onSent(frame, isAccepted)
    if (isAccepted) this.count(frame.length)
  }

  /** Accounts for additional bytes in flight to the peer. */
  count(bytes: number): void {
    if (this.#unackedBytes === 0) this.#lastAckMs = this.#nowMs
    this.#unackedBytes += bytes
    this.#bytesSinceAckRequest += bytes
    this.#maybeRequestAck()
  }

  /** Requests an acknowledgment however little has been sent, because a client is waiting. */
  requestAckNow(): void {
    if (this.#pendingAcks === 0) this.#maybeRequestAck(1)
  }

  /** An unresponsive peer is queried immediately, so that its recovery is detected. */
  #maybeRequestAck(
    bytesMin = this.#isUnresponsive && this.#pendingAcks === 0 ? 1 : ACK_INTERVAL_BYTES,
  ): void {
    if (this.#bytesSinceAckRequest < bytesMin) return
    const bytes = this.#bytesSinceAckRequest
    this.#bytesSinceAckRequest = 0
    this.#pendingAcks++
    this.#ports.requestAck(this.peerId, (status) => {
      this.#pendingAcks--
      if (status === 'later') this.#bytesSinceAckRequest += bytes
      else this.#onDeliveryStatus(bytes, status)
    })
  }

  #onDeliveryStatus(bytes: number, status: DeliveryStatus): void {
    this.#unackedBytes -= bytes
    this.#isUnresponsive = status === 'gone'
    this.#lastAckMs = this.#nowMs
    this.#pump()
  }
}
