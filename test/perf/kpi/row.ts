/**
 * Defines a KPI: a question about the mesh, a target, and a function that measures it.
 *
 * table.ts collects the `rows` exported by the files in this directory, so each target stays next to its measurement.
 * KPIs run compiled nodes. Each one starts its own processes, stops them even on failure, and decides whether its
 * target is met.
 */
import type { Placement } from '../../support/mesh-processes.ts'

export interface Task {
  /** One of the KPI's `placements`. */
  readonly placement: Placement
  /** Runs a scaled-down smoke test. Its results are never written to the docs. */
  readonly isQuick: boolean
  readonly seed: number
  /** Prints a progress line. */
  log(line: string): void
}

export interface KpiResult {
  /** Listed in display order. A key may include a unit after a comma: `longest wait, ms`. */
  readonly values: Readonly<Record<string, number>>
  readonly holds: boolean
  readonly note?: string
}

export interface Kpi {
  /** The name for `--only`: kebab-case, unique. */
  readonly name: string
  readonly question: string
  /** Human-readable target. `KpiResult.holds` reports whether it was met. */
  readonly target: string
  /** Supported placements. The first is used unless `--placement` is given. */
  readonly placements: readonly Placement[]
  measure(task: Task): Promise<KpiResult>
}
