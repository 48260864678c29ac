/*
 * Tests that gossip's assertions fire, and that a failure is not swallowed on its way to the node.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import { assertionFailed } from '../../../gossip/assertion.ts'
import { EventBus } from '../../../gossip/events.ts'
import { Members } from '../../../gossip/swim/members.ts'
import { isAssertionFailure } from '../../../src/runtime/assertion.ts'
import { member, recordOf, stateOf } from './agreement-scenarios.ts'
import { NOTE, WireHarness } from './wire-harness.ts'

test('the member list refuses changes that would corrupt its digest or probe order', () => {
  const members = new Members(recordOf('a1'), () => 0, 0)
  const peer = members.add(recordOf('b1'), 0)
  assert.throws(() => members.add(recordOf('b1'), 0), isAssertionFailure)
  assert.throws(() => members.remove(members.self), isAssertionFailure)
  members.remove(peer)
  assert.throws(() => members.remove(peer), isAssertionFailure)
  assert.throws(() => members.change(peer, peer.record, 'dead', 0), isAssertionFailure)
})

test('seen sets of different member lists cannot be merged', () => {
  const seenOf = (...ids: string[]) => SeenSet.of(stateOf(ids.map((id) => member(id))).members)
  assert.throws(() => seenOf('a1').union(seenOf('a1', 'b1')), isAssertionFailure)
})

test('a failed assertion counts neither as a bad packet nor as a listener error', () => {
  const bus = new EventBus<number>()
  bus.subscribe(() => assertionFailed('Injected by the test.'))
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  b.onMessage = () => bus.emit(1)
  assert.throws(() => b.deliver(a.address, a.packetOf([NOTE, 'hello', 1])), isAssertionFailure)
})
