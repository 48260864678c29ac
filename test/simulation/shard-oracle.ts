/*
 * Looks inside the Raft core of a simulated node.
 */
import type { MeshNode } from '../../src/mesh/node.ts'
import { type Member, nodeOf } from '../../src/shard/member.ts'

/**
 * Whether the voters are the desired owners, and the primary has nothing left to do about its members or its role. A voter with a
 * disk stays while it is away, unless another node can replace it.
 */
export function isShardSettled({ members, placement, raft, roles }: MeshNode): boolean {
  const { directory, shard } = raft!.host
  if (shard === undefined) return false
  const { isCommitted, learners, voters } = shard.state.configuration
  const isAway = (voter: Member): boolean =>
    directory.mayReturn(voter) && !shard.state.isReachable(voter) && !members.agreed.has(nodeOf(voter))
  const present =
    voters.length > members.replicationFactor ? voters : voters.filter((voter) => !isAway(voter))
  const idsOf = (list: readonly Member[]): string => String(list.map(nodeOf).sort())
  const areOwners =
    idsOf(present) === String(placement.members.toSorted()) && String(roles.table.members) === idsOf(voters)
  if (!isCommitted || !areOwners || learners.length > 0 || raft!.droppingCount > 0) return false
  const { primary } = shard
  const isPreferred = directory.desiredOwners()[0] === roles.primaryId(0)
  return (
    primary === null ||
    (present.every((voter) => primary.isReplicating(voter)) && primary.isSteady && isPreferred)
  )
}

/** What the core survives, but only a bug can cause in a simulation. */
export function shardFaultsOf({ raft }: MeshNode): string[] {
  if (raft === undefined) return []
  const { counters, links, writer } = raft.host
  const counts = {
    'writes were executed without a log': writer.counters.strayWrites,
    'entries did not fit the copy': counters.entriesNotApplied,
    'messages were malformed': links.counters.malformed,
  }
  return Object.entries(counts).flatMap(([what, count]) => (count === 0 ? [] : `${count} ${what}`))
}

export function describeShard({ eventLog, isReady, placement, raft, roles }: MeshNode): string {
  const readiness = `${isReady ? 'ready' : 'not ready'} of ${placement.members.length}`
  const { shard } = raft!.host
  if (shard === undefined) return `${readiness} without a shard`
  const { configuration, damage, descriptor, isWhole, log, term } = shard.state
  const namesOf = (members: typeof configuration.voters): string =>
    members
      .map(
        (member) => eventLog.names.of(nodeOf(member)) + (raft!.host.directory.isGone(member) ? '(gone)' : ''),
      )
      .join()
  return [
    `${readiness} ${shard.role} role ${roles.roles[0]} epoch ${descriptor.epoch} term ${term}`,
    `at ${log.last.term}:${log.lastIndex} commit ${log.commitIndex} voters ${namesOf(configuration.voters)}`,
    configuration.learners.length > 0 && `learners ${namesOf(configuration.learners)}`,
    !configuration.isCommitted && 'uncommitted',
    configuration.awaitsSecondCopy && 'awaits a second copy',
    !isWhole && 'syncing',
    damage !== null && 'damaged',
    shard.primary?.writeObstacle,
  ]
    .filter(Boolean)
    .join(' ')
}
