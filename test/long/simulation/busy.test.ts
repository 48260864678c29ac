// runner: slots 1024

// Commands that block nodes for seconds, alone and together with all other faults.

import assert from 'node:assert/strict'
import { BUSY_FAULTS, type FaultKind } from '../../simulation/faults/random-faults.ts'
import { formatFailure } from '../../simulation/runner/data-report.ts'
import { runData } from '../../simulation/workloads/data.ts'
import { firstSeeds, seeded } from '../../support/seeded.ts'
import { sized } from '../../support/thorough.ts'

const SEEDS = firstSeeds(sized(2, 20))

function runWith(kinds: readonly FaultKind[]): (seed: number) => void {
  return (seed) => {
    const report = runData({ seed, kinds })
    if (report.violations.length > 0) assert.fail(formatFailure(report))
  }
}

seeded('all guarantees hold while nodes are busy for seconds', SEEDS, runWith(['busy']))
seeded('all guarantees hold with busy nodes, crashes and link failures combined', SEEDS, runWith(BUSY_FAULTS))
