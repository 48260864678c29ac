/**
 * Migrating slots [Machine]: slots this node has lost but still holds. It drops its copy only when the new owners have all of
 * it. It sends them a digest query, pushes what an owner lacks, and then frees the memory in small steps.
 *
 *   lost -> queried -> every owner has a complete copy with all that is here -> dropping -> gone
 *    ^        |  an owner lacks something: the slot is pushed to it
 *    +-- rest +  an owner has an incomplete copy, or does not reply
 *
 * An unreachable owner is not waited for if a quorum has everything: then the data is as safe as any confirmed write. Until a
 * slot is dropped, this node's replies still count for owners that recover the slot (past-owners.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { DigestQuery } from '../owner-queries/digest-query.ts'
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import type { OwnerParts } from '../owner-queries/key-pull.ts'
import { NEEDS_PAST, SlotSummary } from '../owner-queries/slot-summary.ts'
import { CLAIMS_FIRST_MS } from '../ownership/failover-timing.ts'
import { DUE, EXCHANGING, PendingSlots, QUERIED, READY } from './pending-slots.ts'
import { SlotPush } from './slot-push.ts'

export interface MigrationLimits {
  queriesMax: number
  /** The same while this node leaves the mesh with few keys: its process cannot end before the replies. */
  queriesLeavingMax: number
  slotsPerQuery: number
  /** While this node serves clients, it has one query of so many slots under way: the new owners have requests to serve. */
  queriedBesideClientsMax: number
  pushesMax: number
  /** The same while this node serves clients: no request waits for these pushes. */
  pushesBesideClientsMax: number
  /** Pause before the owners of a slot are queried again; it doubles. */
  backoffMsMin: number
  backoffMsMax: number
  /** The same while an owner of the slot is still catching up: until then it can seldom report a complete copy. */
  newcomerMs: number
  /** Interval of the search for slots that are not owned but hold something all the same, such as an entry that came late. */
  sweepMs: number
  /** Time to free memory in one step: requests wait meanwhile. */
  dropBudgetUs: number
  /** Pause between two such steps. */
  dropPauseMs: number
}

/** The digest query about one slot, and its result. */
interface Question {
  /** This node's digest of the slot when the query was sent. */
  readonly own: SlotSummary
  readonly agreed: Set<string>
  /** Owners that lack something: the slot is pushed to one after the other. */
  readonly behind: string[]
}

/** Of the pause: more would exceed the longest pause. */
const DOUBLINGS_MAX = 16
/** No new owner is faster. */
const FETCHED_KEYS_PER_MS = 1000
const DROP_STEP_KEYS = 64
/** A slot with at most so many keys is dropped in one step, which is cheaper than key by key: a tenth of a millisecond. */
const DROP_WHOLE_KEYS_MAX = 256

export class MigratingSlots {
  limits: MigrationLimits = {
    queriesMax: 2,
    queriesLeavingMax: 32,
    slotsPerQuery: 512,
    queriedBesideClientsMax: 128,
    pushesMax: 8,
    pushesBesideClientsMax: 1,
    backoffMsMin: 50,
    backoffMsMax: 2000,
    newcomerMs: 30_000,
    sweepMs: 5000,
    dropBudgetUs: 500,
    dropPauseMs: 10,
  }
  readonly counters = {
    queries: 0,
    retries: 0,
    dropped: 0,
    keysDropped: 0,
  }
  /** A node that has loaded its disk and waits to be admitted will own most of these slots again. */
  isJoining: () => boolean = () => false
  readonly #parts: OwnerParts
  readonly #wasComplete = new Uint8Array(SLOT_COUNT)
  readonly #neededPastOwners = new Uint8Array(SLOT_COUNT)
  /** READY: some owner lacks something that can be pushed to it. */
  readonly #pending = new PendingSlots()
  /** When each slot's pause began. */
  readonly #restedMs = new Float64Array(SLOT_COUNT)
  /** By slot, from the digest query until the next pause. */
  readonly #questions = new Map<number, Question>()
  /** Slots whose owners have everything, with this node's digest at that time. */
  readonly #dropping = new Map<number, SlotSummary>()
  #dropped = -1
  #isDropDue = false
  /** This node owns no slot any more, so it is leaving: hurry. */
  #isLeaving = false
  /** The new owners need at least this long. More queries meanwhile would only delay the claims for which requests wait. */
  #fetchMs = 0
  #queriesUnderWay = 0
  /** Most slots of the last query were not ready at their owners, and the next ones will hardly be. */
  #pausedUntilMs = 0
  #pushesUnderWay = 0
  #sweptMs = Number.NEGATIVE_INFINITY
  readonly #now = new SlotSummary()
  readonly #refs: number[] = []

