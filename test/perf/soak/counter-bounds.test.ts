import assert from 'node:assert/strict'
import test from 'node:test'
import { CounterBounds } from './counter-bounds.ts'

/** Each step is the reply to an increment, or an attempt with an unknown outcome. Returns the lost and excess counts. */
function violationsOf(steps: readonly (number | 'unknown')[], finalValue: number): [number, number] {
  const bounds = new CounterBounds(1, 0)
  for (const step of steps) {
    if (step === 'unknown') bounds.onUnknownOutcomes(0, 1)
    else bounds.onAcknowledged(0, step)
  }
  bounds.onFinalRead(0, finalValue)
  return [bounds.report.lostCount, bounds.report.excessCount]
}

test('an increment with an unknown outcome may take effect at once, later or never', () => {
  assert.deepEqual(violationsOf([1, 'unknown', 3, 4], 4), [0, 0])
  assert.deepEqual(violationsOf([1, 'unknown', 2, 3], 4), [0, 0])
  assert.deepEqual(violationsOf([1, 'unknown', 2, 3], 3), [0, 0])
})

test('a lost increment is counted once, by the next reply or by the final read', () => {
  assert.deepEqual(violationsOf([1, 2, 2, 3], 3), [1, 0])
  assert.deepEqual(violationsOf([1, 2, 3], 0), [3, 0])
})

test('an unknown outcome that has taken effect does not hide a later loss', () => {
  assert.deepEqual(violationsOf(['unknown', 2, 3], 2), [1, 0])
})

test('an increment may not take effect twice', () => {
  assert.deepEqual(violationsOf([1, 3, 4], 4), [0, 1])
  assert.deepEqual(violationsOf(['unknown', 2, 4], 4), [0, 1])
})

test('counters are independent, and the report names the wrong and counts the unread', () => {
  const bounds = new CounterBounds(3, 1)
  bounds.onAcknowledged(0, 2)
  bounds.onUnknownOutcomes(1, 2)
  bounds.onFinalRead(1, 0)
  assert.deepEqual(bounds.report, {
    count: 3,
    acknowledgedCount: 1,
    lostCount: 1,
    excessCount: 0,
    unreadCount: 2,
    examples: ['number 1 is 0 instead of 1 to 3'],
  })
})
