/**
 * Hands off slots that this node no longer owns but still has data for. The local copy is dropped only once the new
 * owners have all of it: the node sends them a digest query, pushes whatever they lack, and then frees the memory
 * incrementally.
 *
 *   lost -> queried -> every owner has a complete copy that covers the local data -> dropping -> gone
 *    ^          |  an owner lacks data: the slot is pushed to it
 *    +- backoff +  an owner has an incomplete copy, or does not reply
 *
 * A copy is complete if its owner has recovered the slot and lost nothing since. An unreachable owner is skipped if a
 * quorum has everything, since the data is then as safe as any committed write. Until a slot is dropped, this node's
 * replies still count toward other owners' recovery of it (past-owners.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import { majorityOf } from '../../placement/majority.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { DigestQuery } from '../owner-queries/digest-query.ts'
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import { AWAITS_PAST_OWNERS, SlotSummary } from '../owner-queries/slot-summary.ts'
import { CLAIMS_FIRST_MS } from '../ownership/failover-timing.ts'
import { DUE, EXCHANGING, PendingSlots, QUERIED, READY } from './pending-slots.ts'
import { SlotExchange } from './slot-exchange.ts'

export interface MigrationLimits {
  queriesMax: number
  /**
   * Replaces `queriesMax` while this node is leaving the mesh with few keys, because shutdown is blocked on the
   * replies.
   */
  queriesLeavingMax: number
  slotsPerQuery: number
  /**
   * Slots per query while serving clients. Only one query is in flight then, because the new owners are also serving
   * requests.
   */
  queriedWhileServingMax: number
  pushesMax: number
  /** Replaces `pushesMax` while serving clients. No request is blocked on these pushes. */
  pushesWhileServingMax: number
  /** Bounds of the exponential backoff before a slot's owners are queried again. */
  backoffMsMin: number
  backoffMsMax: number
  /** Maximum delay while an owner of the slot is still catching up, and so is unlikely to report a complete copy. */
  newcomerMs: number
  /** Interval between sweeps for unowned slots that still hold data, such as an entry that arrived late. */
  sweepMs: number
  /** Time budget for one step of freeing memory, which blocks requests. */
  dropBudgetUs: number
  /** Pause between two such steps. */
  dropPauseMs: number
}

/** The handoff state of one slot, from its latest digest query. */
interface Handoff {
  /** This node's digest of the slot when the query was sent. */
  readonly own: SlotSummary
  readonly agreed: Set<string>
  /** Owners that lack data. The slot is pushed to each in turn. */
  readonly behind: string[]
}

/** Cap on the backoff exponent. More doublings would exceed the maximum backoff. */
const DOUBLINGS_MAX = 16
/** Upper bound on a new owner's import rate. */
const FETCHED_KEYS_PER_MS = 1000
const DROP_STEP_KEYS = 64
/** Slots up to this size are dropped in one step (about 0.1 ms), which is cheaper than key by key. */
const DROP_WHOLE_KEYS_MAX = 256

