// Commands that block nodes for seconds, alone and together with all other faults.

import assert from 'node:assert/strict'
import { freshSeeds, seeded } from '../support/seeded.ts'
import { runData } from './data.ts'
import { story } from './data-report.ts'
import { HELD_UP, type TroubleKind } from './troubles.ts'

const SEEDS_FRESH = Number(process.env.SIM ?? 0)
const SEEDS = Array.from({ length: 20 }, (_, at) => 1 + at)

function runWith(kinds: readonly TroubleKind[]): (seed: number) => void {
  return (seed) => {
    const report = runData({ seed, kinds })
    if (report.complaints.length > 0) assert.fail(story(report))
  }
}

seeded('while nodes are busy for seconds all promises are kept', SEEDS, runWith(['busy']))
seeded('so they are when others die and links break meanwhile', SEEDS, runWith(HELD_UP))
seeded('all promises are kept for new random seeds', freshSeeds(SEEDS_FRESH), runWith(HELD_UP))
