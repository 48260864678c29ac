/**
 * Estimates how many bytes of large requests may be in flight without delaying other clients: as many as completed in the
 * last sample interval. This has to be measured, because a large value is usually cheap to write, but expensive when it
 * evicts hundreds of small ones or crosses a slow link.
 *
 * The interval is 25 ms plus two round trips. One round trip's worth of bytes keeps the link busy, and the second lets the
 * window grow until requests begin to queue.
 */

const SAMPLE_INTERVAL_MS = 25
const SAMPLE_ROUND_TRIPS = 2
const NEARBY_GROWTH = 1.5
/** Replies from a distant node arrive in bursts, so one sample changes the window by at most this factor. */
const DISTANT_STEP_MAX = 2

interface Tuning {
  /** Multiplies the initial window and the limit per client. */
  readonly scale: number
  readonly idleResetMs: number
  /** A paused client resumes when its bytes in flight have fallen to this fraction of its allowance. */
  readonly resumeRatio: number
}

const NEARBY: Tuning = { scale: 1, idleResetMs: 1000, resumeRatio: 1 / 2 }
/** Each step of reopening the window costs a round trip, so it starts larger and is remembered longer. */
const DISTANT: Tuning = { scale: 4, idleResetMs: 60_000, resumeRatio: 7 / 8 }

export class SendWindow {
  /** The longest round trip among the current senders, or 0 if they send to nearby nodes. */
  distanceMs = 0
  readonly #startBytes: () => number
  #senderCount = 0
  /** Measured while requests were continuously in flight. 0 if not yet known. */
  #bytesPerInterval = 0
  #repliedBytes = 0
  #sinceMs = 0
  #wasLimitReached = false

  constructor(startBytes: () => number) {
    this.#startBytes = startBytes
  }

  get scale(): number {
    return this.#tuning().scale
  }

  get resumeRatio(): number {
    return this.#tuning().resumeRatio
  }

  get bytesPerSender(): number {
    return this.#bytes() / Math.max(1, this.#senderCount)
  }

  #tuning(): Tuning {
    return this.distanceMs > 0 ? DISTANT : NEARBY
  }

  #bytes(): number {
    return this.#bytesPerInterval || this.#startBytes() * this.scale
  }

  addSender(distanceMs: number, nowMs: number): void {
    const isFirst = this.#senderCount++ === 0
    this.distanceMs = isFirst ? distanceMs : Math.max(this.distanceMs, distanceMs)
    if (!isFirst) return
    if (nowMs - this.#sinceMs > this.#tuning().idleResetMs) this.#bytesPerInterval = 0
    // No reply can arrive during the first round trip. Counting it would understate the throughput of every burst.
    this.#measureFrom(nowMs + this.distanceMs)
  }

  removeSender(): void {
    this.#senderCount--
  }

  onLimitReached(): void {
    this.#wasLimitReached = true
  }

  onReply(bytes: number, nowMs: number): void {
    this.#repliedBytes += bytes
    const elapsedMs = nowMs - this.#sinceMs
    const intervalMs = SAMPLE_INTERVAL_MS + SAMPLE_ROUND_TRIPS * this.distanceMs
    const isIntervalOver = elapsedMs >= intervalMs
    if (!isIntervalOver && this.#senderCount > 0) return
    const sampleBytes = (this.#repliedBytes * intervalMs) / Math.max(1, elapsedMs)
    if (this.distanceMs > 0) this.#onDistantSample(sampleBytes, isIntervalOver)
    // If everything completed within one interval, that is too short to measure throughput, so grow by a fixed factor.
    else this.#bytesPerInterval = isIntervalOver ? sampleBytes : this.#bytes() * NEARBY_GROWTH
    if (isIntervalOver) this.#measureFrom(nowMs)
  }

  #onDistantSample(sampleBytes: number, isIntervalOver: boolean): void {
    // On a long link, even light traffic always has a request in flight. Its rate says nothing about the link's capacity.
    if (!this.#wasLimitReached) return
    const bytesMin = isIntervalOver ? this.#bytes() / DISTANT_STEP_MAX : this.#bytes()
    this.#bytesPerInterval = Math.max(bytesMin, Math.min(this.#bytes() * DISTANT_STEP_MAX, sampleBytes))
  }

  #measureFrom(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#repliedBytes = 0
    this.#wasLimitReached = false
  }
}
