/*
 * Whole nodes under every fault, drawn from seeds: confirmed writes are kept, removed keys stay removed, all replies
 * fit one order, and after the faults the mesh is calm, serves all keys and has equal owners within a time limit.
 * SEED=... replays a failed run; `npm run sim -- data --from ...` prints the whole history.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { firstSeeds, seeded } from '../support/seeded.ts'
import { sized } from '../support/thorough.ts'
import { runData } from './data.ts'
import { story } from './data-report.ts'

const SEEDS_FIXED = firstSeeds(sized(5, 200))

function run(seed: number): void {
  const report = runData({ seed })
  if (report.violations.length > 0) assert.fail(story(report))
}

test('one seed is one run', () => {
  const [once, again] = [runData({ seed: 7, chaosMs: 5000 }), runData({ seed: 7, chaosMs: 5000 })]
  assert.equal(once.trace, again.trace)
  assert.deepEqual(once.history, again.history)
  assert.ok(once.operations > 50, `${once.operations} operations`)
})

seeded('all promises are kept under every trouble', SEEDS_FIXED, run)
