import assert from 'node:assert/strict'
import test from 'node:test'
import { sampleWith } from './sample-fixture.ts'
import { increaseOf } from './samples.ts'

test('the increase of a counter excludes what preceded the first sample, and continues across restarts', () => {
  const samples = [
    sampleWith({ node: 'a', pid: 1 }, { evictedKeys: 100 }),
    sampleWith({ node: 'b', pid: 2 }, { evictedKeys: 50 }),
    sampleWith({ node: 'a', pid: 1 }, { evictedKeys: 110 }),
    sampleWith({ node: 'b', pid: 2 }, { evictedKeys: 50 }),
    sampleWith({ node: 'a', pid: 3 }, { evictedKeys: 3 }),
    sampleWith({ node: 'a', pid: 3 }, { evictedKeys: 4 }),
  ]
  assert.equal(increaseOf(samples, 'evictedKeys'), 14)
})
