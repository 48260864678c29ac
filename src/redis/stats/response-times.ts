/**
 * Records response times for the main cache commands, from reading a request until its reply can be sent. This includes
 * waiting for a quorum, for other nodes, and for anything else.
 */

import { type HistogramStep, LatencyBuckets } from './latency-buckets.ts'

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