export class MigratingSlots {
  limits: MigrationLimits = {
    queriesMax: 2,
    queriesLeavingMax: 32,
    slotsPerQuery: 512,
    queriedWhileServingMax: 128,
    pushesMax: 8,
    pushesWhileServingMax: 1,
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
  /**
   * Suspends migration while true. A node that has loaded its disk and awaits admission will regain most of these
   * slots, and a node that has withdrawn because of its disk cannot send queries.
   */
  isSuspended: () => boolean = () => false
  readonly #deps: OwnerDeps
  readonly #wasComplete = new Uint8Array(SLOT_COUNT)
  readonly #neededPastOwners = new Uint8Array(SLOT_COUNT)
  /** Here the READY phase means that the slot has to be pushed to some owner. */
  readonly #pending = new PendingSlots()
  /** When each slot's backoff began. */
  readonly #delayedAtMs = new Float64Array(SLOT_COUNT)
  /** By slot. Kept from the digest query until the next backoff. */
  readonly #handoffs = new Map<number, Handoff>()
  /** Slots whose owners have everything, with this node's digest at that time. */
  readonly #dropping = new Map<number, SlotSummary>()
  #partlyDroppedSlot = -1
  #isDropDue = false
  /** This node owns no slots, so it is leaving and should migrate as fast as possible. */
  #isLeaving = false
  /**
   * Minimum time the new owners need to import. Querying sooner would only delay the primary elections (claims) that
   * requests are blocked on.
   */
  #fetchMs = 0
  #queriesInFlight = 0
  /**
   * Queries pause when most slots in the last one were not ready at their owners, since the next slots are unlikely to
   * be.
   */
  #pausedUntilMs = 0
  #pushesInFlight = 0
  #sweptMs = Number.NEGATIVE_INFINITY
  readonly #currentSummary = new SlotSummary()
  readonly #refs: number[] = []

  constructor(deps: OwnerDeps) {
    this.#deps = deps
  }

  /** Number of slots whose new owners may lack data held here. */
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

  /** True if the slot's recovery was still waiting for past owners when this node lost the slot. */
  neededPastOwners(slot: number): boolean {
    return this.#neededPastOwners[slot] === 1
  }

  /** Whether the slot still has to be handed off or dropped. */
  holds(slot: number): boolean {
    return this.#pending.has(slot) || (this.#dropping.size > 0 && this.#dropping.has(slot))
  }

  /**
   * Handles an ownership change. Must run before slot recovery is notified, which clears the record of which lost slots
   * were complete.
   */
  onOwners(): void {
    const { completeSlots, past, roles } = this.#deps
    const { ownsAll } = roles
    this.#isLeaving = !ownsAll
    if (ownsAll && this.pendingCount + this.droppingCount === 0) return void this.#wasComplete.fill(0)
    this.#fetchMs = this.#deps.exchange.space.totalKeyCount() / FETCHED_KEYS_PER_MS
    if (this.#addAll()) return
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#deps.roles.owns(slot)) {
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
   * Called when the mesh has continued without this node. Other nodes may have writes from before the last ownership
   * change that this one lacks.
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
    const { roles } = this.#deps
    for (let slot = this.#pending.next(DUE, 0); slot >= 0; slot = this.#pending.next(DUE, slot + 1)) {
      const isEarly = nowMs - this.#delayedAtMs[slot]! < newcomerMs
      if (isEarly && roles.hasCatchingUpOwner(slot)) this.#pending.delayUntil(slot, nowMs + newcomerMs / 10)
    }
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    const { roles } = this.#deps
    const { space } = this.#deps.exchange
    if (roles.ownsAll || space.totalKeyCount() + (space.tombstones?.count ?? 0) === 0) return
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!this.holds(slot) && !roles.owns(slot) && this.#hasContent(slot)) this.#add(slot)
    }
  }

  #hasContent(slot: number): boolean {
    const { index, tombstones } = this.#deps.exchange.space
    return index.countOf(slot) > 0 || (tombstones !== null && tombstones.countIn(slot) > 0)
  }

  #add(slot: number): void {
    this.#dequeue(slot)
    // The slot has no owner at the moment: there is no node to hand it to, and this node may own it again.
    if (this.#deps.roles.ownersOf(slot).length === 0) return
    this.#pending.begin(slot, false, '', 0)
    // A new owner has no data yet, so delay the first query.
    this.#delayFor(slot, Math.max(this.#backoffMs(0), CLAIMS_FIRST_MS))
  }

