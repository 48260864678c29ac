/**
 * Active expiry: removes expired keys and hash fields even if no client accesses them. A cycle is one pass over the
 * slots' bounds, and scans only the ranges that are due (index/expiry-index.ts). When its time budget runs out, it stops
 * and can be resumed. Commands never see expired data in the meantime.
 *
 * In a mesh, each slot expires by the clock of its acting primary (`Keyspace.expiryTimeIn`).
 */
import type { ExpirySource } from '../index/expiry-index.ts'
import { SLOT_COUNT } from '../index/hash-slot.ts'
import type { ExpiryBounds, Keyspace } from '../keyspace.ts'

/** Weight of the latest cycle in `stalePercent`, as in Redis. */
const STALE_WEIGHT = 0.05

/** What a cycle expires: keys or hash fields. */
export interface ExpiryTarget {
  readonly source: ExpirySource
  /** Null while nothing has an expiry. */
  bounds(): ExpiryBounds | null
  /** Does a limited amount of work on an entry that is due. Returns false if the entry must wait for a later cycle. */
  expire(ref: number): boolean
}

function expiringKeys(space: Keyspace): ExpiryTarget {
  return {
    source: space.entries,
    bounds: () => space.expiries,
    expire(ref) {
      space.removeUnstamped(ref, 'expired')
      return true
    },
  }
}

export class ExpiryCycle {
  /** Cycles that were still unfinished when the next one began. */
  timeLimitReached = 0
  /** Moving average of the percentage of keys with a TTL that a cycle removes (INFO expired_stale_perc). */
  stalePercent = 0
  /** Whether a slot that is due must wait for a later cycle. */
  isPostponed: (slot: number) => boolean = () => false
  readonly #space: Keyspace
  readonly #monotonicUs: () => number
  readonly #target: ExpiryTarget
  #slot = 0
  #slotsLeft = 0
  #removedKeyCount = 0
  #deadlineUs = 0
  readonly #expired: number[] = []

  constructor(space: Keyspace, monotonicUs: () => number, target = expiringKeys(space)) {
    this.#space = space
    this.#monotonicUs = monotonicUs
    this.#target = target
  }

  get isUnfinished(): boolean {
    return this.#slotsLeft > 0
  }

  /** Begins a cycle, runs it for about `budgetUs` at most, and returns the number of keys and fields removed. */
  run(nowMs: number, budgetUs: number): number {
    if (this.isUnfinished) {
      this.timeLimitReached++
      // A slot with a large backlog must not starve the others.
      this.#advance()
    }
    this.#slotsLeft = SLOT_COUNT
    this.#updateStalePercent()
    return this.resume(nowMs, budgetUs)
  }

  /** Like `run`, but only continues an unfinished cycle. */
  resume(nowMs: number, budgetUs: number): number {
    const space = this.#space
    const bounds = this.#target.bounds()
    space.nowMs = nowMs
    const latestMs = space.expiryClock?.latestMs(nowMs) ?? nowMs
    if (bounds === null || !this.isUnfinished || space.isExpirySuspended || latestMs < bounds.earliestMs) {
      this.#slotsLeft = 0
      return 0
    }
    const { expired, expiredFields } = space.stats
    this.#deadlineUs = this.#monotonicUs() + budgetUs
    while (this.isUnfinished) {
      const mayBeDue = bounds.index.boundOf(this.#slot) <= latestMs
      if (!mayBeDue || this.#visitSlot(bounds)) this.#advance()
      if (mayBeDue && this.#isOverBudget()) break
    }
    if (!this.isUnfinished) bounds.raiseEarliest()
    this.#removedKeyCount += space.stats.expired - expired
    return space.stats.expired - expired + space.stats.expiredFields - expiredFields
  }

  /** Returns false if the time ran out before this cycle was done with the current slot. */
  #visitSlot({ index }: ExpiryBounds): boolean {
    const slot = this.#slot
    if (this.isPostponed(slot)) return true
    const expired = this.#expired
    const untilMs = this.#space.expiryTimeIn(slot)
    while (index.boundOf(slot) <= untilMs) {
      // Refs that an earlier visit left behind may be invalid by now.
      if (expired.length > 0) expired.length = 0
      index.scanEarliest(slot, this.#target.source, untilMs, expired)
      while (expired.length > 0) {
        const ref = expired.pop()!
        const isLarge = this.#space.entries.isLarge(ref)
        if (!this.#target.expire(ref)) return true
        if (isLarge && this.#isOverBudget()) return false
      }
      if (this.#isOverBudget()) return false
    }
    return true
  }

  #isOverBudget(): boolean {
    return this.#monotonicUs() > this.#deadlineUs
  }

  #advance(): void {
    this.#slot = (this.#slot + 1) & (SLOT_COUNT - 1)
    this.#slotsLeft--
  }

  #updateStalePercent(): void {
    const removed = this.#removedKeyCount
    const total = this.#space.expiries.perDatabase.reduce((sum, count) => sum + count, removed)
    this.stalePercent += ((100 * removed) / Math.max(total, 1) - this.stalePercent) * STALE_WEIGHT
    this.#removedKeyCount = 0
  }
}
