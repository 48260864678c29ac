import assert from 'node:assert/strict'
import test from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { type Scheduling, schedule } from './scheduler.ts'

type Jobs = Record<string, [scheduling: Scheduling, seconds: number]>

/** Runs the jobs on two cores in virtual time, and returns the second at which each started. */
async function startTimes(table: Jobs): Promise<Record<string, number>> {
  const jobs = Object.entries(table).map(([name, [scheduling, seconds]]) => ({ name, scheduling, seconds }))
  const starts: Record<string, number> = {}
  const running: { endsAt: number; finish: () => void }[] = []
  let now = 0
  const done = schedule(jobs, 2, ({ name, seconds }) => {
    starts[name] = now
    return new Promise((finish) => running.push({ endsAt: now + seconds, finish }))
  })
  for (await setImmediate(); running.length > 0; await setImmediate()) {
    const next = running.sort((a, b) => a.endsAt - b.endsAt).shift()!
    now = next.endsAt
    next.finish()
  }
  await done
  return starts
}

test('each busy job gets a core', async () => {
  const jobs: Jobs = { a: ['foreground', 9], b: ['foreground', 5], c: ['foreground', 1] }
  assert.deepEqual(await startTimes(jobs), { a: 0, b: 0, c: 5 })
})

test('three jobs that mostly wait share two cores, but not with a busy job', async () => {
  const jobs: Jobs = {
    busy: ['foreground', 1],
    a: ['waiting', 10],
    b: ['waiting', 30],
    c: ['waiting', 40],
    d: ['waiting', 10],
  }
  assert.deepEqual(await startTimes(jobs), { a: 0, b: 0, c: 0, d: 10, busy: 30 })
})

test('background jobs run beside the others, one per core', async () => {
  const jobs: Jobs = {
    a: ['foreground', 50],
    b: ['foreground', 50],
    c: ['background', 9],
    d: ['background', 5],
    e: ['background', 1],
  }
  assert.deepEqual(await startTimes(jobs), { a: 0, b: 0, c: 0, d: 0, e: 5 })
})

test('exclusive jobs run alone', async () => {
  const jobs: Jobs = {
    a: ['exclusive', 10],
    b: ['exclusive', 10],
    c: ['foreground', 2],
    d: ['background', 3],
  }
  assert.deepEqual(await startTimes(jobs), { c: 0, d: 0, a: 3, b: 13 })
})

test('a background job counts as starved only until the foreground jobs have ended', async () => {
  const jobs = (['foreground', 'background'] as const).map((scheduling) => ({ scheduling }))
  const observed: boolean[] = []
  await schedule(jobs, 2, async ({ scheduling }, isStarved) => {
    if (scheduling === 'foreground') return assert.equal(isStarved(), false)
    observed.push(isStarved())
    await setImmediate()
    observed.push(isStarved())
  })
  assert.deepEqual(observed, [true, false])
})
