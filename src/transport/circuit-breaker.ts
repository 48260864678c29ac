/**
 * Circuit breaker [Machine]: whether to send requests to a peer that is alive but no longer
 * replies to them. (A link on which the peer is silent is closed instead.)
 *
 * The circuit opens after several missed deadlines in a row with no reply in time for a while.
 * Then requests fail at once, so that no client waits for the full deadline. Only a probe goes out
 * now and then, after longer and longer waits. Any reply in time closes the circuit.
 */
import { type BackoffLimits, backoffMs } from './backoff.ts'

export interface BreakerLimits {
  /** Missed deadlines in a row that open the circuit. */
  readonly deadlinesMax: number
  /** The circuit opens only after this long without any reply: requests that were lost together count as one failure. */
  readonly quietMs: number
  /** Time between two probes while the circuit is open. */
  readonly backoff: BackoffLimits
}

/** `probing`: open, and one request is on its way as a probe. */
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

  /** Takes the permission to send one request. While the circuit is open, that request is the probe. */
  tryAcquire(nowMs: number): boolean {
    if (this.circuit === 'closed') return true
    if (nowMs < this.#probeAtMs) return false
    this.circuit = 'probing'
    this.#waitFrom(nowMs)
    return true
  }

  /** The peer has replied, if only with a refusal. */
  onAnswer(nowMs: number): void {
    this.#repliedAtMs = nowMs
    this.#deadlinesCount = 0
    this.#opensCount = 0
    this.circuit = 'closed'
  }

  /** A reply came after its deadline. The peer is slow but working, and may be fast again at any moment: probe it soon. */
  onLateAnswer(nowMs: number): void {
    this.#opensCount = 0
    this.#probeAtMs = Math.min(this.#probeAtMs, nowMs + this.#limits.backoff.firstMs)
  }

  /** A reply missed its deadline. True: the circuit has just opened. */
  onDeadline(nowMs: number): boolean {
    this.#deadlinesCount++
    if (this.circuit === 'probing') this.circuit = 'open'
    if (this.circuit === 'open') return false
    const isQuiet = nowMs - this.#repliedAtMs >= this.#limits.quietMs
    if (this.#deadlinesCount < this.#limits.deadlinesMax || !isQuiet) return false
    this.circuit = 'open'
    this.#waitFrom(nowMs)
    return true
  }

  #waitFrom(nowMs: number): void {
    this.#probeAtMs = nowMs + backoffMs(this.#opensCount++, this.#limits.backoff, this.#random())
  }
}
