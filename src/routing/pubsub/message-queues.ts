/**
 * Message queues [Machine]: one queue to each other node, and flow control for publishers. The requests
 * of a client that publishes more than those nodes can deliver are not read until there is room. redis-server, too, reads on
 * only after it has written the messages.
 *
 * A client that is held back has published already: so at most one message, or one transaction, of each client waits in a
 * queue. Held clients resume one after the other, as long as the free room exceeds the bytes that they published last.
 */
import type { Session } from '../../session/session.ts'

/** On a node with a memory limit, the limit of a queue is a share of that memory. */
export const QUEUE_BYTES_MAX = 256 * 2 ** 20

export class MessageQueues {
  limits: MessageQueueLimits = { windowBytes: 2 ** 20, queueBytes: QUEUE_BYTES_MAX, timeoutMs: 2000 }
  readonly #ports: MessageQueuePorts
  readonly #onSent: (frame: MessageFrame, isTaken: boolean) => void
  readonly #queues = new Map<string, MessageQueue>()
  /** Clients that are held back, with the bytes that each has published last. */
  readonly #held = new Map<Session, number>()
  /** Other nodes that hold back their publishers until there is room here. */
  readonly #waiting: (() => void)[] = []
  #nowMs = 0
  /** Some queue has no room: clients that publish are held back. */
  #isFull = false

