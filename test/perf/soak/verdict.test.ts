import assert from 'node:assert/strict'
import test from 'node:test'
import { checksOf, formatVerdict, hasPassed, type SoakResult } from './verdict.ts'

const MB = 2 ** 20
const INTACT = {
  count: 10,
  acknowledgedCount: 90,
  lostCount: 0,
  excessCount: 0,
  unreadCount: 0,
  examples: [],
}
const GOOD: SoakResult = {
  minutes: 60,
  limitBytes: 512 * MB,
  peakBytes: { a: 512 * MB, b: 300 * MB },
  resident: { middleBytes: 300 * MB, lastBytes: 330 * MB },
  heap: { middleBytes: 40 * MB, lastBytes: 30 * MB },
  streams: [{ name: 'increments', dueCount: 100, acknowledgedCount: 90 }],
  errorCounts: { TRYAGAIN: 10 },
  evictedKeys: 5,
  expiredKeys: 5,
  smallKeys: INTACT,
  hashFields: INTACT,
  faultCounts: { 'kill primary': 1 },
  recoveries: [{ readyMs: 4000, repairMs: 6000 }],
  hasRepairEnded: true,
  cleanComparisons: 3,
  dirtyComparisons: 0,
  leftovers: [],
  problems: [],
}

test('a good soak passes, and its verdict has the figures', () => {
  assert.ok(checksOf(GOOD).every(({ status }) => status === 'pass'))
  assert.match(formatVerdict(checksOf(GOOD)), /^pass {2}Peak memory .*: 300 MB to 330 MB \(10\.0 %\)$/m)
})

test('each violation fails the soak, through its own condition only', () => {
  const violations: [RegExp, Partial<SoakResult>][] = [
    [/exceeds 512 MB/, { peakBytes: { a: 512 * MB + 1, b: 300 * MB } }],
    [/exceeds 512 MB/, { peakBytes: { a: 0 } }],
    [/-OOM/, { errorCounts: { OOM: 1 } }],
    [/a counter/, { smallKeys: { ...INTACT, lostCount: 1 } }],
    [/a counter/, { smallKeys: { ...INTACT, excessCount: 1 } }],
    [/large hash/, { hashFields: { ...INTACT, lostCount: 1 } }],
    [/large hash/, { hashFields: { ...INTACT, unreadCount: 1 } }],
    [/Repair/, { hasRepairEnded: false }],
    [/Repair/, { dirtyComparisons: 1 }],
    [/Repair/, { cleanComparisons: 0 }],
    [/Peak memory/, { resident: { middleBytes: 300 * MB, lastBytes: 331 * MB } }],
    [/Peak memory/, { resident: { middleBytes: 300 * MB, lastBytes: Number.NaN } }],
    [/heap/, { heap: { middleBytes: 40 * MB, lastBytes: 51 * MB } }],
    [/Queues/, { leftovers: ['handles of a rose from 30 to 60'] }],
    [/load/, { streams: [...GOOD.streams, { name: 'others', dueCount: 10, acknowledgedCount: 7 }] }],
    [/load/, { evictedKeys: 0 }],
    [/load/, { expiredKeys: 0 }],
    [/load/, { faultCounts: {} }],
    [/crashes/, { problems: ['a died by itself'] }],
  ]
  for (const [condition, violation] of violations) {
    const checks = checksOf({ ...GOOD, ...violation })
    const failed = checks.filter(({ status }) => status === 'FAIL')
    assert.deepEqual([hasPassed(checks), failed.length], [false, 1], JSON.stringify(violation))
    assert.match(failed[0]!.condition, condition)
  }
})

test('a short soak skips only the conditions on growth', () => {
  const short = { ...GOOD, minutes: 4, resident: { middleBytes: 200 * MB, lastBytes: 300 * MB } }
  assert.equal(checksOf(short).filter(({ status }) => status === 'skip').length, 2)
  assert.ok(hasPassed(checksOf(short)))
  assert.ok(!hasPassed(checksOf({ ...short, errorCounts: { OOM: 1 } })))
})
