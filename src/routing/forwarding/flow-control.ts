/**
 * Backpressure for clients that send large requests to other nodes faster than those nodes reply.
 */
import { assertionFailed } from '../../assertion.ts'
import type { SessionConnection } from '../../session/session.ts'

interface FlowLimits {
  /** Limit on in-flight bytes across all clients. */
  totalBytes: number
  /** Limit on in-flight bytes per client. */
  clientBytes: number
  /** Initial window, also used after an idle period, when the cost of requests is unknown (RFC 5681, 4.1). */
  startBytes: number
  /** Requests smaller than this are limited only by count, and their bytes are not tracked here. */
  longBytes: number
}

interface Sender {
  bytes: number
  /** The paused connection, or null if the client is not paused. */
  held: SessionConnection | null
}

/** Fraction of the free capacity that one client may use. */
const SHARE = 1 / 8
const SAMPLE_INTERVAL_MS = 25
const GROWTH = 1.5
const IDLE_RESET_MS = 1000
/** Minimum in-flight allowance per client, however slow the replies are. */
const BYTES_MIN = 131_072

/**
 * Pauses a client that sends large forwarded requests faster than they complete, without affecting other clients. Each
 * client may use only a fraction of the free capacity, so some always remains for the others.
 *
 * Requests from other clients queue behind those in flight, so in-flight bytes are also limited to what completed in
 * the last sample interval (25 ms). A large value is usually cheap to write, but expensive when it evicts hundreds of
 * small ones.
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
  readonly #connectionOf: (client: number) => SessionConnection | undefined
  readonly #monotonicMs: () => number
  readonly #senders = new Map<number, Sender>()
  /**
   * Request bytes completed per sample interval, measured while requests were continuously in flight. 0 if not yet
   * known.
   */
  #bytesPerInterval = 0
  #repliedBytes = 0
  #sinceMs = 0

  constructor(connectionOf: (client: number) => SessionConnection | undefined, monotonicMs: () => number) {
    this.#connectionOf = connectionOf
    this.#monotonicMs = monotonicMs
  }

  get hasCapacity(): boolean {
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
    const throughputShare = Math.max(BYTES_MIN, (this.#bytesPerInterval || startBytes) / this.#senders.size)
    return Math.min(clientBytes, throughputShare, Math.max(0, totalBytes - this.bytes) * SHARE)
  }

  #begin(nowMs: number): void {
    if (nowMs - this.#sinceMs > IDLE_RESET_MS) this.#bytesPerInterval = 0
    this.#measureFrom(nowMs)
  }

  #measure(bytes: number): void {
    this.#repliedBytes += bytes
    const nowMs = this.#monotonicMs()
    const elapsedMs = nowMs - this.#sinceMs
    if (elapsedMs >= SAMPLE_INTERVAL_MS) {
      this.#bytesPerInterval = (this.#repliedBytes * SAMPLE_INTERVAL_MS) / elapsedMs
      this.#measureFrom(nowMs)
    } else if (this.bytes === 0) {
      // Everything completed within one interval. That is too short to measure throughput, so grow the window by a
      // fixed factor.
      this.#bytesPerInterval = (this.#bytesPerInterval || this.limits.startBytes) * GROWTH
    }
  }

  #measureFrom(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#repliedBytes = 0
  }
}
