/*
 * Tests the result of a soak run: any single violation fails it.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { formatReport, hasPassed, type SoakReport } from './report.ts'

const residentGrowth = (resident: number) => ({ resident, anonymous: 0, heap: 0, external: 0, store: 0 })
const NOTHING = { resident: {}, anonymous: {}, heap: {}, external: {}, store: {} }

const GOOD: SoakReport = {
  ...{ minutes: 30, seed: 1, faults: { kill: 3 }, wanted: 1000, done: 900, refused: 20, open: 30 },
  placement: 'single-primary',
  sending: { sent: 950, unsentNoLine: 50, unsentNoKey: 0, unsentLate: 0 },
  ...{ wantedPerSecond: 5000, donePerSecond: 4500, failedShare: 0.05, clientCpuShare: 0.2 },
  ...{ failures: {}, failuresAtTheEnd: {}, phases: { calm: { seconds: 2, stats: { done: 900 } } } },
  ...{ lost: 0, resurrected: 0, unread: 0, violations: [], leftOver: [], largest: {} },
  megabytes: NOTHING,
  growth: residentGrowth(0.09),
  ...{ residentMegabytesMax: 150, limits: { hints: { used: 10, max: 100, exceeded: 2 } } },
}

test('a soak passes if all replies were correct, the target load was reached, and nothing grows', () => {
  assert.ok(hasPassed(GOOD))
  assert.match(
    formatReport(GOOD),
    /^holds; 30 min, placement single-primary.*calm 450.*hints 10 of 100, 2 turned away/,
  )
})

test('a soak fails for each single violation', () => {
  const bad: Partial<SoakReport>[] = [
    { violations: ['r:1 holds none of'] },
    { unread: 1 },
    { leftOver: ['node-1/7 hints 0 900'] },
    { growth: residentGrowth(0.11) },
    { growth: residentGrowth(Number.NaN) },
    { sending: { sent: 700, unsentNoLine: 0, unsentNoKey: 0, unsentLate: 300 } },
    { limits: { hints: { used: 100, max: 100, exceeded: 0 } } },
  ]
  for (const one of bad) assert.ok(!hasPassed({ ...GOOD, ...one }), JSON.stringify(one))
})

test('a soak too short to estimate memory growth is judged by the other criteria', () => {
  const short = { ...GOOD, minutes: 5, growth: residentGrowth(Number.NaN) }
  assert.ok(hasPassed(short))
  assert.ok(!hasPassed({ ...short, unread: 1 }))
})
