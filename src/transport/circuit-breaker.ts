/**
 * Circuit breaker for a peer that is alive but no longer replies to requests. (If the peer is completely silent, the
 * link is closed instead.)
 *
 * The circuit opens after several consecutive timeouts and a period with no timely reply. Requests then fail
 * immediately, so clients do not wait for the full deadline. Occasional probes are let through with exponential
 * backoff. Any timely reply closes the circuit.
 */
import { type BackoffLimits, backoffMs } from './backoff.ts'

export interface BreakerLimits {
  /** Missed deadlines in a row that open the circuit. */
  readonly deadlinesMax: number
  /** Minimum time without a reply before the circuit opens, so a single burst of lost requests does not trip it. */
  readonly quietMs: number
  /** Time between two probes while the circuit is open. */
  readonly backoff: BackoffLimits
}

/** `probing` is the half-open state: one probe request is in flight. */
export type Circuit = 'closed' | 'open' | 'probing'

export class Breaker {
  circuit: Circuit = 'closed'
  readonly #limits: BreakerLimits
  readonly #random: () => number
  #deadlinesCount = 0
  #opensCount = 0
  #repliedAtMs: number
  #probeAtMs = 0

  constructor(limits: BreakerLimits, random: () => number, nowMs: number) {
    this.#limits = limits
    this.#random = random
    this.#repliedAtMs = nowMs
  }

  /** Returns true if a request may be sent. While the circuit is open, that request is the probe. */
  tryAcquire(nowMs: number): boolean {
    if (this.circuit === 'closed') return true
    if (nowMs < this.#probeAtMs) return false
    this.circuit = 'probing'
    this.#scheduleProbe(nowMs)
    return true
  }

  /** Records a timely reply, including a refusal. */
  onReply(nowMs: number): void {
    this.#repliedAtMs = nowMs
    this.#deadlinesCount = 0
    this.#opensCount = 0
    this.circuit = 'closed'
  }

  /**
   * Records a reply that missed its deadline. The peer is slow but working and may recover at any time, so probe it
   * soon.
   */
  onLateReply(nowMs: number): void {
    this.#opensCount = 0
    this.#probeAtMs = Math.min(this.#probeAtMs, nowMs + this.#limits.backoff.firstMs)
  }

  /** Records a timeout. Returns true if this opened the circuit. */
  onDeadline(nowMs: number): boolean {
    this.#deadlinesCount++
    if (this.circuit === 'probing') this.circuit = 'open'
    if (this.circuit === 'open') return false
    const isQuiet = nowMs - this.#repliedAtMs >= this.#limits.quietMs
    if (this.#deadlinesCount < this.#limits.deadlinesMax || !isQuiet) return false
    this.circuit = 'open'
    this.#scheduleProbe(nowMs)
    return true
  }

  #scheduleProbe(nowMs: number): void {
    this.#probeAtMs = nowMs + backoffMs(this.#opensCount++, this.#limits.backoff, this.#random())
  }
}
