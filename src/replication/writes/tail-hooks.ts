/**
 * Hooks for components that transfer individual entries, so that the keys of an uncommitted multi-key write are
 * transferred atomically (atomic/tails.ts). Such keys form their slot's tail.
 */
import type { ByteWriter } from '../../store/byte-writer.ts'

export interface TailHooks {
  /**
   * Whether this node is claiming (running for primary of) all slots, and collects their shared tail with a separate
   * request.
   */
  isClaimingAllSlots(): boolean
  /**
   * Adds to an outgoing frame of full entries those that must be sent with them. With `omitSuperseded`, keys in tails
   * that predate the latest claim are left out, because the receiver does not need them.
   */
  attach(frame: ByteWriter, omitSuperseded?: boolean): void
  /** Returns the entries to apply from a received frame. */
  admit(frame: Buffer): Buffer
  /** Called before each entry is applied. */
  onEntry(slot: number, term: number): void
  /** Called after all entries have been applied. */
  onApplied(): void
  /** For a digest reply: twice the latest term in which a primary served the slot, plus 1 if it has a tail. */
  stateOf(slot: number): number
  /**
   * Whether a tail arrived after a newer election and is buffered for the next primary to collect
   * (atomic/late-tails.ts).
   */
  hasLate(slot: number): boolean
}
