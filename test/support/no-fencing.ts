/*
 * Fencing stub for tests that assemble a node's components by hand, without links. Every permit is valid, and a write
 * counts as fenced as soon as its frame fails. test/simulation/fencing.test.ts covers the real protocol.
 */
import type { Fences } from '../../src/routing/forwarding/fencing.ts'

export const NO_FENCING: Fences = {
  issue: () => ({ generation: 1, deadlineMs: Number.MAX_SAFE_INTEGER, expiresMs: 0 }),
  whenFenced: (_peerId, _expiresMs, _slots, callback) => callback(),
  whenReachedOrReplaced: (_peerId, _expiresMs, _slots, callback) => callback('byTerm'),
  isStale: () => false,
  admitsSlot: () => true,
}
