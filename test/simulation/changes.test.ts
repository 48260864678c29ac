// Members join and leave during all other faults, so that slots change their owners under every fault.

import assert from 'node:assert/strict'
import { seeded } from '../support/seeded.ts'
import { runData } from './data.ts'
import { story } from './data-report.ts'
import { CHANGES, type TroubleKind } from './troubles.ts'

const CHAOS_MS = 30_000

function runWith(kinds: readonly TroubleKind[]): (seed: number) => void {
  return (seed) => {
    const report = runData({ seed, chaosMs: CHAOS_MS, kinds })
    if (report.violations.length > 0) assert.fail(story(report))
  }
}

seeded('while nodes join and leave all promises are kept', [1, 2, 3], runWith(['join', 'leave']))
seeded('so they are when others die and links break meanwhile', [1, 2, 3, 4], runWith(CHANGES))
