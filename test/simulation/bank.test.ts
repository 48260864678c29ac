// Bank transfers under all faults. SIM=500 runs more seeds; `npm run sim -- bank` runs thousands.
import assert from 'node:assert/strict'
import { freshSeeds, seeded } from '../support/seeded.ts'
import { runBank } from './bank.ts'
import { story } from './data-report.ts'

const SEEDS = [...Array.from({ length: 12 }, (_, at) => 1 + at), ...freshSeeds(Number(process.env.SIM ?? 0))]

seeded(
  'under every trouble the sum never changes, no confirmed transfer is lost, and no owner shows half',
  SEEDS,
  (seed) => {
    const report = runBank({ seed })
    if (report.complaints.length > 0) assert.fail(story(report))
    assert.ok(report.done > 50, `${report.done} operations`)
  },
)
