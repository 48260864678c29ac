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
  /** The part of the target that any machine must meet: errors, lost writes, and bounds set by protocol timeouts. */
  readonly holds: boolean
  /** The part of the target that depends on the speed of the machine, if there is one. */
  readonly isFastEnough?: boolean
  readonly note?: string
}

export function meetsTarget({ holds, isFastEnough = true }: KpiResult): boolean {
  return holds && isFastEnough
}

/** Whether a run passes. With `allowSlow`, only the machine-independent part of each target counts. */
export function hasPassed(results: readonly KpiResult[], { allowSlow }: { allowSlow: boolean }): boolean {
  return results.every((result) => (allowSlow ? result.holds : meetsTarget(result)))
}

export interface Kpi {
  /** The name for `--only`: kebab-case, unique. */
  readonly name: string
  readonly question: string
  /** Human-readable target. `meetsTarget` reports whether it was met. */
  readonly target: string
  /** Supported placements. The first is used unless `--placement` is given. */
  readonly placements: readonly Placement[]
  measure(task: Task): Promise<KpiResult>
}