  /**
   * Fast path of `onOwners` for losing complete copies of all slots at once. When that happens to a primary, all
   * requests are blocked.
   */
  #addAll(): boolean {
    const { completeSlots, past, roles, selfId } = this.#deps
    const hadAll = completeSlots.ownedCount === SLOT_COUNT && completeSlots.missing === 0
    const hasLostAll = hadAll && roles.table.copies > 0 && !roles.table.members.includes(selfId)
    if (!hasLostAll || this.pendingCount + this.droppingCount > 0) return false
    this.#wasComplete.fill(1)
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#neededPastOwners[slot] = past.wereNeeded(slot) ? 1 : 0
    this.#add(0)
    this.#pending.copyFirst()
    this.#delayedAtMs.fill(this.#delayedAtMs[0]!)
    return true
  }

  /** Removes the slot from every queue. */
  #dequeue(slot: number): void {
    this.#dropping.delete(slot)
    if (this.#partlyDroppedSlot === slot) this.#partlyDroppedSlot = -1
    this.#handoffs.delete(slot)
    this.#pending.drop(slot)
  }

  #forget(slot: number): void {
    this.#wasComplete[slot] = 0
    if (this.holds(slot)) this.#dequeue(slot)
  }

  #backOff(slot: number): void {
    const { attempts } = this.#pending
    this.counters.retries++
    this.#delayFor(slot, this.#backoffMs(attempts[slot]!))
    attempts[slot] = Math.min(attempts[slot]! + 1, DOUBLINGS_MAX)
  }

  #backoffMs(attempts: number): number {
    const { backoffMsMax, backoffMsMin } = this.limits
    return Math.min(backoffMsMax, Math.max(this.#fetchMs, backoffMsMin * 2 ** attempts))
  }

  #delayFor(slot: number, delayMs: number): void {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#handoffs.delete(slot)
    this.#delayedAtMs[slot] = nowMs
    this.#pending.delayUntil(slot, nowMs + delayMs)
  }

  #pump(): void {
    if (this.isSuspended()) return
    const pending = this.#pending
    const { pushesWhileServingMax, pushesMax } = this.limits
    while (this.#queriesInFlight < this.#queriesMax && pending.counts[DUE]! > 0) this.#query()
    const limit = this.#deps.isServing() ? pushesWhileServingMax : pushesMax
    for (let slot = pending.next(READY, 0); slot >= 0; slot = pending.next(READY, slot)) {
      if (this.#pushesInFlight >= limit) return
      this.#push(slot, this.#handoffs.get(slot)!)
    }
  }

  get #queriesMax(): number {
    const { backoffMsMin, queriesLeavingMax, queriesMax } = this.limits
    if (this.#deps.isServing()) return this.#deps.clock.monotonicMs() < this.#pausedUntilMs ? 0 : 1
    return this.#isLeaving && this.#fetchMs < backoffMsMin ? queriesLeavingMax : queriesMax
  }

  #query(): void {
    const { exchange, roles } = this.#deps
    const events = {
      onReply: (from: DigestQuery, reply: DigestReply) => {
        for (let position = 0; position < from.slots.length; position++) this.#onReply(from, position, reply)
      },
      onEnd: (from: DigestQuery) => {
        if (--this.#queriesInFlight < 0) assertionFailed('A digest query must complete only once.')
        const { retries } = this.counters
        for (const slot of from.slots) this.#onDigests(from, slot)
        if (2 * (this.counters.retries - retries) > from.slots.length)
          this.#pausedUntilMs = this.#deps.clock.monotonicMs() + this.limits.backoffMsMin
        this.#pump()
      },
    }
    const pending = this.#pending
    const { queriedWhileServingMax, slotsPerQuery } = this.limits
    const slotsMax = Math.min(
      this.#deps.isServing() ? queriedWhileServingMax : slotsPerQuery,
      pending.counts[DUE]!,
    )
    const query = new DigestQuery(exchange, events, slotsMax)
    for (let slot = pending.next(DUE, 0); slot >= 0 && !query.isFull; slot = pending.next(DUE, slot)) {
      const own = new SlotSummary()
      own.measure(exchange.space, slot)
      this.#handoffs.set(slot, { own, agreed: new Set(), behind: [] })
      pending.markQueried(slot, query, query.add(slot, 0, roles.ownersOf(slot)))
    }
    if (!query.isFull) assertionFailed('The count of due slots must match the queue.', { slotsMax })
    this.#queriesInFlight++
    this.counters.queries++
    query.start(this.#deps.fingerprint())
  }

  #onReply(query: DigestQuery, position: number, reply: DigestReply): void {
    const slot = query.slots[position]!
    // An owner with an incomplete copy is still fetching the slot.
    if (this.#pending.queries[slot] !== query || !reply.isCompleteOwner(position)) return
    const { agreed, behind, own } = this.#handoffs.get(slot)!
    // A push transfers neither this node's tail nor its purge mark. The owner gets those only through its own recovery.
    if ((reply.flags[position]! & AWAITS_PAST_OWNERS) !== 0) {
      const { exchange, replica } = this.#deps
      const hasUncommittedTail = replica.tails.stateOf(slot) % 2 === 1
      if (hasUncommittedTail) return
      const hasMark = (exchange.space.tombstones?.purgeMarks.versions[slot] ?? 0) > 0
      if (hasMark && !reply.hasSameEntries(position, own)) return
    }
    // Tombstones of expired keys count, because the owner may still have an older value.
    if (own.isEmpty || reply.isEqual(position, own)) agreed.add(reply.peerId)
    else behind.push(reply.peerId)
  }

  #onDigests(query: DigestQuery, slot: number): void {
    const { phases, queries } = this.#pending
    if (queries[slot] !== query || phases[slot] !== QUERIED) return
    // No owner replied, most likely because the ownership change has not reached them yet. Retry soon.
    if (this.#isLeaving && query.replies.length === 0) return this.#delayFor(slot, this.limits.backoffMsMin)
    const handoff = this.#handoffs.get(slot)!
    // Push only once all reachable owners have complete copies. Nothing can be dropped earlier, and more may differ by
    // then.
    const isBehind = handoff.behind.length > 0 && this.#haveAllReplied(slot, handoff)
    if (isBehind) this.#pending.setPhase(slot, READY)
    else this.#finishHandoff(slot, handoff)
  }

  #haveAllReplied(slot: number, { agreed, behind }: Handoff): boolean {
    const owners = this.#deps.roles.ownersOf(slot)
    return owners.every((id) => agreed.has(id) || behind.includes(id) || !this.#deps.isPeerAlive(id))
  }

  #push(slot: number, handoff: Handoff): void {
    const peerId = handoff.behind.shift()
    if (peerId === undefined) assertionFailed('A slot is pushed to an owner that is behind.', { slot })
    const { exchange, transfers } = this.#deps
    this.#pending.setPhase(slot, EXCHANGING)
    this.#pushesInFlight++
    const slotExchange: SlotExchange = new SlotExchange(exchange, peerId, slot, (isDone) => {
      if (--this.#pushesInFlight < 0) assertionFailed('A push must complete only once.', { slot })
      const isComplete = isDone && slotExchange.refused === 0
      if (isComplete) handoff.agreed.add(peerId)
      if (this.#handoffs.get(slot) === handoff) {
        if (handoff.behind.length > 0) this.#pending.setPhase(slot, READY)
        else this.#finishHandoff(slot, handoff)
      }
      this.#pump()
    })
    slotExchange.push(transfers)
  }

  #finishHandoff(slot: number, { agreed, own }: Handoff): void {
    const owners = this.#deps.roles.ownersOf(slot)
    const isSafe =
      agreed.size >= majorityOf(owners.length) &&
      owners.every((id) => agreed.has(id) || !this.#deps.isPeerAlive(id)) &&
      this.#isUnchanged(slot, own)
    if (!isSafe) return this.#backOff(slot)
    this.#deps.past.journal?.onUsed()
    this.#dequeue(slot)
    this.#dropping.set(slot, own)
  }

  /** True if the slot has not changed here since its owners were queried. */
  #isUnchanged(slot: number, own: SlotSummary): boolean {
    this.#currentSummary.measure(this.#deps.exchange.space, slot)
    return this.#currentSummary.isEqual(own)
  }

  /** Drops slots until the time budget is used up; continues after a pause. */
  #drop(): void {
    const { dropBudgetUs, dropPauseMs } = this.limits
    const endUs = this.#deps.clock.monotonicMs() * 1000 + dropBudgetUs
    for (const [slot, own] of this.#dropping) {
      if (slot === this.#partlyDroppedSlot || this.#isUnchanged(slot, own)) this.#dropPart(slot)
      else this.#add(slot)
      if (this.#deps.clock.monotonicMs() * 1000 >= endUs) break
    }
    this.#isDropDue = this.#dropping.size > 0
    if (!this.#isDropDue) return
    this.#deps.clock.after(dropPauseMs, () => this.#drop())
  }

  #dropPart(slot: number): void {
    if (this.#deps.roles.owns(slot)) assertionFailed('An owner never drops its slot.', { slot })
    if (this.#pending.has(slot)) assertionFailed('A slot is dropped only after its handover.', { slot })
    const isEmpty = !this.#dropSome(slot)
    this.#partlyDroppedSlot = isEmpty ? -1 : slot
    if (!isEmpty) return
    this.#dropping.delete(slot)
    this.#wasComplete[slot] = 0
    this.counters.dropped++
  }

  /** Drops a batch of the slot's entries. Returns false once the slot is empty. */
  #dropSome(slot: number): boolean {
    const { space } = this.#deps.exchange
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
