import assert from 'node:assert/strict'
import test from 'node:test'
import { PauseDetector } from '../../../../src/runtime/scheduling/pause-detector.ts'
import { PAUSE_MS } from '../../../../src/runtime/scheduling/timings.ts'

/** Returns what the listeners are told after the two clocks have advanced by so much. */
function eventsAfter(monotonicMs: number, wallMs: number, busyMs = 0): string[] {
  const now = { monotonicMs: 0, wallMs: 1e12 }
  const pauses = new PauseDetector({ monotonicMs: () => now.monotonicMs, wallMs: () => now.wallMs })
  const events: string[] = []
  pauses.busyMs = () => busyMs
  pauses.subscribe({
    onResumed: (ms) => events.push(`resumed after ${ms}`),
    onSuspended: () => events.push('suspended'),
  })
  now.monotonicMs += monotonicMs
  now.wallMs += wallMs
  pauses.check()
  pauses.check()
  return events
}

test('a long pause of the process is reported once', () => {
  assert.deepEqual(eventsAfter(PAUSE_MS, PAUSE_MS), [])
  assert.deepEqual(eventsAfter(5000, 5000), ['resumed after 5000'])
})

test('a long command is no pause, because the peers have been waiting', () => {
  assert.deepEqual(eventsAfter(5000, 5000, 4000), [])
  assert.deepEqual(eventsAfter(5000, 5000, 1000), ['resumed after 5000'])
})

test('a suspended machine shows only on the wall clock', () => {
  assert.deepEqual(eventsAfter(0, 100), ['suspended'])
  assert.deepEqual(eventsAfter(0, 5000), ['suspended', 'resumed after 5000'])
})

test('a wall clock that is set back hides no pause', () => {
  assert.deepEqual(eventsAfter(5000, -60_000), ['resumed after 5000'])
})

test('a tick is late from the earliest time for which it was scheduled', () => {
  const pauses = new PauseDetector({ monotonicMs: () => 0, wallMs: () => 0 })
  pauses.onTick(100)
  assert.equal(pauses.lateMs, 0)
  pauses.expectTick(150)
  pauses.expectTick(1100)
  pauses.onTick(1200)
  assert.equal(pauses.lateMs, 1050)
})
