/**
 * Decides which nodes to query about a recovering slot, and whether their replies cover every committed write. A copy
 * is "complete" if its node has recovered the slot and lost nothing since. There are two conditions:
 *
 * Writes from before the last ownership change are covered if enough past owners have replied (past-owners.ts), or an
 * owner with a complete copy reports that it has already recovered from them.
 *
 * Later writes are stored on a quorum of the current owners, so any of these is sufficient:
 * - a quorum of current owners with complete copies
 * - all current owners, complete or not, since no other node can have more data
 * - a quorum of current owners, complete or not, if no node has restarted since the change and a majority of the
 *   previous owners have complete copies
 * - for a replica, a quorum of current owners with intact disks, if the others have withdrawn because of their disks
 * - for a new replica that voted for a primary that has since served, a quorum of itself and complete copies, again if
 *   the others have withdrawn
 *
 * Recovery also waits a bounded time for the old primary and former owners while they are reachable, so that their
 * uncommitted writes get committed instead of being left with an unknown outcome.
 *
 * A node that has lost its last peer has every write, but still waits for another node or for the operator's CLUSTER
 * FORGET. Otherwise two successive node losses would let it acknowledge writes with a single copy, which one restart
 * would lose.
 */

import { majorityOf } from '../../placement/majority.ts'
import type { DigestQuery } from '../owner-queries/digest-query.ts'
import { type DigestReply, PRE_VOTE } from '../owner-queries/digest-query-codec.ts'
import { AWAITS_PAST_OWNERS, COMPLETE, OWNED, type SlotSummary } from '../owner-queries/slot-summary.ts'
import type { OwnerContext } from '../ownership/context.ts'
import type { Group } from '../ownership/owners-table.ts'
import { NO_REPLY, REPLIED, REPLIED_COMPLETE, REPLIED_RECOVERED } from '../ownership/past-owners.ts'
import type { PendingSlots } from '../rebalance/pending-slots.ts'
import type { RecoveryLimits } from './recovery-limits.ts'

export interface RecoveryQuorumDeps extends Pick<OwnerContext, 'selfId' | 'roles' | 'past' | 'isPeerAlive'> {
  readonly pending: PendingSlots
  /** Whether the node is an admitted member or is leaving gracefully. */
  readonly isMember: (id: string) => boolean
  readonly isComplete: (slot: number) => boolean
}

/** Cached query targets. Adjacent slots usually have the same current and past owners. */
interface QueryTargets {
  readonly owners: readonly string[]
  readonly past: readonly string[]
  readonly joined: readonly string[]
}

/** A cached decision for one slot, with all of its inputs. */
interface Decision {
  readonly slot: number
  readonly query: DigestQuery
  readonly replyCount: number
  readonly flagsKey: number
  readonly isComplete: boolean
  readonly mayWait: boolean
  readonly hasVoterQuorum: boolean
  readonly canProceed: boolean
}

export class RecoveryQuorum {
  readonly #deps: RecoveryQuorumDeps
  readonly #self: readonly string[]
  /** The most recently merged list, with its inputs. */
  #cachedTargets: QueryTargets | null = null
  #decision: Decision | null = null

  constructor(deps: RecoveryQuorumDeps) {
    this.#deps = deps
    this.#self = [deps.selfId]
  }

  /** Clears the caches, because ownership or liveness may have changed. */
  clearCache(): void {
    this.#cachedTargets = null
    this.#decision = null
  }

  /**
   * Returns the nodes to query: the other current owners and the reachable past owners. Unless `all` is set, only the
   * latest set of past owners is included. Adjacent slots with the same nodes share one array.
   */
  of(slot: number, all = true): readonly string[] {
    const owners = this.#deps.roles.peersOf(slot)
    const past = this.#deps.past.of(slot, all)
    if (past.length === 0) return owners
    if (this.#cachedTargets?.owners !== owners || this.#cachedTargets.past !== past)
      this.#cachedTargets = { owners, past, joined: this.#joined(owners, past) }
    return this.#cachedTargets.joined
  }

  #joined(owners: readonly string[], past: readonly string[]): readonly string[] {
    const { isPeerAlive, roles, selfId } = this.#deps
    // A withdrawn node refuses at first, but returns if the queries continue.
    const isReachable = (id: string): boolean => isPeerAlive(id) || roles.isWithdrawn(id)
    const former = past.filter((id) => id !== selfId && !owners.includes(id) && isReachable(id))
    return former.length === 0 ? owners : [...owners, ...former]
  }