  /** `onSent` is called once for each frame and node. */
  constructor(ports: MessageQueuePorts, onSent: (frame: MessageFrame, isTaken: boolean) => void) {
    this.#ports = {
      send: (peerId, frame) => ports.send(peerId, frame),
      hear: (peerId, callback) =>
        ports.hear(peerId, (hearing) => {
          callback(hearing)
          // If the link has no room for the query, it is sent again at the next tick.
          if (hearing !== 'later') this.#judge()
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
    for (const peerId of peerIds) this.#laneOf(peerId).offer(frame)
    this.#judge()
  }

  /** The client has published so many bytes. */
  onPublished(session: Session, bytes: number): void {
    if (!this.#isFull || this.#held.has(session)) return
    this.#held.set(session, bytes)
    session.connection.hold()
  }

  /** The client's message travels to this node as a request, and counts like one that was sent there. */
  onForwarded(session: Session, bytes: number, peerId: string): void {
    const queue = this.#laneOf(peerId)
    queue.count(bytes)
    this.#isFull ||= queue.roomBytes <= 0
    this.onPublished(session, bytes)
  }

  whenRoom(done: () => void): void {
    this.#waiting.push(done)
    this.#judge()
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
    this.#judge()
  }

  #laneOf(peerId: string): MessageQueue {
    let queue = this.#queues.get(peerId)
    if (queue === undefined) {
      queue = new MessageQueue(peerId, this.limits, this.#ports, this.#nowMs, this.#onSent)
      this.#queues.set(peerId, queue)
    }
    return queue
  }

  #judge(): void {
    let roomBytes = Number.POSITIVE_INFINITY
    for (const queue of this.#queues.values()) roomBytes = Math.min(roomBytes, queue.roomBytes)
    this.#isFull = roomBytes <= 0
    for (const [session, bytes] of this.#held) {
      if (roomBytes <= 0) break
      roomBytes -= bytes
      this.#held.delete(session)
      session.connection.release()
    }
    if (!this.#isFull) while (this.#waiting.length > 0) this.#waiting.shift()!()
    if (this.#held.size + this.#waiting.length > 0) for (const queue of this.#queues.values()) queue.hurry()
  }
}

/** `heard`: the node has delivered everything sent before. `later`: the query was not sent. */
export type Hearing = 'heard' | 'later' | 'gone'

export interface MessageQueuePorts {
  /** The bytes are used during the call only. False: there is no link, or the link has not taken them. */
  send(peerId: string, frame: MessageFrame): boolean
  /** Has the node delivered everything that was sent to it before? `callback` is called once, and not within the call. */
  hear(peerId: string, callback: (hearing: Hearing) => void): void
}

interface MessageQueueLimits {
  /** Bytes sent to a node and not yet delivered there. */
  windowBytes: number
  /** Bytes that may wait for one node; messages beyond that are lost. */
  queueBytes: number
  /** Publishers do not wait for a node that has delivered nothing for longer, though there were messages. */
  timeoutMs: number
}

export interface MessageCounts {
  readonly count: number
  /** How many of them are for shard channels. */
  readonly shardCount: number
}

/** Messages that leave together, the same for all nodes. */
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

const MARK_BYTES = 256 * 1024

/**
 * Messages on their way to one other node. The link holds only as many as the node can soon deliver to its subscribers. The rest
 * waits here, and so do the publishers.
 *
 *   offer -> link, up to `windowBytes` that the node has not delivered yet -> delivered -> the next
 *         -> queue, when there are more
 *
 * After every `MARK_BYTES` the node is asked whether it has delivered them. If it does not reply for `timeoutMs`, or its
 * link has ended, no publisher waits for it until it replies again: its messages go to the link at once, and what the link
 * does not take is lost.
 */
class MessageQueue {
  readonly peerId: string
  queuedBytes = 0
  readonly #limits: MessageQueueLimits
  readonly #ports: MessageQueuePorts
  readonly #onSent: (frame: MessageFrame, isTaken: boolean) => void
  readonly #queue: MessageFrame[] = []
  /** Bytes sent, and not known to be delivered. */
  #unheardBytes = 0
  /** The part of them that the node was not asked about yet. */
  #unmarkedBytes = 0
  #marks = 0
  #isMute = false
  #heardMs = 0
  #nowMs: number

  constructor(
    peerId: string,
    limits: MessageQueueLimits,
    ports: MessageQueuePorts,
    nowMs: number,
    onSent: (frame: MessageFrame, isTaken: boolean) => void,
  ) {
    this.peerId = peerId
    this.#limits = limits
    this.#ports = ports
    this.#nowMs = nowMs
    this.#onSent = onSent
  }

  /** Bytes that may be published before clients have to wait. If everything was delivered, this is the size of the queue. */
  get roomBytes(): number {
    if (this.#isMute || this.#unheardBytes === 0) return this.#limits.queueBytes
    return this.#limits.windowBytes - this.#unheardBytes
  }

  offer(frame: MessageFrame): void {
    if (this.#queue.length === 0 && this.#isOpen) return this.#send(frame)
    if (this.queuedBytes + frame.length > this.#limits.queueBytes) return this.#onSent(frame, false)
    frame.keep()
    this.#queue.push(frame)
    this.queuedBytes += frame.length
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs
    if (this.#unheardBytes === 0) this.#heardMs = nowMs
    else if (!this.#isOpen && nowMs - this.#heardMs > this.#limits.timeoutMs) this.#isMute = true
    this.#mark()
    this.#pump()
  }

  /** The node is down or has left the mesh. */
  drop(): void {
    for (const frame of this.#queue.splice(0)) this.#onSent(frame, false)
  }

  get #isOpen(): boolean {
    return this.#isMute || this.#unheardBytes < this.#limits.windowBytes
  }

  #pump(): void {
    let next = 0
    while (next < this.#queue.length && this.#isOpen) {
      const frame = this.#queue[next++]!
      this.queuedBytes -= frame.length
      this.#send(frame)
    }
    this.#queue.splice(0, next)
  }

  #send(frame: MessageFrame): void {
    const isTaken = this.#ports.send(this.peerId, frame)
    this.#onSent(frame, isTaken)
    if (isTaken) this.count(frame.length)
  }

  /** So many more bytes are on their way to the node. */
  count(bytes: number): void {
    if (this.#unheardBytes === 0) this.#heardMs = this.#nowMs
    this.#unheardBytes += bytes
    this.#unmarkedBytes += bytes
    this.#mark()
  }

  /** A client waits: ask the node what it has delivered, however little was sent since. */
  hurry(): void {
    if (this.#marks === 0) this.#mark(1)
  }

  /** A mute node is asked at once, so that its return is noticed. */
  #mark(bytesMin = this.#isMute && this.#marks === 0 ? 1 : MARK_BYTES): void {
    if (this.#unmarkedBytes < bytesMin) return
    const bytes = this.#unmarkedBytes
    this.#unmarkedBytes = 0
    this.#marks++
    this.#ports.hear(this.peerId, (hearing) => {
      this.#marks--
      if (hearing === 'later') this.#unmarkedBytes += bytes
      else this.#onHearing(bytes, hearing)
    })
  }

  #onHearing(bytes: number, hearing: Hearing): void {
    this.#unheardBytes -= bytes
    this.#isMute = hearing === 'gone'
    this.#heardMs = this.#nowMs
    this.#pump()
  }
}
