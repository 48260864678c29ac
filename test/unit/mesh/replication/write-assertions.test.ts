// Tests assertions on the write path.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Barrier } from '../../../../src/mesh/replication/writes/reply-barrier.ts'
import { AssertionFailure } from '../../../../src/runtime/assertion.ts'
import { keyOf, MeshHarness, slotOfKey } from '../routing/mesh-harness.ts'

test('a router that lets a write run in a pending slot fails an assertion', () => {
  const harness = new MeshHarness(3)
  const primary = harness.nodes[0]!
  const key = keyOf(0, 'key')
  harness.holdsAcks = true
  primary.standFor(slotOfKey(key))
  primary.router.route = () => true
  assert.throws(() => primary.client().send(`SET ${key} value`), /only in slots that it serves/)
})

test('a barrier completes only once', () => {
  for (const call of ['seal', 'expectOneMore', 'completeOne', 'onOutcomeUnknown'] as const) {
    const barrier = new Barrier(false, { onConfirmed() {}, onUnconfirmed() {} })
    barrier.seal()
    assert.throws(() => barrier[call](), AssertionFailure, call)
  }
})
