/**
 * Decides when a claim must first win a pre-vote.
 *
 * Problem: a claimant promises the new term to itself before it asks the other owners. An owner that has lost its link
 * to the primary cannot win, because the others still follow that primary, but each attempt would raise its term. When
 * the link returns, it would reject the primary's writes and force another election, which blocks all clients.
 *
 * Rules:
 * 1. A pre-vote is a digest query with PRE_VOTE in place of the term. Each owner replies whether it would grant the
 *    claim and whether its copy is complete. It promises nothing, and sends no digests.
 * 2. The claim follows only if these replies would suffice to recover the slot (recovery-quorum.ts). A node that waits
 *    for a missing copy therefore raises no term either, even if a majority would vote for it.
 * 3. A pre-vote is valid for one claim. If that fails, the next attempt starts with another pre-vote.
 * 4. The first attempt needs none while all owners are reachable. The claim then results from a planned change, not
 *    from a suspicion, and clients are spared the round trip.
 *
 * Safety does not depend on any of this: the claim itself still needs its votes (claims.ts).
 *
 * Example: A is primary in term 7, and the link between A and B breaks.
 *   B             considers A dead, and is next in rank
 *   B -> C        pre-vote
 *   C -> B        refused, because C still reaches A. B retries with backoff, and stays in term 7.
 *   A -> B        effects of term 7, through a relay or the repaired link. B applies them, and A never stopped serving.
 */
import type { OwnerContext } from '../ownership/context.ts'
import type { PendingSlots } from '../rebalance/pending-slots.ts'

export function needsPreVote(
  slot: number,
  pending: PendingSlots,
  { isPeerAlive, roles }: Pick<OwnerContext, 'isPeerAlive' | 'roles'>,
): boolean {
  if (pending.isClaim[slot] === 0 || pending.hasWonPreVote[slot] === 1) return false
  return pending.attempts[slot]! > 0 || !roles.peersOf(slot).every(isPeerAlive)
}
