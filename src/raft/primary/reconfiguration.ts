/**
 * Chooses the next step from a shard's members toward its desired owners.
 *
 * RULES.
 *   1. Voters change one at a time, so the old and the new quorums overlap, and only from a committed configuration.
 *   2. A change must leave a quorum that can acknowledge entries. A primary never removes itself: it transfers first.
 *   3. A copy moves by adding a learner, syncing it, promoting it, and only then removing the old voter.
 *   4. A learner is promoted once a majority of the data nodes knows of it, so that a forced election will ask for its vote.
 *      One that restores a missing copy need not be synced first if the majority does not grow, as from two voters to three,
 *      and if the data is known to fit. A voter that can never be synced would keep the next primary from committing anything.
 *   5. A voter that is gone is removed at once. A silent one is removed once it is no longer desired, as long as two remain.
 *      Otherwise, with one of three nodes dead, the restart of another would stop the shard for good.
 *   6. A silent voter that may return with its disk is removed only for a replacement that has caught up. Otherwise its return
 *      would not help if another voter died meanwhile.
 *   7. In a shard that has all its copies, a learner that would enlarge the majority replaces a voter through a joint configuration
 *      (../quorum.ts). Otherwise a host on which a copy moves would have two of four voters, and its loss would stop the shard.
 *   8. A failure domain must not gain a voter that it is not to keep, or it could commit writes alone. So a learner replaces the
 *      nearest voter, or a silent one if that is as good. A missing copy is restored by the learner that is farthest from the voters.
 *   9. The only change from a joint configuration is the removal of one of the two, because no other keeps the quorums overlapping.
 *      That is the incoming voter if it has failed or is no longer desired, or if a repair would have to wait for a transfer.
 *
 * EXAMPLES. C restarts as C'. The voters go from A B C to A B, and then to A B C'. C' is synced as a voter.
 * A copy moves from C to D. D is synced as a learner. The voters go from A B C to both A B C and A B D, and then to A B D.
 */

import type { Configuration, Replacement } from '../descriptor.ts'
import { majorityOf } from '../majority.ts'
import { type Member, nodeOf, without } from '../member.ts'
import { hasQuorum } from '../quorum.ts'
import type { ShardState } from '../shard-state.ts'

export type Change = Partial<Pick<Configuration, 'awaitsSecondCopy' | 'learners' | 'replacement' | 'voters'>>

export interface MemberHealth {
  isReplicating(member: Member): boolean
  isCaughtUp(member: Member): boolean
}

/** Null if the learners are right. They count for nothing, so they may change at any time. */
export function nextLearners({ configuration, descriptor, host }: ShardState): Change | null {
  const { learners, voters } = configuration
  const isCandidate = (member: Member | undefined): member is Member =>
    member !== undefined && !host.membership.isGone(member) && !voters.includes(member)
  const wanted = host.membership
    .desiredOwners(descriptor)
    .map((nodeId) => host.linkedMember(nodeId) ?? learners.find((learner) => nodeOf(learner) === nodeId))
    .filter(isCandidate)
  const isUnchanged = wanted.length === learners.length && wanted.every((member) => learners.includes(member))
  return isUnchanged ? null : { learners: wanted }
}

export function nextVoters(state: ShardState, health: MemberHealth): Change | null {
  if (!state.configuration.isCommitted) return null
  const { replacement } = state.configuration
  const changes =
    replacement === null
      ? [...removalsOfGone(state), ...promotions(state, health), ...removalsOfUndesired(state, health)]
      : endsOfReplacement(state, health, replacement)
  return changes.find((change) => hasQuorum(change, (voter) => health.isReplicating(voter))) ?? null
}

type VoterChange = Change & Pick<Configuration, 'replacement' | 'voters'>

function removalsOfGone({
  configuration: { voters },
  host: { membership, self },
}: ShardState): VoterChange[] {
  const awaitsSecondCopy = voters.length === 2 && membership.needsSecondCopy()
  return voters
    .filter((voter) => voter !== self && membership.isGone(voter))
    .map((voter) => ({ ...removalOf(voters, voter), awaitsSecondCopy }))
}

