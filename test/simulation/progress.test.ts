/*
 * A healthy mesh serves all clients, however many use one key: no error, no late reply, no needless work. SEED=...
 * runs another seed; `npm run sim -- progress --seeds 20` prints the figures.
 */
import assert from 'node:assert/strict'
import { firstSeeds, seeded } from '../support/seeded.ts'
import { sized } from '../support/thorough.ts'
import { HOT_LOADS } from './hot-loads.ts'
import { runHotKey, runJoin } from './progress.ts'

const PIPELINES = [1, 4]

for (const [name, load] of Object.entries(HOT_LOADS)) {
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

seeded('nobody gets an error while slots change hands, at first and when a fourth node joins', [1, 2], join)
