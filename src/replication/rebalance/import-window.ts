/**
 * Decides how many additional slot streams to run from a distant source. A stream has one frame in flight, so on a long
 * link it mostly waits. The bandwidth is unknown, so the window opens as in TCP slow start: by one stream for each prompt
 * reply. It closes again when replies queue up, because replication and forwarded requests share the link.
 */
import { NEARBY_MS_MAX } from '../../transport/distance.ts'

/** With the default limits, this allows 4 MiB in flight. */
const SCALE_MAX = 8
/** Requests tend to arrive in bursts, during which the clients of the source wait. */
const SERVING_SCALE_MAX = 4
/** A reply that takes more round trips than this has waited in a queue. */
const PROMPT_ROUND_TRIPS = 2

export class ImportWindow {
  /** The number of streams allowed in addition to the base limit. */
  extraStreams = 0
  /** The round trip to the source, or 0 if it is nearby. */
  readonly distanceMs: () => number

  constructor(distanceMs: () => number) {
    this.distanceMs = distanceMs
  }

  /** The largest factor by which concurrency limits may be raised for this source. */
  get scale(): number {
    return Math.max(1, Math.min(SCALE_MAX, Math.ceil(this.distanceMs() / NEARBY_MS_MAX)))
  }

  onReply(tookMs: number, baseStreams: number, isServing: boolean): void {
    const scale = isServing ? Math.min(SERVING_SCALE_MAX, this.scale) : this.scale
    const change = tookMs <= PROMPT_ROUND_TRIPS * this.distanceMs() ? 1 : -1
    this.extraStreams = Math.max(0, Math.min(baseStreams * (scale - 1), this.extraStreams + change))
  }

  onFailure(): void {
    this.extraStreams = 0
  }
}
