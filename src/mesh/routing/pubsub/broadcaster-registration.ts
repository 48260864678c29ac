/**
 * This node's permission to acknowledge published messages. It lasts for RELAY_LEASE_MS from the moment at which the node has told
 * a majority of the witnesses that it relays messages (broadcaster-witnesses.ts). A node that publishes nothing lets it lapse.
 */
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import { RELAY_LEASE_MS } from '../../../runtime/scheduling/timings.ts'
import type { RelayWitnesses } from './broadcaster-witnesses.ts'

/** Short, so that a relay that is cut off has most of its lease left, and so that new voters soon know of it. */
const RENEW_AFTER_MS = 1000

export class RelayLease {
  readonly #clock: Clock
  readonly #witnesses: RelayWitnesses
  readonly #onAcquired: () => void
  /** When the last successful renewal was sent, and the last attempt. */
  #renewedMs = Number.NEGATIVE_INFINITY
  #attemptedMs = Number.NEGATIVE_INFINITY

  /** `onAcquired` is never called synchronously. */
  constructor(clock: Clock, witnesses: RelayWitnesses, onAcquired: () => void) {
    this.#clock = clock
    this.#witnesses = witnesses
    this.#onAcquired = onAcquired
  }

  get isHeld(): boolean {
    return this.#isHeldAt(this.#clock.monotonicMs())
  }

  /** Renews the lease if that is due. Returns whether it is held now. */
  use(nowMs: number): boolean {
    if (nowMs - this.#attemptedMs >= RENEW_AFTER_MS) this.#renew(nowMs)
    return this.#isHeldAt(nowMs)
  }

  #isHeldAt(nowMs: number): boolean {
    return nowMs - this.#renewedMs < RELAY_LEASE_MS
  }

  #renew(sentMs: number): void {
    let isSynchronous = true
    this.#attemptedMs = sentMs
    this.#witnesses.askMajority(true, (reports) => {
      const wasHeld = this.isHeld
      if (reports !== undefined) this.#renewedMs = Math.max(this.#renewedMs, sentMs)
      else if (!wasHeld) this.#attemptedMs = Number.NEGATIVE_INFINITY
      if (reports !== undefined && !wasHeld && !isSynchronous) this.#onAcquired()
    })
    isSynchronous = false
  }
}
