/**
 * Per-slot state for slots that are recovering or migrating. Stored as a struct of arrays, so that a starting node with
 * thousands of pending slots allocates no per-slot objects.
 *
 *   DELAYED -> DUE -> QUERIED -> READY -> EXCHANGING -> (READY | removed)
 *
 * Restarting a slot detaches it from its digest query, so late replies are ignored.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { DigestQuery } from '../owner-queries/digest-query.ts'

const NOT_PENDING = 0
export const DELAYED = 1
export const DUE = 2
export const QUERIED = 3
export const READY = 4
/** A slot pull or push is in flight. */
export const EXCHANGING = 5
/** Recovered, but waiting for the other slots, because one election covers all of them. */
export const FINISHED = 6

/** The first retries use the minimum backoff, because other nodes usually learn of an ownership change moments later. */
const EARLY_ATTEMPTS = 5
/** The attempt counter saturates here, by which point the backoff is at its maximum. */
const ATTEMPTS_COUNTED = 24

export class PendingSlots {
  readonly phases = new Uint8Array(SLOT_COUNT)
  readonly isClaim = new Uint8Array(SLOT_COUNT)
  /** Term of this node's claim, PRE_VOTE, or 0. */
  readonly terms = new Uint32Array(SLOT_COUNT)
  /** 1 if the current attempt has won its pre-vote (recovery/pre-vote.ts). */
  readonly hasWonPreVote = new Uint8Array(SLOT_COUNT)
  readonly attempts = new Uint8Array(SLOT_COUNT)
  /** The previous primary that this owner accepted for each slot. It is the best source for its own uncommitted writes. */
  readonly oldPrimaries: string[] = []
  readonly queries: (DigestQuery | null)[] = []
  /** Index of the slot in its digest query. */
  readonly queryIndexes = new Uint16Array(SLOT_COUNT)
  /** Pulls and pushes since the digest query was sent. */
  readonly exchanges = new Uint8Array(SLOT_COUNT)
  /** Sequence number of each slot's latest pull or push. */
  readonly #latestExchange = new Uint32Array(SLOT_COUNT)
  #lastExchange = 0
  /** Sequence number of the ownership change that the digest query is based on. */
  readonly changes = new Uint32Array(SLOT_COUNT)
  /** How many slots are in each phase. */
  readonly counts = new Uint16Array(FINISHED + 1).fill(SLOT_COUNT, 0, 1)
  /** Lower bound on the first slot in each phase, so that repeated searches need not start at slot 0. */
  readonly #floors = new Uint16Array(FINISHED + 1)
  readonly #dueMs = new Float64Array(SLOT_COUNT)
  #nextDueMs = Number.POSITIVE_INFINITY
  /** Whether all slots still have the state of slot 0, because none has changed phase since `copyFirst`. */
  areUniform = false

  get count(): number {
    return SLOT_COUNT - this.counts[NOT_PENDING]!
  }

