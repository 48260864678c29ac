// Tests the lookup of recovering slots by phase while slots are added and removed.

import assert from 'node:assert/strict'
import test from 'node:test'
import {
  DUE,
  EXCHANGING,
  PendingSlots,
  QUERIED,
  READY,
} from '../../../src/replication/rebalance/pending-slots.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Prng } from '../../support/prng.ts'

test('the next slot of a phase is found from any position, whatever slots were added and removed before it', () => {
  const random = new Prng(7)
  const pending = new PendingSlots()
  for (let round = 0; round < 5000; round++) {
    const slot = random.chance(0.5) ? random.below(64) : random.below(SLOT_COUNT)
    if (random.chance(0.3)) pending.drop(slot)
    else pending.setPhase(slot, random.pick([DUE, QUERIED, READY, EXCHANGING]))
    const phase = random.pick([DUE, QUERIED, READY, EXCHANGING])
    const from = random.chance(0.5) ? 0 : random.below(SLOT_COUNT)
    assert.equal(pending.next(phase, from), pending.phases.indexOf(phase, from), `round ${round}`)
  }
})
