import assert from 'node:assert/strict'
import test from 'node:test'
import { Clients } from '../../../../src/redis/session/clients.ts'
import { History, POINT_MS, POINTS_MAX } from '../../../../src/redis/stats/history.ts'
import { Statistics } from '../../../../src/redis/stats/statistics.ts'
import type { Keyspace } from '../../../../src/store/keyspace.ts'

/** `pass` advances to the given data point and records the given number of hits in it. */
function recorded() {
  const stats = { hits: 0, misses: 0, evicted: 0 }
  const space = { stats, totalKeyCount: () => 0, usedBytes: () => 0 } as unknown as Keyspace
  const history = new History(space, new Statistics(1), new Clients())
  const pass = (point: number, hits: number): void => {
    history.onCycle(point * POINT_MS + 1)
    stats.hits += hits
  }
  return { pass, stats, points: () => history.since(0).map(({ atMs, hits }) => [atMs / POINT_MS, hits]) }
}

test('the history keeps one hour', () => {
  const { pass, points } = recorded()
  for (let point = 1; point <= 1000; point++) pass(point, point)
  const first = 1000 - POINTS_MAX
  assert.deepEqual(
    points(),
    Array.from({ length: POINTS_MAX + 1 }, (_, at) => [first + at, first + at]),
  )
})

test('the history stays in order when the clock is set back, and never counts below zero', () => {
  const { pass, points, stats } = recorded()
  for (const point of [1, 2, 3, 4]) pass(point, 10)
  pass(2, 7)
  stats.hits = 3
  assert.deepEqual(points(), [
    [1, 10],
    [2, 3],
  ])
})
