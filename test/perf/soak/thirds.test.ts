import assert from 'node:assert/strict'
import test from 'node:test'
import { growthOf, thirdsOf } from './thirds.ts'

const PERIOD = { startMs: 100, endMs: 106 }
const READINGS = [900, 900, 100, 80, 88, 125, 900].map((bytes, i) => ({ atMs: 100 + i, bytes }))

test('the thirds exclude the warm-up and what follows the run', () => {
  assert.deepEqual(thirdsOf(READINGS, PERIOD, Math.max), { middleBytes: 100, lastBytes: 125 })
  assert.deepEqual(thirdsOf(READINGS, PERIOD, Math.min), { middleBytes: 80, lastBytes: 88 })
})

test('growth is relative to the middle third, and unknown if a third has no readings', () => {
  assert.equal(growthOf(thirdsOf(READINGS, PERIOD, Math.max)), 0.25)
  assert.equal(growthOf(thirdsOf(READINGS.slice(0, 4), PERIOD, Math.max)), Number.NaN)
})
