/**
 * Implements slot recovery: a new primary obtains all committed writes of a slot before serving it.
 *
 * Problem: a write commits as soon as a quorum of the slot's owners has it, so the other owners may miss it. When the
 * primary dies, the next owner in rank order takes over, and it may be one that missed the write. If it served
 * immediately, clients could read a stale value after an acknowledged write. The slot therefore starts out
 * "recovering", and its requests are parked until it is "recovered".
 *
 * Before replying to clients, a new primary must:
 * 1. Have every committed write. It sends the other owners a digest query and pulls newer entries. A deletion whose
 *    tombstone was purged cannot be pulled, so it also checks its entries against each owner with a later purge mark,
 *    drops the deleted ones, and adopts the mark (store/purge-marks.ts).
 * 2. Fence older primaries. The query carries a claim, which is an election for this slot under a new, higher term. An
 *    owner that grants the claim promises to reject writes with lower terms from then on (claims.ts).
 * 3. Replicate its own copy. The copy may hold uncommitted writes that clients are about to read, so the primary pushes
 *    them until a quorum has them.
 *
 * Required replies (recovery-quorum.ts): a copy is "complete" if its node has recovered the slot and lost nothing
 * since. A restarted node begins with incomplete copies. Any of these is sufficient:
 * - A quorum of owners, including the new primary, has complete copies. Any two quorums intersect, so at least one of
 *   them has the write. A primary with an incomplete copy needs more: a complete peer in every quorum it may have been
 *   part of.
 * - All owners have replied, complete or not, since no other node can have more data.
 * - After an ownership change, a majority of the previous owners have complete copies (covering earlier writes), and a
 *   quorum of current owners has replied (covering later ones).
 *
 * If the slot has lost an owner, all current owners may have missed a write. Enough past owners must then reply too,
 * unless a complete owner reports that it has already recovered from them (past-owners.ts). Recovery also waits for the
 * old primary while it is reachable, as the best source for its own uncommitted writes.
 *
 * Example: A, B and C own slot 42, in that order. A is primary in term 7. A quorum is two of the three.
 *   client -> A   SET k new. A and C have it, so it commits and the client gets OK. B misses the write.
 *   A fails       B is next in rank and becomes primary. The slot is recovering, so B parks a GET k.
 *   B -> C        digest query for slot 42, with a claim for term 8
 *   C -> B        claim granted, copy complete, digest. From now on C rejects writes from term 7.
 *   B             B and C are a quorum with complete copies. The digests differ, so B pulls k from C.
 *   B             C has all that B has, so the slot is recovered. B serves it in term 8: GET k returns "new".
 * If A was only partitioned, it can no longer commit writes, because B and C both reject term 7. If C had restarted and
 * lost its copy, only A could still have k, so B would wait until A replies or the operator abandons A's data (CLUSTER
 * FORGET on each node).
 *
 * Steps: the old primary is first asked to drain (leadership-transfer.ts). A claim that may fail is preceded by a
 * pre-vote (pre-vote.ts), which makes the slot due again if it succeeds. Then:
 *
 *   due -> queried -> enough replies -> pull newer entries, drop deleted ones, push uncommitted ones -> recovered
 *    ^        |  too few replies, or a pull failed
 *    +----- backoff
 *
 * A replica with an incomplete copy recovers the same way, but without claiming or pushing. After recovery, the push
 * queue repairs complete owners whose digests still differ.
 *
 * Tails are adopted atomically in the last step (atomic/tail-recovery.ts). In single-primary mode they span slots, so
 * the primary makes an all-slot claim: one query and one term for all slots, which finish together. This blocks all
 * requests and runs too rarely to be JIT-optimized. Per-slot code therefore avoids closures and iterators, and while
 * all slots are in the same state, each step up to the digest comparison runs only for slot 0 and is copied to the
 * rest.
 */

import { assertionFailed } from '../../assertion.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { DigestQuery, type DigestQueryEvents } from '../owner-queries/digest-query.ts'
import { type DigestReply, PRE_VOTE, type PurgeMark } from '../owner-queries/digest-query-codec.ts'
import { COMPLETE, GRANTED, OWNED, SlotSummary } from '../owner-queries/slot-summary.ts'
import { isUniform } from '../ownership/columns.ts'
import type { CompleteSlots } from '../ownership/complete-slots.ts'
import { ELSEWHERE, RECOVERING, SERVING } from '../ownership/slot-roles.ts'
import { DELAYED, DUE, FINISHED, PendingSlots, QUERIED, READY } from '../rebalance/pending-slots.ts'
import { TAKE_OVER_MS } from './leadership-transfer.ts'
import { needsPreVote } from './pre-vote.ts'
import type { RecoveryDeps } from './recovery-deps.ts'
import { RECOVERY_LIMITS } from './recovery-limits.ts'
import { RecoveryQuorum } from './recovery-quorum.ts'

const NO_REPLIES: readonly DigestReply[] = []