  constructor(parts: OwnerParts) {
    this.#parts = parts
  }

  /** Slots whose new owners may lack something that this node holds. */
  get pendingCount(): number {
    return this.#pending.count
  }

  get droppingCount(): number {
    return this.#dropping.size
  }

  /** This node lost the slot, and still has the complete copy it had as an owner. */
  isHeld(slot: number): boolean {
    return this.#wasComplete[slot] === 1
  }

  /** Did the slot still need replies of past owners when this node lost it? */
  neededPastOwners(slot: number): boolean {
    return this.#neededPastOwners[slot] === 1
  }

  /** The slot's content, if any, is still to be handed over or dropped. */
  holds(slot: number): boolean {
    return this.#pending.has(slot) || (this.#dropping.size > 0 && this.#dropping.has(slot))
  }

  /** Owners have changed. Call this before slot recovery hears of it: that forgets which of the lost slots were complete. */
  onOwners(): void {
    const { completeSlots, past, roles } = this.#parts
    const { ownsAll } = roles
    this.#isLeaving = !ownsAll
    if (ownsAll && this.pendingCount + this.droppingCount === 0) return void this.#wasComplete.fill(0)
    this.#fetchMs = this.#parts.exchange.space.totalKeyCount() / FETCHED_KEYS_PER_MS
    if (this.#addAll()) return
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#parts.roles.owns(slot)) {
        this.#isLeaving = false
        this.#forget(slot)
        continue
      }
      if (completeSlots.isComplete(slot)) {
        this.#wasComplete[slot] = 1
        this.#neededPastOwners[slot] = past.wereNeeded(slot) ? 1 : 0
      }
      // The owners may have changed since the last query: query all of them again.
      if (this.holds(slot) || this.isHeld(slot) || this.#hasContent(slot)) this.#add(slot)
    }
    this.#pump()
  }

  /**
   * The mesh has gone on without this node: other nodes may know more of what was confirmed before the last change of
   * owners.
   */
  onOut(): void {
    this.#neededPastOwners.fill(1)
  }

  forgetMesh(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#forget(slot)
  }

  onTick(nowMs: number): void {
    this.#pending.onTick(nowMs)
    this.#awaitNewcomers(nowMs)
    if (nowMs - this.#sweptMs >= this.limits.sweepMs) this.#sweep(nowMs)
    this.#pump()
    if (!this.#isDropDue) this.#drop()
  }

  #awaitNewcomers(nowMs: number): void {
    if (this.#isLeaving) return
    const { newcomerMs } = this.limits
    const { roles } = this.#parts
    for (let slot = this.#pending.next(DUE, 0); slot >= 0; slot = this.#pending.next(DUE, slot + 1)) {
      const isEarly = nowMs - this.#restedMs[slot]! < newcomerMs
      if (isEarly && roles.hasNewcomer(slot)) this.#pending.restUntil(slot, nowMs + newcomerMs / 10)
    }
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    const { roles } = this.#parts
    const { space } = this.#parts.exchange
    if (roles.ownsAll || space.totalKeyCount() + (space.tombstones?.count ?? 0) === 0) return
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.holds(slot) && !roles.owns(slot) && this.#hasContent(slot)) this.#add(slot)
    }
  }

  #hasContent(slot: number): boolean {
    const { index, tombstones } = this.#parts.exchange.space
    return index.countOf(slot) > 0 || (tombstones !== null && tombstones.countIn(slot) > 0)
  }

  #add(slot: number): void {
    this.#take(slot)
    // The slot has no owner at the moment: there is no node to hand it to, and this node may own it again.
    if (this.#parts.roles.ownersOf(slot).length === 0) return
    this.#pending.begin(slot, false, '', 0)
    // A new owner has nothing yet: query it after a pause.
    this.#restFor(slot, Math.max(this.#pauseMs(0), CLAIMS_FIRST_MS))
  }

