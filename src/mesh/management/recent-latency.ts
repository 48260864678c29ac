/**
 * Recent latency [Machine]: percentiles of the last seconds, from a histogram that counts since the start. It keeps copies of
 * the histogram only when it is read. So the first reading reaches back to the start, or to an earlier reading.
 */
import type { LatencyBuckets } from '../../session/latency-buckets.ts'
import type { NodeFigures } from './reports.ts'

const WINDOW_MS = 5000

interface Reading {
  readonly uptimeMs: number
  readonly total?: LatencyBuckets
}

export class RecentLatency {
  #older: Reading = { uptimeMs: 0 }
  #newer: Reading = this.#older

  read(buckets: LatencyBuckets, uptimeMs: number): NodeFigures['latency'] {
    if (Math.abs(uptimeMs - this.#newer.uptimeMs) >= WINDOW_MS) {
      this.#older = this.#newer
      this.#newer = { uptimeMs, total: buckets.merged() }
    }
    const recent = buckets.merged(this.#older.total)
    if (recent.counts[0] === 0) return null
    const percentileMs = (share: number): number => Math.ceil(recent.percentileUs(0, share)) / 1000
    const overSeconds = Math.max(1, Math.round((uptimeMs - this.#older.uptimeMs) / 1000))
    return { p50Ms: percentileMs(0.5), p99Ms: percentileMs(0.99), overSeconds }
  }
}