interface Exchange {
  isNeeded(): boolean
  readonly done: (isDone: boolean) => void
}

export class SlotRecovery implements DigestQueryEvents {
  limits = { ...RECOVERY_LIMITS }
  readonly counters = {
    queries: 0,
    recovered: 0,
    madeComplete: 0,
    pulls: 0,
    pushes: 0,
    exchangesFailed: 0,
    retries: 0,
  }
  readonly #deps: RecoveryDeps
  readonly completeSlots: CompleteSlots
  /** When this node last claimed each slot, or lost it to another node's claim. */
  readonly #claimedMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  readonly #pending = new PendingSlots()
  /** Pulls and pushes in flight, including those of slots that have since restarted. */
  #exchangesInFlight = 0
  readonly #recoveryQuorum: RecoveryQuorum
  readonly #queries = new Set<DigestQuery>()
  /** This replica expects an all-slot claim above `term` until `untilMs`. */
  #expected = { term: 0, untilMs: 0 }
  /** The highest version that this node had seen at its last query. */
  #lastVersion = 0
  #queriedAtMs = 0
  #hasReportedReady = false
  #isAdvancing = false
  readonly #justRecovered: number[] = []
  readonly #localSummary = new SlotSummary()

  constructor(deps: RecoveryDeps) {
    this.#deps = deps
    this.completeSlots = deps.completeSlots
    const isComplete = (slot: number): boolean => this.isComplete(slot)
    this.#recoveryQuorum = new RecoveryQuorum({ ...deps, pending: this.#pending, isComplete })
  }

  /** Number of slots still recovering. */
  get pendingCount(): number {
    return this.#pending.count
  }

  /** Number of owned slots without a complete local copy. */
  get missingCount(): number {
    return this.completeSlots.missing
  }

  isComplete(slot: number): boolean {
    return this.completeSlots.isComplete(slot)
  }

  /** Whether this replica cannot acknowledge writes to the slot, because too few owners reported their promises. */
  isBlocked(slot: number): boolean {
    const { attempts, isClaim } = this.#pending
    const hasFailed = this.#pending.has(slot) && isClaim[slot] === 0 && attempts[slot]! > 0
    return hasFailed && !this.#deps.claims.isInformed(slot)
  }

  /**
   * Whether this replica is fetching the slot and no queried owner has reported that a primary has served in a term
   * later than `term`.
   */
  isImporting(slot: number, term: number): boolean {
    const { isClaim, queryIndexes, queries } = this.#pending
    const isLatest = ({ servedTerms }: DigestReply): boolean => servedTerms[queryIndexes[slot]!]! <= term
    return isClaim[slot] === 0 && queries[slot]?.replies.every(isLatest) === true
  }

