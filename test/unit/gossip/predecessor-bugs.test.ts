/*
 * Guards against membership bugs in the predecessor project (peers-and-rules 1.1.8, items 6 and 9). Each test checks
 * the correct behavior and shows that the buggy logic fails on the same history.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { DEAD, SUSPECT } from '../../../gossip/swim/messages.ts'
import { supersedes } from '../../../gossip/swim/precedence.ts'
import { SimulatedMesh, addressOf as simulatedAddressOf } from '../../support/simulated-mesh.ts'
import { member, merge, stateOf } from './agreement-scenarios.ts'
import { SwimHarness } from './swim-harness.ts'

test('bug 6: a removed member is not resurrected by a peer that missed the removal', () => {
  const stale = stateOf([member('a1'), member('a2'), member('a3')])
  const fresh = stateOf([member('a1'), member('a2')], {
    removals: { a3: { generation: 1, removedWallMs: 5, address: 'gone:1', hasLeft: false } },
  })
  for (const merged of [merge(fresh, stale), merge(stale, fresh)]) {
    assert.deepEqual([...merged.members.keys()], ['a1', 'a2'])
  }
  // The member's next generation is still admitted.
  assert.ok(merge(fresh, stateOf([member('a3', 'joining', { generation: 2 })])).members.has('a3'))
  // The original bug: unknown ids are always added, and removals are not recorded.
  const accepted = new Map([...fresh.members, ...stale.members])
  assert.ok(accepted.has('a3'))
})

test("bug 6: a suspicion does not change a member's incarnation, so the member can refute it", () => {
  const harness = SwimHarness.withPeers(2)
  harness.receive('n2', [SUSPECT, 'n1', 1000, 0, 'n2'])
  harness.advance(60_000)
  assert.equal(harness.livenessOf('n1'), 'dead')
  const args = harness.packets.flatMap(({ messages }) => messages)
  const accusations = args.filter((word) => (word[0] === SUSPECT || word[0] === DEAD) && word[1] === 'n1')
  assert.ok(accusations.length > 0)
  for (const word of accusations) assert.equal(word[3], 0, 'its own number')
  const accused = (incarnation: number) => ({
    record: { generation: 1000, incarnation },
    liveness: 'dead' as const,
  })
  assert.equal(supersedes('alive', 1000, 1, accused(0)), true, 'its first refutation counts')
  // The original bug: observers increment the suspect's incarnation, so its own next message is treated as stale.
  assert.equal(supersedes('alive', 1000, 1, accused(1)), false)
})

test('bug 9: nine dead members do not delay the detection of a tenth', () => {
  const mesh = new SimulatedMesh({ seed: 3, size: 20, isPreformed: true })
  mesh.world.run(5000)
  for (let dead = 11; dead < 20; dead++) mesh.crash(dead)
  const atMs = mesh.world.nowMs
  mesh.crash(10)
  const { id } = mesh.at(10).self
  const survivors = Array.from({ length: 10 }, (_, number) => mesh.at(number))
  const isFound = (): boolean =>
    survivors.every(({ generation }) => generation.swim.get(id)?.liveness !== 'alive')
  assert.ok(mesh.world.runUntil(isFound, 60_000))
  const foundMs = mesh.world.nowMs - atMs
  // The original bug: every tick probes all peers serially, trying three relays serially for each.
  const serialMs = 10 * (500 + 3 * 500)
  assert.ok(
    foundMs < serialMs,
    `suspected everywhere after ${foundMs} ms; one by one a single tick takes ${serialMs}`,
  )
  assert.ok(mesh.members.has(simulatedAddressOf(10)))
})
