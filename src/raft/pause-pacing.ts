/**
 * Makes the splits and leadership transfers of a node take turns.
 *
 * Each of them pauses a shard until an election is over. A new placement asks for dozens, and if all began at once on a busy
 * node, each would take as long as all of them together: longer than requests wait for a primary.
 */
import { TIMINGS } from '../runtime/scheduling/timings.ts'
import type { Shard } from './shard.ts'

export class PausePacing {
  readonly #shards: ReadonlyMap<string, Shard>
  #admittedMs = Number.NEGATIVE_INFINITY

  constructor(shards: ReadonlyMap<string, Shard>) {
    this.#shards = shards
  }

  /** Returns true if the caller may pause a shard now. A shard that is down for good must not block the others for good. */
  admit(nowMs: number): boolean {
    if (nowMs - this.#admittedMs < TIMINGS.pauseTurnMsMax && this.#shards.values().some(isPaused))
      return false
    this.#admittedMs = nowMs
    return true
  }
}

/** A frozen shard does not count, because the split of its target is one way to end the freeze. */
function isPaused({ hasWorkingPrimary, primary, state }: Shard): boolean {
  return state.isVoter && state.seal?.kind !== 'freeze' && !(primary?.mayPropose ?? hasWorkingPrimary)
}