  /**
   * A rollback dropped keys from the slot (from any slot, in single-primary mode), which invalidates earlier
   * comparisons.
   */
  onRolledBack(slot: number): void {
    const { roles } = this.#deps
    for (const other of roles.isSinglePrimary ? this.#pending.slots : [slot])
      if (this.#pending.has(other)) this.#pending.delayUntil(other, 0)
    roles.demote(slot)
  }

  /** Starts recovering the slots gained in an ownership change. Call after `SlotRoles.update`. */
  onOwners(): void {
    if (this.#bootstrapStandalone([])) return
    const { claims, roles } = this.#deps
    const change = this.#latestChange()
    const nowMs = this.#deps.clock.monotonicMs()
    this.#expected = { term: claims.termOf(0), untilMs: nowMs + this.limits.claimsFirstMs }
    const isPendingUniform = this.#pending.count === 0 || this.#pending.areUniform
    const wereAllOwned = this.completeSlots.ownedCount === SLOT_COUNT
    const count =
      isPendingUniform && wereAllOwned && claims.haveOneHolder && this.#areUniform ? SLOT_COUNT : 1
    for (let slot = 0; slot < SLOT_COUNT; slot += count) {
      const isOwned = roles.owns(slot)
      const isNew = this.completeSlots.setOwned(slot, isOwned)
      // A recovery started by `SlotRoles.update` already queries the new owners.
      const isPending = this.#pending.has(slot)
      const isOpen = isNew || this.#deps.past.areNeeded(slot)
      const isStale = isPending ? this.#pending.changes[slot] !== change : isOpen
      if (isOwned && isStale) this.#begin(slot, roles.roles[slot] === RECOVERING, nowMs, count)
      if (isOwned) continue
      claims.release(slot)
      this.#pending.drop(slot)
    }
    this.#pump()
  }

  /** Marks all copies as incomplete after this node has been out of the mesh. */
  forgetAll(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.completeSlots.isOwned(slot)) continue
      this.completeSlots.markIncomplete(slot)
      this.#begin(slot, this.#deps.roles.roles[slot] === RECOVERING)
    }
    this.#pump()
  }

  /** Fetches the writes that this replica has missed. Its copies stay complete, because it has lost nothing. */
  catchUp(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (this.completeSlots.isOwned(slot) && !this.#pending.has(slot)) this.#begin(slot, false)
    this.#pump()
  }

  /** Recovers slots from which this primary dropped keys that may hold committed writes (atomic/script-rollback.ts). */
  forget(slots: readonly number[]): void {
    this.#deps.past.journal?.onDataDropped()
    for (const slot of slots) this.completeSlots.markIncomplete(slot)
    this.#deps.roles.demoteEach(slots)
  }

  /** This node has become the primary of these slots, or must recover them again. */
  onRecovering(slots: readonly number[]): void {
    if (slots.length === SLOT_COUNT && this.#bootstrapStandalone(slots)) return
    const nowMs = this.#deps.clock.monotonicMs()
    // A standalone node sends no query, which is where terms are normally equalized.
    if (this.#isClaimingAllSlots && this.#deps.roles.table.copies === 1) this.#deps.claims.equalizeTerms()
    this.#latestChange()
    const isWhole = slots.length === SLOT_COUNT && this.#deps.claims.haveOneHolder
    if (isWhole && this.#areUniform) this.#begin(0, true, nowMs, SLOT_COUNT)
    else for (let at = 0; at < slots.length; at++) this.#begin(slots[at]!, true, nowMs)
    this.#pump()
  }

  /**
   * This primary has granted another owner's claim of these slots. If it still is their primary, it claims them again,
   * but only after `reclaimMs`.
   */
  onPreempted(slots: readonly number[]): void {
    const { roles } = this.#deps
    const nowMs = this.#deps.clock.monotonicMs()
    for (const slot of roles.isSinglePrimary ? roles.roles.keys() : slots) {
      this.#claimedMs[slot] = nowMs
      if (roles.roles[slot] === RECOVERING) this.#begin(slot, true)
    }
    roles.demoteEach(slots)
  }

  /** The old primary has finished its work on these slots, or does not reply: their owners can be queried. */
  onTakenOver(slots: readonly number[]): void {
    const pending = this.#pending
    if (pending.areUniform && pending.phases[0] === DELAYED && slots.length >= SLOT_COUNT)
      this.#setAllPhases(DUE)
    else
      for (let at = 0; at < slots.length; at++)
        if (pending.phases[slots[at]!] === DELAYED) pending.setPhase(slots[at]!, DUE)
    this.#pump()
  }

  /** This node is no longer the primary of these slots. */
  onLost(slots: readonly number[]): void {
    const pending = this.#pending
    for (const slot of slots) {
      if (!pending.has(slot) || pending.isClaim[slot] === 0) continue
      if (this.completeSlots.isMissing(slot) || this.#deps.past.areNeeded(slot)) this.#begin(slot, false)
      else pending.drop(slot)
    }
    this.#pump()
  }

  onTick(nowMs: number): void {
    // The old primary may need a withheld ack in order to drain, and only a query releases it.
    const [withheld] = this.#deps.replica.withheldSlots
    this.#pending.onTick(nowMs, withheld === undefined ? this.#awaitsYield : undefined)
    for (const query of this.#queries) query.retry(nowMs)
    this.#pump()
  }

  /** A claim deposes the old primary. So does any query, if that node no longer owns the slot (owner-replies.ts). */
  readonly #awaitsYield = (slot: number): boolean => {
    const { attempts, oldPrimaries, isClaim } = this.#pending
    if (attempts[slot] !== 0 || !this.#deps.isYielding(oldPrimaries[slot]!)) return false
    return isClaim[slot] === 1 || !this.#deps.roles.peersOf(slot).includes(oldPrimaries[slot]!)
  }

  prepare(query: DigestQuery, reply: DigestReply, done: (isDone: boolean) => void): void {
    const { isClaim, queries, terms } = this.#pending
    this.#deps.tails.collect(
      query.slots,
      reply,
      (slot) => queries[slot] === query && isClaim[slot] === 1 && terms[slot] !== PRE_VOTE,
      done,
    )
  }

  onReply(query: DigestQuery, reply: DigestReply): void {
    this.#deps.importing.expect(reply.meanSlotBytes)
    const isRefused = this.#pending.isClaim[0] === 1 && reply.isOwner(0) && (reply.flags[0]! & GRANTED) === 0
    if (!this.#isUniformForAll(query, reply)) this.#applyReplyPerSlot(query, reply)
    else if (isRefused) reply.flags.fill(0)
    else if (this.#concludeQuery(0)) {
      if (!query.isPreVote(0)) for (let slot = 1; slot < SLOT_COUNT; slot++) this.#deps.claims.inform(slot)
      this.#pending.copyFirst()
    }
    if (!query.isFinished) this.#pump()
  }

  /** Whether the reply has no higher term, and its result for slot 0 applies to all slots. */
  #isUniformForAll(query: DigestQuery, reply: DigestReply): boolean {
    const { areUniform, phases, queries } = this.#pending
    if (!areUniform || queries[0] !== query || phases[0] !== QUERIED || !this.#areUniform) return false
    const hasNewTerm = reply.highestTerm > this.#deps.claims.termOf(0)
    if (hasNewTerm || !query.replies.every((each) => each.isUniform)) return false
    // The owners before the latest change matter only if a copy is incomplete (recovery-quorum.ts).
    const areComplete = this.isComplete(0) && query.countOf(0, OWNED) === query.countOf(0, OWNED | COMPLETE)
    return areComplete || this.#deps.past.isLatestChangeUniform
  }

  /** Whether all slots have the same current owners, past owners and local state. False on a standalone node. */
  get #areUniform(): boolean {
    const { claims, past, roles } = this.#deps
    if (!roles.isSinglePrimary || !roles.ownsAll || roles.lists.all.length > 1 || roles.table.copies === 1)
      return false
    const isCompletenessUniform =
      this.completeSlots.missing === 0 || this.completeSlots.missing === SLOT_COUNT
    return (
      isCompletenessUniform &&
      claims.haveOneTerm &&
      past.areAllUniform &&
      isUniform(roles.roles) &&
      isUniform(this.#claimedMs)
    )
  }

  #setAllPhases(phase: number): void {
    this.#pending.setPhase(0, phase)
    this.#pending.copyFirst()
  }

  #applyReplyPerSlot(query: DigestQuery, reply: DigestReply): void {
    const { claims, past, roles } = this.#deps
    const { isClaim, phases, queries } = this.#pending
    for (let index = 0; index < query.slots.length; index++) {
      const slot = query.slots[index]!
      const isOwner = reply.isOwner(index)
      if (!isOwner && !past.areNeeded(slot)) continue
      // An owner that has promised a higher term would reject this primary's writes, so the slot must be reclaimed. For
      // a former owner, the purge mark may be the only remaining record of its terms.
      const term = isOwner ? reply.promisedTerms[index]! : (reply.purgeMarks.get(index)?.term ?? 0)
      if (claims.learn(slot, term)) roles.demote(slot)
      const hasRecovered = !this.#pending.has(slot) && roles.roles[slot] === SERVING
      if (isOwner && hasRecovered && !query.isPreVote(index)) {
        this.#localSummary.measure(this.#deps.space, slot)
        this.#offer(slot, index, [reply])
      }
      if (queries[slot] !== query) continue
      // An owner that does not grant the claim counts as one that has not replied.
      if (isOwner && isClaim[slot] === 1 && (reply.flags[index]! & GRANTED) === 0) reply.flags[index] = 0
      else if (phases[slot] === QUERIED) this.#concludeQuery(slot)
    }
  }

  /**
   * Queues a push of the recovered slot to each complete owner whose digest differs. `#localSummary` must hold this
   * slot's summary.
   */
  #offer(slot: number, index: number, replies: readonly DigestReply[]): void {
    const { repairs } = this.#deps
    for (let at = 0; at < replies.length; at++)
      if (!replies[at]!.isEqual(index, this.#localSummary) && replies[at]!.isCompleteOwner(index))
        repairs.offer(replies[at]!.peerId, slot)
  }

  onEnd(query: DigestQuery): void {
    if (!this.#queries.delete(query)) assertionFailed('A digest query must complete only once.')
    const { phases, queries } = this.#pending
    const nowMs = this.#deps.clock.monotonicMs()
    for (let index = 0; index < query.slots.length; index++) {
      const slot = query.slots[index]!
      if (queries[slot] !== query || phases[slot] !== QUERIED) continue
      if (!this.#concludeQuery(slot)) this.#backOff(slot, nowMs)
    }
    this.#pump()
  }

  /** `count` is 1, or SLOT_COUNT if all slots are in the same state. */
  #begin(slot: number, isClaim: boolean, nowMs = this.#deps.clock.monotonicMs(), count = 1): void {
    this.#pending.drop(slot)
    const change = this.#latestChange()
    const isAlone = this.#recoveryQuorum.hasNoPeersToQuery(slot)
    const isCovered = isAlone && this.#recoveryQuorum.coversPastWrites(slot, this.isComplete(slot), null, 0)
    // There is no node to query, so this is the only copy.
    if (isCovered) {
      this.#noteRecovered(slot, isClaim ? this.#claim(slot, nowMs) : 0)
      return isClaim ? this.#deps.tails.adopt(slot, NO_REPLIES) : undefined
    }
    const dueMs = isClaim ? this.#claimedMs[slot]! + this.limits.reclaimMs : 0
    const oldPrimary = this.#deps.claims.holderOf(slot)
    this.#pending.begin(slot, isClaim, oldPrimary, change)
    if (isAlone) return this.#backOff(slot, nowMs, false)
    this.#pending.delayUntil(slot, dueMs > nowMs ? dueMs : nowMs + TAKE_OVER_MS + this.#deps.roundTripMs())
    if (count === SLOT_COUNT) this.#pending.copyFirst()
    if (dueMs <= nowMs)
      this.#deps.takeOver(slot, slot + count, this.#recoveryQuorum.serversOf(slot, oldPrimary))
  }

  /** Fast path of `#begin` for a node that has never had a peer or a term. `claimed` is either all slots or empty. */
  #bootstrapStandalone(claimed: readonly number[]): boolean {
    const { claims, exchange, past, roles, selfId } = this.#deps
    this.#latestChange()
    const isAlone = roles.ownsAll && roles.table.copies === 1 && past.isEmpty
    if (!isAlone || !claims.isBlank || this.#pending.count > 0) return false
    this.counters.madeComplete += this.completeSlots.markAllComplete()
    claims.informAll()
    if (claimed.length > 0) {
      claims.promiseAll(selfId, 1)
      exchange.space.terms.fill(1)
      this.#claimedMs.fill(this.#deps.clock.monotonicMs())
      this.counters.recovered += SLOT_COUNT
      this.#deps.onRecovered(claimed)
    }
    this.#pump()
    return true
  }

  get #isClaimingAllSlots(): boolean {
    return this.#deps.roles.isSinglePrimary && this.#deps.roles.recoveringSlot !== -1
  }

  /**
   * Whether to query only the slots that block requests. In single-primary mode, all requests are waiting for this
   * replica's reply to an all-slot claim and then for its acks. In sharded mode, they are waiting for all nodes to
   * learn the new owners and yield, and slots stay delayed until then.
   */
  #shouldDeferToClaim(nowMs: number): boolean {
    const { claims, isWritten, roles } = this.#deps
    const { term, untilMs } = this.#expected
    if (!roles.isSinglePrimary) return nowMs < untilMs && this.#pending.counts[DELAYED]! > 0
    const isReplica = roles.roles[0] === ELSEWHERE
    return isReplica && nowMs < untilMs && (claims.termOf(0) === term || isWritten())
  }

  #backOff(slot: number, nowMs = this.#deps.clock.monotonicMs(), isAll = this.#isClaimingAllSlots): void {
    const { backoffMsMax, backoffMsMin } = this.limits
    this.counters.retries++
    if (isAll) this.#pending.backOffAll(nowMs, backoffMsMin, backoffMsMax)
    else this.#pending.backOff(slot, nowMs, backoffMsMin, backoffMsMax)
  }

  /** Sequence number of the latest ownership change. Recoveries that began before it are restarted. */
  #latestChange(): number {
    return this.#deps.past.follow(this.#deps.roles.table)
  }

  /**
   * Moves the slot to its next phase and returns true if enough owners have replied. Except in a pre-vote, that also
   * recovers this node's promises from before a restart.
   */
  #concludeQuery(slot: number): boolean {
    const canProceed = this.#recoveryQuorum.canProceed(slot, this.limits)
    if (!canProceed) return false
    if (this.#pending.terms[slot] === PRE_VOTE) {
      this.#pending.markPreVoteWon(slot)
      return true
    }
    const replyCount = this.#pending.queries[slot]!.countOf(this.#pending.queryIndexes[slot]!, OWNED)
    const peers = this.#deps.roles.peersOf(slot).length
    if (2 * replyCount < peers)
      assertionFailed('A recovery requires replies from a majority.', { slot, replies: replyCount, peers })
    this.#deps.past.journal?.onUsed()
    this.#deps.claims.inform(slot)
    this.#pending.setPhase(slot, READY)
    return true
  }

  /** Advances every slot that can advance, within the limits. */
  #pump(): void {
    // An exchange with nothing to do completes synchronously. The loop that started it continues with its slot.
    if (this.#isAdvancing) return
    this.#queryDue()
    this.#isAdvancing = true
    this.#advanceReady()
    this.#isAdvancing = false
    this.#deps.importing.isUrgent = this.#deps.repairs.isUrgent = this.#isClaimingAllSlots
    this.#deps.importing.pump()
    if (this.#justRecovered.length > 0) this.#deps.onRecovered(this.#justRecovered.splice(0))
    if (this.completeSlots.missing > 0 || this.completeSlots.ownedCount === 0) this.#hasReportedReady = false
    else if (!this.#hasReportedReady) this.#hasReportedReady = this.#deps.onAllComplete()
    this.#recoveryQuorum.clearCache()
  }

  #queryDue(): void {
    const { queriedWhileServingMax, queriedMax, queriedMs, queriesMax, slotsPerQuery } = this.limits
    const { counts, phases } = this.#pending
    while (this.#queries.size < queriesMax && counts[DUE]! > 0) {
      const { replica, waitingSlots } = this.#deps
      const waiting = new Set([...waitingSlots(), ...replica.withheldSlots])
      const hot = [...waiting].filter((slot) => phases[slot] === DUE)
      // Queries supply the imports with slots, so they must keep up with the larger window of a distant source.
      const scale = this.completeSlots.missing > 0 ? this.#deps.importing.windowScale : 1
      const limit = scale * (waiting.size > 0 || this.#deps.isServing() ? queriedWhileServingMax : queriedMax)
      const nowMs = this.#deps.clock.monotonicMs()
      const hasCapacity = counts[QUERIED]! < limit || nowMs - this.#queriedAtMs >= queriedMs
      const isAnyDue = hasCapacity && !this.#shouldDeferToClaim(nowMs)
      if (isAnyDue) this.#queriedAtMs = nowMs
      const count = Math.max(hot.length, isAnyDue ? Math.min(limit, counts[DUE]!) : 0)
      if (this.#isClaimingAllSlots ? counts[DUE]! < this.#pending.count : count === 0) return
      this.#query(hot, this.#isClaimingAllSlots ? counts[DUE]! : Math.min(slotsPerQuery, count))
    }
  }

  #query(hot: readonly number[], slotsMax: number): void {
    const { areUniform, isClaim, phases } = this.#pending
    if (this.#isClaimingAllSlots) this.#deps.claims.equalizeTerms()
    this.#lastVersion = this.#deps.space.hlc.last
    const query = new DigestQuery(this.#deps.exchange, this, slotsMax)
    const nowMs = this.#deps.clock.monotonicMs()
    if (this.#isClaimingAllSlots && areUniform && isClaim[0] === 1 && this.#areUniform)
      this.#addAllToQuery(query, nowMs)
    // The slots of an all-slot claim advance together, so all of them take part in a pre-vote that one needs.
    const isPreVote =
      this.#isClaimingAllSlots && !query.isFull && this.#pending.slots.some(this.#needsPreVote)
    for (const slot of hot) {
      if (query.isFull) break
      if (phases[slot] === DUE) this.#addToQuery(slot, query, nowMs, isPreVote)
    }
    for (let slot = this.#pending.next(DUE, 0); slot >= 0; slot = this.#pending.next(DUE, slot + 1)) {
      if (query.isFull) break
      this.#addToQuery(slot, query, nowMs, isPreVote)
    }
    if (!query.isFull) assertionFailed('The count of due slots must match the queue.', { slotsMax })
    this.#queries.add(query)
    this.counters.queries++
    this.#deps.past.journal?.onQuerying()
    query.start(this.#deps.fingerprint(), nowMs)
  }

  readonly #needsPreVote = (slot: number): boolean => needsPreVote(slot, this.#pending, this.#deps)

  #addAllToQuery(query: DigestQuery, nowMs: number): void {
    const { claims, selfId } = this.#deps
    const { attempts, terms } = this.#pending
    terms[0] = this.#needsPreVote(0) ? PRE_VOTE : this.#nextTerm(0)
    if (terms[0] !== PRE_VOTE) {
      claims.promiseAll(selfId, terms[0])
      this.#claimedMs.fill(nowMs)
    }
    this.#pending.markQueried(0, query, query.add(0, terms[0], this.#recoveryQuorum.of(0, attempts[0]! > 0)))
    this.#pending.copyFirst()
    query.copyFirst()
  }

  #addToQuery(slot: number, query: DigestQuery, nowMs: number, isPreVote: boolean): void {
    const { attempts, isClaim, terms } = this.#pending
    if (isClaim[slot] === 1)
      terms[slot] = isPreVote || this.#needsPreVote(slot) ? PRE_VOTE : this.#claim(slot, nowMs)
    const peerIds = this.#recoveryQuorum.of(slot, attempts[slot]! > 0)
    this.#pending.markQueried(slot, query, query.add(slot, terms[slot]!, peerIds))
  }

  #nextTerm(slot: number): number {
    // An owner may have used the next term to fence a former owner (owner-replies.ts), and would refuse a claim for it.
    return this.#deps.claims.termOf(slot) + (this.#deps.roles.isSinglePrimary ? 2 : 1)
  }

  #claim(slot: number, nowMs: number): number {
    const { claims, selfId } = this.#deps
    const term = this.#nextTerm(slot)
    claims.promise(slot, selfId, term)
    this.#claimedMs[slot] = nowMs
    return term
  }

  #advanceReady(): void {
    const { pullsMax } = this.limits
    const { counts, phases } = this.#pending
    if (counts[READY] === 0) return
    for (const slot of this.#deps.waitingSlots()) {
      if (phases[slot] === READY && this.#exchangesInFlight < pullsMax) this.#advance(slot, true)
    }
    for (let slot = this.#pending.next(READY, 0); slot >= 0; slot = this.#pending.next(READY, slot)) {
      if (this.#exchangesInFlight >= pullsMax) return
      this.#advance(slot, false)
    }
  }

  /** Pulls, drops removed entries, pushes what a quorum lacks, then finishes. `isHot`: requests wait for the slot. */
  #advance(slot: number, isHot: boolean): void {
    const { isClaim, queryIndexes, queries } = this.#pending
    const { replies } = queries[slot]!
    const index = queryIndexes[slot]!
    if (queries[slot]!.slots[index] !== slot)
      assertionFailed('A slot reads its own replies.', { slot, place: index })
    this.#localSummary.measure(this.#deps.exchange.space, slot)
    // Check all replies again after each pull. It may have brought an old value of a key that expired at another owner.
    // That owner's digest was equal before, because digests leave out the tombstones of expired keys.
    for (let at = 0; at < replies.length; at++)
      if (replies[at]!.hasDataToPull(index, this.#localSummary, this.isComplete(slot)))
        return this.#pull(slot, replies[at]!)
    for (let at = 0; at < replies.length; at++)
      if (this.#needsCheck(slot, replies[at]!, index)) return this.#check(slot, replies[at]!, index)
    const behind =
      isClaim[slot] === 1
        ? this.#recoveryQuorum.firstBehind(slot, queries[slot]!, index, this.#localSummary)
        : undefined
    if (behind === undefined || this.#isOnlyCopy(slot, queries[slot]!, index)) this.#finish(slot)
    else if (behind.isCompleteOwner(index) || !this.#isCopyAwaited(slot, isHot)) this.#push(slot, behind)
    else if (queries[slot]!.isFinished) this.#backOff(slot)
    else this.#pending.setPhase(slot, QUERIED)
  }

  /**
   * When a standalone node gains its first peer, requests need not block until the peer has all keys: this copy holds
   * only committed writes, and an incomplete copy counts in no recovery until it has been imported from here.
   */
  #isOnlyCopy(slot: number, query: DigestQuery, index: number): boolean {
    if (!this.#isClaimingAllSlots || !this.isComplete(slot) || !this.#deps.hasOnlyCommitted(slot))
      return false
    const importingCount = query.countOf(index, OWNED) - query.countOf(index, OWNED | COMPLETE)
    return importingCount === this.#deps.roles.peersOf(slot).length
  }

  /** An owner with an incomplete copy fetches the whole slot itself: do not push it as well while another owner may reply. */
  #isCopyAwaited(slot: number, isHot: boolean): boolean {
    const query = this.#pending.queries[slot]!
    const mayWait = this.#pending.attempts[slot]! < this.limits.copyAttemptsMax
    return mayWait && !(isHot && query.isFinished) && this.#recoveryQuorum.isOwnerAwaited(slot, query)
  }

  #pull(slot: number, reply: DigestReply): void {
    this.counters.pulls++
    const { attempts, exchanges, isClaim, queryIndexes, queries } = this.#pending
    for (const { purgeMarks } of queries[slot]!.replies) {
      const mark = purgeMarks.get(queryIndexes[slot]!)
      if (mark !== undefined) mark.isChecked = false
    }
    const isNew = attempts[slot] === 0 && exchanges[slot] === 0 && !this.isComplete(slot)
    // A lagging successor usually lacks only the latest writes. If the digests still differ after fetching those, all
    // keys are compared.
    const mayLag = this.#isClaimingAllSlots && exchanges[slot] === 0 && this.isComplete(slot)
    const afterVersion = mayLag ? this.#lastVersion : 0
    const { done, isNeeded } = this.#exchange(slot, reply, () => {
      if (afterVersion === 0) reply.notePulled(queryIndexes[slot]!)
    })
    this.#deps.importing.enqueue({
      slot,
      peerId: reply.peerId,
      isClaim: isClaim[slot] === 1,
      isNew,
      afterVersion,
      needsCapacity: isClaim[slot] === 0 && !this.isComplete(slot),
      isNeeded,
      done,
    })
  }

  /** Returns the purge mark from a usable reply, if it is later than the local one. */
  #laterMark(slot: number, reply: DigestReply, index: number): PurgeMark | undefined {
    const mark = reply.purgeMarks.get(index)
    if (mark === undefined || reply.flags[index] === 0) return undefined
    const { claims, space } = this.#deps
    const isValid = mark.term <= claims.termOf(slot) && isPossibleVersion(mark.version)
    return isValid && space.tombstones?.purgeMarks.isBelow(slot, mark.version, mark.term) ? mark : undefined
  }

  #needsCheck(slot: number, reply: DigestReply, index: number): boolean {
    if (this.#laterMark(slot, reply, index)?.isChecked !== false) return false
    return this.#deps.space.index.countOf(slot) > 0 && !reply.hasSameEntries(index, this.#localSummary)
  }

  #check(slot: number, reply: DigestReply, index: number): void {
    const exchange = this.#exchange(slot, reply, () => {
      reply.purgeMarks.get(index)!.isChecked = true
    })
    const isClaim = this.#pending.isClaim[slot] === 1
    this.#deps.importing.enqueue({
      slot,
      peerId: reply.peerId,
      isClaim,
      isNew: false,
      isCheck: true,
      ...exchange,
    })
  }

  /** Call only at the end of recovery, because a mark asserts that no earlier committed write is missing. */
  #adoptPurgeMarks(slot: number, replies: readonly DigestReply[], index: number): void {
    const { space } = this.#deps
    for (let at = 0; at < replies.length; at++) {
      const mark = this.#laterMark(slot, replies[at]!, index)
      if (mark === undefined || this.#needsCheck(slot, replies[at]!, index)) continue
      space.hlc.observe(mark.version)
      space.tombstones!.purgeMarks.adopt(slot, mark.version, mark.term)
    }
    // A replica may have missed writes since its query.
    if (this.#pending.isClaim[slot] === 1) space.tombstones?.purgeMarks.onCaughtUp(slot)
  }

  #push(slot: number, reply: DigestReply): void {
    this.counters.pushes++
    const { done } = this.#exchange(slot, reply, () => reply.noteHoldsAll(this.#pending.queryIndexes[slot]!))
    this.#deps.repairs.pushAwaited(reply.peerId, slot, done)
  }

  /**
   * Registers a pull or push. `isNeeded` reports whether the slot is still waiting for it, and `done` must be called
   * when it ends.
   */
  #exchange(slot: number, reply: DigestReply, onDone: () => void): Exchange {
    const isNeeded = this.#pending.exchange(slot)
    this.#exchangesInFlight++
    const done = (isDone: boolean): void => {
      if (!isDone) this.counters.exchangesFailed++
      if (isNeeded()) this.#onExchanged(slot, reply, isDone, onDone)
      if (--this.#exchangesInFlight < 0) assertionFailed('A pull or push must complete only once.', { slot })
      this.#pump()
    }
    return { isNeeded, done }
  }

  #onExchanged(slot: number, reply: DigestReply, isDone: boolean, onDone: () => void): void {
    const { queryIndexes, queries } = this.#pending
    // Older tails from other owners were refused in favor of this one.
    if (!isDone && reply.hasTail[queryIndexes[slot]!] === 1) return this.#backOff(slot)
    if (isDone) onDone()
    else reply.flags[queryIndexes[slot]!] = 0
    if (this.#concludeQuery(slot)) return
    if (queries[slot]!.isFinished) this.#backOff(slot)
    else this.#pending.setPhase(slot, QUERIED)
  }

  #finish(slot: number): void {
    const { counts, isClaim, queries } = this.#pending
    const { replies } = queries[slot]!
    if (isClaim[slot] === 0) return this.#end(slot, replies)
    this.#pending.setPhase(slot, FINISHED)
    if (!this.#isClaimingAllSlots || counts[FINISHED] === this.#pending.count)
      this.#finishClaim(slot, replies)
  }

  #finishClaim(slot: number, replies: readonly DigestReply[]): void {
    const { claims, selfId } = this.#deps
    const { terms } = this.#pending
    const slots = this.#isClaimingAllSlots ? this.#pending.slots : [slot]
    const areHeld = slots.every(
      (each) => claims.holderOf(each) === selfId && claims.termOf(each) === terms[each],
    )
    const { tails } = this.#deps
    const scopes = tails.spansAllSlots ? [slot] : slots
    if (!areHeld || scopes.some((each) => !tails.mayAdopt(each, replies))) return this.#backOff(slot)
    for (let at = 0; at < slots.length; at++) this.#end(slots[at]!, replies)
    for (const each of scopes) tails.adopt(each, replies)
  }

  #end(slot: number, replies: readonly DigestReply[]): void {
    const { isClaim, queryIndexes, terms } = this.#pending
    const term = terms[slot]!
    const wasComplete = this.isComplete(slot)
    this.#localSummary.measure(this.#deps.space, slot)
    this.#adoptPurgeMarks(slot, replies, queryIndexes[slot]!)
    this.#pending.drop(slot)
    this.#noteRecovered(slot, term)
    // A replica that has just imported the slot has nothing to offer its sources.
    if (!wasComplete && isClaim[slot] === 0) return
    const index = queryIndexes[slot]!
    this.#offer(slot, index, replies)
    this.completeSlots.noteShared(
      slot,
      this.#recoveryQuorum.quorumHasSameEntries(slot, replies, index, this.#localSummary),
    )
  }

  /** `term` is the claim's term, or 0 if this node is not the primary. */
  #noteRecovered(slot: number, term: number): void {
    this.#deps.past.journal?.onUsed()
    this.#deps.past.forgetSlot(slot)
    if (this.completeSlots.markComplete(slot)) this.counters.madeComplete++
    this.#deps.claims.inform(slot)
    if (term === 0 || this.#deps.roles.roles[slot] !== RECOVERING) return
    const { claims, exchange, selfId } = this.#deps
    const served = exchange.space.terms[slot]!
    if (claims.termOf(slot) !== term || claims.holderOf(slot) !== selfId)
      assertionFailed('A primary begins to serve only under its own promise.', { slot, term })
    if (term <= served) assertionFailed('Each recovery raises the term.', { slot, term, served })
    exchange.space.terms[slot] = term
    this.counters.recovered++
    this.#justRecovered.push(slot)
  }
}
