/*
 * Tests how a primary handles an effect that a replica refuses: it cannot know which copy is right, so it reconciles
 * the two.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { RefusalReason } from '../../../src/replication/writes/received-batches.ts'
import { OwnersSimulation, slotOfKey } from './owners-simulation.ts'

function hintsAfter(reason: RefusalReason): number {
  const { replication } = OwnersSimulation.recovered(2).nodes[0]!
  const key = Buffer.from('k')
  replication.writes.onRefused('n1', { batch: 1, index: 0, slot: slotOfKey('k'), database: 0, key, reason })
  return replication.hints.count
}

test('a replica that refuses an effect because of a gap, a promise or a newer entry gets a hint', () => {
  for (const reason of ['gap', 'outranked', 'ahead'] as const) assert.equal(hintsAfter(reason), 1, reason)
})

test('an effect refused for an impossible version creates no hint', () => {
  assert.equal(hintsAfter('skewed'), 0)
})
