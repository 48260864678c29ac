/*
 * Tests every split-brain strategy with partitions that last until both sides have decided. All guarantees must hold
 * whichever side survives. `npm run sim -- data --strategy keep-oldest --lasting --seeds 100` runs more seeds.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import { SLOW_PACING } from '../../simulation/faults/random-faults.ts'
import { SIMULATED_STRATEGIES, type SimulatedStrategyName } from '../../simulation/harness/strategies.ts'
import { formatFailure } from '../../simulation/runner/data-report.ts'
import { runData } from '../../simulation/workloads/data.ts'
import { seeded } from '../../support/seeded.ts'

const CHAOS_MS = 45_000
const NAMES = Object.keys(SIMULATED_STRATEGIES) as SimulatedStrategyName[]

for (const strategy of NAMES) {
  seeded(`${strategy}: all guarantees hold in a long partition`, [1], (seed) => {
    const fault = { kinds: ['split'] as const, pace: SLOW_PACING, chaosMs: CHAOS_MS }
    const report = runData({ seed, size: 5, replicationFactor: 3, strategy, ...fault })
    if (report.violations.length > 0) assert.fail(formatFailure(report))
    assert.equal(report.removals > 0, strategy !== 'none', `${report.removals} removals`)
  })
}
