/*
 * Tests that the memory growth slope is estimated despite restarts and noise, and is zero for constant memory.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../support/prng.ts'
import { curvesOf, largestOf, peaksOf, type Sample, slopeOf } from './samples.ts'

const MINUTE_MS = 60_000
const MEGABYTE = 1e6

function lifeOf(generation: string, fromMs: number, megabytes: (minute: number) => number): Sample[] {
  return Array.from({ length: 20 }, (_, minute) => ({
    ...{
      processId: generation,
      atMs: fromMs + minute * MINUTE_MS,
      handles: 20 + minute,
      gauges: new Map([['held', minute]]),
    },
    isAfterGc: true,
    bytes: bytesOf(megabytes(minute)),
    limits: new Map([['queue', { now: minute, most: 50, shed: minute }]]),
  }))
}

/** Builds a memory sample in which the heap is half of the total. */
function bytesOf(megabytes: number): Sample['bytes'] {
  const resident = megabytes * MEGABYTE
  return { resident, anonymous: resident, heap: resident / 2, external: 0, store: 0 }
}

test('one slope is computed over processes that start at different levels', () => {
  const lives = [
    ...lifeOf('first', 0, (minute) => 100 + minute / 2),
    ...lifeOf('second', 3 * MINUTE_MS, (minute) => 300 + minute / 2),
  ]
  const { perHour, minutes } = slopeOf(lives, 5 * MINUTE_MS)
  assert.ok(Math.abs(perHour / MEGABYTE - 30) < 1e-6, `${perHour}`)
  assert.equal(minutes, 28)
})

test('the warm-up of each process is ignored, and the error shows the noise', () => {
  const prng = new Prng(1)
  const noisy = lifeOf('first', 0, (minute) => (minute < 5 ? minute * 20 : 100 + prng.fraction()))
  const { error, perHour } = slopeOf(noisy, 5 * MINUTE_MS)
  assert.ok(Math.abs(perHour) < 3 * error, `${perHour} +- ${error}`)
  assert.ok(error < 2 * MEGABYTE, `${error}`)
})

test('garbage between collections does not count as growth, a rising minimum does, and memory that was freed for a while hides neither', () => {
  for (const riseEachMinute of [0, 1]) {
    const sawtooth = Array.from({ length: 360 }, (_, at): Sample => {
      const [waiting, given] = [(at % 9) * 6, at > 300 && at < 325 ? 30 : 0]
      const bytes = bytesOf(100 + (at / 12) * riseEachMinute + waiting - given)
      return {
        processId: 'one',
        atMs: at * 5000,
        handles: 20,
        isAfterGc: false,
        gauges: new Map(),
        limits: new Map(),
        bytes,
      }
    })
    const { error, minutes, perHour } = slopeOf(sawtooth, 5 * MINUTE_MS)
    assert.ok(Math.abs(perHour / MEGABYTE - riseEachMinute * 60) < 10, `${perHour} +- ${error}`)
    assert.equal(minutes, 24)
  }
})

test('each memory category of a process has its own slope', () => {
  const generation = lifeOf('first', 0, (minute) => 100 + minute)
  assert.ok(Math.abs(slopeOf(generation, 0, 'heap').perHour / MEGABYTE - 30) < 1e-6)
  assert.equal(slopeOf(generation, 0, 'store').perHour, 0)
})

test('limits are reported with the highest value of any node, and with the refusals of all processes', () => {
  const lives = [...lifeOf('first', 0, () => 1), ...lifeOf('second', 0, () => 1).slice(0, 4)]
  assert.deepEqual([...peaksOf(lives)], [['queue', { now: 19, most: 50, shed: 22 }]])
})

test('a process is plotted minute by minute', () => {
  const curves = curvesOf(lifeOf('first', 5000, (minute) => 100 + minute))
  assert.deepEqual(curves.first?.slice(0, 3), [100, 101, 102])
})

test('the highest value of each gauge is kept, including handles', () => {
  assert.deepEqual(
    [...largestOf(lifeOf('first', 0, () => 1))],
    [
      ['held', 19],
      ['handles', 39],
    ],
  )
})
