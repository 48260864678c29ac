/**
 * Active expiry: removes expired keys and hash fields even if no client accesses them. Each slot has a lower bound on
 * its next expiry, so a cycle visits only slots that may contain expired entries. Large slots are scanned in batches.
 * When the time budget runs out, the remaining work is left to the next cycle (commands never see expired data anyway).
 *
 * In a mesh, each slot expires by the clock of its acting primary (`Keyspace.expiryTimeIn`).
 */
import { SLOT_COUNT } from '../index/hash-slot.ts'
import type { ExpiryBounds, Keyspace } from '../keyspace.ts'

const WALK_COUNT = 1024

/** What a cycle expires: keys or hash fields. */
export interface ExpiryTarget {
  /** Null while nothing has an expiry. */
  bounds(): ExpiryBounds | null
  /** Removes the entry's expired data, possibly only part of it. Returns the entry's next expiry, or 0 if it has none. */
  expire(ref: number, untilMs: number): number
}

function expiringKeys(space: Keyspace): ExpiryTarget {
  return {
    bounds: () => space.expiries,
    expire(ref, untilMs) {
      const expiryMs = space.entries.expiryOf(ref)
      if (expiryMs === 0 || expiryMs > untilMs) return expiryMs
      space.removeUnstamped(ref, 'expired')
      return 0
    },
  }
}

export class ExpiryCycle {
  /** Cycles that ran out of time with expired entries left. */
  timeLimitReached = 0
  /** Estimated percentage of visited entries that had expired (INFO expired_stale_perc). */
  stalePercent = 0
  readonly #space: Keyspace
  readonly #monotonicUs: () => number
  readonly #target: ExpiryTarget
  #slot = 0
  #hash = 0
  readonly #refs: number[] = []

  constructor(space: Keyspace, monotonicUs: () => number, target = expiringKeys(space)) {
    this.#space = space
    this.#monotonicUs = monotonicUs
    this.#target = target
  }

  /** Runs for at most `budgetUs` and returns the number of keys and fields removed. */
  run(nowMs: number, budgetUs: number): number {
    const bounds = this.#target.bounds()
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
        const isOverBudget = this.#monotonicUs() - startUs > budgetUs
        // Stay on this slot while it has more to remove.
        if (this.#hash === 0 && (isOverBudget || count === 0 || bounds.nextMs[slot]! > untilMs))
          this.#advance()
        if (this.#slot !== slot) visited++
        if (!isOverBudget) continue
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

  /** Scans one batch of the current slot. */
  #visit(bounds: ExpiryBounds, untilMs: number): number {
    const { index, stats } = this.#space
    const slot = this.#slot
    if (this.#hash === 0) bounds.beginVisit(slot)
    const refs = this.#refs
    refs.length = 0
    this.#hash = index.walk(slot, this.#hash, WALK_COUNT, refs)
    const before = stats.expired + stats.expiredFields
    for (const ref of refs) {
      const nextMs = this.#target.expire(ref, untilMs)
      if (nextMs !== 0) bounds.noteExpiry(slot, nextMs)
    }
    const removed = stats.expired + stats.expiredFields - before
    if (refs.length > 0) this.stalePercent += ((removed * 100) / refs.length - this.stalePercent) * 0.05
    return removed
  }
}
