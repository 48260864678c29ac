/**
 * An LRU cache of placements. A placement is a pure function of its members and takes milliseconds to compute. The same
 * placements recur when members leave and rejoin, and across nodes in one process.
 */
import { setBounded } from '../../runtime/scheduling/bounded-map.ts'
import type { Placement, PlacementMember } from './placement.ts'
import { placementOf, type RingOptions, withRules } from './ring.ts'

const ENTRIES_MAX = 16

export class PlacementCache {
  readonly counters = { hits: 0, misses: 0 }
  /** Least recently used first. */
  readonly #byKey = new Map<string, Placement>()

  of(members: readonly PlacementMember[], options: RingOptions): Placement {
    const key = JSON.stringify([{ ...options, epoch: options.epoch ?? 0 }, members])
    let placement = this.#byKey.get(key)
    if (placement === undefined) {
      this.counters.misses++
      // The epoch only tracks placement mode switches and does not affect the owners, so a ring computed before a
      // switch is reused after it.
      placement = options.epoch
        ? withRules(this.of(members, { ...options, epoch: 0 }), options)
        : placementOf(members, options)
    } else this.counters.hits++
    setBounded(this.#byKey, key, placement, ENTRIES_MAX)
    return placement
  }
}
