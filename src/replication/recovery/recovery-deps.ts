/**
 * The components and callbacks that slot recovery (slot-recovery.ts) depends on.
 */
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import type { ImportingSlots } from '../rebalance/importing-slots.ts'
import type { PushQueue } from '../rebalance/push-queue.ts'
import type { RecoveryQuorumDeps } from './recovery-quorum.ts'

export interface RecoveryDeps extends OwnerDeps, Pick<RecoveryQuorumDeps, 'isMember'> {
  readonly repairs: PushQueue
  readonly importing: ImportingSlots
  readonly tails: RecoveredTails
  /**
   * Asks `servers` (possibly including this node) to yield a range of slots. `onTakenOver` is called once they have
   * drained.
   */
  takeOver(start: number, end: number, servers: readonly string[]): void
  isYielding(oldPrimary: string): boolean
  /** The time to allow for a round trip to any peer. */
  roundTripMs(): number
  /** Whether this node was the last to serve the slot and all its writes are committed. */
  hasOnlyCommitted(slot: number): boolean
  /** Has any client written to this mesh? */
  isWritten(): boolean
  /** Slots that commands wait for: they are recovered first. */
  waitingSlots(): Iterable<number>
  /** This primary has recovered these slots, and no older primary can commit writes to them. */
  onRecovered(slots: readonly number[]): void
  /**
   * Called when all owned slots are complete, so the node can announce readiness. Returns false if it is not currently
   * a member, in which case the call is retried.
   */
  onAllComplete(): boolean
}

/** The uncommitted tails of former primaries (atomic/tail-recovery.ts). */
export interface RecoveredTails {
  /** All slots share one tail. */
  readonly spansAllSlots: boolean
  /** Fetches the owner's tails for the claimed slots. Calls `done` once, possibly synchronously. */
  collect(
    slots: Uint16Array,
    reply: DigestReply,
    isClaimed: (slot: number) => boolean,
    done: (isDone: boolean) => void,
  ): void
  /** Returns false if the owners must be queried again. */
  mayAdopt(slot: number, replies: readonly DigestReply[]): boolean
  /** Called just before this node serves the slot (all slots, after an all-slot claim) under its new term. */
  adopt(slot: number, replies: readonly DigestReply[]): void
}
