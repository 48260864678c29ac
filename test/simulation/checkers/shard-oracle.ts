/*
 * Looks inside the shards of a simulated node.
 */

import { DesiredShards } from '../../../src/mesh/replication/members/desired-shards.ts'
import type { MeshNode } from '../../../src/node/wiring/mesh-node.ts'
import { type Member, nodeOf } from '../../../src/raft/member.ts'
import type { Shard } from '../../../src/raft/shard.ts'

/** Shards need not have been merged, except for single-primary mode. */
export function areShardsSettled(mesh: MeshNode): boolean {
  const { host, droppingCount } = mesh.replication
  const { all } = host.shards
  const mustMerge =
    all.length > 1 && DesiredShards.of(mesh.placement).slotSets.length === 1 && !isMergeBlocked(mesh)
  return all.length > 0 && !mustMerge && droppingCount === 0 && all.every((shard) => isSettled(mesh, shard))
}

/** A merge needs every voter. */
export function isMergeBlocked(mesh: MeshNode): boolean {
  const shards = mesh.replication.host.shards.all
  return shards.length > 1 && shards.some((shard) => absentVotersOf(mesh, shard).length > 0)
}

/** A voter with a disk stays while it is away, unless another node can replace it. */
function absentVotersOf({ members, replication }: MeshNode, { state }: Shard): Member[] {
  return state.configuration.voters.filter(
    (voter) =>
      replication.host.directory.mayReturn(voter) &&
      !state.isReachable(voter) &&
      !members.agreed.has(nodeOf(voter)),
  )
}

/** Whether the voters are the desired owners, and the primary has nothing left to do about its members or its role. */
function isSettled(mesh: MeshNode, shard: Shard): boolean {
  const { members, placement, replication, roles } = mesh
  const { directory } = replication.host
  const { slots } = shard.descriptor
  const { isCommitted, learners, voters } = shard.state.configuration
  const absent = absentVotersOf(mesh, shard)
  const present =
    voters.length > members.replicationFactor ? voters : voters.filter((voter) => !absent.includes(voter))
  const idsOf = (list: readonly Member[]): string => String(list.map(nodeOf).sort())
  const desired = DesiredShards.of(placement).ownersOf(slots)
  const areOwners =
    idsOf(present) === String(desired?.toSorted()) &&
    String(roles.ownersOf(slots.first).toSorted()) === idsOf(voters)
  if (!isCommitted || !areOwners || learners.length > 0) return false
  const { primary } = shard
  const isPreferred = directory.desiredOwners(shard.descriptor)[0] === roles.primaryId(slots.first)
  return (
    primary === null ||
    (present.every((voter) => primary.isReplicating(voter)) && primary.isSteady && isPreferred)
  )
}

/** What a node survives, but only a bug can cause in a simulation. */
export function shardFaultsOf({ replication }: MeshNode): string[] {
  const { counters, links, writer } = replication.host
  const counts = {
    'writes were executed without a log': writer.counters.strayWrites,
    'entries did not fit the copy': counters.entriesNotApplied,
    'messages were malformed': links.counters.malformed,
  }
  return Object.entries(counts).flatMap(([what, count]) => (count === 0 ? [] : `${count} ${what}`))
}

export function describeShards(mesh: MeshNode): string {
  const readiness = `${mesh.hasCaughtUp ? 'ready' : 'not ready'} of ${mesh.placement.members.length}`
  const shards = mesh.replication.host.shards.all.map((shard) => describeShard(mesh, shard))
  return shards.length > 1
    ? [readiness, ...shards].join('\n    ')
    : `${readiness} ${shards[0] ?? 'without a shard'}`
}

function describeShard({ eventLog, replication, roles }: MeshNode, shard: Shard): string {
  const { configuration, descriptor, isWhole, log, term } = shard.state
  const namesOf = (members: typeof configuration.voters): string =>
    members
      .map(
        (member) =>
          eventLog.names.of(nodeOf(member)) + (replication.host.directory.isGone(member) ? '(gone)' : ''),
      )
      .join()
  return [
    `${descriptor.slots.size} slots from ${descriptor.slots.first} ${shard.role} role ${roles.roles[descriptor.slots.first]} epoch ${descriptor.epoch} term ${term}`,
    `at ${log.last.term}:${log.lastIndex} commit ${log.commitIndex} voters ${namesOf(configuration.voters)}`,
    configuration.learners.length > 0 && `learners ${namesOf(configuration.learners)}`,
    !configuration.isCommitted && 'uncommitted',
    configuration.awaitsSecondCopy && 'awaits a second copy',
    !isWhole && 'syncing',
    shard.primary?.writeObstacle,
  ]
    .filter(Boolean)
    .join(' ')
}
