/*
 * Whole nodes under every fault, drawn from seeds: confirmed writes are kept, removed keys stay removed, all replies
 * fit one order, and after the faults the mesh is calm, serves all keys and has equal owners within a time limit.
 * SEED=... replays a failed run; SIM=5000 runs more seeds; `npm run sim -- data --from ...` prints the whole history.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { freshSeeds, seeded } from '../support/seeded.ts'
import { runData } from './data.ts'
import { story } from './data-report.ts'

/** The other half is in data-again.test.ts, which runs in a separate process. */
const SEEDS_FIXED = Array.from({ length: 100 }, (_, at) => 1 + at)
const SEEDS_FRESH = Number(process.env.SIM ?? 0)

function run(seed: number): void {
  const report = runData({ seed })
  if (report.complaints.length > 0) assert.fail(story(report))
}

test('one seed is one run', () => {
  const [once, again] = [runData({ seed: 7, chaosMs: 5000 }), runData({ seed: 7, chaosMs: 5000 })]
  assert.equal(once.trace, again.trace)
  assert.deepEqual(once.history, again.history)
  assert.ok(once.operations > 50, `${once.operations} operations`)
})

seeded('all promises are kept under every trouble', SEEDS_FIXED, run)
seeded('all promises are kept for new random seeds', freshSeeds(SEEDS_FRESH), run)
