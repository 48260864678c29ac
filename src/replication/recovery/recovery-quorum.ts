/**
 * Decides which nodes to query about a recovering slot, and whether their replies cover every committed write. There
 * are two conditions:
 *
 * Writes from before the last ownership change are covered if enough past owners have replied (past-owners.ts), or an
 * owner with a complete copy reports that it has already recovered from them.
 *
 * Later writes are stored on a quorum of the current owners, so any of these is sufficient:
 * - a quorum of current owners with complete copies
 * - all current owners, complete or not, since no other node can have more data
 * - a quorum of current owners, complete or not, if no node has restarted since the change and a majority of the
 *   previous owners have complete copies
 *
 * Recovery also waits a bounded time for the old primary and former owners while they are reachable, so that their
 * uncommitted writes get committed instead of being left with an unknown outcome.
 *
 * A node that has lost its last peer has every write, but still waits for another node or for the operator's `forget`.
 * Otherwise two successive node losses would let it acknowledge writes with a single copy, which one restart would
 * lose.
 */
import type { DigestQuery } from '../owner-queries/digest-query.ts'
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import { COMPLETE, NEEDS_PAST, OWNED, type SlotSummary } from '../owner-queries/slot-summary.ts'
import type { OwnerContext } from '../ownership/context.ts'
import type { Group } from '../ownership/owners-table.ts'
import { HEARD, HEARD_COMPLETE, HEARD_RECOVERED, UNHEARD } from '../ownership/past-owners.ts'
import type { PendingSlots } from '../rebalance/pending-slots.ts'

export interface RecoveryQuorumParts extends Pick<OwnerContext, 'selfId' | 'roles' | 'past' | 'mayAnswer'> {
  readonly pending: PendingSlots
  /** Whether the node is an admitted member or is leaving gracefully. */
  readonly isMember: (id: string) => boolean
  readonly isComplete: (slot: number) => boolean
}

/** Cached query targets. Adjacent slots usually have the same current and past owners. */
interface Queried {
  readonly owners: readonly string[]
  readonly past: readonly string[]
  readonly joined: readonly string[]
}

/** A cached decision for one slot, with all of its inputs. */
interface Decision {
  readonly slot: number
  readonly query: DigestQuery
  readonly replies: number
  readonly flagsKey: number
  readonly isComplete: boolean
  readonly mayWait: boolean
  readonly mayGoOn: boolean
}

export class RecoveryQuorum {
  readonly #parts: RecoveryQuorumParts
  readonly #self: readonly string[]
  /** The most recently merged list, with its inputs. */
  #queried: Queried | null = null
  #decision: Decision | null = null

  constructor(parts: RecoveryQuorumParts) {
    this.#parts = parts
    this.#self = [parts.selfId]
  }

  /** Clears the caches, because ownership or liveness may have changed. */
  forget(): void {
    this.#queried = null
    this.#decision = null
  }

  /**
   * Returns the nodes to query: the other current owners and the reachable past owners. Unless `all` is set, only the
   * latest set of past owners is included. Adjacent slots with the same nodes share one array.
   */
  of(slot: number, all = true): readonly string[] {
    const owners = this.#parts.roles.peersOf(slot)
    const past = this.#parts.past.of(slot, all)
    if (past.length === 0) return owners
    if (this.#queried?.owners !== owners || this.#queried.past !== past)
      this.#queried = { owners, past, joined: this.#joined(owners, past) }
    return this.#queried.joined
  }

  #joined(owners: readonly string[], past: readonly string[]): readonly string[] {
    const { mayAnswer, selfId } = this.#parts
    const former = past.filter((id) => id !== selfId && !owners.includes(id) && mayAnswer(id))
    return former.length === 0 ? owners : [...owners, ...former]
  }

  /** The nodes that may still serve the slot. `holder`: the node that this owner has promised the slot to. */
  serversOf(slot: number, holder: string): readonly string[] {
    return holder === this.#parts.selfId ? this.#self : this.of(slot)
  }

