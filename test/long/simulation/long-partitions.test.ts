/*
 * Tests partitions that last until the minority is evicted, with three copies on five nodes: the new owners of some
 * keys must wait for the former ones, and evicted nodes return with their data.
 * `npm run kpi -- --only lasting-splits-three-copies --seed ...` runs more seeds.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import { SLOW_PACING } from '../../simulation/faults/random-faults.ts'
import { formatFailure } from '../../simulation/runner/data-report.ts'
import { runData } from '../../simulation/workloads/data.ts'
import { seeded } from '../../support/seeded.ts'

const CHAOS_MS = 60_000

const SEEDS = [3]

function run(seed: number): void {
  const fault = { kinds: ['split'] as const, pace: SLOW_PACING, chaosMs: CHAOS_MS }
  const report = runData({ seed, size: 5, replicationFactor: 3, ...fault })
  if (report.violations.length > 0) assert.fail(formatFailure(report))
}

seeded('with three copies on five nodes, all guarantees hold whichever nodes are evicted', SEEDS, run)
