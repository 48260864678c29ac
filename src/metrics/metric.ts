/**
 * Metric [Data]: a row of the metric tables, and the data that rows read. The parts of a node keep plain counters. Rows read
 * them at a scrape, so a metric costs nothing until then.
 */
import type { CommandTable } from '../commands/command-table.ts'
import type { MemoryFigures } from '../commands/server/memory-figures.ts'
import type { Figure } from '../session/mesh-interface.ts'
import type { NodeState } from '../session/node-state.ts'

/** Prefix of all names. A published name keeps its meaning. */
export const METRIC_PREFIX = 'hypercache_dist_'

export interface Sample {
  readonly value: number
  readonly labels?: Readonly<Record<string, string>>
  /** What follows the name: `_bucket`, `_sum` and `_count` of a histogram. */
  readonly suffix?: string
}

export interface Metric {
  /** Without the prefix. The unit comes last; `_total` marks values that only rise. */
  readonly name: string
  readonly kind: 'counter' | 'gauge' | 'histogram'
  readonly help: string
  readonly read: (scene: Scene) => readonly Sample[]
}

/** The data of one scrape, all read at the same moment. */
export interface Scene {
  readonly node: NodeState
  readonly table: CommandTable
  readonly memory: MemoryFigures
  readonly mesh: readonly Figure[]
}

export function one(value: number): readonly Sample[] {
  return [{ value }]
}

/** One sample per value, distinguished by this label. */
export function oneEach(
  label: string,
  values: Iterable<readonly [said: string, value: number]>,
): readonly Sample[] {
  return Array.from(values, ([said, value]) => ({ value, labels: { [label]: said } }))
}
