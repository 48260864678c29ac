/*
 * Named scenarios of faults for a whole mesh, from fixed seeds. `npm run sim -- data --scenario all --seeds 200` runs
 * more.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SCENARIOS, type Scenario, scenarioOptions } from '../../simulation/faults/scenarios.ts'
import { formatFailure } from '../../simulation/runner/data-report.ts'
import { runData } from '../../simulation/workloads/data.ts'

const SEEDS = [1, 2, 3]
for (const scenario of Object.keys(SCENARIOS) as Scenario[]) {
  test(`all guarantees hold: ${scenario}`, () => {
    for (const seed of SEEDS) {
      const report = runData({ seed, ...scenarioOptions(scenario) })
      if (report.violations.length > 0) assert.fail(formatFailure(report))
      assert.ok(report.done > 50, `${report.done} operations`)
    }
  })
}
