/*
 * Tests the analysis of soak samples.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { curvesOf, growthOf, largestOf, peaksOf, type Sample } from './samples.ts'

const MINUTE_MS = 60_000
const MEGABYTE = 1e6

function processSamples(generation: string, fromMs: number, megabytes: (minute: number) => number): Sample[] {
  return Array.from({ length: 20 }, (_, minute) => ({
    ...{
      processId: generation,
      atMs: fromMs + minute * MINUTE_MS,
      handles: 20 + minute,
      gauges: new Map([['held', minute]]),
    },
    isAfterGc: true,
    bytes: bytesOf(megabytes(minute)),
    limits: new Map([['queue', { used: minute, max: 50, exceeded: minute }]]),
  }))
}

/** Builds a memory sample in which the heap is half of the total. */
function bytesOf(megabytes: number): Sample['bytes'] {
  const resident = megabytes * MEGABYTE
  return { resident, anonymous: resident, heap: resident / 2, external: 0, store: 0 }
}

test('growth is that of the worst process, and excludes the warm-up', () => {
  const flat = processSamples('flat', 0, (minute) => (minute < 10 ? 10 * minute : 100))
  const leaking = processSamples('leaking', 0, (minute) => (minute <= 10 ? 100 : 125))
  assert.equal(growthOf(flat, 10 * MINUTE_MS), 0)
  assert.equal(growthOf([...flat, ...leaking], 10 * MINUTE_MS), 0.25)
})

test('growth is unknown if no process ran from the baseline to the end', () => {
  const restarted = [
    ...processSamples('first', 0, () => 100),
    ...processSamples('second', 20 * MINUTE_MS, () => 100),
  ]
  assert.equal(growthOf(restarted, 10 * MINUTE_MS), Number.NaN)
})

test('limits are reported with the highest value of any node, and with the refusals of all processes', () => {
  const samples = [
    ...processSamples('first', 0, () => 1),
    ...processSamples('second', 0, () => 1).slice(0, 4),
  ]
  assert.deepEqual([...peaksOf(samples)], [['queue', { used: 19, max: 50, exceeded: 22 }]])
})

test('a process is plotted minute by minute', () => {
  const curves = curvesOf(processSamples('first', 5000, (minute) => 100 + minute))
  assert.deepEqual(curves.first?.slice(0, 3), [100, 101, 102])
})

test('the highest value of each gauge is kept, including handles', () => {
  assert.deepEqual(
    [...largestOf(processSamples('first', 0, () => 1))],
    [
      ['held', 19],
      ['handles', 39],
    ],
  )
})
