/**
 * Raft's election with a pre-vote, and the forced election that follows the loss of a majority.
 *
 * PROBLEM. Without disks, a restart loses a member for good. If most voters restart, no majority will ever exist again, but
 * a cache must come back by itself, and with the best data that is left.
 *
 * RULES.
 *   1. An ordinary election needs a quorum of the voters. A vote requires a position and a configuration that are at least
 *      as new as the voter's. Only whole voters win, and a syncing one votes with the position of its log (orphaned-log.ts).
 *   2. An election is forced if the voters that are not gone are no quorum. A member is gone only if a later process has replied
 *      in its place, or if it was forgotten. The election needs the vote of every data node. With fewer, empty nodes could
 *      outvote the survivor, or an outdated survivor could miss that the shard has moved.
 *   3. Any node may stand in it. The latest whole copy wins, or else the syncing copy with the most keys.
 *   4. Only the processes that granted the pre-vote are asked to vote, and only if all of them are linked to the same
 *      processes. Otherwise a node could act for the old shard, restart, and vote too.
 *   5. From then on, and in all shards, the voters ignore the gone members and all earlier processes of the nodes asked.
 *   6. The winner is the only voter of a new shard (epochs.ts). With empty successors as voters, they could elect each
 *      other and erase it.
 *   7. If a quorum has lost its disks, or no whole copy is left of a shard that had disks, a forced election waits for the
 *      operator, who may only have forgotten to mount a volume.
 *   8. With a disk, a vote counts once it is durable. That includes the candidate's own.
 *   9. For a moment after a restart, a member's vote is *provisional*: it counts only if all voters agree. The last primary may
 *      still serve reads on the strength of this member's promise not to vote. And after a power loss of all nodes, the best
 *      log then wins even if one disk has silently lost its last records.
 *
 * EXAMPLE. A, B and C are the voters, and B and C restart as B' and C'. B' asks for a pre-vote. A refuses, because it has data,
 * and stands itself. B' and C' vote for A, which then adds them as learners, syncs them and promotes them.
 */

import { type ConfigurationStamp, compareStamps, membersOf } from './descriptor.ts'
import { comparePositions, NO_POSITION } from './log/position.ts'
import { type Member, type NodeId, nodeOf } from './member.ts'
import type { Ballot, Credentials, ElectionKind, VoteReply, VoteRequest } from './messages.ts'
import { mustGiveUp } from './orphaned-log.ts'
import { hasQuorum } from './quorum.ts'
import type { ShardState } from './shard-state.ts'
import { keyCountOf } from './store.ts'

/** The kind of election in which this member could stand, if any. */
export function eligibilityOf(state: ShardState): 'ordinary' | 'forced' | null {
  if (!state.hasSurvivingMajority) return 'forced'
  const { configuration, host, isVoter, isWhole } = state
  const isAccountedFor = (voter: Member): boolean => state.isReachable(voter) || host.membership.isGone(voter)
  // A syncing voter only asks whether it must give up, which takes everybody's reply.
  return isVoter && (isWhole || configuration.voters.every(isAccountedFor)) ? 'ordinary' : null
}

export class Election {
  readonly kind: ElectionKind
  isPreVote = true
  readonly #state: ShardState
  readonly #electorate: Member[]
  /** In a forced election, a node without a link cannot be asked, so the election only spreads the descriptor. */
  readonly #isEverybodyAsked: boolean
  readonly #ballots = new Map<Member, Ballot>()
  #round = 0
  /** The record that has the candidate's vote for itself. */
  #ownVoteLsn = 0

  constructor(state: ShardState, kind: ElectionKind) {
    this.#state = state
    this.kind = kind
    const asked = kind === 'forced' ? everyDataNode(state) : state.configuration.voters
    this.#electorate = asked.filter((member) => member !== undefined)
    this.#isEverybodyAsked = this.#electorate.length === asked.length
  }

  /** The requests are held back for as long as the candidate's own vote is. */
  get awaitsDisk(): boolean {
    return this.#ownVoteLsn > (this.#state.host.disk?.durableLsn ?? 0)
  }

