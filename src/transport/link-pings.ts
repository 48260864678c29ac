/**
 * The pings of one link, of which one is in flight at a time. Each reply yields a sample of the round-trip time, and a
 * grace period in which the peer will not declare this node failed (failure-detector.ts).
 */

import { CLOCK_RATE_MIN } from '../runtime/scheduling/clock.ts'
import { LINK_SILENCE_MS } from '../runtime/scheduling/timings.ts'
import { RoundTrip } from './round-trip.ts'

const SAMPLE_INTERVAL_MS = 1000

export class LinkPings {
  readonly roundTrip = new RoundTrip()
  isInFlight = false
  sentMs = Number.NEGATIVE_INFINITY
  /** When the peer last pinged this node. */
  receivedMs = Number.NEGATIVE_INFINITY
  /** The end of the grace period that the peer has granted, on the monotonic clock of this node. */
  graceUntilMs = Number.NEGATIVE_INFINITY
  #isTimed = false

  /** Whether to ping only for the round-trip time, on a link that may never be quiet enough for a keepalive. */
  isSampleDue(nowMs: number, isIdle: boolean): boolean {
    return !(isIdle && this.roundTrip.isSettled) && nowMs - this.sentMs >= SAMPLE_INTERVAL_MS
  }

  onSent(nowMs: number): void {
    this.isInFlight = true
    this.sentMs = nowMs
    this.#isTimed = true
  }

  /** The grace period is measured from the ping, because the reply may have spent any amount of time in a buffer. */
  onReply(nowMs: number, graceMs: number): void {
    this.isInFlight = false
    if (!this.#isTimed) return
    this.roundTrip.add(nowMs - this.sentMs)
    this.graceUntilMs = this.sentMs + Math.min(graceMs, LINK_SILENCE_MS) * CLOCK_RATE_MIN
  }

  /** Ignores the reply to the ping in flight. A long pause of either node says nothing about later round trips. */
  skipReply(): void {
    this.#isTimed = false
  }

  discardGrace(): void {
    this.graceUntilMs = Number.NEGATIVE_INFINITY
    this.skipReply()
  }
}
