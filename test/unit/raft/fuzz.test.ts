/*
 * Runs a few seeds of the fuzzer. `npm run test:seeds -- shard` and `npm run sim:shard` run more.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { seedsCrossing } from '../../support/counter-start.ts'
import { firstSeeds, seeded } from '../../support/seeded.ts'
import { type Coverage, fuzz } from './fuzzer.ts'

const coverage: Coverage = new Map()

seeded('the invariants hold under random faults, and the cluster recovers', firstSeeds(20), (seed) =>
  fuzz(seed, coverage),
)

seeded(
  'the same holds while log indexes, sequence numbers and clocks cross 2^31 and 2^32',
  [...seedsCrossing(2 ** 31, 2), ...seedsCrossing(2 ** 32, 2)],
  (seed) => fuzz(seed),
)

seeded('a slow sync counts as progress after a longer sync of another member has ended', [20241], (seed) =>
  fuzz(seed),
)

test('these seeds reach every part of the protocol', { skip: process.env.SEED !== undefined }, () => {
  const events = [
    'split',
    'freeze',
    'merge',
    'take-over',
    'forced vote',
    'joint configuration',
    'joint vote',
    'ordinary vote',
    'sync whole',
    'last slice',
  ]
  assert.deepEqual(
    events.filter((event) => !coverage.has(event)),
    [],
  )
})
