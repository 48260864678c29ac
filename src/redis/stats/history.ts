/**
 * Keeps the last hour of this node's stats, with one data point every ten seconds, so that the web UI can show the time
 * before it was opened.
 */

import type { Keyspace } from '../../store/keyspace.ts'
import type { LatencyBuckets } from './latency-buckets.ts'
import type { Statistics } from './statistics.ts'

export const POINT_MS = 10_000
export const POINTS_MAX = 360

/** Counters recorded as a delta per interval. */
export const COUNTERS = ['operations', 'hits', 'misses', 'evictions', 'errors'] as const
type Counts = Record<(typeof COUNTERS)[number], number>

export interface HistoryPoint extends Counts {
  /** Start of the interval. A multiple of `POINT_MS`, so that the points of all nodes line up. */
  readonly atMs: number
  readonly keys: number
  readonly clients: number
  readonly usedBytes: number
  /** 0 if there were no latency samples. */
  readonly p99Ms: number
}

export class History {
  readonly #space: Keyspace
  readonly #statistics: Statistics
  readonly #clients: { readonly count: number }
  readonly #points: HistoryPoint[] = []
  /** Start of the current interval, and the totals at that time. */
  #atMs = 0
  #before: Counts
  #latencyBefore: LatencyBuckets | undefined

  constructor(space: Keyspace, statistics: Statistics, clients: { readonly count: number }) {
    this.#clients = clients
    this.#space = space
    this.#statistics = statistics
    this.#before = this.#totals()
  }

  onCycle(nowMs: number): void {
    const atMs = nowMs - (nowMs % POINT_MS)
    if (atMs === this.#atMs) return
    if (this.#atMs !== 0) this.#points.push(this.#currentPoint())
    // The wall clock may have been set back.
    while ((this.#points.at(-1)?.atMs ?? 0) >= atMs && this.#points.length > 0) this.#points.pop()
    if (this.#points.length > POINTS_MAX) this.#points.shift()
    this.#atMs = atMs
    this.#before = this.#totals()
    this.#latencyBefore = this.#statistics.responseTimes.buckets.merged()
  }

  /** Returns the points oldest first. The last one is still incomplete. */
  since(sinceMs: number): HistoryPoint[] {
    const fromMs = Math.max(sinceMs, this.#atMs - POINTS_MAX * POINT_MS, 1)
    return [...this.#points, this.#currentPoint()].filter(({ atMs }) => atMs >= fromMs)
  }

  #currentPoint(): HistoryPoint {
    const counts = this.#totals()
    // After CONFIG RESETSTAT, a total can be lower than its previous value.
    for (const name of COUNTERS) if (counts[name] >= this.#before[name]) counts[name] -= this.#before[name]
    const latency = this.#statistics.responseTimes.buckets.merged(this.#latencyBefore)
    return {
      atMs: this.#atMs,
      ...counts,
      keys: this.#space.totalKeyCount(),
      clients: this.#clients.count,
      usedBytes: Math.round(this.#space.usedBytes()),
      p99Ms: latency.counts[0] === 0 ? 0 : Math.ceil(latency.percentileUs(0, 0.99)) / 1000,
    }
  }

  #totals(): Counts {
    const { evicted, hits, misses } = this.#space.stats
    const { commandsProcessed, corrections, errorReplies } = this.#statistics
    return {
      operations: commandsProcessed + corrections.operations,
      hits: hits + corrections.hits,
      misses: misses + corrections.misses,
      evictions: evicted,
      errors: errorReplies,
    }
  }
}
