/**
 * Statistics [Machine]: counters for INFO, LATENCY and metrics, in typed arrays by command number, so that the hot path
 * only adds numbers. Cheap commands are timed in runs: consecutive calls of one command share one pair of clock readings.
 */
import { AnswerTimes } from './answer-times.ts'
import { type HistogramStep, LatencyBuckets } from './latency-buckets.ts'

/** Below this rate, requests come from operators and monitoring only. */
const SERVING_PER_SECOND_MIN = 100
/** The rate also falls when clients wait for a change of owners. Background work must not take that for their absence. */
const SERVING_MS = 5000

/** The first calls of a command are slow, and no base for an estimate. After them, one call in sixteen is timed. */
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
  readonly answers = new AnswerTimes()
  /** Errors by code (first word) for INFO errorstats; limited to 128 codes, as clients could add new ones without end. */
  readonly errors = new Map<string, number>()
  /** The commands that have run at this node, for any client. All other figures are those of its own clients. */
  commandsProcessed = 0
  errorReplies = 0
  peakUsedBytes = 0
  opsPerSecond = 0
  bytesInPerSecond = 0
  bytesOutPerSecond = 0
  #sampledCommands = 0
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

  /** The time of a call that another node has run. */
  addTime(command: number, microseconds: number): void {
    this.microseconds[command]! += microseconds
    this.#latency.add(command, 1, microseconds)
  }

  /** Counts a call that is not timed, with the last duration of its command. False: this call is to be timed instead. */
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

  /** Upper bound in microseconds for the given share (0..1) of a command's calls; slightly above the exact value. */
  percentileUs(command: number, share: number): number {
    return this.#latency.percentileUs(command, share)
  }

  /** Cumulative histogram of a command in steps of doubled time; steps without calls are left out. */
  histogram(command: number): HistogramStep[] {
    return this.#latency.histogram(command)
  }

  notePeak(usedBytes: number): void {
    if (usedBytes > this.peakUsedBytes) this.peakUsedBytes = usedBytes
  }

  /** Call about ten times a second: refreshes the per-second figures. */
  sample(nowMs: number, bytesIn: number, bytesOut: number): void {
    const elapsedMs = nowMs - this.#sampledMs
    if (elapsedMs < 900) return
    if (this.#sampledMs !== 0) {
      this.opsPerSecond = Math.round(((this.commandsProcessed - this.#sampledCommands) * 1000) / elapsedMs)
      this.bytesInPerSecond = ((bytesIn - this.#sampledBytesIn) * 1000) / elapsedMs
      this.bytesOutPerSecond = ((bytesOut - this.#sampledBytesOut) * 1000) / elapsedMs
    }
    if (this.opsPerSecond >= SERVING_PER_SECOND_MIN) this.#servingUntilMs = nowMs + SERVING_MS
    this.#sampledMs = nowMs
    this.#sampledCommands = this.commandsProcessed
    this.#sampledBytesIn = bytesIn
    this.#sampledBytesOut = bytesOut
  }

  reset(): void {
    this.calls.fill(0)
    this.microseconds.fill(0)
    this.rejectedCalls.fill(0)
    this.failedCalls.fill(0)
    this.#latency.reset()
    this.answers.reset()
    this.errors.clear()
    this.commandsProcessed = this.errorReplies = 0
    this.#sampledCommands = this.#sampledMs = 0
  }
}
