/**
 * Records response times for the main cache commands, from reading a request until its reply can be sent. This includes
 * waiting for a quorum, for other nodes, and for anything else.
 */

import type { Connection } from '../../resp/index.ts'
import { type HistogramStep, LatencyBuckets } from './latency-buckets.ts'
import type { Session } from './session.ts'

/** Full command names. */
export const TIMED_COMMANDS: readonly string[] = ['get', 'set', 'del']

export class ResponseTimes {
  readonly microseconds = new Float64Array(TIMED_COMMANDS.length)
  readonly buckets = new LatencyBuckets(TIMED_COMMANDS.length)

  /** `kind` is an index into TIMED_COMMANDS. */
  add(kind: number, microseconds: number): void {
    this.microseconds[kind]! += microseconds
    this.buckets.add(kind, 1, microseconds)
  }

  /** Returns undefined if the command is not timed or was never called. */
  histogramOf(command: string): { readonly calls: number; readonly steps: HistogramStep[] } | undefined {
    const kind = TIMED_COMMANDS.indexOf(command)
    if (kind < 0 || this.buckets.counts[kind] === 0) return undefined
    return { calls: this.buckets.counts[kind]!, steps: this.buckets.histogram(kind) }
  }

  /** Returns an upper bound in microseconds for the quantile (0..1), or undefined if there are no samples. */
  percentileUs(command: string, quantile: number): number | undefined {
    const kind = TIMED_COMMANDS.indexOf(command)
    return kind < 0 || this.buckets.counts[kind] === 0 ? undefined : this.buckets.percentileUs(kind, quantile)
  }

  reset(): void {
    this.microseconds.fill(0)
    this.buckets.reset()
  }
}

/**
 * Measures one client's response times. In a pipeline only the last request is timed, since its reply is sent after all
 * the others. While that reply is pending, no other request from this client is timed.
 *
 * If the last request of a turn is GET, SET or DEL:
 * - with no reply pending, the time is recorded immediately
 * - with a reply pending, it is recorded when that reply is sent
 * - if the request itself is parked, the check is repeated after it has run
 */
export class ResponseTimer {
  readonly #session: Session
  readonly #connection: Connection
  readonly #times: ResponseTimes
  readonly #nowUs: () => number
  #startUs = 0
  /** Number of requests before this turn. */
  #requestsBefore = 0
  /** The timed command as an index into TIMED_COMMANDS, or -1. */
  #kind = -1
  #isParked = false

  constructor(session: Session, connection: Connection, times: ResponseTimes, nowUs: () => number) {
    this.#session = session
    this.#connection = connection
    this.#times = times
    this.#nowUs = nowUs
  }

  onTurnStart(): void {
    this.#requestsBefore = this.#session.requestCount
  }

  /** `firstUs` is when the first request ran on this node (0 if none did), and `lastUs` is when the last one finished. */
  onTurnEnd(firstUs: number, lastUs: number): void {
    const session = this.#session
    if (this.#kind >= 0 || session.requestCount === this.#requestsBefore) return
    // Commands queued in MULTI get an immediate reply, and with CLIENT REPLY OFF there is none.
    if (session.transaction !== null || session.replyMode !== 'on') return
    this.#kind = TIMED_COMMANDS.indexOf(session.lastCommand)
    if (this.#kind < 0) return
    const ranLocally = firstUs !== 0
    this.#startUs = ranLocally ? firstUs : this.#nowUs()
    this.#recordOrWait(ranLocally ? lastUs : this.#startUs)
  }

  /** Output was written outside a turn, perhaps by a request that had to wait. */
  onDirty(): void {
    if (this.#isParked) this.#recordOrWait(this.#nowUs())
  }

  onReply(): void {
    this.#record(this.#nowUs())
  }

  #record(nowUs: number): void {
    this.#times.add(this.#kind, nowUs - this.#startUs)
    this.#kind = -1
  }

  #recordOrWait(nowUs: number): void {
    const { isBlocked, pending } = this.#connection
    this.#isParked = isBlocked
    if (isBlocked) return
    if (pending.openCount === 0) this.#record(nowUs)
    else pending.notifyOnReply(this)
  }
}
