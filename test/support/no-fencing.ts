/*
 * Fencing for tests that wire the parts of a node by hand, without links: every permit is valid, and a write counts as fenced as
 * soon as its frame has failed. test/simulation/fencing.test.ts tests the real protocol.
 */
import type { Fences } from '../../src/routing/forwarding/fencing.ts'

export const NO_FENCING: Fences = {
  issue: () => ({ generation: 1, deadlineMs: Number.MAX_SAFE_INTEGER, expiresMs: 0 }),
  whenFenced: (_peerId, _expiresMs, _slots, callback) => callback(),
  whenReachedOrReplaced: (_peerId, _expiresMs, _slots, callback) => callback('byTerm'),
  isStale: () => false,
  admitsSlot: () => true,
}