  areNone(slot: number): boolean {
    return this.#parts.roles.peersOf(slot).length === 0 && this.of(slot).length === 0
  }

  /**
   * Whether a queried slot has enough replies to proceed. After `attemptsMax` attempts, it stops waiting for
   * unresponsive former owners.
   *
   * A starting node queries thousands of slots at once, and adjacent slots usually have the same owners and replies, so
   * the previous decision is reused where possible.
   */
  mayGoOn(slot: number, attemptsMax: number): boolean {
    const { attempts, places, queries } = this.#parts.pending
    const query = queries[slot]!
    const flagsKey = query.flagsKeyOf(places[slot]!)
    const isComplete = this.#parts.isComplete(slot)
    const mayWait = attempts[slot]! < attemptsMax
    const last = this.#decision
    const isKnown =
      last !== null &&
      query === last.query &&
      query.answers.length === last.replies &&
      flagsKey === last.flagsKey &&
      isComplete === last.isComplete &&
      mayWait === last.mayWait &&
      this.#areAlike(slot, last.slot)
    if (isKnown) return last.mayGoOn
    const mayGoOn = this.#judge(slot, query, isComplete, mayWait)
    const replies = query.answers.length
    this.#decision = Number.isSafeInteger(flagsKey)
      ? { slot, query, replies, flagsKey, isComplete, mayWait, mayGoOn }
      : null
    return mayGoOn
  }

