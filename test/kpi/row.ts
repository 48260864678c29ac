/**
 * Row [Data]: one row of the KPI table: a question about the mesh, a target, and the function that measures the answer.
 *
 * table.ts collects the `rows` that the files of this directory export, so a target stays next to its measurement. Rows run
 * compiled nodes. A row starts its own processes, stops them even after a failure, and decides whether its target is met.
 */
import type { Placement } from '../support/mesh-processes.ts'

export interface Task {
  /** One of the `placements` of the row. */
  readonly placement: Placement
  /** A fraction of the work, to see that the measurement itself works: never written into the docs. */
  readonly isQuick: boolean
  readonly seed: number
  /** Prints a progress line. */
  say(line: string): void
}

export interface Finding {
  /** In the order in which they are shown. A unit follows the name after a comma: `longest wait, ms`. */
  readonly values: Readonly<Record<string, number>>
  readonly holds: boolean
  readonly note?: string
}

export interface Row {
  /** The name for `--only`: kebab-case, unique. */
  readonly name: string
  readonly question: string
  /** The target as text. `Finding.holds` says whether the target was met. */
  readonly target: string
  /** The placements that the row can measure. Without `--placement` it measures the first. */
  readonly placements: readonly Placement[]
  measure(task: Task): Promise<Finding>
}
