/**
 * Slot recovery [Machine]: a new primary learns all confirmed writes of a slot before it serves the slot.
 *
 * WHY. A write is confirmed as soon as a quorum of the slot's owners has it; the other owners may miss it. When the primary
 * dies, the next owner in rank order becomes the primary, and it may be an owner that missed the write. If it replied at once,
 * clients would read an old value after their write was acknowledged. So the slot is first "recovering", and its requests are
 * parked; they run as soon as the slot is "recovered".
 *
 * WHAT A NEW PRIMARY MUST KNOW before it replies to a client:
 *   1. Every confirmed write. So it sends the other owners a digest query, and pulls the entries that are newer there.
 *      A removal whose tombstone is purged cannot be pulled. So it also checks its entries at each owner that has a later
 *      purge mark, drops those that were removed, and takes over the mark (store/purge-marks.ts).
 *   2. That no older primary can confirm anything more. So the query carries a claim: an election for this one slot, under a
 *      new, higher term. An owner that grants the claim rejects effects of lower terms from then on (claims.ts).
 *   3. That its own copy is safe. The copy may hold unconfirmed writes, and clients are about to read them. So the primary
 *      pushes them until a quorum has them.
 *
 * WHEN IT HAS ENOUGH REPLIES (recovery-quorum.ts). A copy is "complete" if its node has recovered the slot once and has lost
 * nothing since; a node that restarts begins with incomplete copies. Each of these is enough:
 *   - A quorum of the owners, the new primary included, has complete copies. Any two quorums share an owner, so at least one of
 *     these owners has the write. A primary with an incomplete copy needs more complete copies among the other owners: each
 *     quorum that it may once have been part of must include one.
 *   - All owners have replied, with complete copies or not: no node is left that could know more.
 *   - After a change of owners: a majority of the owners before the change has complete copies, with the writes until then,
 *     and a quorum of today's owners has replied, with the writes since.
 * If a node that owned the slot before is not an owner any more, today's owners may all have missed a write. Then enough past
 * owners must reply too, or a complete owner must report that it has already heard from them (past-owners.ts).
 * The old primary is waited for as long as it may reply: it knows its unconfirmed writes best.
 *
 * EXAMPLE. Nodes A, B and C own slot 42, in this order. A is the primary under term 7. A quorum is two of the three.
 *   client -> A   SET k new. A and C have it: confirmed, the client gets OK. The effect does not reach B.
 *   A is lost     B is next in rank order and becomes the primary. At B the slot is recovering; a GET k is parked there.
 *   B -> C        digest query for slot 42, with a claim under term 8
 *   C -> B        claim granted, copy complete, digest. From now on C rejects effects under term 7.
 *   B             B and C are a quorum with complete copies. The digests differ: B pulls k from C.
 *   B             C lacks nothing that B has, so the slot is recovered. B serves it under term 8: GET k returns "new".
 * If A was only cut off, it can confirm no write any more: B and C both reject term 7. If C had restarted and lost its copy,
 * only A could still have k: B waits until A replies, or until the operator gives up A's data (CLUSTER FORGET at each node).
 *
 * THE STEPS. First the old primary is asked to finish its work (leadership-transfer.ts). Then:
 *
 *   due -> queried -> enough replies -> newer entries pulled, removed ones dropped, unconfirmed ones pushed -> recovered
 *    ^        |  too few replies, or a pull failed
 *    +----- backoff
 *
 * A replica with an incomplete copy recovers in the same way, but it makes no claim and pushes nothing on the way. After a
 * recovery, the push queue repairs the complete owners whose digests still differ.
 *
 * Uncommitted writes of several keys are adopted as a whole, in the last step (atomic/tail-recovery.ts). With `placement
 * together` they span slots, so the primary makes a joint claim: one query and one term for all slots, which finish together.
 * All requests wait for it, and its code runs too rarely to be optimised. So what runs for each slot has no closures or iterators,
 * and while all slots are alike, each step up to the comparison of digests runs for slot 0 only, and the others copy its result.
 */

import { assertionFailed } from '../../assertion.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { DigestQuery, type DigestQueryEvents } from '../owner-queries/digest-query.ts'
import type { DigestReply, PurgeMark } from '../owner-queries/digest-query-codec.ts'
import type { OwnerParts } from '../owner-queries/key-pull.ts'
import { COMPLETE, GRANTED, OWNED, SlotSummary } from '../owner-queries/slot-summary.ts'
import { isUniform } from '../ownership/columns.ts'
import type { CompleteSlots } from '../ownership/complete-slots.ts'
import { CLAIMS_FIRST_MS } from '../ownership/failover-timing.ts'
import { ELSEWHERE, RECOVERING, SERVING } from '../ownership/slot-roles.ts'
import type { ImportingSlots } from '../rebalance/importing-slots.ts'
import { DUE, FINISHED, PendingSlots, QUERIED, READY, RESTING } from '../rebalance/pending-slots.ts'
import type { PushQueue } from '../rebalance/slot-push.ts'
import { TAKE_OVER_MS } from './leadership-transfer.ts'
import { RecoveryQuorum, type RecoveryQuorumParts } from './recovery-quorum.ts'

