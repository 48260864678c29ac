/**
 * Types for metric definitions and the data they read. Components keep plain counters that are only read during a
 * scrape, so a metric has no other runtime cost.
 */
import type { CommandTable } from '../../redis/commands/command-table.ts'
import type { MemoryStats } from '../../redis/commands/server/memory-stats.ts'
import type { Stat } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'

/** Prefix of all metric names. Once published, a name never changes its meaning. */
export const METRIC_PREFIX = 'hypercache_dist_'

export interface Sample {
  readonly value: number
  readonly labels?: Readonly<Record<string, string>>
  /** Name suffix for histogram series: `_bucket`, `_sum` or `_count`. */
  readonly suffix?: string
}

/** The samples of one worker of an edge node, by metric name. */
export type WorkerSamples = Readonly<Record<string, readonly Sample[]>>

export interface MetricDescription {
  /** The name without the prefix. The unit comes last, and `_total` marks a counter. */
  readonly name: string
  readonly kind: 'counter' | 'gauge' | 'histogram'
  readonly help: string
  readonly labelNames?: readonly string[]
}

export interface Metric extends MetricDescription {
  readonly read: (context: ScrapeContext) => readonly Sample[]
}

/** The data of one scrape, all read at the same moment. */
export interface ScrapeContext {
  readonly node: NodeState
  readonly table: CommandTable
  readonly memory: MemoryStats
  readonly mesh: readonly Stat[]
}

export function singleSample(value: number): readonly Sample[] {
  return [{ value }]
}

/** One sample per value, distinguished by this label. */
export function labeledSamples(
  label: string,
  values: Iterable<readonly [labelValue: string, value: number]>,
): readonly Sample[] {
  return Array.from(values, ([labelValue, value]) => ({ value, labels: { [label]: labelValue } }))
}
