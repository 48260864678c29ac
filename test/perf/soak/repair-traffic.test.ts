import assert from 'node:assert/strict'
import test from 'node:test'
import { quietMsOf } from './repair-traffic.ts'
import { sampleWith } from './sample-fixture.ts'
import type { Sample } from './samples.ts'

/** One sample per second, with the given sync activity. */
function seriesOf(node: string, activities: readonly number[], fields: Partial<Sample> = {}): Sample[] {
  return activities.map((syncActivity, i) =>
    sampleWith({ node, atMs: i * 1000, ...fields }, { syncActivity }),
  )
}

const IDLE = seriesOf('a', [5, 5, 5, 5, 5])

function quietMsWith(other: readonly Sample[], sinceMs = 0): number {
  return quietMsOf([...IDLE, ...other], ['a', 'b'], sinceMs)
}

test('the mesh is quiet from the last sync activity of any node', () => {
  assert.equal(quietMsWith(seriesOf('b', [0, 7, 9, 9, 9])), 2000)
  assert.equal(quietMsWith(seriesOf('b', [0, 0, 0, 0, 1])), 0)
})

test('the calm before a fault does not count', () => {
  assert.equal(quietMsWith(seriesOf('b', [0, 0, 0, 0, 0]), 3000), 1000)
})

test('a sync that is stuck has not ended', () => {
  assert.equal(quietMsWith(seriesOf('b', [7, 7, 7, 7, 7], { hintCount: 1 })), 0)
})

test('a node is not quiet while it is silent, across a restart, or without its counters', () => {
  assert.equal(quietMsWith([]), 0)
  assert.equal(quietMsWith(seriesOf('b', [0, 0])), 1000)
  assert.equal(quietMsWith([...seriesOf('b', [0, 0]), sampleWith({ node: 'b', pid: 2, atMs: 4000 })]), 0)
  assert.equal(quietMsWith(seriesOf('b', [Number.NaN, Number.NaN, Number.NaN])), 0)
})
