// Tests that background work yields to clients when the event loop lags, never stops completely, and soon regains its
// full budget.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Pressure } from '../../../../src/runtime/scheduling/pressure.ts'

const CYCLE_MS = 100

/** Runs cycles that each begin this many milliseconds late. */
function runLaggingCycles(pressure: Pressure, ...lagsMs: number[]): void {
  let nowMs = 5000
  for (const lagMs of lagsMs) {
    pressure.expectCycle(nowMs + CYCLE_MS)
    nowMs += CYCLE_MS + lagMs
    pressure.onCycle(nowMs)
  }
}

test('background work gets its full budget from the first cycle on if the event loop is on time', () => {
  const pressure = new Pressure()
  pressure.onCycle(123_456)
  assert.equal(pressure.share, 1)
  runLaggingCycles(pressure, 0, 1, 4)
  assert.deepEqual([pressure.share, pressure.isHigh, pressure.counters.lateCycles], [1, false, 0])
})

test('the background budget shrinks as event loop lag grows, but never to zero', () => {
  const pressure = new Pressure()
  const shares = [6, 10, 50, 90, 9000].map((lagMs) => {
    runLaggingCycles(pressure, lagMs)
    return Math.floor(1000 * pressure.share)
  })
  assert.deepEqual(shares, [833, 500, 100, 62, 62])
  assert.deepEqual([pressure.counters.lateCycles, pressure.lagMsMax], [5, 9000])
})

test('after a pause of an hour background work is reduced for about a second, not for an hour', () => {
  const pressure = new Pressure()
  runLaggingCycles(pressure, 3_600_000)
  assert.equal(pressure.isHigh, true)
  runLaggingCycles(pressure, ...new Array<number>(8).fill(0))
  assert.equal(pressure.isHigh, false)
  assert.equal(pressure.share, 1)
})

test('the duration of a cycle does not count as lag, and listeners get each lag unchanged', () => {
  const pressure = new Pressure()
  const received: number[] = []
  pressure.onLag = (lagMs) => received.push(lagMs)
  pressure.onCycle(1000)
  // The cycle took 40 ms, and requested the next one after that.
  pressure.expectCycle(1000 + 40 + CYCLE_MS)
  pressure.onCycle(1140)
  pressure.expectCycle(1240)
  pressure.onCycle(3740)
  assert.deepEqual(received, [0, 0, 2500])
})
