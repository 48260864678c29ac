/**
 * Tail parts [Data]: the parts of a node that the machines of this folder work with.
 */
import type { Eviction } from '../../store/eviction/eviction.ts'
import type { OwnerParts } from '../owner-queries/key-pull.ts'
import type { Batches } from '../writes/batches.ts'
import type { EffectFrames } from '../writes/effect-frames.ts'
import type { Tails } from './tails.ts'

/** For one request about tails; a long reply is given more. */
export const DEADLINE_MS = 1500

export interface TailParts extends OwnerParts {
  readonly eviction: Eviction
  readonly writes: EffectFrames
  readonly batches: Batches
  readonly tails: Tails
  /** Is this replica importing the slot, and has no owner reported a later term? Then the tail may hold confirmed writes. */
  isImporting(slot: number, term: number): boolean
}
