/**
 * Tail hooks [Data]: what the parts that move single entries call, so that the keys of an uncommitted write stay together
 * (atomic/tails.ts).
 */
import type { ByteWriter } from '../../store/byte-writer.ts'

export interface TailHooks {
  /** This node is claiming all slots, so it collects their tail by a request of its own. */
  readonly isJointClaimant: boolean
  /**
   * A frame of whole entries is about to leave: adds the entries that must travel with them. `omitsOutclaimed`: the receiver
   * does not need a tail from before the latest claim, so the keys of such a tail are left out.
   */
  attach(frame: ByteWriter, omitsOutclaimed?: boolean): void
  /** Such a frame has arrived: returns the entries to apply. */
  admit(frame: Buffer): Buffer
  /** One of them is about to be applied. */
  onEntry(slot: number, term: number): void
  /** All of them have been applied. */
  onApplied(): void
  /** For a digest reply: twice the served term of the slot, plus 1 if it has a tail. */
  stateOf(slot: number): number
  /** Is a tail of the slot kept aside, which only a claimant collects (atomic/late-tails.ts)? */
  hasLate(slot: number): boolean
}
