/**
 * Expiry cycle [Machine]: removes expired entries, or fields, even if no client accesses them. Each slot has a lower bound of its
 * next expiry, so a cycle visits only slots where an entry may be due, and stops when its time is used up; large slots
 * are walked in pieces. The rest waits for the next cycle (commands never see what has expired anyway).
 * In a mesh the time of each slot is that of its acting primary (`Keyspace.expiryTimeIn`).
 */
import { SLOT_COUNT } from '../index/hash-slot.ts'
import type { ExpiryBounds, Keyspace } from '../keyspace.ts'

const WALK_COUNT = 1024

/** What expires: keys, or the fields of hashes. */
export interface Expiring {
  /** Null while nothing has an expiry. */
  bounds(): ExpiryBounds | null
  /** Removes what has expired of this entry, or a part of it. Returns the next expiry of the entry; 0: there is none. */
  expire(ref: number, untilMs: number): number
}

function expiringKeys(space: Keyspace): Expiring {
  return {
    bounds: () => space.expiries,
    expire(ref, untilMs) {
      const expiryMs = space.entries.expiryOf(ref)
      if (expiryMs === 0 || expiryMs > untilMs) return expiryMs
      space.vanish(ref, 'expired')
      return 0
    },
  }
}

export class ExpiryCycle {
  /** Cycles that ran out of time with expired entries left. */
  timeLimitReached = 0
  /** Estimate: share of visited entries that were due, as a percentage (INFO expired_stale_perc). */
  stalePercent = 0
  readonly #space: Keyspace
  readonly #monotonicUs: () => number
  readonly #expiring: Expiring
  #slot = 0
  #hash = 0
  readonly #refs: number[] = []

  constructor(space: Keyspace, monotonicUs: () => number, expiring = expiringKeys(space)) {
    this.#space = space
    this.#monotonicUs = monotonicUs
    this.#expiring = expiring
  }

  /** Works for at most `budgetUs`; returns the number of keys and fields that it has removed. */
  run(nowMs: number, budgetUs: number): number {
    const bounds = this.#expiring.bounds()
    this.#space.nowMs = nowMs
    if (bounds === null || this.#space.isExpirySuspended) return 0
    const latestMs = this.#space.expiryClock?.latestMs(nowMs) ?? nowMs
    if (this.#hash === 0 && latestMs < bounds.earliestMs) return 0
    const startUs = this.#monotonicUs()
    let removed = 0
    for (let visited = 0; visited <= SLOT_COUNT; ) {
      const slot = this.#slot
      const mayBeDue = this.#hash !== 0 || bounds.nextMs[slot]! <= latestMs
      const untilMs = mayBeDue ? this.#space.expiryTimeIn(slot) : latestMs
      if (this.#hash !== 0 || bounds.nextMs[slot]! <= untilMs) {
        const count = this.#visit(bounds, untilMs)
        removed += count
        const isLate = this.#monotonicUs() - startUs > budgetUs
        // The slot keeps its turn while it has more to remove.
        if (this.#hash === 0 && (isLate || count === 0 || bounds.nextMs[slot]! > untilMs)) this.#advance()
        if (this.#slot !== slot) visited++
        if (!isLate) continue
        this.timeLimitReached++
        return removed
      }
      this.#advance()
      visited++
    }
    bounds.raiseEarliest()
    return removed
  }

  #advance(): void {
    this.#slot = (this.#slot + 1) & (SLOT_COUNT - 1)
  }

  /** Visits one piece of the current slot. */
  #visit(bounds: ExpiryBounds, untilMs: number): number {
    const { index, stats } = this.#space
    const slot = this.#slot
    if (this.#hash === 0) bounds.beginVisit(slot)
    const refs = this.#refs
    refs.length = 0
    this.#hash = index.walk(slot, this.#hash, WALK_COUNT, refs)
    const before = stats.expired + stats.expiredFields
    for (const ref of refs) {
      const nextMs = this.#expiring.expire(ref, untilMs)
      if (nextMs !== 0) bounds.noteExpiry(slot, nextMs)
    }
    const removed = stats.expired + stats.expiredFields - before
    if (refs.length > 0) this.stalePercent += ((removed * 100) / refs.length - this.stalePercent) * 0.05
    return removed
  }
}
