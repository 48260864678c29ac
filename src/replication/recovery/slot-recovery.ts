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
 *    owner that grants the claim rejects effects with lower terms from then on (claims.ts).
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
 *   client -> A   SET k new. A and C have it, so it commits and the client gets OK. B misses the effect.
 *   A fails       B is next in rank and becomes primary. The slot is recovering, so B parks a GET k.
 *   B -> C        digest query for slot 42, with a claim for term 8
 *   C -> B        claim granted, copy complete, digest. From now on C rejects effects from term 7.
 *   B             B and C are a quorum with complete copies. The digests differ, so B pulls k from C.
 *   B             C has all that B has, so the slot is recovered. B serves it in term 8: GET k returns "new".
 * If A was only partitioned, it can no longer commit writes, because B and C both reject term 7. If C had restarted and
 * lost its copy, only A could still have k, so B would wait until A replies or the operator abandons A's data (CLUSTER
 * FORGET on each node).
 *
 * Steps: the old primary is first asked to drain (leadership-transfer.ts). Then:
 *
 *   due -> queried -> enough replies -> pull newer entries, drop deleted ones, push uncommitted ones -> recovered
 *    ^        |  too few replies, or a pull failed
 *    +----- backoff
 *
 * A replica with an incomplete copy recovers the same way, but without claiming or pushing. After recovery, the push
 * queue repairs complete owners whose digests still differ.
 *
 * Uncommitted multi-key writes are adopted atomically in the last step (atomic/tail-recovery.ts). With `placement
 * together` they span slots, so the primary makes a joint claim: one query and one term for all slots, which finish
 * together. This blocks all requests and runs too rarely to be JIT-optimized. Per-slot code therefore avoids closures
 * and iterators, and while all slots are in the same state, each step up to the digest comparison runs only for slot 0
 * and is copied to the rest.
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
  /**
   * Asks `servers` (possibly including this node) to yield a range of slots. `onTakenOver` is called once they have
   * drained.
   */
  takeOver(start: number, end: number, servers: readonly string[]): void
  isYielding?(holder: string): boolean
  /** Whether this node was the last to serve the slot and all its writes are committed. */
  hasOnlyConfirmed?(slot: number): boolean
  /** Has any client written to this mesh? */
  isWritten?(): boolean
  /** Slots that commands wait for: they are recovered first. */
  waitingSlots(): Iterable<number>
  /** This primary has recovered these slots, and no older primary can commit writes to them. */
  onRecovered(slots: readonly number[]): void
  /**
   * Called when all owned slots are complete, so the node can announce readiness. Returns false if it is not currently
   * a member, in which case the call is retried.
   */
  onAllComplete(): boolean
}

/** The uncommitted tails of former primaries (atomic/tail-recovery.ts). */
export interface RecoveredTails {
  /** All slots share one tail. */
  readonly isJoint: boolean
  /** Fetches the owner's tails for the claimed slots. Calls `done` once, possibly synchronously. */
  collect(
    slots: Uint16Array,
    answer: DigestReply,
    isClaimed: (slot: number) => boolean,
    done: (isDone: boolean) => void,
  ): void
  /** Returns false if the owners must be queried again. */
  mayAdopt(slot: number, answers: readonly DigestReply[]): boolean
  /** Called just before this node serves the slot (all slots, after a joint claim) under its new term. */
  adopt(slot: number, answers: readonly DigestReply[]): void
}

interface RecoveryLimits {
  /** Maximum digest queries in flight. A reply for 512 slots costs each side about a millisecond. */
  queriesMax: number
  /**
   * Once this many slots await replies, new queries include only slots that block requests, to keep their round trips
   * short. An owner may be unresponsive, so the restriction lifts `queriedMs` after the last query.
   */
  queriedMax: number
  queriedMs: number
  slotsPerQuery: number
  /** Replaces `queriedMax` and `slotsPerQuery` while requests are blocked or this node is serving clients. */
  queriedBesideRequestsMax: number
  /** Slots being pulled or pushed at the same time. Within this limit, `ImportingSlots` and `PushQueue` queue them. */
  pullsMax: number
  /** Attempts after which a slot stops waiting for an unresponsive former owner that is considered alive. */
  formerAttemptsMax: number
  /**
   * Attempts to wait for an unresponsive owner that probably has the whole slot, before pushing it to an incomplete
   * owner.
   */
  copyAttemptsMax: number
  /** Bounds of the exponential backoff after a failure. */
  backoffMsMin: number
  backoffMsMax: number
  /**
   * Minimum time between two claims of a slot. Two owners that consider each other dead keep preempting each other. The
   * delay lets each serve for a while until they regain contact.
   */
  reclaimMs: number
  /** How long queries that block no request are deferred after an ownership change. */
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
  /** Pulls and pushes in flight, including those of slots that have since restarted. */
  #exchangesUnderWay = 0
  readonly #recoveryQuorum: RecoveryQuorum
  readonly #queries = new Set<DigestQuery>()
  /** This replica expects a joint claim above `term` until `untilMs`. */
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

  /** Number of slots still recovering. */
  get pendingCount(): number {
    return this.#pending.count
  }

  /** Number of owned slots without a complete local copy. */
  get missingCount(): number {
    return this.memory.missing
  }

  isComplete(slot: number): boolean {
    return this.memory.isComplete(slot)
  }

