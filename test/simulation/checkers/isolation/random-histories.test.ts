/*
 * Tests the isolation checker with random histories of a sequential model: it must accept all of them, and find each
 * anomaly that is seeded into one.
 */
import assert from 'node:assert/strict'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { SimulatedRandom } from '../../../support/simulated-random.ts'
import { sized } from '../../../support/thorough.ts'
import { findAnomalies } from './checker.ts'
import { DISTURBANCES, EVICTABLE_KEY, SequentialModel } from './sequential-model.ts'
import type { Anomaly, AnomalyKind, Write } from './transaction.ts'

function anomaliesOf(model: SequentialModel): Anomaly[] {
  model.readEverything()
  return findAnomalies(model.history, (key) => key === EVICTABLE_KEY)
}

seeded('no history of a sequential store has an anomaly', firstSeeds(sized(500, 20_000)), (seed) => {
  const rng = new SimulatedRandom(seed)
  const model = new SequentialModel(
    rng,
    DISTURBANCES.filter(() => rng.chance(0.4)),
  )
  model.run(5 + rng.below(50))
  assert.equal(anomaliesOf(model)[0]?.text, undefined)
})

const appendTo = (key: string, element = 'x'): Write => ({ type: 'append', database: 0, key, element })

/** Each records transactions, and changes the stored lists in a way that does not match them. */
const DEFECTS: Record<string, readonly [AnomalyKind, (model: SequentialModel) => void]> = {
  'a refused write is applied': [
    'refused but applied',
    (model) => {
      model.record('refused', [], [appendTo('a')])
      model.list(0, 'a').push('x')
    },
  ],
  'a write runs twice': [
    'applied twice',
    (model) => {
      model.record('unknown', [], [appendTo('a')])
      model.list(0, 'a').push('x', 'x')
    },
  ],
  'an acknowledged write is dropped': [
    'lost write',
    (model) => model.record('committed', [], [appendTo('a')]),
  ],
  'half of a transaction survives': [
    'partial transaction',
    (model) => {
      model.record('unknown', [], [appendTo('a'), appendTo('b')])
      model.list(0, 'a').push('x')
    },
  ],
  'a guarded script takes effect late': [
    'write skew',
    (model) => {
      model.record('unknown', [model.read(0, 'a')], [appendTo('b')])
      model.record('committed', [model.read(0, 'b')], [appendTo('a', 'y')])
      model.list(0, 'a').push('y')
      model.list(0, 'b').push('x')
    },
  ],
  'a fenced write takes effect late': [
    'dependency cycle',
    (model) => {
      model.record('unknown', [], [appendTo('a')])
      model.record('committed', [], [appendTo('a', 'y')])
      model.list(0, 'a').push('y', 'x')
    },
  ],
  'a read is stale': [
    'dependency cycle',
    (model) => {
      model.record('committed', [], [appendTo('a')])
      model.record('committed', [model.read(0, 'a')], [])
      model.list(0, 'a').push('x')
    },
  ],
}

for (const [name, [kind, seedDefect]] of Object.entries(DEFECTS)) {
  seeded(
    `the checker finds that ${name}, amid concurrent and unknown outcomes`,
    firstSeeds(sized(20, 500)),
    (seed) => {
      // A removal with an unknown outcome would be a valid explanation for some of the defects.
      const model = new SequentialModel(new SimulatedRandom(seed), ['eviction'])
      model.run(20)
      seedDefect(model)
      model.run(20)
      const kinds = anomaliesOf(model).map((anomaly) => anomaly.kind)
      assert.ok(kinds.includes(kind), `found only: ${kinds.join(', ')}`)
    },
  )
}
