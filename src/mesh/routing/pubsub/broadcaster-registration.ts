/**
 * This node's permission to acknowledge published messages. It lasts for REGISTRATION_MS from the moment at which the node has told
 * a majority of the witnesses that it broadcasts messages (broadcaster-witnesses.ts). A node that publishes nothing lets it lapse.
 */
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import { REGISTRATION_MS } from '../../../runtime/scheduling/timings.ts'
import type { BroadcasterWitnesses } from './broadcaster-witnesses.ts'

/** Short, so that a broadcaster that is cut off has most of its time left, and so that new voters soon know of it. */
const RENEW_AFTER_MS = 1000

export class BroadcasterRegistration {
  readonly #clock: Clock
  readonly #witnesses: BroadcasterWitnesses
  readonly #onRegistered: () => void
  /** When the last successful renewal was sent, and the last attempt. */
  #renewedMs = Number.NEGATIVE_INFINITY
  #attemptedMs = Number.NEGATIVE_INFINITY

  /** `onRegistered` is never called synchronously. */
  constructor(clock: Clock, witnesses: BroadcasterWitnesses, onRegistered: () => void) {
    this.#clock = clock
    this.#witnesses = witnesses
    this.#onRegistered = onRegistered
  }

  get isValid(): boolean {
    return this.#isValidAt(this.#clock.monotonicMs())
  }

  /** Renews the registration if that is due. Returns whether it is valid now. */
  use(nowMs: number): boolean {
    if (nowMs - this.#attemptedMs >= RENEW_AFTER_MS) this.#renew(nowMs)
    return this.#isValidAt(nowMs)
  }

  #isValidAt(nowMs: number): boolean {
    return nowMs - this.#renewedMs < REGISTRATION_MS
  }

  #renew(sentMs: number): void {
    let isSynchronous = true
    this.#attemptedMs = sentMs
    this.#witnesses.askMajority(true, (reports) => {
      const wasValid = this.isValid
      if (reports !== undefined) this.#renewedMs = Math.max(this.#renewedMs, sentMs)
      else if (!wasValid) this.#attemptedMs = Number.NEGATIVE_INFINITY
      if (reports !== undefined && !wasValid && !isSynchronous) this.#onRegistered()
    })
    isSynchronous = false
  }
}
