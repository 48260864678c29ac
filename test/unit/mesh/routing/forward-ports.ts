/*
 * Ports for unit tests of `Forwards` alone, which script the outcome of each frame. They describe a coordinator in
 * sharded mode that owns no slots, and whose permits have expired by the time a frame fails. No primary can tell it what has
 * become of a frame without a reply.
 */
import { ALL_SLOTS } from '../../../../src/mesh/replication/shard-map.ts'
import type { ForwardPorts } from '../../../../src/mesh/routing/forwarding/forwards.ts'
import type { Resolution, Resolver } from '../../../../src/mesh/routing/forwarding/resolver.ts'

/** A resolver for a single shard, which gives the same result for every frame. */
export function resolverWith(resolution: Resolution | undefined): Resolver {
  const resolver: Partial<Resolver> = {
    counters: { delivered: 0, resent: 0, unknown: 0 },
    isResolving: () => false,
    markCommits(frame) {
      frame.markCount = 0
      frame.nextMark().slots = ALL_SLOTS
    },
    open: (_peerId, _frame, _mark, done) => () => done(resolution),
  }
  return resolver as Resolver
}

export const COORDINATOR_PORTS = {
  fencing: {
    issue: () => ({ generation: 1, deadlineMs: Number.MAX_SAFE_INTEGER, expiresMs: 0 }),
    whenFenced: (_peerId, _expiresMs, _slots, callback) => callback(),
  },
  tracer: null,
  resolver: resolverWith(undefined),
  pausableMs: () => 0,
  votesFor: () => false,
  votesForAllSlots: () => false,
  divide: () => false,
  connectionToClose: () => undefined,
} satisfies Partial<ForwardPorts>