function promotions(state: ShardState, health: MemberHealth): VoterChange[] {
  const { learners, voters } = state.configuration
  const isMajorityUnchanged = majorityOf(voters.length + 1) === majorityOf(voters.length)
  const maySkipSync = (learner: Member): boolean =>
    isMajorityUnchanged &&
    state.isReachable(learner) &&
    state.lacksCopies &&
    state.host.memory.hasRoom(nodeOf(learner))
  const ready = learners.filter((learner) => health.isCaughtUp(learner) || maySkipSync(learner))
  const isFarthest = (learner: Member): boolean =>
    ready.every(
      (other) => proximityToNearest(state, learner, voters) <= proximityToNearest(state, other, voters),
    )
  return ready
    .filter((learner) => !isMajorityUnchanged || isFarthest(learner))
    .filter((learner) => state.table.isWidelyKnown(state.descriptor.id, nodeOf(learner)))
    .flatMap((learner): VoterChange[] => {
      const promotion = { voters: [...voters, learner], learners: without(learners, learner) }
      if (isMajorityUnchanged || mayGrow(state)) return [{ ...promotion, replacement: null }]
      const outgoing = voterReplacedBy(state, learner)
      return outgoing === undefined ? [] : [{ ...promotion, replacement: { outgoing, incoming: learner } }]
    })
}

/** A second voter is needed for every quorum, whether the configuration is joint or not. */
function mayGrow({ configuration: { voters }, descriptor, host: { membership } }: ShardState): boolean {
  const copies = Math.min(membership.replicationFactor, membership.desiredOwners(descriptor).length)
  return voters.length === 1 || voters.length < copies
}

/** Rule 8. Undefined while all voters are desired too, as they are until a pending split. */
function voterReplacedBy(state: ShardState, incoming: Member): Member | undefined {
  const { voters } = state.configuration
  const desired = state.host.membership.desiredOwners(state.descriptor)
  const [outgoing] = voters
    .filter((voter) => !desired.includes(nodeOf(voter)))
    .sort(
      (a, b) =>
        proximityToNearest(state, incoming, without(voters, a)) -
          proximityToNearest(state, incoming, without(voters, b)) ||
        Number(state.isReachable(a)) - Number(state.isReachable(b)) ||
        proximityToNearest(state, incoming, [b]) - proximityToNearest(state, incoming, [a]),
    )
  return outgoing
}

function proximityToNearest({ host }: ShardState, member: Member, others: readonly Member[]): number {
  return Math.max(...others.map((other) => host.membership.proximity(nodeOf(member), nodeOf(other))))
}

/** Rule 9. Empty while the primary is the one to go, and has yet to transfer its role. */
function endsOfReplacement(
  { configuration, descriptor, host: { membership, self } }: ShardState,
  health: MemberHealth,
  { incoming, outgoing }: Replacement,
): VoterChange[] {
  const desired = membership.desiredOwners(descriptor)
  const reasonsToKeep: ((voter: Member) => boolean)[] = [
    (voter) => !membership.isGone(voter),
    (voter) => health.isReplicating(voter),
    (voter) => desired.includes(nodeOf(voter)),
    (voter) => voter === self,
  ]
  const decisiveReason = reasonsToKeep.find((holdsFor) => holdsFor(incoming) !== holdsFor(outgoing))
  const removed = decisiveReason?.(outgoing) ? incoming : outgoing
  const { voters } = configuration
  if (removed !== self) return [removalOf(voters, removed)]
  // The transfer would wait for the sync of a successor, which cannot become a voter until then.
  const needsRepair = voters.some((voter) => membership.isGone(voter))
  return needsRepair && self === outgoing ? [removalOf(voters, incoming)] : []
}

function removalsOfUndesired(state: ShardState, health: MemberHealth): VoterChange[] {
  const { membership, self } = state.host
  const { voters } = state.configuration
  const desired = membership.desiredOwners(state.descriptor)
  if (desired.length === 0) return []
  // A desired voter that is away with its disk, or whose disk is bad, must not hold up the replacement of another.
  const isExcused = (voter: Member): boolean =>
    state.isReachable(voter) ? membership.isWithdrawn(nodeOf(voter)) : membership.mayReturn(voter)
  const areReplacementsReady = desired.every((nodeId) =>
    voters.some((voter) => nodeOf(voter) === nodeId && (health.isCaughtUp(voter) || isExcused(voter))),
  )
  const mayRemoveSilent = voters.length > 2 || !membership.needsSecondCopy()
  const needsReplacement = (voter: Member): boolean => state.isReachable(voter) || membership.mayReturn(voter)
  return voters
    .filter((voter) => voter !== self && !desired.includes(nodeOf(voter)))
    .filter((voter) => (needsReplacement(voter) ? areReplacementsReady : mayRemoveSilent))
    .map((voter) => removalOf(voters, voter))
}

function removalOf(voters: readonly Member[], removed: Member): VoterChange {
  return { voters: without(voters, removed), replacement: null }
}
