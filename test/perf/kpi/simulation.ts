/**
 * KPIs that run simulated meshes through random network partitions in virtual time.
 *
 * The data simulator runs with network faults only, no persistence, and one seed per run. Any violation fails the KPI:
 * a lost write, an undone delete, or a history with no valid ordering.
 */

import { type FaultKind, SLOW_PACING } from '../../simulation/faults/random-faults.ts'
import { type RunOptions, type RunReport, runData } from '../../simulation/workloads/data.ts'
import { PLACEMENTS } from '../../support/mesh-processes.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const PARTITIONS = 200
const PARTITIONS_QUICK = 10
/** Matches a line of the simulator's log that reports the start of a partition. */
const PARTITION_START = /^\d+ (?:split|cut|bridge|flapping) /
const SHAPES: readonly FaultKind[] = ['split', 'alone', 'one-way', 'bridge', 'flapping']

function partitionsIn(run: RunReport): number {
  return run.faults.filter((line) => PARTITION_START.test(line)).length
}

const LASTING_CHAOS_MS = 60_000
const [LASTING_PARTITIONS, LASTING_PARTITIONS_QUICK] = [40, 4]

async function measure(
  { placement, log, seed }: Task,
  goal: number,
  options: Partial<RunOptions>,
): Promise<KpiResult> {
  let [partitions, operations, runs] = [0, 0, 0]
  const failed: number[] = []
  while (partitions < goal) {
    const run = runData({ ...options, placement, isPersistent: false, seed: seed + runs++ })
    partitions += partitionsIn(run)
    operations += run.operations
    if (run.violations.length > 0) failed.push(run.seed)
    for (const violation of run.violations) log(`seed ${run.seed}: ${violation}`)
    log(`${partitions} partitions in ${runs} runs, ${operations} operations, ${failed.length} runs failed`)
  }
  return {
    values: { 'runs with a violation': failed.length, runs, partitions, operations },
    holds: failed.length === 0,
    note: `seeds ${seed} to ${seed + runs - 1}${failed.length === 0 ? '' : `, failed: ${failed.join(' ')}`}`,
  }
}

function measureLongPartitions(task: Task, size: number, replicationFactor: number): Promise<KpiResult> {
  const goal = task.isQuick ? LASTING_PARTITIONS_QUICK : LASTING_PARTITIONS
  const faults = { kinds: ['split'] as const, pace: SLOW_PACING, chaosMs: LASTING_CHAOS_MS }
  return measure(task, goal, { size, replicationFactor, ...faults })
}

export const rows: readonly Kpi[] = [
  {
    name: 'partitions',
    question: 'Acknowledged QUORUM writes lost, deletes undone: 200 partitions of random shape in simulation',
    target: '0',
    placements: PLACEMENTS,
    measure: (task) => measure(task, task.isQuick ? PARTITIONS_QUICK : PARTITIONS, { kinds: SHAPES }),
  },
  {
    name: 'lasting-splits',
    question:
      'Writes lost, deletes undone: 40 partitions of five nodes that last until the minority is evicted, five copies',
    target: '0',
    placements: PLACEMENTS,
    measure: (task) => measureLongPartitions(task, 5, 5),
  },
  {
    name: 'lasting-splits-three-copies',
    question: 'As above with three copies, so that two owners of a slot may be evicted together',
    target: '0',
    placements: PLACEMENTS,
    measure: (task) => measureLongPartitions(task, 5, 3),
  },
]
