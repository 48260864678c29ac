/*
 * Tests recovery when the agreed membership includes a member that SWIM has missed. This can happen because gossip
 * reaches every member only with high probability (SWIM 4.1).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Membership } from '../../../gossip/index.ts'
import { addressOf, idOf, preformedState } from '../../support/simulated-mesh.ts'
import { SimulatedWorld } from '../../support/simulated-world.ts'

/** No probe and no exchange of member lists is due during the test: either would find the member too. */
const SLOW = { probeIntervalMs: 3_600_000, pushPullIntervalMs: 3_600_000, pauseMs: 7_200_000 }

// Guards gossip/generation.ts: a member requests the member list of each agreed member that SWIM does not know.
test('SWIM quickly discovers an agreed member after missing all gossip about it', () => {
  // Gossip travels by datagram, so none arrives.
  const world = new SimulatedWorld({ seed: 1, links: { areDatagramsBlocked: true } })
  const members = [0, 1, 2].map((index) => {
    const self = { id: idOf(index), address: addressOf(index) }
    const member = new Membership(self, { cluster: 'test', swim: SLOW }, world.portsFor(self.address))
    world.attach(self.address, member)
    return member
  })
  const records = members.map(({ self }) => self)
  const [first, ...others] = members as [Membership, ...Membership[]]
  first.start([], { ...preformedState(records), records: records.slice(0, 2) })
  for (const member of others) member.start([], preformedState(records))
  assert.equal(first.generation.swim.get(idOf(2)), undefined)
  world.runFor(3000)
  assert.equal(first.generation.swim.get(idOf(2))?.liveness, 'alive')
})
