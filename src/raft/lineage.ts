/**
 * The forced elections that a node's shards descend from, and what happens when two histories of a slot meet.
 *
 * PROBLEM. A forced election trusts that the forgotten members have stopped. If they were only cut off, both sides go on, and each
 * may split, merge and force again. Their epochs then grow independently. When the sides meet, "the higher epoch wins" would
 * silently erase the writes of one of them, and so would any choice by wall clocks.
 *
 * RULES.
 *   1. With its descriptors, a node keeps a record of every forced election that they descend from.
 *   2. A node *disputes* an election that it has no record of, if it has gone further than the winner had: it has reached the new
 *      epoch for one of the slots, or it has a whole copy with entries that the winner lacked. Otherwise it is merely behind.
 *   3. Two nodes conflict if either disputes an election of the other. They then adopt nothing from each other.
 *   4. The node that disputes is *overruled*: it stops, and keeps its data. If both dispute, only an election that has forgotten
 *      members overrules. Otherwise one node with an old disk could stop a running mesh. A node in a conflict is also overruled if
 *      the other has forgotten one of its voters. So if each side has forgotten the other, both stop.
 *   5. An overruled node stays so until the operator discards one of the two histories. The elections of a discarded history are
 *      never adopted again, and overrule nobody.
 *   6. Where nobody is to be asked, a fixed order of the lineages picks the history to discard. The order is total, and a lineage
 *      only rises in it as it grows, so that of any number of sides exactly one remains.
 *
 * EXAMPLE. A is cut off from B and C. The operator forgets both at A, which wins a forced election at position 1:5 while B and C
 * commit 1:9. When the network heals, B and C dispute that election and stop. A keeps serving. Had B and C written nothing, they
 * would have joined A. test/models/histories.pml checks these rules.
 */
import type { Descriptor, ForcedElection, ShardId } from './descriptor.ts'
import { comparePositions } from './log/position.ts'
import type { DescriptorsMessage } from './messages.ts'
import type { ShardState } from './shard-state.ts'

/** Replaced rather than modified. It is stored together with the descriptors. */
export interface Lineage {
  /** Ordered by epoch. */
  readonly elections: readonly ForcedElection[]
  /** The elections of the history that has overruled this node, or null while it may serve. */
  readonly overruledBy: readonly ForcedElection[] | null
  /** The IDs of the histories that the operator has discarded, and of the elections that only they had. */
  readonly discardedIds: readonly ShardId[]
}

export const EMPTY_LINEAGE: Lineage = { elections: [], overruledBy: null, discardedIds: [] }

/** Beyond this, the elections of the lowest epochs are dropped. A conflict that goes back further is not detected. */
export const ELECTIONS_MAX = 1024

export interface Conflict {
  /** The other node's descriptors. */
  readonly message: DescriptorsMessage
  /** False if only the other node can see the conflict, because it lies in that node's log. */
  readonly isFoundHere: boolean
  readonly isOverruling: boolean
}

/** Rules 2 to 5, from this node's point of view. Null if the node may adopt whatever is newer. */
export function conflictWith(
  lineage: Lineage,
  shards: readonly ShardState[],
  message: DescriptorsMessage,
): Conflict | null {
  const { descriptors, elections, forgotten } = message
  if (isDiscarded(lineage, elections)) return { message, isFoundHere: true, isOverruling: false }
  const disputedHere = missingFrom(lineage.elections, elections).filter((election) =>
    shards.some((state) => hasReached(state.descriptor, election) || hasLaterCopy(state, election)),
  )
  const isDisputedThere = missingFrom(elections, lineage.elections).some((election) =>
    descriptors.some((descriptor) => hasReached(descriptor, election)),
  )
  const isFoundHere = disputedHere.length > 0 || isDisputedThere
  // The sender may have refused descriptors that this node has discarded since.
  const isRefused = message.isConflicting && historyIdOf(elections) !== historyIdOf(lineage.elections)
  if (!isFoundHere && !isRefused) return null
  const isVoterForgotten =
    !lineage.discardedIds.includes(historyIdOf(elections)) &&
    shards.some(({ configuration }) => configuration.voters.some((voter) => forgotten.includes(voter)))
  const isOverruling =
    isVoterForgotten || disputedHere.some(({ hasForgotten }) => hasForgotten || !isDisputedThere)
  return { message, isFoundHere, isOverruling }
}

function hasReached({ epoch, slots }: Descriptor, election: ForcedElection): boolean {
  return epoch >= election.epoch && slots.overlaps(election.slots)
}

/** No such copy has voted, because it would have refused. */
function hasLaterCopy({ descriptor, isWhole, log }: ShardState, election: ForcedElection): boolean {
  const isParent = descriptor.epoch + 1 === election.epoch && descriptor.slots.overlaps(election.slots)
  return isParent && isWhole && comparePositions(log.last, election.position) > 0
}

/** The elections of `others` that are not in `known`, and cannot have been dropped from it. */
function missingFrom(known: readonly ForcedElection[], others: readonly ForcedElection[]): ForcedElection[] {
  const ids = new Set(known.map(({ id }) => id))
  const droppedEpochMax = known.length < ELECTIONS_MAX ? 0 : known[0]!.epoch
  return others.filter(({ epoch, id }) => !ids.has(id) && epoch > droppedEpochMax)
}

function isDiscarded({ discardedIds }: Lineage, elections: readonly ForcedElection[]): boolean {
  return elections.some(({ id }) => discardedIds.includes(id))
}

/** Returns the same lineage if it has all of these elections. */
export function withElections(lineage: Lineage, elections: readonly ForcedElection[]): Lineage {
  const knownIds = new Set(lineage.elections.map(({ id }) => id))
  const added = elections.filter(({ id }) => !knownIds.has(id))
  if (added.length === 0) return lineage
  const all = [...lineage.elections, ...added]
    .sort((a, b) => a.epoch - b.epoch || (a.id < b.id ? -1 : 1))
    .slice(-ELECTIONS_MAX)
  return added.some((election) => all.includes(election)) ? { ...lineage, elections: all } : lineage
}

/** Rule 5. The elections that both histories have stay valid. */
export function withDiscarded(
  lineage: Lineage,
  discarded: readonly ForcedElection[],
  kept: readonly ForcedElection[],
): Lineage {
  const ids = new Set([
    ...lineage.discardedIds,
    historyIdOf(discarded),
    ...idsOf(missingFrom(kept, discarded)),
  ])
  return { ...lineage, overruledBy: null, discardedIds: [...ids].slice(-ELECTIONS_MAX) }
}

/** Rule 6: of the elections that only one side has, the one with the lowest ID decides. IDs are random. */
export function yieldsTo(lineage: Lineage, others: readonly ForcedElection[]): boolean {
  const [ownId] = idsOf(missingFrom(others, lineage.elections))
  const [otherId] = idsOf(missingFrom(lineage.elections, others))
  return otherId !== undefined && (ownId === undefined || otherId < ownId) && !isDiscarded(lineage, others)
}

function idsOf(elections: readonly ForcedElection[]): ShardId[] {
  return elections.map(({ id }) => id).sort()
}

/** Names a history for the operator, and shows whether two nodes know the same elections. */
export function historyIdOf(elections: readonly ForcedElection[]): string {
  const hash = elections.reduce((sum, { id }) => BigInt.asUintN(64, 31n * sum + BigInt(`0x${id}`) + 1n), 0n)
  return hash.toString(16).padStart(16, '0')
}
