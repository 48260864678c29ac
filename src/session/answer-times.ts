/**
 * Answer times [Machine]: how long clients have waited for replies to the main commands of a
 * cache. The time runs from reading a request until its reply can leave. It includes the quorum,
 * other nodes and everything else the request waited for.
 */

import type { Connection } from '../../resp/index.ts'
import { type HistogramStep, LatencyBuckets } from './latency-buckets.ts'
import type { Session } from './session.ts'

/** Full command names. */
export const TIMED_COMMANDS: readonly string[] = ['get', 'set', 'del']

export class AnswerTimes {
  readonly microseconds = new Float64Array(TIMED_COMMANDS.length)
  readonly buckets = new LatencyBuckets(TIMED_COMMANDS.length)

  /** `kind`: index into TIMED_COMMANDS. */
  add(kind: number, microseconds: number): void {
    this.microseconds[kind]! += microseconds
    this.buckets.add(kind, 1, microseconds)
  }

  /** Undefined: the command is not timed, or was never called. */
  histogramOf(command: string): { readonly calls: number; readonly steps: HistogramStep[] } | undefined {
    const kind = TIMED_COMMANDS.indexOf(command)
    if (kind < 0 || this.buckets.counts[kind] === 0) return undefined
    return { calls: this.buckets.counts[kind]!, steps: this.buckets.histogram(kind) }
  }

  /** Undefined as above; else an upper bound in microseconds for the given share (0..1) of the calls. */
  percentileUs(command: string, share: number): number | undefined {
    const kind = TIMED_COMMANDS.indexOf(command)
    return kind < 0 || this.buckets.counts[kind] === 0 ? undefined : this.buckets.percentileUs(kind, share)
  }

  reset(): void {
    this.microseconds.fill(0)
    this.buckets.reset()
  }
}

/**
 * Measures how long one client waits for its replies. Of requests that arrive together the last one is timed: its reply leaves
 * when all of them are answered. While a reply is pending, no other request of this client is timed.
 *
 *   turn begins -> its last request is GET, SET or DEL -> no reply is pending         -> counted
 *                                                      -> a reply waits for others    -> counted when that reply has left
 *                                                      -> the request itself waits    -> checked again after it has run
 */
export class AnswerTimer {
  readonly #session: Session
  readonly #connection: Connection
  readonly #times: AnswerTimes
  readonly #nowUs: () => number
  #startUs = 0
  /** Number of requests before this turn. */
  #requestsBefore = 0
  /** The timed command as an index into TIMED_COMMANDS, or -1. */
  #kind = -1
  #isParked = false

  constructor(session: Session, connection: Connection, times: AnswerTimes, nowUs: () => number) {
    this.#session = session
    this.#connection = connection
    this.#times = times
    this.#nowUs = nowUs
  }

  onTurnStart(): void {
    this.#requestsBefore = this.#session.requestCount
  }

  /** Clock readings in microseconds: when the first request ran on this node (0: none did), and when the last one had run. */
  onTurnEnd(firstUs: number, lastUs: number): void {
    const session = this.#session
    if (this.#kind >= 0 || session.requestCount === this.#requestsBefore) return
    // Queued commands (MULTI) are answered at once; with CLIENT REPLY OFF there is no reply.
    if (session.transaction !== null || session.replyMode !== 'on') return
    this.#kind = TIMED_COMMANDS.indexOf(session.lastCommand)
    if (this.#kind < 0) return
    const isHere = firstUs !== 0
    this.#startUs = isHere ? firstUs : this.#nowUs()
    this.#expect(isHere ? lastUs : this.#startUs)
  }

  /** Output was written outside a turn, perhaps by a request that had to wait. */
  onDirty(): void {
    if (this.#isParked) this.#expect(this.#nowUs())
  }

  onReply(): void {
    this.#note(this.#nowUs())
  }

  #note(nowUs: number): void {
    this.#times.add(this.#kind, nowUs - this.#startUs)
    this.#kind = -1
  }

  #expect(nowUs: number): void {
    const { isBlocked, pending } = this.#connection
    this.#isParked = isBlocked
    if (isBlocked) return
    if (pending.openCount === 0) this.#note(nowUs)
    else pending.notifyOnReply(this)
  }
}
