/**
 * One member's consensus state machine for one shard: Raft, with the changes that a cache in memory needs.
 * docs/internals/consensus.md explains the protocol. This file has the roles and the transitions between them.
 *
 *                    no working primary              pre-vote won            vote won
 *         follower ----------------------> pre-candidate --------> candidate --------> primary
 *            ^                                   |                     |                  |
 *            +-----------------------------------+---------------------+------------------+
 *                          timeout, a higher term, or a message from the primary
 *
 * The inputs are `step` for a message, `onLinkChanged`, and `tick` for time.
 */

import { assertionFailed } from '../runtime/assertion.ts'
import { NEVER, TIMINGS } from '../runtime/scheduling/timings.ts'
import { Backoff } from './backoff.ts'
import { type Configuration, compareStamps, type Descriptor } from './descriptor.ts'
import {
  ballotOf,
  Election,
  eligibilityOf,
  hasBetterCopy,
  ignoreGoneMembers,
  isAcceptable,
} from './election.ts'
import { Follower } from './follower.ts'
import { termAt } from './log/history.ts'
import type { Position } from './log/position.ts'
import { type Member, type NodeId, nodeOf } from './member.ts'
import type { Body, CatchUp, ElectionKind, Header, VoteReply, VoteRequest } from './messages.ts'
import { offerEntries } from './orphaned-log.ts'
import { Primary } from './primary/primary.ts'
import type { ShardState } from './shard-state.ts'

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'primary'

/** What became of an entry. `lost` is final: the entry never takes effect, so its requests may be repeated. */
export type Outcome = 'pending' | 'committed' | 'lost' | 'unknown'

export class Shard {
  readonly state: ShardState
  /** Set in the role of the same name. */
  primary: Primary | null = null
  /** The table replaces a shard whose forced election has been won. */
  hasWonForcedElection = false
  /** The node must become a new member (orphaned-log.ts). */
  hasGivenUp = false
  /** The nodes whose lost disks keep a forced election from being won, until the operator gives one of them up. */
  lostDisks: readonly NodeId[] = []
  #follower: Follower
  #election: Election | null = null
  /**
   * The election for the current term. It stays open after its timeout, during the next pre-vote, because a vote that waits
   * for a slow disk would otherwise always be too late.
   */
  #candidacy: Election | null = null
  #electionRound = 0
  readonly #electionTimeout = new Backoff(TIMINGS.electionTimeoutMs, TIMINGS.electionTimeoutMsMax)
  /** When to stand for election, or to give up the current one. */
  #electionDueMs = NEVER
  /** When this member last refused a vote because it still had a working primary. */
  #refusedMs = Number.NEGATIVE_INFINITY
  #hasDeferred = false
  /** The entries that all members had at this time. */
  #retention = { index: 0, sinceMs: 0 }
  /** Set when the shard is retired. Its log may live on in its successor, whose commits settle nothing here. */
  #finalCommitIndex: number | null = null

  constructor(state: ShardState) {
    this.state = state
    this.#follower = new Follower(state)
  }

  get descriptor(): Descriptor {
    return this.state.descriptor
  }

