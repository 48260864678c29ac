// runner: slots 1024

// Links that stall because packets are lost, alone and together with all other faults.

import assert from 'node:assert/strict'
import { type FaultKind, LINK_STALL_FAULTS } from '../../../simulation/faults/random-faults.ts'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import { runData } from '../../../simulation/workloads/data.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const SEEDS = firstSeeds(sized(2, 20))

function runWith(kinds: readonly FaultKind[]): (seed: number) => void {
  return (seed) => {
    const report = runData({ seed, kinds })
    if (report.violations.length > 0) assert.fail(formatFailure(report))
    if (kinds.length === 1) {
      const { failed, open, operations } = report
      assert.ok(failed + open <= operations / 50, `${failed} refused, ${open} in doubt of ${operations}`)
    }
  }
}

seeded('all guarantees hold while links stall, and almost no requests fail', SEEDS, runWith(['frames']))
seeded(
  'all guarantees hold with stalls, crashes and link failures combined',
  SEEDS,
  runWith(LINK_STALL_FAULTS),
)