const NO_REPLIES: readonly DigestReply[] = []

export interface RecoveryParts extends OwnerParts, Pick<RecoveryQuorumParts, 'isMember'> {
  readonly repairs: PushQueue
  readonly importing: ImportingSlots
  readonly tails?: RecoveredTails
  /** These nodes, perhaps this node too, may still serve a range of slots: `onTakenOver` follows when they have finished. */
  takeOver(start: number, end: number, servers: readonly string[]): void
  isYielding?(holder: string): boolean
  /** Was this node the last one to serve the slot, and is each of its writes confirmed? */
  hasOnlyConfirmed?(slot: number): boolean
  /** Has any client written to this mesh? */
  isWritten?(): boolean
  /** Slots that commands wait for: they are recovered first. */
  waitingSlots(): Iterable<number>
  /** This primary has recovered these slots, and no older primary can confirm a write there any more. */
  onRecovered(slots: readonly number[]): void
  /**
   * This node has complete copies of all its slots, and may say that it is ready. False: not yet, because it is not a
   * member at the moment; the call is repeated.
   */
  onAllComplete(): boolean
}

/** The uncommitted tails of former primaries (atomic/tail-recovery.ts). */
export interface RecoveredTails {
  /** All slots share one tail. */
  readonly isJoint: boolean
  /** Fetches the owner's tails of the claimed slots. `done` follows once, perhaps within the call. */
  collect(
    slots: Uint16Array,
    answer: DigestReply,
    isClaimed: (slot: number) => boolean,
    done: (isDone: boolean) => void,
  ): void
  /** False: the owners have to be asked again. */
  mayAdopt(slot: number, answers: readonly DigestReply[]): boolean
  /** This node is about to serve the slot under its new term; after a joint claim, all slots. */
  adopt(slot: number, answers: readonly DigestReply[]): void
}

interface RecoveryLimits {
  /** Digest queries under way, and slots in each. A reply for 512 slots costs either side about a millisecond. */
  queriesMax: number
  /**
   * While so many slots await replies, a query holds only slots that requests wait for: more would make each round trip of those
   * slow. But an owner may be silent, so that holds only for so long after the last query.
   */
  queriedMax: number
  queriedMs: number
  slotsPerQuery: number
  /** Takes the place of `queriedMax` and `slotsPerQuery` while requests wait, or this node serves clients. */
  queriedBesideRequestsMax: number
  /** Slots being pulled or pushed at the same time. Within this limit, `ImportingSlots` and `PushQueue` queue them. */
  pullsMax: number
  /** Attempts after which a slot no longer waits for a silent former owner that is believed to be alive. */
  formerAttemptsMax: number
  /** The same for a silent owner that probably has the whole slot, before the slot is pushed to an incomplete one. */
  copyAttemptsMax: number
  /** Pause before a slot is tried again after a failure; it doubles. */
  backoffMsMin: number
  backoffMsMax: number
  /**
   * Least time between two claims of a slot. Two owners that believe each other dead claim it in turn. The pause lets
   * each of them serve for a while, until they have heard of each other.
   */
  reclaimMs: number
  /** How long after a change of owners queries are put off for which no request waits. */
  claimsFirstMs: number
}