  get role(): Role {
    if (this.primary !== null) return 'primary'
    if (this.#election === null) return 'follower'
    return this.#election.isPreVote ? 'pre-candidate' : 'candidate'
  }

  /** Whether this member has accepted the last append of the current term, and so gets the primary's changes. */
  get isApplyingEntries(): boolean {
    return this.#follower.isApplying
  }

  get hasWorkingPrimary(): boolean {
    return this.primary?.isClaiming ?? this.followedPrimary !== null
  }

  /** The other member that has claimed this term, if it is reachable. */
  get followedPrimary(): Member | null {
    const { workingPrimary } = this.#follower
    return workingPrimary !== null && this.state.isReachable(workingPrimary) ? workingPrimary : null
  }

  /** For an entry that this member proposed, also if it has been deposed since. */
  outcomeOf({ index, term }: Position): Outcome {
    const { configuration, log } = this.state
    const hasDroppedCopy = log.lastIndex === 0
    const undecided = this.#finalCommitIndex !== null || hasDroppedCopy ? 'unknown' : 'pending'
    const commitIndex = this.#finalCommitIndex ?? log.commitIndex
    // A later primary's log does not settle anything until it has committed: a third election could still adopt the entry.
    if (index > commitIndex) return (termAt(log, commitIndex) ?? 0) > term ? 'lost' : undecided
    const committedTerm = termAt(log, index)
    if (committedTerm === undefined) return 'unknown'
    if (committedTerm !== term) return 'lost'
    return configuration.awaitsSecondCopy ? undecided : 'committed'
  }

  step(from: Member, header: Header, body: Body): void {
    const { state } = this
    if (this.#finalCommitIndex !== null) assertionFailed('A retired shard must receive no message.')
    if (header.configuration !== state.configuration) this.adoptConfiguration(header.configuration)
    if (body.type === 'vote-request' && this.#isDisruptive(from, header, body)) {
      this.#refusedMs = state.host.monotonicMs()
      return state.send(from, { type: 'vote-reply', round: body.round, ...ballotOf(state, false) })
    }
    // The late reply to an abandoned pre-vote may have a higher term, which would end a claim that the primary relies on.
    if (body.type === 'vote-reply' && this.primary === null && this.hasWorkingPrimary) return
    if (header.term > state.term) this.#enterTerm(header.term)
    state.learnCommit(header.commit)

    if (body.type === 'vote-request') this.#onVoteRequest(from, header, body)
    else if (body.type === 'vote-reply') this.#onVoteReply(from, body)
    else if (header.term === state.term) this.#onCurrentTerm(from, header, body)
    else if (body.type === 'append' || body.type === 'sync') state.send(from, { type: 'outdated' })
  }

  /** Ignores a configuration that is not newer. */
  adoptConfiguration(configuration: Configuration): void {
    const { state } = this
    if (compareStamps(configuration, state.configuration) <= 0) return
    if (configuration.term > state.term) this.#enterTerm(configuration.term)
    // Only the primary makes the configurations of its term.
    if (this.primary !== null) return
    // The votes so far were for another configuration.
    if (this.#election !== null) this.#cancelElection()
    state.setConfiguration(configuration)
  }

  /** Called when a link to the member opens or closes. Either may mean that messages were lost. */
  onLinkChanged(member: Member): void {
    this.#follower.endClaimOf(member)
    this.primary?.onLinkChanged(member)
    if (this.role === 'follower' && this.state.votedFor === member) this.#cancelElection()
  }

  tick(nowMs: number): void {
    if (this.primary === null) {
      this.#follower.dropCopyIfRemoved()
      this.#tickElection(nowMs)
    } else {
      this.primary.tick(nowMs)
      if (this.primary.mustStepDown(nowMs)) this.stepDown()
    }
    const { host, log } = this.state
    log.hints.expire(log.baseIndex, nowMs, host.limits.hintAgeMs)
    if (nowMs - this.#retention.sinceMs >= TIMINGS.retentionMs) {
      const index = (this.primary ?? this.#follower).replicatedIndex
      log.trimThrough(Math.min(index, this.#retention.index))
      this.#retention = { index, sinceMs: nowMs }
    }
  }

  flush(): void {
    // The candidate's own vote may have become durable.
    if (this.#candidacy !== null) this.#advanceElection()
    this.primary?.flush()
  }

  /** Stands without a pre-vote. The caller must know that no primary relies on the promises of the voters. */
  takeOver(): void {
    if (this.state.isWhole && eligibilityOf(this.state) === 'ordinary') this.#stand('transfer')
  }

  /** Becomes a follower. A primary can return only in a new term. */
  stepDown(): void {
    this.primary?.stop()
    this.primary = null
    this.state.revision++
    this.#cancelElection()
  }

  /** Called when shards of a higher epoch have taken over the slots. */
  retire(): void {
    this.stepDown()
    this.#finalCommitIndex = this.state.log.commitIndex
  }

  #cancelElection(): void {
    this.#election = this.#candidacy = null
    this.#electionDueMs = NEVER
  }

  #enterTerm(term: number): void {
    this.state.enterTerm(term)
    this.#follower = new Follower(this.state)
    this.#candidacy = null
    // A pre-vote belongs to no term.
    if (this.role === 'primary' || this.role === 'candidate') this.stepDown()
  }

  #onCurrentTerm(from: Member, { commit, configuration }: Header, body: Body): void {
    if (this.primary !== null) {
      if (body.type === 'ack') this.primary.onAck(from, body, configuration)
      else if (body.type === 'sync-reply') this.primary.onSyncReply(from, body)
      else if (body.type === 'check-reply') this.primary.antiEntropy.onReply(from, body)
      return
    }
    if (body.type === 'withdraw') this.#follower.endClaimOf(from)
    else if (body.type === 'check') this.#follower.onCheck(from, body)
    else if (body.type === 'catch-up') this.#onCatchUp(body)
    else if (body.type === 'take-over') this.takeOver()
    else if (body.type === 'append' || body.type === 'sync') {
      if (this.#election !== null) this.#cancelElection()
      if (body.type === 'append') this.#follower.onAppend(from, body, commit)
      else this.#follower.onSync(from, body, commit)
    }
  }

  #onCatchUp(catchUp: CatchUp): void {
    if (this.role !== 'pre-candidate' || !this.#follower.onCatchUp(catchUp)) return
    this.#cancelElection()
    this.#electionDueMs = this.state.host.monotonicMs()
  }

  /** A member that is cut off from a working primary, or has been removed, must not depose it (dissertation, 4.2.3). */
  #isDisruptive(from: Member, { term }: Header, { kind }: VoteRequest): boolean {
    if (kind === 'transfer' || !this.hasWorkingPrimary) return false
    // A voter that has already entered a higher term can never follow this primary again.
    const isLostVoter = term > this.state.term && this.state.configuration.voters.includes(from)
    return !(this.primary !== null && isLostVoter)
  }

  #onVoteRequest(from: Member, header: Header, request: VoteRequest): void {
    const { state } = this
    const { isPreVote, round } = request
    const nowMs = state.host.monotonicMs()
    const isVoteFree = header.term === state.term && (state.votedFor ?? from) === from
    const isGranted = (isPreVote || isVoteFree) && isAcceptable(state, request, header.configuration)
    // A provisional vote may have become final since this member asked for it.
    const mayStandAgain =
      this.role === 'follower' ||
      (this.role === 'pre-candidate' && this.#election!.hasProvisionalVoteOf(from))
    if (isGranted && !isPreVote) {
      state.votedFor = from
      if (request.kind === 'forced') ignoreGoneMembers(state, request)
      this.#cancelElection()
      this.#electionDueMs = nowMs + TIMINGS.candidateWaitMs + this.#randomTimeoutMs()
    } else if (isPreVote && mayStandAgain && hasBetterCopy(state, request)) {
      // A whole voter passes on no entries, so waiting for better-ranked voters that lag would only lengthen the outage.
      this.#electionDueMs = nowMs
    } else if (isGranted && request.kind === 'ordinary') this.#deferTo(from, nowMs)
    offerEntries(state, from, request)
    state.send(from, { type: 'vote-reply', round, ...ballotOf(state, isGranted) })
  }

  /**
   * Staggering prevents split votes only while messages take less than the stagger. So a voter also gives way to a better-ranked
   * one whose pre-vote it grants. It does so once for each outage, because that one may be unable to win.
   */
  #deferTo(candidate: Member, nowMs: number): void {
    const { configuration, descriptor, host } = this.state
    if (this.#hasDeferred || this.role === 'primary' || this.role === 'candidate') return
    const ranking = [...host.membership.desiredOwners(descriptor), ...configuration.voters.map(nodeOf)]
    if (ranking.indexOf(nodeOf(candidate)) > ranking.indexOf(nodeOf(host.self))) return
    this.#hasDeferred = true
    this.#election = null
    this.#electionDueMs = nowMs + this.#randomTimeoutMs()
  }

  #onVoteReply(from: Member, reply: VoteReply): void {
    this.#candidacy?.onReply(from, reply)
    this.#election?.onReply(from, reply)
    this.#advanceElection()
  }

  #tickElection(nowMs: number): void {
    if (this.hasWorkingPrimary) this.#resetBackoffs()
    const kind = this.hasWorkingPrimary ? null : eligibilityOf(this.state)
    if (kind === null) return this.#cancelElection()
    if (this.#electionDueMs === NEVER) {
      // A voter that noticed the failure a moment earlier has been refused, and will not stand again before its timeout.
      const hasRefused = nowMs - this.#refusedMs < TIMINGS.electionStaggerMs
      this.#electionDueMs = nowMs + (hasRefused ? 0 : this.#rank() * TIMINGS.electionStaggerMs)
    }
    if (this.#candidacy?.awaitsDisk) this.#electionDueMs = nowMs + this.#randomTimeoutMs()
    if (nowMs < this.#electionDueMs) return
    // Provisional votes become final in a moment, and the next attempt should follow soon after.
    if (this.#election !== null && nowMs >= this.state.provisionalUntilMs) this.#electionTimeout.lengthen()
    this.#stand(kind)
  }

  #resetBackoffs(): void {
    const { configuration, descriptor, host, transferBackoff } = this.state
    const { isCommitted, primary } = configuration
    this.#electionTimeout.reset()
    this.#hasDeferred = false
    const [preferred] = host.membership.desiredOwners(descriptor)
    if (isCommitted && primary !== null && nodeOf(primary) === preferred) transferBackoff.reset()
  }

  /** The number of reachable nodes that are preferred as primary. All are preferred to a syncing copy. */
  #rank(): number {
    const { configuration, descriptor, host, isWhole } = this.state
    const desired = host.membership.desiredOwners(descriptor)
    const position = isWhole ? desired.indexOf(nodeOf(host.self)) : -1
    const preferred =
      position === -1 ? [...desired, ...configuration.voters.map(nodeOf)] : desired.slice(0, position)
    const mayStand = (member: Member | undefined): boolean =>
      member !== undefined && (configuration.voters.includes(member) || !this.state.hasSurvivingMajority)
    return [...new Set(preferred)].filter((nodeId) => mayStand(host.linkedMember(nodeId))).length
  }

  #stand(kind: ElectionKind): void {
    const election = new Election(this.state, kind)
    // A transfer needs no pre-vote, because the primary itself has asked for it.
    if (kind === 'transfer') this.#requestVotes(election)
    else {
      this.#election = election
      this.#electionDueMs = this.state.host.monotonicMs() + this.#randomTimeoutMs()
      election.requestVotes(++this.#electionRound, true)
    }
    this.#advanceElection()
  }

  #requestVotes(election: Election): void {
    const { state } = this
    this.#enterTerm(state.term + 1)
    state.votedFor = state.host.self
    this.#election = this.#candidacy = election
    // An ordinary candidate has just completed a pre-vote within its timeout. The target of a transfer may need longer.
    const timeoutMs = election.kind === 'transfer' ? TIMINGS.transferTimeoutMs : this.#randomTimeoutMs()
    this.#electionDueMs = state.host.monotonicMs() + timeoutMs
    election.requestVotes(++this.#electionRound, false)
  }

  #advanceElection(): void {
    const preVote = this.#election?.isPreVote ? this.#election : null
    this.lostDisks = preVote?.lostDisks ?? this.lostDisks
    this.hasGivenUp ||= preVote?.showsLostData === true
    if (preVote?.isWon && !this.#candidacy?.isWon) this.#requestVotes(preVote)
    const election = this.#candidacy
    if (election === null || !election.isWon) return
    this.stepDown()
    this.#electionTimeout.reset()
    if (election.kind === 'forced') {
      this.hasWonForcedElection = true
      this.state.host.counters.forcedElectionsWon++
    } else this.primary = new Primary(this.state, election.kind === 'transfer')
  }

  #randomTimeoutMs(): number {
    return this.#electionTimeout.pauseMs * (1 + this.state.host.random())
  }
}