  /** Whether this replica is fetching the slot and no queried owner has reported a served term later than `term`. */
  isImporting(slot: number, term: number): boolean {
    const { isClaim, places, queries } = this.#pending
    const isLatest = ({ servedTerms }: DigestReply): boolean => servedTerms[places[slot]!]! <= term
    return isClaim[slot] === 0 && queries[slot]?.answers.every(isLatest) === true
  }

  /**
   * A rollback dropped keys from the slot (from any slot, in single-primary mode), which invalidates earlier
   * comparisons.
   */
  onRolledBack(slot: number): void {
    const { roles } = this.#parts
    for (const other of roles.isTogether ? this.#pending.slots : [slot])
      if (this.#pending.has(other)) this.#pending.restUntil(other, 0)
    roles.demote(slot)
  }

  /** Starts recovering the slots gained in an ownership change. Call after `SlotRoles.update`. */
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
      // A recovery started by `SlotRoles.update` already queries the new owners.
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

  /** Marks all copies as incomplete after this node has been out of the mesh. */
  forgetAll(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.memory.isOwned(slot)) continue
      this.memory.forget(slot)
      this.#begin(slot, this.#parts.roles.roles[slot] === RECOVERING)
    }
    this.#pump()
  }

  /** Recovers slots from which this primary dropped keys that may hold committed writes (atomic/script-rollback.ts). */
  forget(slots: readonly number[]): void {
    for (const slot of slots) this.memory.forget(slot)
    this.#parts.roles.demoteEach(slots)
  }

  /** This node has become the primary of these slots, or must recover them again. */
  onRecovering(slots: readonly number[]): void {
    if (slots.length === SLOT_COUNT && this.#recoverFirstMesh(slots)) return
    const nowMs = this.#parts.clock.monotonicMs()
    // A standalone node sends no query, which is where terms are normally equalized.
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
    // The old primary may need a withheld ack in order to drain, and only a query releases it.
    const [withheld] = this.#parts.replica.withheldSlots
    this.#pending.onTick(nowMs, withheld === undefined ? this.#awaitsYield : undefined)
    for (const query of this.#queries) query.retry(nowMs)
    this.#pump()
  }

  /** A claim deposes the old primary. So does any query, if that node no longer owns the slot (owner-replies.ts). */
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

  /** Whether the reply has no higher term or refused claim, and its result for slot 0 applies to all slots. */
  #isAlikeForAll(query: DigestQuery, answer: DigestReply): boolean {
    const { areAlike, isClaim, phases, queries } = this.#pending
    if (!areAlike || queries[0] !== query || phases[0] !== QUERIED || !this.#areAlike) return false
    const isRefused = isClaim[0] === 1 && answer.isOwner(0) && (answer.flags[0]! & GRANTED) === 0
    const hasNewTerm = answer.highestTerm > this.#parts.claims.termOf(0)
    return !isRefused && !hasNewTerm && query.answers.every((each) => each.isUniform)
  }

  /** Whether all slots have the same current owners, past owners and local state. False on a standalone node. */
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
      // An owner that has promised a higher term would reject this primary's writes, so the slot must be reclaimed. For
      // a former owner, the purge mark may be the only remaining record of its terms.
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

  /**
   * Queues a push of the recovered slot to each complete owner whose digest differs. `#localSummary` must hold this
   * slot's summary.
   */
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

  /** `count` is 1, or SLOT_COUNT if all slots are in the same state. */
  #begin(slot: number, isClaim: boolean, nowMs = this.#parts.clock.monotonicMs(), count = 1): void {
    this.#pending.drop(slot)
    const change = this.#latestChange()
    const isAlone = this.#recoveryQuorum.areNone(slot)
    const isHeard = isAlone && this.#recoveryQuorum.isPastKnown(slot, this.isComplete(slot), null, 0)
    // There is no node to query, so this is the only copy.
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

  /** Fast path of `#begin` for a node that has never had a peer or a term. `claimed` is either all slots or empty. */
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
   * Whether to query only the slots that block requests. In single-primary mode, all requests are waiting for this
   * replica's reply to a joint claim and then for its acks. In sharded mode, they are waiting for all nodes to learn
   * the new owners and yield, and slots stay delayed until then.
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

  /** Sequence number of the latest ownership change. Recoveries that began before it are restarted. */
  #latestChange(): number {
    return this.#parts.past.follow(this.#parts.roles.table)
  }

  /** Returns true if enough owners have replied, which also recovers this node's promises from before a restart. */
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
    // An exchange with nothing to do completes synchronously. The loop that started it continues with its slot.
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
    // An owner may have used the next term to fence a former owner (owner-replies.ts), and would refuse a claim for it.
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
   * When a standalone node gains its first peer, requests need not block until the peer has all keys: this copy holds
   * only committed writes, and an incomplete copy counts in no recovery until it has been imported from here.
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
    // A lagging successor usually lacks only the latest writes. If the digests still differ after fetching those, all
    // keys are compared.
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

  /** Returns the purge mark from a usable reply, if it is later than the local one. */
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

  /** Call only at the end of recovery, because a mark asserts that no earlier committed write is missing. */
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

  /**
   * Registers a pull or push. `isNeeded` reports whether the slot is still waiting for it, and `done` must be called
   * when it ends.
   */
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
    // Older tails from other owners were refused in favor of this one.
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
    // A replica that has just imported the slot has nothing to offer its sources.
    if (!wasComplete && isClaim[slot] === 0) return
    const place = places[slot]!
    this.#offer(slot, place, answers)
    this.memory.noteShared(slot, this.#recoveryQuorum.holdSame(slot, answers, place, this.#own))
  }

  /** `term` is the claim's term, or 0 if this node is not the primary. */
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
