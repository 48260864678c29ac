/*
 * Tests that a healthy mesh serves any number of clients contending for one key without errors, late replies or
 * redundant work. SEED=... runs another seed; `npm run sim -- progress --seeds 20` prints the stats.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import { HOT_KEY_WORKLOADS } from '../../../simulation/workloads/hot-key-workloads.ts'
import { runHotKey, runJoin } from '../../../simulation/workloads/progress.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const PIPELINES = [1, 4]

for (const [name, load] of Object.entries(HOT_KEY_WORKLOADS)) {
  seeded(
    `sixty clients of one key are served in time and without needless work: ${name}`,
    firstSeeds(sized(1, 2)),
    (seed) => {
      const violations = PIPELINES.flatMap((pipeline) =>
        runHotKey(seed, load, pipeline).violations.map((violation) => `${pipeline} at once: ${violation}`),
      )
      assert.deepEqual(violations, [])
    },
  )
}

function join(seed: number): void {
  assert.deepEqual(runJoin(seed).violations, [])
}

seeded(
  'no client gets an error while slots change owners, at startup or when a fourth node joins',
  [1, 2],
  join,
)
