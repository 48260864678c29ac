// The phases of the optimiser. What they save is measured by npm run bench -- --peers --only warm-up.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Optimiser, type Phase } from '../../src/process/optimiser.ts'

function stage() {
  const phases: Phase[] = []
  const optimiser = new Optimiser((phase) => phases.push(phase))
  let [nowMs, idleMs] = [0, 0]
  const run = (ticks: number, busyShare: number): Phase | undefined => {
    for (let tick = 0; tick < ticks; tick++)
      optimiser.onTick((nowMs += 100), (idleMs += 100 * (1 - busyShare)))
    return phases.at(-1)
  }
  return { phases, run }
}

test('a node is warm after minutes of work, until it is saturated or has had a pause', () => {
  const { run } = stage()
  assert.deepEqual([run(2400, 0.5), run(1, 0.5)], ['working', 'warm'])
  assert.deepEqual([run(99, 1), run(50, 1), run(1, 0.5)], ['warm', 'working', 'warm'])
  assert.deepEqual([run(110, 0), run(2, 0.5)], ['resting', 'warming'])
})

test('the optimiser works while the event loop is busy, also after hours of rest, and not for one busy tick', () => {
  const { phases, run } = stage()
  for (const restTicks of [10, 100_000]) {
    assert.deepEqual([run(restTicks, 0.01), run(1, 1), run(1, 0)], ['resting', 'resting', 'resting'])
    assert.deepEqual([run(2, 0.2), run(39, 0.2), run(1, 0.2)], ['warming', 'warming', 'working'])
    assert.deepEqual([run(90, 0), run(20, 0)], ['working', 'resting'])
  }
  assert.equal(phases.length, 7)
})

test('the optimiser rests for two seconds after a change of owners, however busy the node is', () => {
  const phases: Phase[] = []
  const optimiser = new Optimiser((phase) => phases.push(phase))
  for (let nowMs = 100; nowMs < 3000; nowMs += 100) {
    optimiser.onTick(nowMs, 0)
    if (nowMs === 1000) optimiser.onOwnersChange(nowMs)
  }
  assert.deepEqual(phases, ['resting', 'warming', 'resting'])
  optimiser.onTick(3000, 0)
  assert.equal(phases.at(-1), 'warming')
})