  /** Whether both slots have the same current and past owners, so that the same replies suffice for both. */
  #areAlike(slot: number, last: number): boolean {
    const { past, pending, roles } = this.#parts
    const { holders, isClaim, queries } = pending
    // The previous slot has recovered or restarted, so the cached decision belongs to another query.
    if (queries[last] !== queries[slot]) return false
    if (isClaim[slot] !== isClaim[last] || holders[slot] !== holders[last]) return false
    return roles.groupOf[slot] === roles.groupOf[last] && past.areAlike(slot, last)
  }

  #judge(slot: number, query: DigestQuery, isComplete: boolean, mayWait: boolean): boolean {
    const { holders, isClaim, places } = this.#parts.pending
    const place = places[slot]!
    if (!this.isPastKnown(slot, isComplete, query, place)) return false
    if (!this.#isPresentKnown(slot, isComplete, query, place)) return false
    if (mayWait && this.#isFormerAwaited(slot, query)) return false
    return isClaim[slot] === 0 || !this.#isHolderAwaited(slot, holders[slot]!, query, place)
  }

  /** Whether the replies cover every write committed before the last ownership change. */
  isPastKnown(slot: number, isComplete: boolean, query: DigestQuery | null, place: number): boolean {
    const { isMember, past, roles, selfId } = this.#parts
    if (!past.areNeeded(slot)) return true
    if (roles.peersOf(slot).length === 0 && past.hasLostOwner(slot, isMember)) return false
    const complete = query === null ? 0 : query.countOf(place, OWNED | COMPLETE)
    if (query !== null && complete > query.countOf(place, OWNED | COMPLETE | NEEDS_PAST)) return true
    const replyOf = (id: string): number => {
      if (id === selfId) return isComplete ? HEARD_COMPLETE : HEARD
      const flags = query?.flagsOf(place, id) ?? 0
      if (flags === 0) return UNHEARD
      if ((flags & COMPLETE) === 0) return HEARD
      return (flags & NEEDS_PAST) === 0 ? HEARD_RECOVERED : HEARD_COMPLETE
    }
    return past.haveReplied(slot, replyOf, selfId)
  }

  /** Whether the replies cover every write committed since the last ownership change. */
  #isPresentKnown(slot: number, isComplete: boolean, query: DigestQuery, place: number): boolean {
    const { acksForQuorum, peerIds } = this.#groupOf(slot)
    const owners = this.#repliesWith(slot, query, place, OWNED)
    if (owners >= peerIds.length) return true
    // Without a complete local copy, the complete peers must intersect every quorum that included this node.
    const needed = isComplete ? acksForQuorum : peerIds.length - acksForQuorum + 1
    if (this.#repliesWith(slot, query, place, OWNED | COMPLETE) >= Math.max(acksForQuorum, needed))
      return true
    return owners >= acksForQuorum && this.#isCertain(slot, isComplete, query, place)
  }

  /** Does a majority of the owners before the latest change have complete copies, and has no node restarted since? */
  #isCertain(slot: number, isComplete: boolean, query: DigestQuery, place: number): boolean {
    const { past, selfId } = this.#parts
    const before = past.beforeChange(slot)
    const needingPast = past.areNeeded(slot) ? 0 : NEEDS_PAST
    let complete = isComplete && before.includes(selfId) ? 1 : 0
    for (const { flags, peerId } of query.answers)
      if ((flags[place]! & (COMPLETE | needingPast)) === COMPLETE && before.includes(peerId)) complete++
    return before.length > 0 && complete > before.length >> 1
  }

  /**
   * Counts replies with these flags. An owner that still needs past owners counts only if this node needs them too:
   * otherwise two owners could each rely on the other's reply.
   */
  #repliesWith(slot: number, query: DigestQuery, place: number, flags: number): number {
    const needingPast = this.#parts.past.areNeeded(slot) ? 0 : query.countOf(place, flags | NEEDS_PAST)
    return query.countOf(place, flags) - needingPast
  }

  #groupOf(slot: number): Group {
    const { roles } = this.#parts
    return roles.groups[roles.groupOf[slot]!]!
  }

  /**
   * Returns the next owner to push this primary's entries to, or undefined if a quorum has them all. Some may be
   * uncommitted writes, which clients are about to read and which must therefore outlive this primary. Complete owners
   * are preferred because they lack the least.
   */
  firstBehind(
    slot: number,
    { answers }: DigestQuery,
    place: number,
    own: SlotSummary,
  ): DigestReply | undefined {
    let holding = 0
    let behind: DigestReply | undefined
    for (let at = 0; at < answers.length; at++) {
      const answer = answers[at]!
      if (!answer.isOwner(place)) continue
      if (own.isNothing || answer.holdsAll(place) || answer.isEqual(place, own)) holding++
      else if (behind === undefined || (answer.isCompleteOwner(place) && !behind.isCompleteOwner(place)))
        behind = answer
    }
    return holding >= this.#groupOf(slot).acksForQuorum ? undefined : behind
  }

  /** Does a quorum of owners, this node included, hold exactly the same entries? */
  holdSame(slot: number, answers: readonly DigestReply[], place: number, own: SlotSummary): boolean {
    let sameCount = 0
    for (let at = 0; at < answers.length; at++)
      if (answers[at]!.isOwner(place) && answers[at]!.hasSameEntries(place, own)) sameCount++
    return sameCount >= this.#groupOf(slot).acksForQuorum
  }

  /** Whether a reachable owner has not replied yet. */
  isOwnerAwaited(slot: number, query: DigestQuery): boolean {
    return this.#parts.roles.peersOf(slot).some((id) => this.#parts.mayAnswer(id) && !query.hasHeard(id))
  }

  /** Whether a reachable former owner has not replied yet. It may not have seen the ownership change. */
  #isFormerAwaited(slot: number, query: DigestQuery): boolean {
    const former = this.of(slot, false).slice(this.#parts.roles.peersOf(slot).length)
    return former.some((id) => !query.hasHeard(id))
  }

  /** Whether the old primary may still reply. It is the best source for the writes it executed. */
  #isHolderAwaited(slot: number, holder: string, query: DigestQuery, place: number): boolean {
    if (query.isOver || query.hasReplied(place, holder)) return false
    return this.#parts.roles.peersOf(slot).includes(holder) && this.#parts.mayAnswer(holder)
  }
}
