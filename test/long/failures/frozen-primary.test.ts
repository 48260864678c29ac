/*
 * Freezes the primary for durations ranging from less than a failover to more than the eviction timeout.
 */
import test from 'node:test'
import { assertFreezesUndoNothing } from '../../system/failures/frozen-primary.ts'

const FREEZES_MS = Array.from({ length: 20 }, (_, round) => (round + 1) * 1000)

test('twenty freezes of 1 to 20 s undo no acknowledged write, with and without persistence', async () => {
  await Promise.all([assertFreezesUndoNothing(FREEZES_MS, false), assertFreezesUndoNothing(FREEZES_MS, true)])
})
