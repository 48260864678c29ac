/**
 * Counters for INFO, LATENCY and metrics. They are typed arrays indexed by command number, so the hot path only does
 * additions. Cheap commands are timed in batches: consecutive calls of one command share a pair of clock reads.
 */

import { CpuUsage } from './cpu-usage.ts'
import { type HistogramStep, LatencyBuckets } from './latency-buckets.ts'
import { ResponseTimes } from './response-times.ts'

/** Below this rate, requests come from operators and monitoring only. */
const SERVING_PER_SECOND_MIN = 100
/**
 * Grace period. The rate also drops while clients wait for an ownership change, which background work must not mistake
 * for idleness.
 */
const SERVING_MS = 5000

/** The first calls of a command are slow and would skew the estimate. After these, one call in 16 is timed. */
const TIMED_CALLS_MIN = 100
const SAMPLE_MASK = 15
/** A command that took longer is timed again at its next call. */
const ESTIMATED_US_MAX = 20

export class Statistics {
  readonly calls: Float64Array
  readonly microseconds: Float64Array
  readonly rejectedCalls: Float64Array
  readonly failedCalls: Float64Array
  /** 1 for the commands that may block their client. */
  readonly mayBlock: Uint8Array
  /** Histogram of call durations for each command. */
  readonly #latency: LatencyBuckets
  readonly #lastUs: Float64Array
  readonly #untimed: Uint8Array
  /** How long clients have waited for replies, other nodes included. */
  readonly responseTimes = new ResponseTimes()
  /** Error counts by code for INFO errorstats. Limited to 128 codes, because clients can generate arbitrary ones. */
  readonly errors = new Map<string, number>()
  /** Requests that this node has refused for spanning slots. Scripts and EXEC report that under other error codes than CROSSSLOT. */
  crossSlotRefusals = 0
  readonly cpu = new CpuUsage()
  /** Commands executed on this node, including forwarded ones. All other stats cover only this node's own clients. */
  commandsProcessed = 0
  /**
   * What the totals of the web UI and `hypercache status` add to the counters of INFO: the reads that the reply caches of other nodes
   * have served for this primary, minus the requests of the web UI itself.
   */
  readonly corrections = { operations: 0, hits: 0, misses: 0 }
  errorReplies = 0
  peakUsedBytes = 0
  opsPerSecond = 0
  correctedOpsPerSecond = 0
  bytesInPerSecond = 0
  bytesOutPerSecond = 0
  #sampledCommands = 0
  #sampledCorrection = 0
  #sampledBytesIn = 0
  #sampledBytesOut = 0
  #sampledMs = 0
  #servingUntilMs = 0

  constructor(commandCount: number) {
    this.calls = new Float64Array(commandCount)
    this.microseconds = new Float64Array(commandCount)
    this.rejectedCalls = new Float64Array(commandCount)
    this.failedCalls = new Float64Array(commandCount)
    this.mayBlock = new Uint8Array(commandCount)
    this.#lastUs = new Float64Array(commandCount)
    this.#untimed = new Uint8Array(commandCount)
    this.#latency = new LatencyBuckets(commandCount)
  }

  /** Are there clients who would notice background work of this node? */
  get isServing(): boolean {
    return this.#sampledMs < this.#servingUntilMs
  }

  /** `count` calls of one command took `microseconds` in total. */
  add(command: number, count: number, microseconds: number): void {
    this.calls[command]! += count
    this.microseconds[command]! += microseconds
    this.commandsProcessed += count
    this.#lastUs[command] = microseconds / count
    this.#latency.add(command, count, microseconds / count)
  }

  /** Records the duration of a call that ran on another node. */
  addTime(command: number, microseconds: number): void {
    this.microseconds[command]! += microseconds
    this.#latency.add(command, 1, microseconds)
  }

  /**
   * Counts a call without timing it, using the command's last duration. Returns false if this call must be timed
   * instead.
   */
  tryEstimate(command: number): boolean {
    if (this.#lastUs[command]! > ESTIMATED_US_MAX) return false
    if (this.calls[command]! < TIMED_CALLS_MIN || (++this.#untimed[command]! & SAMPLE_MASK) === 0)
      return false
    this.calls[command]!++
    this.microseconds[command]! += this.#lastUs[command]!
    this.commandsProcessed++
    this.#latency.repeat(command)
    return true
  }

  /** A call has failed with the error reply that begins at `start`. */
  countFailure(command: number, bytes: Buffer, start: number, end: number): void {
    this.failedCalls[command]!++
    this.countErrorReply(bytes, start, end)
  }

  countErrorReply(bytes: Buffer, start: number, end: number): void {
    const limit = Math.min(end, start + 33)
    let codeEnd = start + 1
    while (codeEnd < limit && bytes[codeEnd] !== 32 && bytes[codeEnd] !== 13) codeEnd++
    this.countError(bytes.toString('latin1', start + 1, codeEnd))
  }

  countError(code: string): void {
    this.errorReplies++
    const seen = this.errors.get(code)
    if (seen !== undefined) this.errors.set(code, seen + 1)
    else if (this.errors.size < 128) this.errors.set(code, 1)
  }

  /**
   * Returns an upper bound in microseconds for the quantile (0..1) of a command's calls, slightly above the exact
   * value.
   */
  percentileUs(command: number, quantile: number): number {
    return this.#latency.percentileUs(command, quantile)
  }

  /** Returns a command's cumulative histogram in power-of-two steps, omitting empty steps. */
  histogram(command: number): HistogramStep[] {
    return this.#latency.histogram(command)
  }

  notePeak(usedBytes: number): void {
    if (usedBytes > this.peakUsedBytes) this.peakUsedBytes = usedBytes
  }

  /** Refreshes the per-second rates. Call about ten times a second. */
  sample(nowMs: number, bytesIn: number, bytesOut: number): void {
    const elapsedMs = nowMs - this.#sampledMs
    if (elapsedMs < 900) return
    if (this.#sampledMs !== 0) {
      this.opsPerSecond = Math.round(((this.commandsProcessed - this.#sampledCommands) * 1000) / elapsedMs)
      const correction = ((this.corrections.operations - this.#sampledCorrection) * 1000) / elapsedMs
      this.correctedOpsPerSecond = Math.max(0, this.opsPerSecond + Math.round(correction))
      this.bytesInPerSecond = ((bytesIn - this.#sampledBytesIn) * 1000) / elapsedMs
      this.bytesOutPerSecond = ((bytesOut - this.#sampledBytesOut) * 1000) / elapsedMs
    }
    if (this.opsPerSecond >= SERVING_PER_SECOND_MIN) this.#servingUntilMs = nowMs + SERVING_MS
    this.#sampledMs = nowMs
    this.#sampledCommands = this.commandsProcessed
    this.#sampledCorrection = this.corrections.operations
    this.#sampledBytesIn = bytesIn
    this.#sampledBytesOut = bytesOut
  }

  reset(): void {
    this.calls.fill(0)
    this.microseconds.fill(0)
    this.rejectedCalls.fill(0)
    this.failedCalls.fill(0)
    this.#latency.reset()
    this.responseTimes.reset()
    this.errors.clear()
    this.commandsProcessed = this.errorReplies = this.crossSlotRefusals = 0
    Object.assign(this.corrections, { operations: 0, hits: 0, misses: 0 })
    this.#sampledCommands = this.#sampledMs = 0
  }
}
