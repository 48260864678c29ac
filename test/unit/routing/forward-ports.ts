/*
 * Ports for unit tests of `Forwards` alone, which script the outcome of each frame. They describe a coordinator in
 * sharded mode that owns no slots, and whose permits have expired by the time a frame fails.
 */
import assert from 'node:assert/strict'
import type { ForwardPorts } from '../../../src/routing/forwarding.ts'

export const COORDINATOR_PORTS = {
  fences: {
    issue: () => ({ generation: 1, deadlineMs: Number.MAX_SAFE_INTEGER, expiresMs: 0 }),
    whenFenced: (_peerId, _expiresMs, _slots, callback) => callback(),
  },
  tracer: null,
  pausableMs: () => 0,
  inDoubt: { isDeciding: () => false, decide: () => assert.fail('no write is repeatable') },
  mayRepeat: () => false,
  votesFor: () => false,
  divide: () => false,
  connectionToClose: () => undefined,
} satisfies Partial<ForwardPorts>