  /** `onOwners` in one step, if this node has lost complete copies of all slots at once. A primary does so while all requests wait. */
  #addAll(): boolean {
    const { completeSlots, past, roles, selfId } = this.#parts
    const hadAll = completeSlots.ownedCount === SLOT_COUNT && completeSlots.missing === 0
    const hasLostAll = hadAll && roles.table.copies > 0 && !roles.table.members.includes(selfId)
    if (!hasLostAll || this.pendingCount + this.droppingCount > 0) return false
    this.#wasComplete.fill(1)
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#neededPastOwners[slot] = past.wereNeeded(slot) ? 1 : 0
    this.#add(0)
    this.#pending.copyFirst()
    this.#restedMs.fill(this.#restedMs[0]!)
    return true
  }

  /** Removes the slot from every queue. */
  #take(slot: number): void {
    this.#dropping.delete(slot)
    if (this.#dropped === slot) this.#dropped = -1
    this.#questions.delete(slot)
    this.#pending.drop(slot)
  }

  #forget(slot: number): void {
    this.#wasComplete[slot] = 0
    if (this.holds(slot)) this.#take(slot)
  }

  #backOff(slot: number): void {
    const { attempts } = this.#pending
    this.counters.retries++
    this.#restFor(slot, this.#pauseMs(attempts[slot]!))
    attempts[slot] = Math.min(attempts[slot]! + 1, DOUBLINGS_MAX)
  }

  #pauseMs(attempts: number): number {
    const { backoffMsMax, backoffMsMin } = this.limits
    return Math.min(backoffMsMax, Math.max(this.#fetchMs, backoffMsMin * 2 ** attempts))
  }

  #restFor(slot: number, restMs: number): void {
    const nowMs = this.#parts.clock.monotonicMs()
    this.#questions.delete(slot)
    this.#restedMs[slot] = nowMs
    this.#pending.restUntil(slot, nowMs + restMs)
  }

  #pump(): void {
    if (this.isJoining()) return
    const pending = this.#pending
    const { pushesBesideClientsMax, pushesMax } = this.limits
    while (this.#queriesUnderWay < this.#queriesMax && pending.counts[DUE]! > 0) this.#query()
    const most = this.#parts.isServing() ? pushesBesideClientsMax : pushesMax
    for (let slot = pending.next(READY, 0); slot >= 0; slot = pending.next(READY, slot)) {
      if (this.#pushesUnderWay >= most) return
      this.#push(slot, this.#questions.get(slot)!)
    }
  }

  get #queriesMax(): number {
    const { backoffMsMin, queriesLeavingMax, queriesMax } = this.limits
    if (this.#parts.isServing()) return this.#parts.clock.monotonicMs() < this.#pausedUntilMs ? 0 : 1
    return this.#isLeaving && this.#fetchMs < backoffMsMin ? queriesLeavingMax : queriesMax
  }

  #query(): void {
    const { exchange, roles } = this.#parts
    const events = {
      onAnswer: (from: DigestQuery, answer: DigestReply) => {
        for (let place = 0; place < from.slots.length; place++) this.#onAnswer(from, place, answer)
      },
      onEnd: (from: DigestQuery) => {
        if (--this.#queriesUnderWay < 0) assertionFailed('A digest query must complete only once.')
        const { retries } = this.counters
        for (const slot of from.slots) this.#onDigests(from, slot)
        if (2 * (this.counters.retries - retries) > from.slots.length)
          this.#pausedUntilMs = this.#parts.clock.monotonicMs() + this.limits.backoffMsMin
        this.#pump()
      },
    }
    const pending = this.#pending
    const { queriedBesideClientsMax, slotsPerQuery } = this.limits
    const slotsMax = Math.min(
      this.#parts.isServing() ? queriedBesideClientsMax : slotsPerQuery,
      pending.counts[DUE]!,
    )
    const query = new DigestQuery(exchange, events, slotsMax)
    for (let slot = pending.next(DUE, 0); slot >= 0 && !query.isFull; slot = pending.next(DUE, slot)) {
      const own = new SlotSummary()
      own.measure(exchange.space, slot)
      this.#questions.set(slot, { own, agreed: new Set(), behind: [] })
      pending.markQueried(slot, query, query.add(slot, 0, roles.ownersOf(slot)))
    }
    if (!query.isFull) assertionFailed('The count of due slots must match the queue.', { slotsMax })
    this.#queriesUnderWay++
    this.counters.queries++
    query.start(this.#parts.fingerprint())
  }

  #onAnswer(query: DigestQuery, place: number, answer: DigestReply): void {
    const slot = query.slots[place]!
    // An owner with an incomplete copy is still fetching the slot.
    if (this.#pending.queries[slot] !== query || !answer.isCompleteOwner(place)) return
    const { agreed, behind, own } = this.#questions.get(slot)!
    // A push brings an owner neither this node's tail, with the committed writes under it, nor its purge mark: only the
    // recovery of that owner does.
    if ((answer.flags[place]! & NEEDS_PAST) !== 0) {
      const { exchange, replica } = this.#parts
      if ((replica.tails?.stateOf(slot) ?? 0) % 2 === 1) return
      const hasMark = (exchange.space.tombstones?.purgeMarks.versions[slot] ?? 0) > 0
      if (hasMark && !answer.hasSameEntries(place, own)) return
    }
    // The tombstone of an expired key counts: the owner may have the value before it.
    if (own.isEmpty || answer.isEqual(place, own)) agreed.add(answer.peerId)
    else behind.push(answer.peerId)
  }

  #onDigests(query: DigestQuery, slot: number): void {
    const { phases, queries } = this.#pending
    if (queries[slot] !== query || phases[slot] !== QUERIED) return
    // No owner has replied: most likely they have not heard of the change of owners yet, and will in a moment.
    if (this.#isLeaving && query.answers.length === 0) return this.#restFor(slot, this.limits.backoffMsMin)
    const question = this.#questions.get(slot)!
    // Push only when all reachable owners have complete copies: nothing is dropped before, and by then more may differ.
    const isBehind = question.behind.length > 0 && this.#haveAllSaid(slot, question)
    if (isBehind) this.#pending.turnTo(slot, READY)
    else this.#conclude(slot, question)
  }

  #haveAllSaid(slot: number, { agreed, behind }: Question): boolean {
    const owners = this.#parts.roles.ownersOf(slot)
    return owners.every((id) => agreed.has(id) || behind.includes(id) || !this.#parts.mayAnswer(id))
  }

  #push(slot: number, question: Question): void {
    const peerId = question.behind.shift()
    if (peerId === undefined) assertionFailed('A slot is pushed to an owner that is behind.', { slot })
    const { exchange, transfers } = this.#parts
    this.#pending.turnTo(slot, EXCHANGING)
    this.#pushesUnderWay++
    const push: SlotPush = new SlotPush(exchange, transfers, peerId, slot, (isDone) => {
      if (--this.#pushesUnderWay < 0) assertionFailed('A push must complete only once.', { slot })
      const isComplete = isDone && push.refused === 0
      if (isComplete) question.agreed.add(peerId)
      if (this.#questions.get(slot) === question) {
        if (question.behind.length > 0) this.#pending.turnTo(slot, READY)
        else this.#conclude(slot, question)
      }
      this.#pump()
    })
    push.start()
  }

  #conclude(slot: number, { agreed, own }: Question): void {
    const owners = this.#parts.roles.ownersOf(slot)
    const isSafe =
      agreed.size > owners.length >> 1 &&
      owners.every((id) => agreed.has(id) || !this.#parts.mayAnswer(id)) &&
      this.#isUnchanged(slot, own)
    if (!isSafe) return this.#backOff(slot)
    this.#take(slot)
    this.#dropping.set(slot, own)
  }

  /** True if the slot has not changed here since its owners were queried. */
  #isUnchanged(slot: number, own: SlotSummary): boolean {
    this.#now.measure(this.#parts.exchange.space, slot)
    return this.#now.isEqual(own)
  }

  /** Drops slots until the time budget is used up; continues after a pause. */
  #drop(): void {
    const { dropBudgetUs, dropPauseMs } = this.limits
    const endUs = this.#parts.clock.monotonicMs() * 1000 + dropBudgetUs
    for (const [slot, own] of this.#dropping) {
      if (slot === this.#dropped || this.#isUnchanged(slot, own)) this.#dropPart(slot)
      else this.#add(slot)
      if (this.#parts.clock.monotonicMs() * 1000 >= endUs) break
    }
    this.#isDropDue = this.#dropping.size > 0
    if (!this.#isDropDue) return
    this.#parts.clock.after(dropPauseMs, () => this.#drop())
  }

  #dropPart(slot: number): void {
    if (this.#parts.roles.owns(slot)) assertionFailed('An owner never drops its slot.', { slot })
    if (this.#pending.has(slot)) assertionFailed('A slot is dropped only after its handover.', { slot })
    const isOver = !this.#dropSome(slot)
    this.#dropped = isOver ? -1 : slot
    if (!isOver) return
    this.#dropping.delete(slot)
    this.#wasComplete[slot] = 0
    this.counters.dropped++
  }

  /** Drops a few entries of the slot. False: the slot is empty. */
  #dropSome(slot: number): boolean {
    const { space } = this.#parts.exchange
    const refs = this.#refs
    const count = space.index.countOf(slot)
    refs.length = 0
    space.tombstones?.purgeMarks.clear(slot)
    if (count <= DROP_WHOLE_KEYS_MAX) space.dropSlot(slot)
    else space.index.walk(slot, 0, DROP_STEP_KEYS, refs)
    for (const ref of refs) space.forgetEntry(ref)
    this.counters.keysDropped += refs.length > 0 ? refs.length : count
    return refs.length > 0
  }
}