  get slots(): number[] {
    const slots: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.phases[slot] !== NOT_PENDING) slots.push(slot)
    return slots
  }

  /** The first slot of this phase at or after `from`, or -1. */
  next(phase: number, from: number): number {
    if (this.counts[phase] === 0) return -1
    const floor = this.#floors[phase]!
    // Fast path: the slot at `from` usually matches.
    const isNext = this.phases[from] === phase
    const found = isNext ? from : this.phases.indexOf(phase, Math.max(from, floor))
    if (from <= floor && found >= 0) this.#floors[phase] = found
    return found
  }

  has(slot: number): boolean {
    return this.phases[slot] !== NOT_PENDING
  }

  /** Starts or restarts the slot, discarding any progress. */
  begin(slot: number, isClaim: boolean, oldPrimary: string, change: number): void {
    if (this.oldPrimaries.length === 0) this.#allocate()
    this.drop(slot)
    this.changes[slot] = change
    this.isClaim[slot] = isClaim ? 1 : 0
    this.oldPrimaries[slot] = oldPrimary
    this.terms[slot] = 0
    this.attempts[slot] = 0
    this.hasWonPreVote[slot] = 0
    this.setPhase(slot, DUE)
  }

  /** Copies the state of slot 0 to all slots. In the QUERIED phase, each slot's query index is its slot number. */
  copyFirst(): void {
    const { attempts, changes, exchanges, oldPrimaries, isClaim, phases, queryIndexes, queries, terms } = this
    for (const column of [
      attempts,
      changes,
      exchanges,
      isClaim,
      phases,
      terms,
      this.hasWonPreVote,
      this.#dueMs,
    ])
      column.fill(column[0]!)
    oldPrimaries.fill(oldPrimaries[0]!)
    queries.fill(queries[0]!)
    if (phases[0] === QUERIED) for (let slot = 0; slot < SLOT_COUNT; slot++) queryIndexes[slot] = slot
    this.counts.fill(0)[phases[0]!] = SLOT_COUNT
    this.#floors.fill(0)
    this.areUniform = true
  }

  /** Allocated lazily, because these two arrays live on the JS heap and a standalone node never needs them. */
  #allocate(): void {
    this.oldPrimaries.length = this.queries.length = SLOT_COUNT
    this.oldPrimaries.fill('')
    this.queries.fill(null)
  }

  drop(slot: number): void {
    if (this.phases[slot] === NOT_PENDING) return
    this.setPhase(slot, NOT_PENDING)
    this.queries[slot] = null
  }

  setPhase(slot: number, phase: number): void {
    if (this.phases[slot] === undefined) assertionFailed('A pending slot is a hash slot.', { slot })
    this.areUniform = false
    this.counts[this.phases[slot]!]!--
    this.counts[phase]!++
    this.phases[slot] = phase
    if (slot < this.#floors[phase]!) this.#floors[phase] = slot
  }

  markQueried(slot: number, query: DigestQuery, index: number): void {
    if (this.phases[slot] !== DUE) assertionFailed('Only a due slot is queried.', { slot })
    this.setPhase(slot, QUERIED)
    this.queries[slot] = query
    this.queryIndexes[slot] = index
    this.exchanges[slot] = 0
  }

  /** Makes the slot due for its claim. */
  markPreVoteWon(slot: number): void {
    this.setPhase(slot, DUE)
    this.queries[slot] = null
    this.hasWonPreVote[slot] = 1
  }

  /**
   * Starts a pull or push. The slot may be restarted in the meantime, so the returned function reports whether it is
   * still waiting for this one.
   */
  exchange(slot: number): () => boolean {
    if (this.phases[slot] !== READY) assertionFailed('A pull or push requires enough replies.', { slot })
    const number = ++this.#lastExchange
    this.#latestExchange[slot] = number
    this.exchanges[slot]!++
    this.setPhase(slot, EXCHANGING)
    return () => this.#latestExchange[slot] === number && this.phases[slot] === EXCHANGING
  }

  /** Delays the slot after a failure, with exponential backoff after the first few. */
  backOff(slot: number, nowMs: number, minMs: number, maxMs: number): void {
    const doublings = Math.max(0, this.attempts[slot]! - EARLY_ATTEMPTS)
    if (this.attempts[slot]! < ATTEMPTS_COUNTED) this.attempts[slot]!++
    this.delayUntil(slot, nowMs + Math.min(maxMs, minMs * 2 ** doublings))
  }

  /** Keeps uniform slots uniform. A failover often needs a second attempt, which must be as cheap as the first. */
  backOffAll(nowMs: number, minMs: number, maxMs: number): void {
    const { areUniform } = this
    for (const slot of areUniform ? [0] : this.slots) this.backOff(slot, nowMs, minMs, maxMs)
    if (areUniform) this.copyFirst()
  }

  delayUntil(slot: number, dueMs: number): void {
    if (!this.has(slot)) assertionFailed('Only a pending slot pauses.', { slot })
    if (!(dueMs < Number.POSITIVE_INFINITY)) assertionFailed('A pause must be finite.', { slot })
    this.setPhase(slot, DELAYED)
    this.queries[slot] = null
    this.hasWonPreVote[slot] = 0
    this.#dueMs[slot] = dueMs
    if (dueMs < this.#nextDueMs) this.#nextDueMs = dueMs
  }

  /** Slots for which `mustWait` returns true stay delayed until the next tick. */
  onTick(nowMs: number, mustWait?: (slot: number) => boolean): void {
    if (nowMs < this.#nextDueMs) return
    this.#nextDueMs = Number.POSITIVE_INFINITY
    const wereUniform = this.areUniform
    for (let slot = this.next(DELAYED, 0); slot >= 0; slot = this.next(DELAYED, slot + 1)) {
      const dueMs = this.#dueMs[slot]!
      if (dueMs <= nowMs && !mustWait?.(slot)) this.setPhase(slot, DUE)
      else if (dueMs < this.#nextDueMs) this.#nextDueMs = dueMs
    }
    if (this.counts[DUE] === SLOT_COUNT) this.areUniform = wereUniform
  }
}
