/**
 * Keeps a message that arrives late from the clients that have subscribed since it was published.
 *
 * PROBLEM. A message may be replayed after an outage, be sent again by the next primary, or wait for a commit. A client that has
 * subscribed meanwhile would take it for news. But it must get every message from after its SUBSCRIBE has returned, and only the
 * broadcaster's clock knows when that was published.
 *
 * RULES.
 *   1. Each frame has the time of its publication on the broadcaster's clock, in whole milliseconds. For a log entry, that is when
 *      the broadcaster appended it (message-times.ts). While replicas hold read leases, it is when they have the preceding writes.
 *      Otherwise a client could subscribe, read the old value of a key, and yet miss the message about its change.
 *   2. The broadcaster's replies to changes of subscriptions, and to requests to resume, are samples of its clock. They give
 *      the receiver an earliest and a latest time for the frame on its own clock. If the clocks drift apart, the error makes a frame
 *      seem newer, because it is better to deliver an early message than to lose one.
 *   3. A subscriber gets a message that was certainly published after its request. It skips one that was certainly published
 *      before its reply. Otherwise it is disconnected, because either choice could be wrong.
 *   4. That does not happen if the broadcaster has confirmed the subscription, because that sample lies between the request and the
 *      reply. Otherwise the reply is delayed by more than the usual error of a sample (subscriber-counts.ts).
 *
 * EXAMPLE. C is cut off from A. A client sends it SUBSCRIBE at 1000 on C's clock, and gets the reply at 1050. Later, C resumes the
 * stream between 4000 and 4002, when A's clock shows 9000. A frame from A's 5900 is from about 901, and is skipped. One from 6100 is
 * delivered.
 */
import type { SubscriptionStart } from '../../../redis/session/channels.ts'
import { CLOCK_RATE_MIN } from '../../../runtime/scheduling/clock.ts'
import type { MessageFrame } from '../../replication/writes/pubsub-codec.ts'

/** Bounds for an instant, on this node's monotonic clock. */
export interface TimeRange {
  readonly earliestMs: number
  readonly latestMs: number
}

export interface InboundFrame extends MessageFrame {
  readonly published: TimeRange
}

/** The peer's clock showed `peerMs` at some point of a round trip. */
export interface ClockSample {
  readonly sentMs: number
  readonly peerMs: number
  readonly receivedMs: number
}

/** A frame that is older than all of them only has a wider range. */
export const SAMPLES_MAX = 1024
/** Both of the peer's times are rounded down. */
const ROUNDING_MS = 1

/** Rule 2, for one process of a peer. */
export class PeerClock {
  /** Oldest first. */
  #samples: ClockSample[] = []

  add(sample: ClockSample): void {
    if (this.#samples.push(sample) > SAMPLES_MAX) this.#samples.shift()
  }

  /** Drops the older samples when the link goes down, because the peer may never reconnect. */
  keepOnlyLatest(): void {
    this.#samples = this.#samples.slice(-1)
  }

  /**
   * Converts a past time of the peer. Only samples from after that time measure its distance, because an earlier one may be so old
   * that the clocks have drifted apart. This node's clock may have stood still until `suspendedMs`.
   */
  toLocal(peerMs: number, nowMs: number, suspendedMs: number): TimeRange {
    let [earliestMs, latestMs] = [Number.NEGATIVE_INFINITY, nowMs]
    // Without an earlier sample, nothing shows how much faster the peer's clock runs.
    let latestWithDriftMs = nowMs
    for (let at = this.#samples.length - 1; at >= 0; at--) {
      const sample = this.#samples[at]!
      const ageMs = sample.peerMs - peerMs
      if (ageMs <= 0) {
        const boundMs = earliestBetween(sample, this.#samples[at + 1], peerMs)
        return { earliestMs: Math.max(earliestMs, boundMs), latestMs }
      }
      earliestMs = Math.max(earliestMs, sample.sentMs - ageMs - ROUNDING_MS)
      const boundMs = Math.max(sample.receivedMs - ageMs + ROUNDING_MS, suspendedMs)
      latestMs = Math.min(latestMs, boundMs, sample.receivedMs)
      latestWithDriftMs = Math.min(
        latestWithDriftMs,
        boundMs + ageMs * (1 - CLOCK_RATE_MIN),
        sample.receivedMs,
      )
    }
    return { earliestMs, latestMs: latestWithDriftMs }
  }
}

/** Interpolates, because the distance to a later sample is too long on a faster clock, which would make the message seem older. */
function earliestBetween(before: ClockSample, after: ClockSample | undefined, peerMs: number): number {
  if (after === undefined) return before.sentMs
  const share = (peerMs - before.peerMs) / (after.peerMs - before.peerMs)
  return before.sentMs + Math.max(0, share * (after.sentMs - before.sentMs) - ROUNDING_MS)
}

/** Rule 3: whether a message counts as published before or after the start of a subscription. */
export function orderOf(published: TimeRange, start: SubscriptionStart): 'before' | 'after' | 'unknown' {
  if (published.earliestMs >= start.requestedMs) return 'after'
  return published.latestMs <= start.repliedMs ? 'before' : 'unknown'
}