const RECOVERY_LIMITS: RecoveryLimits = {
  queriesMax: 16,
  queriedMax: 1024,
  queriedMs: 100,
  slotsPerQuery: 512,
  queriedBesideRequestsMax: 128,
  pullsMax: SLOT_COUNT,
  formerAttemptsMax: 14,
  copyAttemptsMax: 2,
  backoffMsMin: 20,
  backoffMsMax: 500,
  reclaimMs: 100,
  claimsFirstMs: CLAIMS_FIRST_MS,
}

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
  readonly #parts: RecoveryParts
  readonly memory: CompleteSlots
  /** When this node last claimed each slot, or lost it to another node's claim. */
  readonly #claimedMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  readonly #pending = new PendingSlots()
  /** Pulls and pushes, also those of slots that have begun anew since. */
  #exchangesUnderWay = 0
  readonly #recoveryQuorum: RecoveryQuorum
  readonly #queries = new Set<DigestQuery>()
  /** The term before the joint claim that this replica expects, and until when it does. */
  #expected = { term: 0, untilMs: 0 }
  /** The highest version that this node had seen at its last query. */
  #lastVersion = 0
  #queriedAtMs = 0
  #hasReportedReady = false
  #isAdvancing = false
  readonly #justRecovered: number[] = []
  readonly #own = new SlotSummary()

  constructor(parts: RecoveryParts) {
    this.#parts = parts
    this.memory = parts.completeSlots
    const isComplete = (slot: number): boolean => this.isComplete(slot)
    this.#recoveryQuorum = new RecoveryQuorum({ ...parts, pending: this.#pending, isComplete })
  }

  /** Slots that are still recovering. */
  get pendingCount(): number {
    return this.#pending.count
  }

  /** Owned slots of which this node has no complete copy yet. */
  get missingCount(): number {
    return this.memory.missing
  }

  isComplete(slot: number): boolean {
    return this.memory.isComplete(slot)
  }

  /** Is this replica fetching the slot from owners of which none knows a primary after this term? */
  isImporting(slot: number, term: number): boolean {
    const { isClaim, places, queries } = this.#pending
    const isLatest = ({ servedTerms }: DigestReply): boolean => servedTerms[places[slot]!]! <= term
    return isClaim[slot] === 0 && queries[slot]?.answers.every(isLatest) === true
  }

  /** This node has forgotten keys of the slot, or of any slots if they are together: earlier comparisons are void. */
  onRolledBack(slot: number): void {
    const { roles } = this.#parts
    for (const other of roles.isTogether ? this.#pending.slots : [slot])
      if (this.#pending.has(other)) this.#pending.restUntil(other, 0)
    roles.demote(slot)
  }

  /** Owners have changed. Call this after `SlotRoles.update`. Slots that this node has gained begin to recover. */
  onOwners(): void {
    if (this.#recoverFirstMesh([])) return
    const { claims, roles } = this.#parts
    const change = this.#latestChange()
    const nowMs = this.#parts.clock.monotonicMs()
    this.#expected = { term: claims.termOf(0), untilMs: nowMs + this.limits.claimsFirstMs }
    const isPendingAlike = this.#pending.count === 0 || this.#pending.areAlike
    const wereAllOwned = this.memory.ownedCount === SLOT_COUNT
    const count = isPendingAlike && wereAllOwned && claims.haveOneHolder && this.#areAlike ? SLOT_COUNT : 1
    for (let slot = 0; slot < SLOT_COUNT; slot += count) {
      const isOwned = roles.owns(slot)
      const isNew = this.memory.own(slot, isOwned)
      // A recovery that `SlotRoles.update` has begun queries the new owners already.
      const isPending = this.#pending.has(slot)
      const isOpen = isNew || this.#parts.past.areNeeded(slot)
      const isStale = isPending ? this.#pending.changes[slot] !== change : isOpen
      if (isOwned && isStale) this.#begin(slot, roles.roles[slot] === RECOVERING, nowMs, count)
      if (isOwned) continue
      claims.release(slot)
      this.#pending.drop(slot)
    }
    this.#pump()
  }

  /** This node has been out of the mesh: none of its copies counts as complete any more. */
  forgetAll(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.memory.isOwned(slot)) continue
      this.memory.forget(slot)
      this.#begin(slot, this.#parts.roles.roles[slot] === RECOVERING)
    }
    this.#pump()
  }

  /** This primary has forgotten keys of these slots that may hold confirmed writes (atomic/script-rollback.ts). */
  forget(slots: readonly number[]): void {
    for (const slot of slots) this.memory.forget(slot)
    this.#parts.roles.demoteEach(slots)
  }

  /** This node has become the primary of these slots, or must recover them again. */
  onRecovering(slots: readonly number[]): void {
    if (slots.length === SLOT_COUNT && this.#recoverFirstMesh(slots)) return
    const nowMs = this.#parts.clock.monotonicMs()
    // No query will level the terms of a node that is alone.
    if (this.#isJoint && this.#parts.roles.table.copies === 1) this.#parts.claims.levelTerms()
    this.#latestChange()
    const isWhole = slots.length === SLOT_COUNT && this.#parts.claims.haveOneHolder
    if (isWhole && this.#areAlike) this.#begin(0, true, nowMs, SLOT_COUNT)
    else for (let at = 0; at < slots.length; at++) this.#begin(slots[at]!, true, nowMs)
    this.#pump()
  }

  /**
   * This primary has granted another owner's claim of these slots. If it still is their primary, it claims them again,
   * but only after `reclaimMs`.
   */
  onOutclaimed(slots: readonly number[]): void {
    const { roles } = this.#parts
    const nowMs = this.#parts.clock.monotonicMs()
    for (const slot of roles.isTogether ? roles.roles.keys() : slots) {
      this.#claimedMs[slot] = nowMs
      if (roles.roles[slot] === RECOVERING) this.#begin(slot, true)
    }
    roles.demoteEach(slots)
  }

  /** The old primary has finished its work on these slots, or does not reply: their owners can be queried. */
  onTakenOver(slots: readonly number[]): void {
    const pending = this.#pending
    if (pending.areAlike && pending.phases[0] === RESTING && slots.length >= SLOT_COUNT) this.#turnAllTo(DUE)
    else
      for (let at = 0; at < slots.length; at++)
        if (pending.phases[slots[at]!] === RESTING) pending.turnTo(slots[at]!, DUE)
    this.#pump()
  }

  /** This node is no longer the primary of these slots. */
  onLost(slots: readonly number[]): void {
    const pending = this.#pending
    for (const slot of slots) {
      if (!pending.has(slot) || pending.isClaim[slot] === 0) continue
      if (this.memory.isMissing(slot) || this.#parts.past.areNeeded(slot)) this.#begin(slot, false)
      else pending.drop(slot)
    }
    this.#pump()
  }

  onTick(nowMs: number): void {
    // The old primary may need a withheld acknowledgement to finish, and only a query releases that.
    const [withheld] = this.#parts.replica.withheldSlots
    this.#pending.onTick(nowMs, withheld === undefined ? this.#awaitsYield : undefined)
    for (const query of this.#queries) query.retry(nowMs)
    this.#pump()
  }

  /** A claim deposes the old primary. So does any query, if that node owns the slot no longer (owner-replies.ts). */
  readonly #awaitsYield = (slot: number): boolean => {
    const { attempts, holders, isClaim } = this.#pending
    if (attempts[slot] !== 0 || !this.#parts.isYielding?.(holders[slot]!)) return false
    return isClaim[slot] === 1 || !this.#parts.roles.peersOf(slot).includes(holders[slot]!)
  }

  prepare(query: DigestQuery, answer: DigestReply, done: (isDone: boolean) => void): void {
    const { isClaim, queries } = this.#pending
    if (this.#parts.tails === undefined) return done(true)
    this.#parts.tails.collect(
      query.slots,
      answer,
      (slot) => queries[slot] === query && isClaim[slot] === 1,
      done,
    )
  }

  onAnswer(query: DigestQuery, answer: DigestReply): void {
    this.#parts.importing.expect(answer.meanSlotBytes)
    if (!this.#isAlikeForAll(query, answer)) this.#takeEach(query, answer)
    else if (this.#concludeQuery(0)) {
      for (let slot = 1; slot < SLOT_COUNT; slot++) this.#parts.claims.inform(slot)
      this.#turnAllTo(READY)
    }
    if (!query.isOver) this.#pump()
  }

  /** True if the reply brings no higher term and refuses no claim, and what it means for slot 0 holds for all slots. */
  #isAlikeForAll(query: DigestQuery, answer: DigestReply): boolean {
    const { areAlike, isClaim, phases, queries } = this.#pending
    if (!areAlike || queries[0] !== query || phases[0] !== QUERIED || !this.#areAlike) return false
    const isRefused = isClaim[0] === 1 && answer.isOwner(0) && (answer.flags[0]! & GRANTED) === 0
    const hasNewTerm = answer.highestTerm > this.#parts.claims.termOf(0)
    return !isRefused && !hasNewTerm && query.answers.every((each) => each.isUniform)
  }

  /** Do all slots have the same owners, now and before, and does this node know the same of each? False for a node alone. */
  get #areAlike(): boolean {
    const { claims, past, roles } = this.#parts
    if (!roles.isTogether || !roles.ownsAll || roles.lists.all.length > 1 || roles.table.copies === 1)
      return false
    const isMemoryAlike = this.memory.missing === 0 || this.memory.missing === SLOT_COUNT
    return (
      isMemoryAlike &&
      claims.haveOneTerm &&
      past.areAllAlike &&
      isUniform(roles.roles) &&
      isUniform(this.#claimedMs)
    )
  }

  #turnAllTo(phase: number): void {
    this.#pending.turnTo(0, phase)
    this.#pending.copyFirst()
  }

  #takeEach(query: DigestQuery, answer: DigestReply): void {
    const { claims, past, roles } = this.#parts
    const { isClaim, phases, queries } = this.#pending
    for (let place = 0; place < query.slots.length; place++) {
      const slot = query.slots[place]!
      const isOwner = answer.isOwner(place)
      if (!isOwner && !past.areNeeded(slot)) continue
      // The owner has promised a higher term and would reject this primary's writes: the primary claims the slot again.
      // The mark of a former owner may be all that is left of its terms.
      const term = isOwner ? answer.promisedTerms[place]! : (answer.purgeMarks.get(place)?.term ?? 0)
      if (claims.learn(slot, term)) roles.demote(slot)
      const hasRecovered = !this.#pending.has(slot) && roles.roles[slot] === SERVING
      if (isOwner && hasRecovered) {
        this.#own.measure(this.#parts.space, slot)
        this.#offer(slot, place, [answer])
      }
      if (queries[slot] !== query) continue
      // An owner that does not grant the claim counts as one that has not replied.
      if (isOwner && isClaim[slot] === 1 && (answer.flags[place]! & GRANTED) === 0) answer.flags[place] = 0
      else if (phases[slot] === QUERIED && this.#concludeQuery(slot)) this.#pending.turnTo(slot, READY)
    }
  }

  /** Queues a push of this recovered slot, which was measured last, to each complete owner whose digest differs. */
  #offer(slot: number, place: number, answers: readonly DigestReply[]): void {
    const { repairs } = this.#parts
    for (let at = 0; at < answers.length; at++)
      if (!answers[at]!.isEqual(place, this.#own) && answers[at]!.isCompleteOwner(place))
        repairs.offer(answers[at]!.peerId, slot)
  }

  onEnd(query: DigestQuery): void {
    if (!this.#queries.delete(query)) assertionFailed('A digest query must complete only once.')
    const { phases, queries } = this.#pending
    const nowMs = this.#parts.clock.monotonicMs()
    for (let place = 0; place < query.slots.length; place++) {
      const slot = query.slots[place]!
      if (queries[slot] !== query || phases[slot] !== QUERIED) continue
      if (this.#concludeQuery(slot)) this.#pending.turnTo(slot, READY)
      else this.#backOff(slot, nowMs)
    }
    this.#pump()
  }

  /** `count`: 1, or all slots if they are alike. */
  #begin(slot: number, isClaim: boolean, nowMs = this.#parts.clock.monotonicMs(), count = 1): void {
    this.#pending.drop(slot)
    const change = this.#latestChange()
    const isAlone = this.#recoveryQuorum.areNone(slot)
    const isHeard = isAlone && this.#recoveryQuorum.isPastKnown(slot, this.isComplete(slot), null, 0)
    // No node is left to query: this copy is all there is.
    if (isHeard) {
      this.#noteRecovered(slot, isClaim ? this.#claim(slot, nowMs) : 0)
      return isClaim ? this.#parts.tails?.adopt(slot, NO_REPLIES) : undefined
    }
    const dueMs = isClaim ? this.#claimedMs[slot]! + this.limits.reclaimMs : 0
    const holder = this.#parts.claims.holderOf(slot)
    this.#pending.begin(slot, isClaim, holder, change)
    if (isAlone) return this.#backOff(slot, nowMs, [slot])
    this.#pending.restUntil(slot, dueMs > nowMs ? dueMs : nowMs + TAKE_OVER_MS)
    if (count === SLOT_COUNT) this.#pending.copyFirst()
    if (dueMs <= nowMs) this.#parts.takeOver(slot, slot + count, this.#recoveryQuorum.serversOf(slot, holder))
  }

  /** `#begin` for all slots at once, if this node has never had a peer or a term. `claimed`: all slots or none. */
  #recoverFirstMesh(claimed: readonly number[]): boolean {
    const { claims, exchange, past, roles, selfId } = this.#parts
    this.#latestChange()
    const isAlone = roles.ownsAll && roles.table.copies === 1 && past.isEmpty
    if (!isAlone || !claims.isBlank || this.#pending.count > 0) return false
    this.counters.madeComplete += this.memory.learnAll()
    claims.informAll()
    if (claimed.length > 0) {
      claims.promiseAll(selfId, 1)
      exchange.space.terms.fill(1)
      this.#claimedMs.fill(this.#parts.clock.monotonicMs())
      this.counters.recovered += SLOT_COUNT
      this.#parts.onRecovered(claimed)
    }
    this.#pump()
    return true
  }

  get #isJoint(): boolean {
    return this.#parts.roles.isTogether && this.#parts.roles.recoveringSlot !== -1
  }

  /**
   * Together, all requests wait for the reply of this replica to a joint claim, and then for its acknowledgements. Spread, they wait
   * until all nodes know the new owners and have yielded: slots rest until then. Meanwhile only slots that hold up requests are queried.
   */
  #givesWayToClaim(nowMs: number): boolean {
    const { claims, isWritten, roles } = this.#parts
    const { term, untilMs } = this.#expected
    if (!roles.isTogether) return nowMs < untilMs && this.#pending.counts[RESTING]! > 0
    const isReplica = roles.roles[0] === ELSEWHERE
    return isReplica && nowMs < untilMs && (claims.termOf(0) === term || isWritten?.() === true)
  }

  #backOff(
    slot: number,
    nowMs = this.#parts.clock.monotonicMs(),
    slots = this.#isJoint ? this.#pending.slots : [slot],
  ): void {
    const { backoffMsMax, backoffMsMin } = this.limits
    this.counters.retries++
    for (const each of slots) this.#pending.backOff(each, nowMs, backoffMsMin, backoffMsMax)
  }

  /** The number of the latest change of owners. Recoveries that began before it start again. */
  #latestChange(): number {
    return this.#parts.past.follow(this.#parts.roles.table)
  }

  /** True if enough owners have replied. Then this node also knows again what it had promised before a restart. */
  #concludeQuery(slot: number): boolean {
    const mayGoOn = this.#recoveryQuorum.mayGoOn(slot, this.limits.formerAttemptsMax)
    if (!mayGoOn) return false
    const replies = this.#pending.queries[slot]!.countOf(this.#pending.places[slot]!, OWNED)
    const peers = this.#parts.roles.peersOf(slot).length
    if (2 * replies < peers)
      assertionFailed('A recovery requires replies from a majority.', { slot, replies, peers })
    this.#parts.claims.inform(slot)
    return true
  }

  /** Advances every slot that can advance, within the limits. */
  #pump(): void {
    // An exchange without work ends within the call. The loop that began it then continues with its slot.
    if (this.#isAdvancing) return
    this.#queryDue()
    this.#isAdvancing = true
    this.#advanceReady()
    this.#isAdvancing = false
    this.#parts.importing.isUrgent = this.#parts.repairs.isUrgent = this.#isJoint
    this.#parts.importing.pump()
    if (this.#justRecovered.length > 0) this.#parts.onRecovered(this.#justRecovered.splice(0))
    if (this.memory.missing > 0 || this.memory.ownedCount === 0) this.#hasReportedReady = false
    else if (!this.#hasReportedReady) this.#hasReportedReady = this.#parts.onAllComplete()
    this.#recoveryQuorum.forget()
  }

  #queryDue(): void {
    const { queriedBesideRequestsMax, queriedMax, queriedMs, queriesMax, slotsPerQuery } = this.limits
    const { counts, phases } = this.#pending
    while (this.#queries.size < queriesMax && counts[DUE]! > 0) {
      const { replica, waitingSlots } = this.#parts
      const waiting = new Set([...waitingSlots(), ...replica.withheldSlots])
      const hot = [...waiting].filter((slot) => phases[slot] === DUE)
      const most = waiting.size > 0 || this.#parts.isServing() ? queriedBesideRequestsMax : queriedMax
      const nowMs = this.#parts.clock.monotonicMs()
      const hasRoom = counts[QUERIED]! < most || nowMs - this.#queriedAtMs >= queriedMs
      const isAnyDue = hasRoom && !this.#givesWayToClaim(nowMs)
      if (isAnyDue) this.#queriedAtMs = nowMs
      const count = Math.max(hot.length, isAnyDue ? Math.min(most, counts[DUE]!) : 0)
      if (this.#isJoint ? counts[DUE]! < this.#pending.count : count === 0) return
      this.#query(hot, this.#isJoint ? counts[DUE]! : Math.min(slotsPerQuery, count))
    }
  }

  #query(hot: readonly number[], slotsMax: number): void {
    const { areAlike, isClaim, phases } = this.#pending
    if (this.#isJoint) this.#parts.claims.levelTerms()
    this.#lastVersion = this.#parts.space.hlc.last
    const query = new DigestQuery(this.#parts.exchange, this, slotsMax)
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#isJoint && areAlike && isClaim[0] === 1 && this.#areAlike) this.#addAllToQuery(query, nowMs)
    for (const slot of hot) {
      if (query.isFull) break
      if (phases[slot] === DUE) this.#addToQuery(slot, query, nowMs)
    }
    for (let slot = this.#pending.next(DUE, 0); slot >= 0; slot = this.#pending.next(DUE, slot + 1)) {
      if (query.isFull) break
      this.#addToQuery(slot, query, nowMs)
    }
    if (!query.isFull) assertionFailed('The count of due slots must match the queue.', { slotsMax })
    this.#queries.add(query)
    this.counters.queries++
    query.start(this.#parts.fingerprint(), nowMs)
  }

  #addAllToQuery(query: DigestQuery, nowMs: number): void {
    const { claims, selfId } = this.#parts
    const { attempts, terms } = this.#pending
    terms[0] = this.#nextTerm(0)
    claims.promiseAll(selfId, terms[0])
    this.#claimedMs.fill(nowMs)
    this.#pending.markQueried(0, query, query.add(0, terms[0], this.#recoveryQuorum.of(0, attempts[0]! > 0)))
    this.#pending.copyFirst()
    query.copyFirst()
  }

  #addToQuery(slot: number, query: DigestQuery, nowMs: number): void {
    const { attempts, isClaim, terms } = this.#pending
    if (isClaim[slot] === 1) terms[slot] = this.#claim(slot, nowMs)
    const recoveryQuorum = this.#recoveryQuorum.of(slot, attempts[slot]! > 0)
    this.#pending.markQueried(slot, query, query.add(slot, terms[slot]!, recoveryQuorum))
  }

  #nextTerm(slot: number): number {
    // An owner may have used the next term to end its promise to a former owner (owner-replies.ts), and would refuse the claim.
    return this.#parts.claims.termOf(slot) + (this.#parts.roles.isTogether ? 2 : 1)
  }

  #claim(slot: number, nowMs: number): number {
    const { claims, selfId } = this.#parts
    const term = this.#nextTerm(slot)
    claims.promise(slot, selfId, term)
    this.#claimedMs[slot] = nowMs
    return term
  }

  #advanceReady(): void {
    const { pullsMax } = this.limits
    const { counts, phases } = this.#pending
    if (counts[READY] === 0) return
    for (const slot of this.#parts.waitingSlots()) {
      if (phases[slot] === READY && this.#exchangesUnderWay < pullsMax) this.#advance(slot, true)
    }
    for (let slot = this.#pending.next(READY, 0); slot >= 0; slot = this.#pending.next(READY, slot)) {
      if (this.#exchangesUnderWay >= pullsMax) return
      this.#advance(slot, false)
    }
  }

  /** Pulls, drops removed entries, pushes what a quorum lacks, then finishes. `isHot`: requests wait for the slot. */
  #advance(slot: number, isHot: boolean): void {
    const { isClaim, places, queries } = this.#pending
    const { answers } = queries[slot]!
    const place = places[slot]!
    if (queries[slot]!.slots[place] !== slot)
      assertionFailed('A slot reads its own replies.', { slot, place })
    this.#own.measure(this.#parts.exchange.space, slot)
    // Check all replies again after each pull. It may have brought an old value of a key that expired at another owner.
    // That owner's digest was equal before, because digests leave out the tombstones of expired keys.
    for (let at = 0; at < answers.length; at++)
      if (answers[at]!.hasNews(place, this.#own, this.isComplete(slot))) return this.#pull(slot, answers[at]!)
    for (let at = 0; at < answers.length; at++)
      if (this.#needsCheck(slot, answers[at]!, place)) return this.#check(slot, answers[at]!, place)
    const behind =
      isClaim[slot] === 1
        ? this.#recoveryQuorum.firstBehind(slot, queries[slot]!, place, this.#own)
        : undefined
    if (behind === undefined || this.#isOnlyCopy(slot, queries[slot]!, place)) this.#finish(slot)
    else if (behind.isCompleteOwner(place) || !this.#isCopyAwaited(slot, isHot)) this.#push(slot, behind)
    else if (queries[slot]!.isOver) this.#backOff(slot)
    else this.#pending.turnTo(slot, QUERIED)
  }

  /**
   * A single node gets its second one, and all requests would wait until that has all keys. But it need not: this copy holds only
   * confirmed writes, and an incomplete copy counts in no recovery until it has been imported from here.
   */
  #isOnlyCopy(slot: number, query: DigestQuery, place: number): boolean {
    if (!this.#isJoint || !this.isComplete(slot) || !this.#parts.hasOnlyConfirmed?.(slot)) return false
    const importingCount = query.countOf(place, OWNED) - query.countOf(place, OWNED | COMPLETE)
    return importingCount === this.#parts.roles.peersOf(slot).length
  }

  /** An owner with an incomplete copy fetches the whole slot itself: do not push it as well while another owner may reply. */
  #isCopyAwaited(slot: number, isHot: boolean): boolean {
    const query = this.#pending.queries[slot]!
    const mayWait = this.#pending.attempts[slot]! < this.limits.copyAttemptsMax
    return mayWait && !(isHot && query.isOver) && this.#recoveryQuorum.isOwnerAwaited(slot, query)
  }

  #pull(slot: number, answer: DigestReply): void {
    this.counters.pulls++
    const { attempts, exchanges, isClaim, places, queries } = this.#pending
    for (const { purgeMarks } of queries[slot]!.answers) {
      const mark = purgeMarks.get(places[slot]!)
      if (mark !== undefined) mark.isChecked = false
    }
    const isNew = attempts[slot] === 0 && exchanges[slot] === 0 && !this.isComplete(slot)
    // A successor that lags mostly lacks just the latest writes. If the digests still differ after those, all keys are compared.
    const mayLag = this.#isJoint && exchanges[slot] === 0 && this.isComplete(slot)
    const afterVersion = mayLag ? this.#lastVersion : 0
    const { done, isNeeded } = this.#exchange(slot, answer, () => {
      if (afterVersion === 0) answer.notePulled(places[slot]!)
    })
    this.#parts.importing.want({
      slot,
      peerId: answer.peerId,
      isClaim: isClaim[slot] === 1,
      isNew,
      afterVersion,
      needsRoom: isClaim[slot] === 0 && !this.isComplete(slot),
      isNeeded,
      done,
    })
  }

  /** The purge mark of a reply that counts, if it is later than that of this node. */
  #laterMark(slot: number, answer: DigestReply, place: number): PurgeMark | undefined {
    const mark = answer.purgeMarks.get(place)
    if (mark === undefined || answer.flags[place] === 0) return undefined
    const { claims, space } = this.#parts
    const isSound = mark.term <= claims.termOf(slot) && isPossibleVersion(mark.version)
    return isSound && space.tombstones?.purgeMarks.isBelow(slot, mark.version, mark.term) ? mark : undefined
  }

  #needsCheck(slot: number, answer: DigestReply, place: number): boolean {
    if (this.#laterMark(slot, answer, place)?.isChecked !== false) return false
    return this.#parts.space.index.countOf(slot) > 0 && !answer.hasSameEntries(place, this.#own)
  }

  #check(slot: number, answer: DigestReply, place: number): void {
    const exchange = this.#exchange(slot, answer, () => {
      answer.purgeMarks.get(place)!.isChecked = true
    })
    const isClaim = this.#pending.isClaim[slot] === 1
    this.#parts.importing.want({
      slot,
      peerId: answer.peerId,
      isClaim,
      isNew: false,
      isCheck: true,
      ...exchange,
    })
  }

  /** Only at the end of a recovery: a mark says that no confirmed write before it is missing here. */
  #takePurgeMarks(slot: number, answers: readonly DigestReply[], place: number): void {
    const { space } = this.#parts
    for (let at = 0; at < answers.length; at++) {
      const mark = this.#laterMark(slot, answers[at]!, place)
      if (mark === undefined || this.#needsCheck(slot, answers[at]!, place)) continue
      space.hlc.observe(mark.version)
      space.tombstones!.purgeMarks.adopt(slot, mark.version, mark.term)
    }
    // A replica may have missed writes since its query.
    if (this.#pending.isClaim[slot] === 1) space.tombstones?.purgeMarks.onCaughtUp(slot)
  }

  #push(slot: number, answer: DigestReply): void {
    this.counters.pushes++
    const { done } = this.#exchange(slot, answer, () => answer.noteHoldsAll(this.#pending.places[slot]!))
    this.#parts.repairs.bring(answer.peerId, slot, done)
  }

  /** Registers a pull or push. `isNeeded`: the slot still waits for it. `done`: to be called at its end. */
  #exchange(slot: number, answer: DigestReply, onDone: () => void): Exchange {
    const isNeeded = this.#pending.exchange(slot)
    this.#exchangesUnderWay++
    const done = (isDone: boolean): void => {
      if (!isDone) this.counters.exchangesFailed++
      if (isNeeded()) this.#onExchanged(slot, answer, isDone, onDone)
      if (--this.#exchangesUnderWay < 0) assertionFailed('A pull or push must complete only once.', { slot })
      this.#pump()
    }
    return { isNeeded, done }
  }

  #onExchanged(slot: number, answer: DigestReply, isDone: boolean, onDone: () => void): void {
    const { places, queries } = this.#pending
    // Older tails of other owners were refused for the sake of this one.
    if (!isDone && answer.hasTail[places[slot]!] === 1) return this.#backOff(slot)
    if (isDone) onDone()
    else answer.flags[places[slot]!] = 0
    if (this.#concludeQuery(slot)) this.#pending.turnTo(slot, READY)
    else if (queries[slot]!.isOver) this.#backOff(slot)
    else this.#pending.turnTo(slot, QUERIED)
  }

  #finish(slot: number): void {
    const { counts, isClaim, queries } = this.#pending
    const { answers } = queries[slot]!
    if (isClaim[slot] === 0) return this.#end(slot, answers)
    this.#pending.turnTo(slot, FINISHED)
    if (!this.#isJoint || counts[FINISHED] === this.#pending.count) this.#finishClaim(slot, answers)
  }

  #finishClaim(slot: number, answers: readonly DigestReply[]): void {
    const { claims, selfId } = this.#parts
    const { terms } = this.#pending
    const slots = this.#isJoint ? this.#pending.slots : [slot]
    const areHeld = slots.every(
      (each) => claims.holderOf(each) === selfId && claims.termOf(each) === terms[each],
    )
    const { tails } = this.#parts
    const scopes = tails?.isJoint ? [slot] : slots
    if (!areHeld || scopes.some((each) => tails?.mayAdopt(each, answers) === false))
      return this.#backOff(slot)
    for (let at = 0; at < slots.length; at++) this.#end(slots[at]!, answers)
    for (const each of scopes) tails?.adopt(each, answers)
  }

  #end(slot: number, answers: readonly DigestReply[]): void {
    const { isClaim, places, terms } = this.#pending
    const term = terms[slot]!
    const wasComplete = this.isComplete(slot)
    this.#own.measure(this.#parts.space, slot)
    this.#takePurgeMarks(slot, answers, places[slot]!)
    this.#pending.drop(slot)
    this.#noteRecovered(slot, term)
    // A replica that has just learnt the slot has nothing to offer to the owners it learnt from.
    if (!wasComplete && isClaim[slot] === 0) return
    const place = places[slot]!
    this.#offer(slot, place, answers)
    this.memory.noteShared(slot, this.#recoveryQuorum.holdSame(slot, answers, place, this.#own))
  }

  /** `term`: of the claim; 0 if this node is not the primary and claims nothing. */
  #noteRecovered(slot: number, term: number): void {
    this.#parts.past.forgetSlot(slot)
    if (this.memory.learn(slot)) this.counters.madeComplete++
    this.#parts.claims.inform(slot)
    if (term === 0 || this.#parts.roles.roles[slot] !== RECOVERING) return
    const { claims, exchange, selfId } = this.#parts
    const served = exchange.space.terms[slot]!
    if (claims.termOf(slot) !== term || claims.holderOf(slot) !== selfId)
      assertionFailed('A primary begins to serve only under its own promise.', { slot, term })
    if (term <= served) assertionFailed('Each recovery raises the term.', { slot, term, served })
    exchange.space.terms[slot] = term
    this.counters.recovered++
    this.#justRecovered.push(slot)
  }
}
