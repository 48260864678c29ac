/**
 * Recovery quorum [Rule, with the memory of one decision]: which nodes are queried about a recovering slot, and whether
 * their replies are enough to know every confirmed write. That takes two answers:
 *
 *   1. Writes from before the last change of owners: enough past owners have replied (past-owners.ts), or a complete owner
 *      reports that it has already heard from them.
 *   2. Writes since then. A confirmed write is on a quorum of today's owners. So each of these is enough:
 *      - a quorum of today's owners with complete copies
 *      - all of today's owners, complete or not: no node is left that could know more
 *      - a quorum of today's owners, complete or not, if no node has restarted since the change, and a majority of the
 *        owners before it has complete copies
 *
 * The old primary and former owners are waited for all the same while they may reply, but not for ever: the writes they have
 * run and no quorum has confirmed are then confirmed here instead of left open.
 *
 * A node that has lost its last peer knows every write, but it waits too: for another node, or for the operator's `forget`.
 * Otherwise two absences in a row would let it confirm writes with one copy, and one restart would lose them.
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
  /** Is the node admitted, or on its way out in good order? */
  readonly isMember: (id: string) => boolean
  readonly isComplete: (slot: number) => boolean
}

/** Adjacent slots mostly have the same owners, now and before: then the same nodes are queried. */
interface Queried {
  readonly owners: readonly string[]
  readonly past: readonly string[]
  readonly joined: readonly string[]
}

/** Everything that a decision on a slot was based on. */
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
  /** The list made last, and the lists it was made from. */
  #queried: Queried | null = null
  #decision: Decision | null = null

  constructor(parts: RecoveryQuorumParts) {
    this.#parts = parts
    this.#self = [parts.selfId]
  }

  /** Owners, or this node's beliefs about who is alive, may have changed. */
  forget(): void {
    this.#queried = null
    this.#decision = null
  }

  /**
   * The nodes to query: the other owners of today, and past owners that may reply. Of several earlier sets of owners, the
   * latest only, or `all`. Adjacent slots with the same nodes share one array.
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
   * May a queried slot go on with the replies it has so far? `attemptsMax`: after so many attempts, silent former owners are
   * no longer waited for.
   *
   * Adjacent slots mostly have the same owners, now and before, and the same replies. Then the decision on the last slot is
   * reused: a node that starts queries thousands of slots at once.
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

  /** Do both slots have the same owners, now and before, so that the same replies are enough for both? */
  #areAlike(slot: number, last: number): boolean {
    const { past, pending, roles } = this.#parts
    const { holders, isClaim, queries } = pending
    // The last slot has recovered, or begun anew: the decision was about another query.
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

  /** Do the replies prove that every write is known that was confirmed before the last change of owners? */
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

  /** The same for the writes since. */
  #isPresentKnown(slot: number, isComplete: boolean, query: DigestQuery, place: number): boolean {
    const { acksForQuorum, peerIds } = this.#groupOf(slot)
    const owners = this.#repliesWith(slot, query, place, OWNED)
    if (owners >= peerIds.length) return true
    // Without a complete copy here: so many that each quorum this node may have been part of includes one of them.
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
   * The next owner to push this primary's entries to; undefined: a quorum has all of them. Some may be unconfirmed writes:
   * clients will read them here, so they must survive this primary. Complete owners come first: they lack least.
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

  /** True if an owner that may reply has not replied. */
  isOwnerAwaited(slot: number, query: DigestQuery): boolean {
    return this.#parts.roles.peersOf(slot).some((id) => this.#parts.mayAnswer(id) && !query.hasHeard(id))
  }

  /** The same for a former owner: perhaps it has not heard of the change of owners yet. */
  #isFormerAwaited(slot: number, query: DigestQuery): boolean {
    const former = this.of(slot, false).slice(this.#parts.roles.peersOf(slot).length)
    return former.some((id) => !query.hasHeard(id))
  }

  /** True if the old primary may still reply: it knows best which writes it has run. */
  #isHolderAwaited(slot: number, holder: string, query: DigestQuery, place: number): boolean {
    if (query.isOver || query.hasReplied(place, holder)) return false
    return this.#parts.roles.peersOf(slot).includes(holder) && this.#parts.mayAnswer(holder)
  }
}
