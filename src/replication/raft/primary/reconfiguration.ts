/**
 * Chooses the next step from a shard's members toward its desired owners.
 *
 * RULES.
 *   1. Voters change one at a time, so the old and the new majorities overlap, and only from a committed configuration.
 *   2. A change must leave a majority that can acknowledge entries. A primary never removes itself: it transfers first.
 *   3. A copy moves by adding a learner, syncing it, promoting it, and only then removing the old voter.
 *   4. A learner is promoted once a majority of the data nodes knows of it, so that a forced election will ask for its vote.
 *      One that restores a missing copy need not be synced first if the majority does not grow, as from two voters to three.
 *   5. A voter that is gone is removed at once. A silent one is removed once it is no longer desired, as long as two remain.
 *      Otherwise, with one of three nodes dead, the restart of another would stop the shard for good.
 *   6. A silent voter that may return with its disk is removed only for a replacement that has caught up. Otherwise its return
 *      would not help if another voter died meanwhile.
 *
 * EXAMPLE. C restarts as C'. The voters go from A B C to A B, and then to A B C'. C' is synced as a voter.
 */

import { hasMajority, majorityOf } from '../../../placement/majority.ts'
import type { Configuration } from '../descriptor.ts'
import { type Member, nodeOf } from '../member.ts'
import type { ShardState } from '../shard-state.ts'

export type Change = Partial<Pick<Configuration, 'awaitsSecondCopy' | 'learners' | 'voters'>>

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
  const changes = [
    ...removalsOfGone(state),
    ...promotions(state, health),
    ...removalsOfUndesired(state, health),
  ]
  return changes.find(({ voters }) => hasMajority(voters, (voter) => health.isReplicating(voter))) ?? null
}

type VoterChange = Change & Pick<Configuration, 'voters'>

function removalsOfGone({
  configuration: { voters },
  host: { membership, self },
}: ShardState): VoterChange[] {
  const awaitsSecondCopy = voters.length === 2 && membership.needsSecondCopy()
  return voters
    .filter((voter) => voter !== self && membership.isGone(voter))
    .map((voter) => ({ voters: without(voters, voter), awaitsSecondCopy }))
}

function promotions(state: ShardState, health: MemberHealth): VoterChange[] {
  const { learners, voters } = state.configuration
  const isMajorityUnchanged = majorityOf(voters.length + 1) === majorityOf(voters.length)
  const maySkipSync = (learner: Member): boolean =>
    isMajorityUnchanged && state.isReachable(learner) && state.lacksCopies
  return learners
    .filter((learner) => health.isCaughtUp(learner) || maySkipSync(learner))
    .filter((learner) => state.table.isWidelyKnown(state.descriptor.id, nodeOf(learner)))
    .map((learner) => ({ voters: [...voters, learner], learners: without(learners, learner) }))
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
    .map((voter) => ({ voters: without(voters, voter) }))
}

function without(members: readonly Member[], removed: Member): Member[] {
  return members.filter((member) => member !== removed)
}
