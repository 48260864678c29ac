/**
 * Decides when a node that has lost its rank as a primary may have it back (membership/primary-ranking.ts), and when a
 * link may return from a relay to a direct path that has failed.
 *
 * PROBLEM. Losing the role also takes the load off a node, so its symptoms vanish. If it returned at once, the role would move back
 * and forth, and each move pauses clients.
 *
 * RULES.
 *   1. A probation ends once the node has shown no symptom for its length.
 *   2. A demotion soon after the return is a relapse, and doubles the length, up to a maximum. A later one starts afresh.
 *
 * EXAMPLE. A's disk is slow for a moment. A returns 6 s after the last slow sync. A minute later the disk is slow again, so this
 * time A waits for 12 s.
 */

interface Terms {
  readonly firstMs: number
  readonly maxMs: number
  /** A demotion within this time of the return is a relapse. */
  readonly relapseMs: number
}

const TERMS = {
  /** The node's disk was slow, hung or full. The first probation is short, because the node keeps testing its disk. */
  'bad-disk': { firstMs: 6000, maxMs: 300_000, relapseMs: 600_000 },
  /** The node stalled repeatedly, in sharded mode. The longest probation outlasts the gaps of a job that runs every minute. */
  'slow-node': { firstMs: 20_000, maxMs: 80_000, relapseMs: 300_000 },
  /** A replica has replaced a slow primary. The time is counted from that move, and applies to all replicas. */
  'slow-primary': { firstMs: 60_000, maxMs: 3_600_000, relapseMs: 7_200_000 },
  /** Likewise, but shorter, because nothing is served meanwhile. */
  'stalled-primary': { firstMs: 15_000, maxMs: 60_000, relapseMs: 7_200_000 },
  /** A direct link was lost. Each failure interrupts requests, whereas staying on a relay only adds latency. */
  'flapping-path': { firstMs: 1000, maxMs: 60_000, relapseMs: 60_000 },
} as const satisfies Record<string, Terms>

export type ProbationCause = keyof typeof TERMS

export function probationMs(cause: ProbationCause, relapseCount: number): number {
  const { firstMs, maxMs } = TERMS[cause]
  return Math.min(maxMs, firstMs * 2 ** relapseCount)
}

export function isRelapse(cause: ProbationCause, elapsedMs: number): boolean {
  return elapsedMs < TERMS[cause].relapseMs
}

/** The probation of a node or path whose symptoms are observed locally. */
export class Probation {
  readonly #cause: ProbationCause
  #relapseCount = 0
  #lastSymptomMs = Number.NEGATIVE_INFINITY
  /** Undefined if the node has been demoted since, or has never returned. */
  #returnedMs: number | undefined

  constructor(cause: ProbationCause) {
    this.#cause = cause
  }

  get lengthMs(): number {
    return probationMs(this.#cause, this.#relapseCount)
  }

  /** The share of the probation that has passed without a symptom. It is over at 1. */
  progressAt(nowMs: number): number {
    return (nowMs - this.#lastSymptomMs) / this.lengthMs
  }

  onSymptom(nowMs: number): void {
    this.#lastSymptomMs = nowMs
  }

  /** Further demotions before the next return belong to the same probation. */
  onDemoted(nowMs: number): void {
    if (this.#returnedMs === undefined) return
    this.#relapseCount = isRelapse(this.#cause, nowMs - this.#returnedMs) ? this.#relapseCount + 1 : 0
    this.#returnedMs = undefined
  }

  onReturned(nowMs: number): void {
    this.#returnedMs = nowMs
  }
}
