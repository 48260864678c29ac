// Tests the estimate of a link's distance, which must not mistake load for a long link.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Distance } from '../../../src/transport/distance.ts'

function distanceAfter(...samplesMs: readonly number[]): number {
  const distance = new Distance()
  for (const sampleMs of samplesMs) distance.onReply(sampleMs)
  return distance.ms
}

test('the distance is the shortest of at least four round trips, up to a limit', () => {
  assert.equal(distanceAfter(90, 80, 300), 0)
  assert.equal(distanceAfter(90, 80, 300, 85), 80)
  assert.equal(distanceAfter(3000, 3000, 3000, 3000), 400)
})

test('a peer that has replied quickly once stays nearby under any load', () => {
  assert.equal(distanceAfter(10, ...new Array<number>(1000).fill(80)), 0)
})
