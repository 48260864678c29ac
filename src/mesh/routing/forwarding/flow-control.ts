/**
 * Backpressure for clients that send large requests to other nodes faster than those nodes reply.
 */

import type { SessionConnection } from '../../../redis/session/session.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { SendWindow } from './send-window.ts'

interface FlowLimits {
  /** Limit on in-flight bytes across all clients. */
  totalBytes: number
  /** Limit on in-flight bytes per client. This and `startBytes` are scaled up for distant nodes. */
  clientBytes: number
  /** Initial window, also used after an idle period, when the cost of requests is unknown (RFC 5681, 4.1). */
  startBytes: number
  /** Requests smaller than this are limited only by count, and their bytes are not tracked here. */
  longBytes: number
}

interface FlowPorts {
  connectionOf(client: number): SessionConnection | undefined
  monotonicMs(): number
  /** The round trip to a distant peer, or 0 for a nearby one. */
  distanceMs(peerId: string): number
}

interface Sender {
  bytes: number
  window: SendWindow
  /** The paused connection, or null if the client is not paused. */
  held: SessionConnection | null
}

/** Fraction of the free capacity that one client may use. */
const SHARE = 1 / 8
/** Minimum in-flight allowance per client, however slow the replies are. */
const BYTES_MIN = 131_072

/**
 * Pauses a client that sends large forwarded requests faster than they complete, without affecting other clients. Each
 * client may use only a fraction of the free capacity, so some always remains for the others.
 *
 * Requests from other clients queue behind those in flight, so in-flight bytes are also limited by the measured
 * throughput (send-window.ts).
 */
export class FlowControl {
  limits: FlowLimits = {
    totalBytes: 32 * 2 ** 20,
    clientBytes: 2 ** 20,
    startBytes: 2 ** 18,
    longBytes: 4096,
  }
  /** Total size of the large requests in flight. */
  bytes = 0
  readonly #ports: FlowPorts
  readonly #senders = new Map<number, Sender>()
  /** Separate windows, so that a long link does not loosen the limits for clients that use only short ones. */
  readonly #nearby = new SendWindow(() => this.limits.startBytes)
  readonly #distant = new SendWindow(() => this.limits.startBytes)

  constructor(ports: FlowPorts) {
    this.#ports = ports
  }

  get hasCapacity(): boolean {
    return this.bytes < this.limits.totalBytes
  }

  add(peerId: string, client: number, bytes: number): void {
    if (bytes < this.limits.longBytes) return
    const sender = this.#senderFor(client, this.#ports.distanceMs(peerId))
    this.bytes += bytes
    sender.bytes += bytes
    if (sender.held !== null || sender.bytes <= this.#allowance(sender)) return
    sender.window.onLimitReached()
    sender.held = this.#ports.connectionOf(client) ?? null
    sender.held?.hold()
  }

  remove(client: number, bytes: number): void {
    if (bytes < this.limits.longBytes) return
    const sender = this.#senders.get(client)
    if (sender === undefined || sender.bytes < bytes)
      assertionFailed('Only bytes in flight are removed.', { client, bytes, inFlight: sender?.bytes })
    this.bytes -= bytes
    sender.bytes -= bytes
    if (sender.bytes === 0) {
      this.#senders.delete(client)
      sender.window.removeSender()
    }
    if (sender.held !== null) sender.window.onLimitReached()
    sender.window.onReply(bytes, this.#ports.monotonicMs())
    if (sender.held !== null && sender.bytes <= this.#allowance(sender) * sender.window.resumeRatio) {
      sender.held.release()
      sender.held = null
    }
  }

  /** After a request to a distant node, a client uses the distant window until it has nothing in flight. */
  #senderFor(client: number, distanceMs: number): Sender {
    const window = distanceMs > 0 ? this.#distant : this.#nearby
    let sender = this.#senders.get(client)
    if (sender === undefined) {
      sender = { bytes: 0, window, held: null }
      this.#senders.set(client, sender)
    } else if (distanceMs <= sender.window.distanceMs) return sender
    else sender.window.removeSender()
    sender.window = window
    window.addSender(distanceMs, this.#ports.monotonicMs())
    return sender
  }

  #allowance({ window }: Sender): number {
    const { clientBytes, totalBytes } = this.limits
    const throughputShare = Math.max(BYTES_MIN, window.bytesPerSender)
    return Math.min(clientBytes * window.scale, throughputShare, Math.max(0, totalBytes - this.bytes) * SHARE)
  }
}
