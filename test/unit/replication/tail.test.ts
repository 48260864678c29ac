// A tail keeps its batches as raw bytes, and decodes their keys only if a batch stays uncommitted.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Tail } from '../../../src/replication/atomic/tail.ts'
import { Tails } from '../../../src/replication/atomic/tails.ts'
import { OwnersSimulation } from './owners-simulation.ts'

test('a batch counts as old only if it is still uncommitted at the second check', () => {
  const tail = new Tail(0, 1, 0)
  const add = (last: number): void => tail.add({ bytes: Buffer.alloc(0), starts: [], last })
  add(1)
  for (let last = 2; last < 10; last++) {
    add(last)
    tail.commit(last - 1)
    assert.equal(tail.hasOldBatch, false)
    tail.age()
  }
  add(10)
  assert.equal(tail.hasOldBatch, true)
  tail.compact()
  assert.equal(tail.hasOldBatch, false)
})

test('a node frees an uncommitted batch at the second check, not the first', () => {
  const { space } = OwnersSimulation.recovered(1).nodes[0]!
  const tails = new Tails(space, true, { onNewTerm() {}, onRolledBack() {} })
  const tail = tails.open(0, 1, 0)
  tails.add(tail, { bytes: Buffer.alloc(0), starts: [], last: 1 })
  tails.compactOld()
  assert.equal(tail.hasOldBatch, true)
  tails.compactOld()
  assert.equal(tail.hasOldBatch, false)
})
