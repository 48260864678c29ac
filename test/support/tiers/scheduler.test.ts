import assert from 'node:assert/strict'
import test from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type Scheduling, schedule } from './scheduler.ts'

type Jobs = Record<string, [scheduling: Scheduling, wallSeconds: number, cpuSeconds: number]>

/** Runs the jobs on two cores in virtual time, and returns the second at which each started. */
async function startTimes(table: Jobs): Promise<Record<string, number>> {
  const jobs = Object.entries(table).map(([name, [scheduling, wallSeconds, cpuSeconds]]) => ({
    name,
    scheduling,
    duration: { wallSeconds, cpuSeconds },
  }))
  const starts: Record<string, number> = {}
  const running: { endsAt: number; finish: () => void }[] = []
  let now = 0
  const done = schedule(jobs, 2, ({ duration, name }) => {
    starts[name] = now
    return new Promise((finish) => running.push({ endsAt: now + duration.wallSeconds, finish }))
  })
  for (await setImmediate(); running.length > 0; await setImmediate()) {
    const next = running.sort((a, b) => a.endsAt - b.endsAt).shift()!
    now = next.endsAt
    next.finish()
  }
  await done
  return starts
}

test('the longest jobs start first, and each busy job gets a core', async () => {
  const jobs: Jobs = {
    short: ['foreground', 1, 1],
    medium: ['foreground', 5, 5],
    long: ['foreground', 9, 18],
  }
  assert.deepEqual(await startTimes(jobs), { long: 0, medium: 0, short: 5 })
})

test('jobs that mostly wait share a core, up to a limit', async () => {
  const jobs: Jobs = Object.fromEntries([...'abcd'].map((name) => [name, ['foreground', 60, 1]]))
  assert.deepEqual(await startTimes(jobs), { a: 0, b: 0, c: 0, d: 60 })
})

test('background jobs run beside the others, one per core, in the order of their CPU time', async () => {
  const jobs: Jobs = {
    a: ['foreground', 50, 50],
    b: ['foreground', 50, 50],
    starved: ['background', 90, 1],
    medium: ['background', 5, 5],
    long: ['background', 9, 9],
  }
  assert.deepEqual(await startTimes(jobs), { a: 0, b: 0, long: 0, medium: 0, starved: 5 })
})

test('exclusive jobs run alone', async () => {
  const jobs: Jobs = {
    a: ['exclusive', 10, 1],
    b: ['exclusive', 10, 1],
    c: ['foreground', 2, 1],
    d: ['background', 3, 3],
  }
  assert.deepEqual(await startTimes(jobs), { c: 0, d: 0, a: 3, b: 13 })
})

test('a background job counts as starved only until the foreground jobs have ended', async () => {
  const jobs = (['foreground', 'background'] as const).map((scheduling) => ({
    scheduling,
    duration: undefined,
  }))
  const observed: boolean[] = []
  await schedule(jobs, 2, async ({ scheduling }, isStarved) => {
    if (scheduling === 'foreground') return assert.equal(isStarved(), false)
    observed.push(isStarved())
    await setImmediate()
    observed.push(isStarved())
  })
  assert.deepEqual(observed, [true, false])
})
