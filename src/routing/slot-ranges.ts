/**
 * Builds the slot map shown to clients: ranges of slots with the same nodes in the same order, primary first. Every
 * client requests the map on connect, and some on every redirect, so it is cached until the owners, primaries or
 * members change.
 */
import { NO_MEMBER } from '../replication/ownership/owners-table.ts'
import type { SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { SlotRange } from '../session/mesh-interface.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'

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
    const { primaries, table } = this.#roles
    const { copies, owners } = table
    const ranges: SlotRange[] = []
    if (copies === 0) return ranges
    const hasSameNodes = (slot: number, other: number): boolean => {
      if (primaries[slot] !== primaries[other]) return false
      for (let rank = 0; rank < copies; rank++) {
        if (owners[slot * copies + rank] !== owners[other * copies + rank]) return false
      }
      return true
    }
    let first = 0
    for (let slot = 1; slot <= SLOT_COUNT; slot++) {
      if (slot < SLOT_COUNT && hasSameNodes(slot, first)) continue
      const owners = this.#nodesOf(first)
      const before = ranges.at(-1)
      // Owners in another rank order can give the same list, as the primary is moved to the front.
      if (before?.owners.join() === owners.join()) ranges[ranges.length - 1] = { ...before, last: slot - 1 }
      else ranges.push({ first, last: slot - 1, owners })
      first = slot
    }
    return ranges
  }

  #nodesOf(slot: number): number[] {
    const { primaries, table } = this.#roles
    const slotOwners = [...table.owners.subarray(slot * table.copies, (slot + 1) * table.copies)]
    const first = primaries[slot]!
    const ranked =
      first === NO_MEMBER ? slotOwners : [first, ...slotOwners.filter((owner) => owner !== first)]
    const indexes = ranked
      .filter((owner) => owner !== NO_MEMBER)
      .map((o) => this.#ids.indexOf(table.members[o]!))
    return indexes.filter((index) => index >= 0)
  }
}

function isSame(ids: readonly string[], others: readonly string[]): boolean {
  return ids.length === others.length && ids.every((id, at) => id === others[at])
}
