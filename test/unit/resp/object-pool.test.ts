// Tests the object pool: objects are reused, and released if only a rare peak needs them.

import assert from 'node:assert/strict'
import test from 'node:test'
import { ObjectPool } from '../../../resp/index.ts'

const COUNT_MAX = 64

function useAtOnce<Item>(pool: ObjectPool<Item>, count: number): Item[] {
  const items = Array.from({ length: count }, () => pool.take())
  for (const item of items) pool.release(item)
  return items
}

test('alternating bursts of small frames and single large frames leave only one pooled object with a large buffer', () => {
  const pool = new ObjectPool(COUNT_MAX, () => ({ isLarge: false }))
  for (let peak = 0; peak < 20; peak++) {
    useAtOnce(pool, COUNT_MAX - peak)
    for (let frame = 0; frame < 40_000; frame++) useAtOnce(pool, 1)[0]!.isLarge = true
  }
  assert.equal(useAtOnce(pool, COUNT_MAX).filter(({ isLarge }) => isLarge).length, 1)
})

test('the pool is bounded, and a steady load allocates no new objects', () => {
  let madeCount = 0
  const pool = new ObjectPool(COUNT_MAX, () => ({ number: ++madeCount }))
  useAtOnce(pool, 2 * COUNT_MAX)
  assert.equal(pool.count, COUNT_MAX)
  for (let turn = 0; turn < 10_000; turn++) useAtOnce(pool, 1 + (turn % COUNT_MAX))
  assert.equal(madeCount, 2 * COUNT_MAX)
})