  /** The nodes that may still serve the slot. `oldPrimary` is the last primary that this owner accepted. */
  serversOf(slot: number, oldPrimary: string): readonly string[] {
    return oldPrimary === this.#deps.selfId ? this.#self : this.of(slot)
  }

  hasNoPeersToQuery(slot: number): boolean {
    return this.#deps.roles.peersOf(slot).length === 0 && this.of(slot).length === 0
  }

  /**
   * Whether a queried slot has enough replies to proceed. After a limited number of attempts, it stops waiting for
   * unresponsive former owners.
   *
   * A starting node queries thousands of slots at once, and adjacent slots usually have the same owners and replies, so
   * the previous decision is reused where possible.
   */
  canProceed(slot: number, limits: RecoveryLimits): boolean {
    const { attempts, queryIndexes, queries } = this.#deps.pending
    const query = queries[slot]!
    const flagsKey = query.flagsKeyOf(queryIndexes[slot]!)
    const isComplete = this.#deps.isComplete(slot)
    const mayWait =
      attempts[slot]! < (query.hasTimedOut ? limits.formerTimeoutsMax : limits.formerAttemptsMax)
    const hasVoterQuorum = !isComplete && this.#hasVoterQuorum(slot, query, queryIndexes[slot]!)
    const last = this.#decision
    const isCached =
      last !== null &&
      query === last.query &&
      query.replies.length === last.replyCount &&
      flagsKey === last.flagsKey &&
      isComplete === last.isComplete &&
      mayWait === last.mayWait &&
      hasVoterQuorum === last.hasVoterQuorum &&
      this.#areUniform(slot, last.slot)
    if (isCached) return last.canProceed
    const canProceed = this.#decide(slot, query, isComplete, mayWait)
    const replyCount = query.replies.length
    this.#decision = Number.isSafeInteger(flagsKey)
      ? { slot, query, replyCount, flagsKey, isComplete, mayWait, hasVoterQuorum, canProceed }
      : null
    return canProceed
  }

