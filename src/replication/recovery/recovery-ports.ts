/**
 * Recovery ports [Data]: the parts that slot recovery works with, and its limits.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import type { OwnerParts } from '../owner-queries/key-pull.ts'
import type { ImportingSlots } from '../rebalance/importing-slots.ts'
import type { PushQueue } from '../rebalance/push-queue.ts'

export interface RecoveryParts extends OwnerParts {
  readonly repairs: PushQueue
  readonly importing: ImportingSlots
  readonly tails?: RecoveredTails
  /** These nodes, perhaps this node too, may still serve the slot: `onTakenOver` follows when they have finished. */
  takeOver(slot: number, servers: readonly string[]): void
  /** Slots that commands wait for: they are recovered first. */
  waitingSlots(): Iterable<number>
  /** This primary has recovered these slots, and no older primary can confirm a write there any more. */
  onRecovered(slots: readonly number[]): void
  /**
   * This node has complete copies of all its slots, and may say that it is ready. False: not yet, because it is not a
   * member at the moment; the call is repeated.
   */
  onAllComplete(): boolean
}

/** The uncommitted tails of former primaries (atomic/tail-recovery.ts). */
export interface RecoveredTails {
  /** Fetches the owner's tails of the claimed slots. `done` follows once, perhaps within the call. */
  collect(
    slots: Uint16Array,
    answer: DigestReply,
    isClaimed: (slot: number) => boolean,
    done: (isDone: boolean) => void,
  ): void
  /** False: the owners have to be asked again. */
  mayAdopt(slot: number, answers: readonly DigestReply[]): boolean
  /** This node is about to serve the slot under its new term; after a joint claim, all slots. */
  adopt(slot: number, answers: readonly DigestReply[]): void
}

export interface RecoveryLimits {
  /** Digest queries under way, and slots in each. A reply for 512 slots costs either side about a millisecond. */
  queriesMax: number
  slotsPerQuery: number
  /** Slots being pulled or pushed at the same time. Within this limit, `ImportingSlots` and `PushQueue` queue them. */
  pullsMax: number
  /** Attempts after which a slot no longer waits for a silent former owner that is believed to be alive. */
  formerAttemptsMax: number
  /** The same for a silent owner that probably has the whole slot, before the slot is pushed to an incomplete one. */
  copyAttemptsMax: number
  /** Pause before a slot is tried again after a failure; it doubles. */
  backoffMsMin: number
  backoffMsMax: number
  /**
   * Least time between two claims of a slot. Two owners that believe each other dead claim it in turn. The pause lets
   * each of them serve for a while, until they have heard of each other.
   */
  reclaimMs: number
}

export const RECOVERY_LIMITS: RecoveryLimits = {
  queriesMax: 16,
  slotsPerQuery: 512,
  pullsMax: SLOT_COUNT,
  formerAttemptsMax: 14,
  copyAttemptsMax: 2,
  backoffMsMin: 20,
  backoffMsMax: 500,
  reclaimMs: 100,
}
