/**
 * Lets a majority recover although its best log belongs to a copy that is not whole.
 *
 * PROBLEM. Normally a copy is overwritten only below a committed position (sync/sync-receiver.ts). But a copy at any position stops
 * being whole if it rolls back a script, turns out to be corrupt, or overflows the buffer of a sync. Its log may then have entries
 * that only an absent voter shares. It cannot lead, and it must not vote for a shorter log, because they may be committed.
 *
 * RULES.
 *   1. Such a copy is in no special state. It keeps its log, votes with its position, and is synced by the next primary.
 *   2. If its log continues that of a candidate, it answers the pre-vote with the next entries. They are what a primary has sent
 *      before, so appending them is as safe as a delayed append. Nobody acknowledges them.
 *   3. If no whole copy can get to its position, only an absent voter can have the data. The shard waits for that voter.
 *   4. If no voter is absent, or all of those are gone, the data is lost. The member finds that out by a pre-vote, which it never
 *      wins, and *gives up*: its node becomes a new member, as if it had restarted. Once the others are no majority, a forced
 *      election picks the best copy, and reports the loss. So no copy is ever just declared whole.
 *
 * EXAMPLE. A commits entry 7 with B, and rolls back a script. B dies, and C is at entry 6. A refuses C's pre-vote, and sends it
 * entry 7. C is elected, and syncs A. Had A trimmed that entry, they would have waited until B was back, or gone.
 */
import { comparePositions, type Position } from './log/position.ts'
import type { Member } from './member.ts'
import type { Ballot, VoteRequest } from './messages.ts'
import type { ShardState } from './shard-state.ts'

/** Rule 2. */
export function offerEntries(state: ShardState, candidate: Member, request: VoteRequest): void {
  const { host, isWhole, log } = state
  const { position } = request.credentials
  if (isWhole || !request.isPreVote || request.kind !== 'ordinary') return
  if (!isContinued(state, position) || comparePositions(position, log.last) === 0) return
  const entries = log.slice(position.index + 1, host.limits.messageBytes)
  state.send(candidate, { type: 'catch-up', previous: position, entries })
}

/** Rules 3 and 4, for the ballots of an ordinary pre-vote. A grant shows that the voter has no primary, and no better log. */
export function mustGiveUp(state: ShardState, ballots: ReadonlyMap<Member, Ballot>): boolean {
  const cannotLead = (ballot: Ballot | undefined): boolean =>
    ballot?.isGranted === true && (ballot.copy === 'syncing' || !isContinued(state, ballot.position))
  return state.configuration.voters.every(
    (voter) => state.host.membership.isGone(voter) || cannotLead(ballots.get(voter)),
  )
}

/** Whether the log has this position, and all entries after it. */
function isContinued({ log }: ShardState, position: Position): boolean {
  return position.index >= log.baseIndex && log.contains(position)
}