  /** Whether both slots have the same current and past owners, so that the same replies suffice for both. */
  #areUniform(slot: number, last: number): boolean {
    const { past, pending, roles } = this.#deps
    const { oldPrimaries, isClaim, queries, terms } = pending
    // The previous slot has recovered or restarted, so the cached decision belongs to another query.
    if (queries[last] !== queries[slot]) return false
    if (isClaim[slot] !== isClaim[last] || oldPrimaries[slot] !== oldPrimaries[last]) return false
    if ((terms[slot] === PRE_VOTE) !== (terms[last] === PRE_VOTE)) return false
    return roles.groupOf[slot] === roles.groupOf[last] && past.areUniform(slot, last)
  }

  #decide(slot: number, query: DigestQuery, isComplete: boolean, mayWait: boolean): boolean {
    const { oldPrimaries, isClaim, queryIndexes, terms } = this.#deps.pending
    const index = queryIndexes[slot]!
    if (!this.coversPastWrites(slot, isComplete, query, index)) return false
    if (!this.#coversCurrentWrites(slot, isComplete, query, index)) return false
    if (mayWait && this.#isFormerAwaited(slot, query)) return false
    if (isClaim[slot] === 0 || terms[slot] === PRE_VOTE) return true
    return !this.#isOldPrimaryAwaited(slot, oldPrimaries[slot]!, query, index)
  }

  /** Whether the replies cover every write committed before the last ownership change. */
  coversPastWrites(slot: number, isComplete: boolean, query: DigestQuery | null, index: number): boolean {
    const { isMember, past, roles, selfId } = this.#deps
    if (!past.areNeeded(slot)) return true
    if (roles.peersOf(slot).length === 0 && past.hasLostOwner(slot, isMember)) return false
    const complete = query === null ? 0 : query.countOf(index, OWNED | COMPLETE)
    if (query !== null && complete > query.countOf(index, OWNED | COMPLETE | AWAITS_PAST_OWNERS)) return true
    const replyOf = (id: string): number => {
      if (id === selfId) return isComplete ? REPLIED_COMPLETE : REPLIED
      const flags = query?.flagsOf(index, id) ?? 0
      if (flags === 0) return NO_REPLY
      if ((flags & COMPLETE) === 0) return REPLIED
      return (flags & AWAITS_PAST_OWNERS) === 0 ? REPLIED_RECOVERED : REPLIED_COMPLETE
    }
    return past.haveReplied(slot, replyOf, selfId)
  }

  /** Whether the replies cover every write committed since the last ownership change. */
  #coversCurrentWrites(slot: number, isComplete: boolean, query: DigestQuery, index: number): boolean {
    const { acksForQuorum, peerIds } = this.#groupOf(slot)
    const owners = this.#repliesWith(slot, query, index, OWNED)
    if (owners >= peerIds.length) return true
    // Without a complete local copy, the complete peers must intersect every quorum that included this node.
    const needed = isComplete ? acksForQuorum : peerIds.length - acksForQuorum + 1
    if (this.#repliesWith(slot, query, index, OWNED | COMPLETE) >= Math.max(acksForQuorum, needed))
      return true
    if (owners < acksForQuorum) return false
    return (
      this.#hasCompletePastMajority(slot, isComplete, query, index) ||
      this.#hasIntactQuorum(slot, query, index) ||
      this.#hasVoterQuorum(slot, query, index)
    )
  }

  /**
   * An incomplete copy normally does not count, because its node may have lost writes and promises. But before a primary
   * serves, it stores all earlier writes on a quorum of the current owners, and its term supersedes earlier promises. If
   * this process voted in that election, it has lost nothing that still matters, and the former owners are not needed.
   * Equal terms alone do not prove that, because a lagging claimant can reuse a term. The rule therefore also requires
   * that no node has restarted since the change, and counts only copies that no longer await past owners.
   *
   * Example: D replaces B among the owners A, B and C, while C's disk hangs. A recovers the slot with B's copy and D's
   * vote. Then B stops. Without this rule, D would acknowledge none of A's writes until C replies.
   */
  #hasVoterQuorum(slot: number, query: DigestQuery, index: number): boolean {
    const { past, pending, roles } = this.#deps
    const term = past.votedTermOf(slot)
    if (term === 0 || pending.isClaim[slot] === 1) return false
    const { acksForQuorum, peerIds } = this.#groupOf(slot)
    for (const id of peerIds) if (!query.hasRepliedAsOwner(index, id) && !roles.isWithdrawn(id)) return false
    let recoveredCount = 0
    let hasServed = false
    for (const reply of query.replies) {
      if (!reply.isCompleteOwner(index) || (reply.flags[index]! & AWAITS_PAST_OWNERS) !== 0) continue
      recoveredCount++
      hasServed ||= reply.servedTerms[index] === term
    }
    return hasServed && recoveredCount >= acksForQuorum
  }

  /**
   * An owner with a hung disk never replies, and keeps its slots until the others are ready, so both would wait forever.
   * Witnesses (past-owners.ts) have lost no write that they acknowledged, so a quorum of them is sufficient.
   */
  #hasIntactQuorum(slot: number, query: DigestQuery, index: number): boolean {
    const { past, pending, roles, selfId } = this.#deps
    const { witnesses } = past
    // Once this node has served the slot, a script rollback may have invalidated the proof.
    if (pending.isClaim[slot] === 1 || !past.areNeeded(slot) || !witnesses?.includes(selfId)) return false
    const { acksForQuorum, peerIds } = this.#groupOf(slot)
    let intactCount = 0
    for (const id of peerIds) {
      const hasReplied = query.hasRepliedAsOwner(index, id)
      if (!hasReplied && !roles.isWithdrawn(id)) return false
      if (hasReplied && witnesses.includes(id)) intactCount++
    }
    return intactCount >= acksForQuorum
  }

  /** Does a majority of the owners before the latest change have complete copies, and has no node restarted since? */
  #hasCompletePastMajority(slot: number, isComplete: boolean, query: DigestQuery, index: number): boolean {
    const { past, selfId } = this.#deps
    const before = past.beforeChange(slot)
    const needingPast = past.areNeeded(slot) ? 0 : AWAITS_PAST_OWNERS
    let complete = isComplete && before.includes(selfId) ? 1 : 0
    for (const { flags, peerId } of query.replies)
      if ((flags[index]! & (COMPLETE | needingPast)) === COMPLETE && before.includes(peerId)) complete++
    return before.length > 0 && complete >= majorityOf(before.length)
  }

  /**
   * Counts replies with these flags. An owner that still needs past owners counts only if this node needs them too:
   * otherwise two owners could each rely on the other's reply.
   */
  #repliesWith(slot: number, query: DigestQuery, index: number, flags: number): number {
    const needingPast = this.#deps.past.areNeeded(slot) ? 0 : query.countOf(index, flags | AWAITS_PAST_OWNERS)
    return query.countOf(index, flags) - needingPast
  }

  #groupOf(slot: number): Group {
    const { roles } = this.#deps
    return roles.groups[roles.groupOf[slot]!]!
  }

  /**
   * Returns the next owner to push this primary's entries to, or undefined if a quorum has them all. Some may be
   * uncommitted writes, which clients are about to read and which must therefore outlive this primary. Complete owners
   * are preferred because they lack the least.
   */
  firstBehind(
    slot: number,
    { replies }: DigestQuery,
    index: number,
    own: SlotSummary,
  ): DigestReply | undefined {
    let holding = 0
    let behind: DigestReply | undefined
    for (let at = 0; at < replies.length; at++) {
      const reply = replies[at]!
      if (!reply.isOwner(index)) continue
      if (own.hasNoEntriesOrRemovals || reply.holdsAll(index) || reply.isEqual(index, own)) holding++
      else if (behind === undefined || (reply.isCompleteOwner(index) && !behind.isCompleteOwner(index)))
        behind = reply
    }
    return holding >= this.#groupOf(slot).acksForQuorum ? undefined : behind
  }

  /** Does a quorum of owners, this node included, hold exactly the same entries? */
  quorumHasSameEntries(
    slot: number,
    replies: readonly DigestReply[],
    index: number,
    own: SlotSummary,
  ): boolean {
    let sameCount = 0
    for (let at = 0; at < replies.length; at++)
      if (replies[at]!.isOwner(index) && replies[at]!.hasSameEntries(index, own)) sameCount++
    return sameCount >= this.#groupOf(slot).acksForQuorum
  }

  /** Whether a reachable owner has not replied yet. */
  isOwnerAwaited(slot: number, query: DigestQuery): boolean {
    return this.#deps.roles.peersOf(slot).some((id) => this.#deps.isPeerAlive(id) && !query.hasReplyFrom(id))
  }

  /** Whether a reachable former owner has not replied yet. It may not have seen the ownership change. */
  #isFormerAwaited(slot: number, query: DigestQuery): boolean {
    const former = this.of(slot, false).slice(this.#deps.roles.peersOf(slot).length)
    return former.some((id) => this.#deps.isPeerAlive(id) && !query.hasReplyFrom(id))
  }

  /** Whether the old primary may still reply. It is the best source for the writes it executed. */
  #isOldPrimaryAwaited(slot: number, oldPrimary: string, query: DigestQuery, index: number): boolean {
    if (query.isFinished || query.hasRepliedAsOwner(index, oldPrimary)) return false
    return this.#deps.roles.peersOf(slot).includes(oldPrimary) && this.#deps.isPeerAlive(oldPrimary)
  }
}
