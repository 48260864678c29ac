import assert from 'node:assert/strict'
import test from 'node:test'
import { BackgroundSteps, dueMs } from '../../../../src/runtime/scheduling/background-steps.ts'

/** Runs the steps as a timer would, for this long; returns how often the process had to wake. */
function wakes(steps: BackgroundSteps, clock: { nowMs: number }, forMs: number): number {
  const endMs = clock.nowMs + forMs
  let count = 0
  while (clock.nowMs + steps.nextDelayMs() < endMs) {
    clock.nowMs += steps.nextDelayMs()
    steps.run()
    count++
  }
  return count
}

test('steps with the same interval share a timer, and each runs at its own interval', () => {
  const clock = { nowMs: 1234 }
  const runs = [0, 0, 0]
  const steps = new BackgroundSteps(
    runs.map((_, i) => ({ intervalMs: () => (i === 2 ? 200 : 100), run: () => void runs[i]!++ })),
    () => clock.nowMs,
  )
  assert.equal(wakes(steps, clock, 10_000), 100)
  assert.deepEqual(runs, [100, 100, 50])
})

test('a step with a backlog runs more often, without affecting the others', () => {
  const clock = { nowMs: 0 }
  const runs = { busy: 0, calm: 0 }
  const steps = new BackgroundSteps(
    [
      { intervalMs: () => (runs.busy < 50 ? 2 : 100), run: () => void runs.busy++ },
      { intervalMs: () => 100, run: () => void runs.calm++ },
    ],
    () => clock.nowMs,
  )
  wakes(steps, clock, 1000)
  assert.ok(runs.busy >= 50 + 8, `${runs.busy}`)
  assert.ok(runs.calm <= 10, `${runs.calm}`)
})

test('a step that overruns its interval still pauses before the next run', () => {
  const clock = { nowMs: 0 }
  const steps = new BackgroundSteps(
    [{ intervalMs: () => 10, run: () => void (clock.nowMs += 25) }],
    () => clock.nowMs,
  )
  clock.nowMs = 10
  steps.run()
  assert.equal(steps.nextDelayMs(), 10)
})

test('a step is due at multiples of its interval, never immediately', () => {
  assert.equal(dueMs(1000, 100), 1100)
  assert.equal(dueMs(1099, 100), 1200, 'a timer that came a little early')
  assert.equal(dueMs(1050, 100), 1100)
  assert.equal(dueMs(1050, 4), 1054)
})
