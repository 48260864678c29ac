/**
 * Builds the slot map shown to clients: ranges of slots with the same nodes in the same order, primary first. Every
 * client requests the map on connect, and some on every redirect, so it is cached until the owners, primaries or
 * members change.
 */

import type { SlotRange } from '../../redis/session/mesh-interface.ts'
import type { SlotRoles } from '../replication/roles/slot-roles.ts'

export class SlotRanges {
  readonly counters = { made: 0 }
  readonly #roles: SlotRoles
  #ranges: readonly SlotRange[] = []
  /** The inputs of the cached ranges. */
  #updates = -1
  #ids: readonly string[] = []

  constructor(roles: SlotRoles) {
    this.#roles = roles
  }

  /** `ids` lists all nodes. Ranges refer to nodes by their index in it. */
  of(ids: readonly string[]): readonly SlotRange[] {
    const { updates } = this.#roles.counters
    if (updates !== this.#updates || !isSame(ids, this.#ids)) {
      this.#updates = updates
      this.#ids = ids
      this.#ranges = this.#build()
    }
    return this.#ranges
  }

  #build(): SlotRange[] {
    this.counters.made++
    const { lists, table } = this.#roles
    const ranges: SlotRange[] = []
    if (table.copies === 0) return ranges
    lists.forEachRange((first, end) => {
      const owners = this.#nodesOf(first)
      const before = ranges.at(-1)
      // Owners in another rank order can give the same list, as the primary is moved to the front.
      if (before?.owners.join() === owners.join()) ranges[ranges.length - 1] = { ...before, last: end - 1 }
      else ranges.push({ first, last: end - 1, owners })
    })
    return ranges
  }

  #nodesOf(slot: number): number[] {
    const owners = this.#roles.ownersOf(slot)
    const primaryId = this.#roles.primaryId(slot)
    const ranked = primaryId === undefined ? owners : [primaryId, ...owners.filter((id) => id !== primaryId)]
    return ranked.map((id) => this.#ids.indexOf(id)).filter((index) => index >= 0)
  }
}

function isSame(ids: readonly string[], others: readonly string[]): boolean {
  return ids.length === others.length && ids.every((id, at) => id === others[at])
}
