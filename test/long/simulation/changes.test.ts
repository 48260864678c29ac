// Members join and leave during all other faults, so that slots change their owners under every fault.

import assert from 'node:assert/strict'
import { type FaultKind, MEMBERSHIP_FAULTS } from '../../simulation/faults/random-faults.ts'
import { formatFailure } from '../../simulation/runner/data-report.ts'
import { runData } from '../../simulation/workloads/data.ts'
import { seeded } from '../../support/seeded.ts'

const CHAOS_MS = 30_000

function runWith(kinds: readonly FaultKind[]): (seed: number) => void {
  return (seed) => {
    const report = runData({ seed, chaosMs: CHAOS_MS, kinds })
    if (report.violations.length > 0) assert.fail(formatFailure(report))
  }
}

seeded('all guarantees hold while nodes join and leave', [1, 2, 3], runWith(['join', 'leave']))
seeded(
  'all guarantees hold with membership changes, crashes and link failures combined',
  [1, 2, 3, 4],
  runWith(MEMBERSHIP_FAULTS),
)
