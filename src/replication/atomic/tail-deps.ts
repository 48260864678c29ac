/** Dependencies shared by the classes that manage tails. */
import type { Eviction } from '../../store/eviction/eviction.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import type { Batches } from '../writes/batches.ts'
import type { EffectFrames } from '../writes/effect-frames.ts'
import type { Tails } from './tails.ts'

/** Timeout for a tail request. It is extended for large replies. */
export const DEADLINE_MS = 1500

export interface TailDeps extends OwnerDeps {
  readonly eviction: Eviction
  readonly writes: EffectFrames
  readonly batches: Batches
  readonly tails: Tails
  /**
   * Whether this replica is importing the slot and no owner has reported a later term. If so, the tail may hold
   * acknowledged writes.
   */
  isImporting(slot: number, term: number): boolean
}