  get isWon(): boolean {
    const { configuration, host } = this.#state
    const { voters } = configuration
    const hasGranted = (member: Member): boolean =>
      this.#ballots.get(member)?.isGranted === true && !host.membership.isGone(member)
    // Votes for a whole copy do not count once it is damaged.
    const isOutdated = this.#ballots.get(host.self)?.copy === 'whole' && !this.#state.isWhole
    if (this.awaitsDisk || isOutdated) return false
    if (this.kind === 'forced')
      return this.#isEverybodyAsked && this.#electorate.every(hasGranted) && this.lostDisks?.length === 0
    if (!this.#state.isWhole) return false
    const isUnanimous = voters.every((voter) => hasGranted(voter) || host.membership.isGone(voter))
    return hasQuorum(
      configuration,
      (voter) => hasGranted(voter) && (isUnanimous || !this.#ballots.get(voter)!.isProvisional),
    )
  }

  get showsLostData(): boolean {
    return this.kind === 'ordinary' && !this.#state.isWhole && mustGiveUp(this.#state, this.#ballots)
  }

  /** Rule 7: the nodes of which the operator must give up at least one. Undefined while replies are outstanding. */
  get lostDisks(): NodeId[] | undefined {
    const { configuration, host } = this.#state
    const { voters } = configuration
    if (this.kind !== 'forced' || !this.#isEverybodyAsked || !host.membership.hasHeldData()) return []
    if (this.#ballots.size < this.#electorate.length) return undefined
    const copies = new Map(Array.from(this.#ballots, ([member, { copy }]) => [nodeOf(member), copy]))
    const expected = voters
      .filter((voter) => host.membership.hasDisk(voter) && !host.membership.isForgotten(voter))
      .map(nodeOf)
    const emptied = expected.filter((nodeId) => copies.get(nodeId) === 'empty')
    if (hasQuorum(configuration, (voter) => emptied.includes(nodeOf(voter)))) return emptied
    const hasWholeCopy = [...copies.values()].includes('whole')
    if (hasWholeCopy || expected.length < voters.length) return []
    return emptied.length > 0 ? emptied : expected
  }

  /** `round` must be higher than in any earlier request of this process. */
  requestVotes(round: number, isPreVote: boolean): void {
    const state = this.#state
    const { disk, membership, self } = state.host
    this.#round = round
    this.isPreVote = isPreVote
    this.#ownVoteLsn = isPreVote ? 0 : (disk?.lsn ?? 0)
    this.#ballots.clear()
    this.#ballots.set(self, ballotOf(state, true))
    const request: VoteRequest = {
      type: 'vote-request',
      kind: this.kind,
      isPreVote,
      round,
      credentials: credentialsOf(state, this.kind),
      electorate: this.#electorate,
      gone: this.kind === 'forced' ? membersOf(state.configuration).filter((m) => membership.isGone(m)) : [],
    }
    for (const member of this.#electorate) if (member !== self) state.send(member, request)
  }

  hasProvisionalVoteOf(member: Member): boolean {
    return this.#ballots.get(member)?.isProvisional === true
  }

  onReply(from: Member, reply: VoteReply): void {
    if (reply.round === this.#round && !this.#ballots.get(from)?.isGranted) this.#ballots.set(from, reply)
  }
}

export function ballotOf({ host, isWhole, log, provisionalUntilMs }: ShardState, isGranted: boolean): Ballot {
  const copy = !isWhole ? 'syncing' : log.lastIndex > 0 ? 'whole' : 'empty'
  return { isGranted, isProvisional: host.monotonicMs() < provisionalUntilMs, copy, position: log.last }
}

/** Includes the nodes of the configuration, which gossip may have removed or not yet added. */
function everyDataNode({ configuration, host }: ShardState): (Member | undefined)[] {
  const { membership, self } = host
  const nodeIds = new Set([...membership.dataNodes(), ...membersOf(configuration).map(nodeOf)])
  nodeIds.delete(nodeOf(self))
  return [
    self,
    ...[...nodeIds].filter((id) => !membership.hasDeparted(id)).map((id) => host.linkedMember(id)),
  ]
}

/** A forced election declares the winner's keys to be right, so the position of a syncing copy counts for nothing. */
export function credentialsOf(
  { descriptor, host, isWhole, log }: ShardState,
  kind: ElectionKind,
): Credentials {
  if (kind !== 'forced' || isWhole) return { position: log.last, keyCount: 0 }
  return { position: NO_POSITION, keyCount: keyCountOf(host.store, descriptor.slots) }
}

export function hasBetterCopy(state: ShardState, { credentials, kind }: VoteRequest): boolean {
  const own = credentialsOf(state, kind)
  return (comparePositions(own.position, credentials.position) || own.keyCount - credentials.keyCount) > 0
}

/** Whether the candidate may lead. The caller checks the term, and that this member has not voted for another. */
export function isAcceptable(state: ShardState, request: VoteRequest, stamp: ConfigurationStamp): boolean {
  if (compareStamps(stamp, state.configuration) < 0 || hasBetterCopy(state, request)) return false
  if (request.kind !== 'forced') return true
  return request.electorate.every((member) => (state.host.linkedMember(nodeOf(member)) ?? member) === member)
}

/** Rule 5. An earlier process of any node may have won a forced election of its own, and its messages may still arrive. */
export function ignoreGoneMembers(
  { host: { membership } }: ShardState,
  { electorate, gone }: VoteRequest,
): void {
  for (const member of gone) membership.markGone(member)
  for (const member of electorate) membership.markPredecessorsGone(member)
}
