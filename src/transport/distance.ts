/**
 * Measures the part of a link's latency that is due to distance, for flow control (docs/internals/flow-control.md).
 *
 * The estimate is the shortest time that any request on the link has taken. Unlike the average in round-trip.ts, it never
 * rises with load. A window that grew with queueing delay would lengthen the queue that caused the delay.
 */

/** The base limits of flow control are sized for round trips up to this. */
const NEARBY_MS_MAX = 10
/** A longer round trip indicates a fault rather than distance. */
const DISTANCE_MS_MAX = 400
/** The first replies of a process that has just started are slow. */
const SAMPLES_MIN = 4

export class Distance {
  #shortestMs = DISTANCE_MS_MAX
  #missingSamples = SAMPLES_MIN

  get isKnown(): boolean {
    return this.#missingSamples === 0
  }

  /** The round trip to a distant peer. 0 if the peer is nearby, or has not been measured yet. */
  get ms(): number {
    return this.isKnown && this.#shortestMs > NEARBY_MS_MAX ? this.#shortestMs : 0
  }

  onReply(elapsedMs: number): void {
    if (elapsedMs < this.#shortestMs) this.#shortestMs = elapsedMs
    if (this.#missingSamples > 0) this.#missingSamples--
  }
}
