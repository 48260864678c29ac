/**
 * Backpressure for clients that send long requests to other nodes faster than those nodes reply.
 */
import { assertionFailed } from '../../assertion.ts'
import type { SessionConnection } from '../../session/session.ts'

interface FlowLimits {
  /** Bytes under way, of all clients together. */
  totalBytes: number
  /** Bytes under way, of one client. */
  clientBytes: number
  /** Bytes under way at first and after an idle time, when the cost of requests is not known (RFC 5681, 4.1). */
  startBytes: number
  /** Shorter requests are limited by their number alone, and their bytes are not counted here. */
  longBytes: number
}

interface Sender {
  bytes: number
  /** The connection that is held back; null: the client may go on. */
  held: SessionConnection | null
}

/** The part of the free room that one client may use. */
const SHARE = 1 / 8
const MOMENT_MS = 25
const GROWTH = 1.5
const REST_MS = 1000
/** A client may always have this much under way, however slow the replies are. */
const BYTES_MIN = 131_072

/**
 * A client that sends long requests for other nodes faster than those reply has to wait, and no other client does. Each client
 * may use a share of the free room, so the room never runs out for others.
 *
 * The requests of other clients queue behind those under way. So no more bytes may be under way than were answered within a
 * moment (25 ms) before. A long value is usually cheap to write, but costly where hundreds of small ones are evicted for it.
 */
export class FlowControl {
  limits: FlowLimits = {
    totalBytes: 32 * 2 ** 20,
    clientBytes: 2 ** 20,
    startBytes: 2 ** 18,
    longBytes: 4096,
  }
  /** Bytes of long requests under way. */
  bytes = 0
  readonly #connectionOf: (client: number) => SessionConnection | undefined
  readonly #monotonicMs: () => number
  readonly #senders = new Map<number, Sender>()
  /** Bytes answered per moment, measured while requests were always under way; 0: not known yet. */
  #momentBytes = 0
  #repliedBytes = 0
  #sinceMs = 0

  constructor(connectionOf: (client: number) => SessionConnection | undefined, monotonicMs: () => number) {
    this.#connectionOf = connectionOf
    this.#monotonicMs = monotonicMs
  }

  get hasRoom(): boolean {
    return this.bytes < this.limits.totalBytes
  }

  add(client: number, bytes: number): void {
    if (bytes < this.limits.longBytes) return
    if (this.bytes === 0) this.#begin(this.#monotonicMs())
    this.bytes += bytes
    let sender = this.#senders.get(client)
    if (sender === undefined) this.#senders.set(client, (sender = { bytes: 0, held: null }))
    sender.bytes += bytes
    if (sender.held !== null || sender.bytes <= this.#allowance()) return
    sender.held = this.#connectionOf(client) ?? null
    sender.held?.hold()
  }

  remove(client: number, bytes: number): void {
    if (bytes < this.limits.longBytes) return
    this.bytes -= bytes
    this.#measure(bytes)
    const sender = this.#senders.get(client)
    if (sender === undefined || sender.bytes < bytes)
      assertionFailed('Only bytes in flight are removed.', { client, bytes, inFlight: sender?.bytes })
    sender.bytes -= bytes
    if (sender.held !== null && sender.bytes <= this.#allowance() / 2) {
      sender.held.release()
      sender.held = null
    }
    if (sender.bytes === 0) this.#senders.delete(client)
  }

  #allowance(): number {
    const { clientBytes, startBytes, totalBytes } = this.limits
    const repliedSoon = Math.max(BYTES_MIN, (this.#momentBytes || startBytes) / this.#senders.size)
    return Math.min(clientBytes, repliedSoon, Math.max(0, totalBytes - this.bytes) * SHARE)
  }

  #begin(nowMs: number): void {
    if (nowMs - this.#sinceMs > REST_MS) this.#momentBytes = 0
    this.#measureFrom(nowMs)
  }

  #measure(bytes: number): void {
    this.#repliedBytes += bytes
    const nowMs = this.#monotonicMs()
    const tookMs = nowMs - this.#sinceMs
    if (tookMs >= MOMENT_MS) {
      this.#momentBytes = (this.#repliedBytes * MOMENT_MS) / tookMs
      this.#measureFrom(nowMs)
    } else if (this.bytes === 0) {
      // All was answered in less than a moment: allow more next time. The interval is too short to measure how much.
      this.#momentBytes = (this.#momentBytes || this.limits.startBytes) * GROWTH
    }
  }

  #measureFrom(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#repliedBytes = 0
  }
}
