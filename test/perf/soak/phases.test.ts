/*
 * The stats of a phase cover all of its occurrences.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Phases } from './phases.ts'

test('each phase is attributed the growth in stats during that phase', () => {
  const stats = { requests: 10, sent: 5 }
  const phases = new Phases('calm', 1000, () => stats)
  Object.assign(stats, { requests: 20, sent: 15 })
  phases.enter('kill', 3000)
  stats.requests = 30
  phases.enter('calm', 4000)
  Object.assign(stats, { requests: 31, sent: 16 })
  phases.enter('over', 4500)
  assert.deepEqual(phases.all(), {
    calm: { seconds: 2.5, stats: { requests: 11, sent: 11 } },
    kill: { seconds: 1, stats: { requests: 10, sent: 0 } },
  })
})
