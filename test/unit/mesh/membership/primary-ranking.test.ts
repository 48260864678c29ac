/* The order in which owners become the primary, and how long a demoted one waits for its rank. */

import assert from 'node:assert/strict'
import test from 'node:test'
import { compareFitness, type Fitness } from '../../../../src/mesh/membership/primary-ranking.ts'
import { Probation, probationMs } from '../../../../src/runtime/scheduling/probation.ts'

const ORDINARY: Fitness = { isUnfit: false, isSlow: false, isPreferred: false, priority: 100 }

test('symptoms outweigh the preference, which outweighs replica-priority', () => {
  const bestFirst: Fitness[] = [
    { ...ORDINARY, isPreferred: true, priority: 0 },
    { ...ORDINARY, priority: 1 },
    ORDINARY,
    { ...ORDINARY, priority: 0 },
    { ...ORDINARY, isSlow: true, isPreferred: true },
    { ...ORDINARY, isSlow: true, priority: 1 },
    { ...ORDINARY, isUnfit: true, isPreferred: true, priority: 1 },
  ]
  assert.deepEqual(bestFirst.toReversed().sort(compareFitness), bestFirst)
  assert.equal(compareFitness({ ...ORDINARY, priority: 0 }, { ...ORDINARY, priority: 0 }), 0)
})

test('a probation restarts with each symptom', () => {
  const probation = new Probation('bad-disk')
  probation.onSymptom(1000)
  assert.equal(probation.progressAt(4000), 0.5)
  probation.onSymptom(4000)
  assert.equal(probation.progressAt(7000), 0.5)
  assert.equal(probation.progressAt(10_000), 1)
})

test('each relapse doubles a probation up to its maximum, and a late demotion starts afresh', () => {
  const probation = new Probation('slow-node')
  let nowMs = 0
  const lengthsMs = [0, 1000, 1000, 1000, 300_000].map((healthyMs) => {
    nowMs += healthyMs
    probation.onDemoted(nowMs)
    probation.onDemoted(nowMs)
    nowMs += probation.lengthMs
    probation.onReturned(nowMs)
    return probation.lengthMs
  })
  assert.deepEqual(lengthsMs, [20_000, 40_000, 80_000, 80_000, 20_000])
  assert.equal(probationMs('slow-primary', 2000), 3_600_000)
})
