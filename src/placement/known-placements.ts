/**
 * An LRU cache of placements. A placement is a pure function of its members and takes milliseconds to compute. The same
 * placements recur when members leave and rejoin, and across nodes in one process.
 */
import type { Placement, PlacementMember } from './placement.ts'
import { placementOf, type RingOptions, withRules } from './ring.ts'

const KEPT_MAX = 16

export class KnownPlacements {
  readonly counters = { known: 0, made: 0 }
  /** Least recently used first. */
  readonly #byName = new Map<string, Placement>()

  of(members: readonly PlacementMember[], options: RingOptions): Placement {
    const name = JSON.stringify([{ ...options, epoch: options.epoch ?? 0 }, members])
    let placement = this.#byName.get(name)
    if (placement === undefined) {
      this.counters.made++
      // The epoch does not affect the owners, so a ring computed before a switch is reused after it.
      placement = options.epoch
        ? withRules(this.of(members, { ...options, epoch: 0 }), options)
        : placementOf(members, options)
    } else {
      this.counters.known++
      this.#byName.delete(name)
    }
    this.#byName.set(name, placement)
    if (this.#byName.size > KEPT_MAX) this.#byName.delete(this.#byName.keys().next().value!)
    return placement
  }
}
