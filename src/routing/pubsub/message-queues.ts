/**
 * Message queues [Machine]: one queue to each other node (message-queue.ts), and flow control for publishers. The requests
 * of a client that publishes more than those nodes can deliver are not read until there is room. redis-server, too, reads on
 * only after it has written the messages.
 *
 * A client that is held back has published already: so at most one message, or one transaction, of each client waits in a
 * queue. Held clients resume one after the other, as long as the free room exceeds the bytes that they published last.
 */
import type { Session } from '../../session/session.ts'
import {
  type MessageFrame,
  MessageQueue,
  type MessageQueueLimits,
  type MessageQueuePorts,
} from './message-queue.ts'

export class MessageQueues {
  limits: MessageQueueLimits = { windowBytes: 2 ** 20, queueBytes: 256 * 2 ** 20, timeoutMs: 2000 }
  readonly #ports: MessageQueuePorts
  readonly #onSent: (frame: MessageFrame, isTaken: boolean) => void
  readonly #queues = new Map<string, MessageQueue>()
  /** Clients that are held back, with the bytes that each has published last. */
  readonly #held = new Map<Session, number>()
  #nowMs = 0
  /** Some queue has no room: clients that publish are held back. */
  #isFull = false

  /** `onSent` is called once for each frame and node. */
  constructor(ports: MessageQueuePorts, onSent: (frame: MessageFrame, isTaken: boolean) => void) {
    this.#ports = {
      send: (peerId, count, body, length) => ports.send(peerId, count, body, length),
      request: (peerId, count, body, length, counted) =>
        ports.request(peerId, count, body, length, (...answer) => {
          counted(...answer)
          this.#judge()
        }),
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
    if (this.#held.size > 0) for (const queue of this.#queues.values()) queue.hurry()
  }
}
