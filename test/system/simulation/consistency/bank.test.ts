// runner: slots 1024

// Bank transfers under all faults. `npm run sim -- bank` runs thousands.
import assert from 'node:assert/strict'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import { runBank } from '../../../simulation/workloads/bank.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const SEEDS = firstSeeds(sized(2, 12))

seeded(
  'under all faults the total is constant, no acknowledged transfer is lost, and no owner exposes a partial transfer',
  SEEDS,
  (seed) => {
    const report = runBank({ seed })
    if (report.violations.length > 0) assert.fail(formatFailure(report))
    assert.ok(report.done > 50, `${report.done} operations`)
  },
)
