// Tests the object pool: objects are reused, and released if only a rare peak needs them.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Spares } from '../../resp/index.ts'

const COUNT_MAX = 64

function useAtOnce<Item>(spares: Spares<Item>, count: number): Item[] {
  const items = Array.from({ length: count }, () => spares.take())
  for (const item of items) spares.give(item)
  return items
}

test('alternating bursts of small frames and single large frames leave only one pooled object with a large buffer', () => {
  const spares = new Spares(COUNT_MAX, () => ({ isLarge: false }))
  for (let peak = 0; peak < 20; peak++) {
    useAtOnce(spares, COUNT_MAX - peak)
    for (let frame = 0; frame < 40_000; frame++) useAtOnce(spares, 1)[0]!.isLarge = true
  }
  assert.equal(useAtOnce(spares, COUNT_MAX).filter(({ isLarge }) => isLarge).length, 1)
})

test('the pool is bounded, and a steady load allocates no new objects', () => {
  let madeCount = 0
  const spares = new Spares(COUNT_MAX, () => ({ number: ++madeCount }))
  useAtOnce(spares, 2 * COUNT_MAX)
  assert.equal(spares.count, COUNT_MAX)
  for (let turn = 0; turn < 10_000; turn++) useAtOnce(spares, 1 + (turn % COUNT_MAX))
  assert.equal(madeCount, 2 * COUNT_MAX)
})
