/**
 * Known placements [Machine]: keeps the last few placements. A placement is a pure function of its members and takes
 * milliseconds to compute. Members that leave and return need the same ones again, and so do nodes of one process.
 */
import type { Placement, PlacementMember } from './placement.ts'
import { placementOf, type RingOptions, withRules } from './ring.ts'

const KEPT_MAX = 16

export class KnownPlacements {
  readonly counters = { known: 0, made: 0 }
  /** In the order of their last use. */
  readonly #byName = new Map<string, Placement>()

  of(members: readonly PlacementMember[], options: RingOptions): Placement {
    const name = JSON.stringify([{ ...options, epoch: options.epoch ?? 0 }, members])
    let placement = this.#byName.get(name)
    if (placement === undefined) {
      this.counters.made++
      // A ring that was computed before a switch serves after it.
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
