/**
 * Divides a placement into shards: the slots that have the same owners, in the same order.
 */

import type { NodeId } from '../../../raft/member.ts'
import { type Range, SlotSet } from '../../../raft/slot-set.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Placement } from '../../placement/placement.ts'
import { ALL_SLOTS } from '../shard-map.ts'

interface Overlap {
  readonly owners: readonly NodeId[]
  readonly slotCount: number
}

/** The nodes of one process share their placements. */
const cache = new WeakMap<Placement, DesiredShards>()

export class DesiredShards {
  readonly placement: Placement
  readonly slotSets: readonly SlotSet[]
  /** Parallel to `slotSets`. */
  readonly #owners: readonly (readonly NodeId[])[]
  /** For each slot, an index into `slotSets`. */
  readonly #indexes = new Uint16Array(SLOT_COUNT)
  /** For the slots of an actual shard, the desired shards that have some of them. */
  readonly #overlaps = new WeakMap<SlotSet, readonly Overlap[]>()

  static of(placement: Placement): DesiredShards {
    let desired = cache.get(placement)
    if (desired === undefined) cache.set(placement, (desired = new DesiredShards(placement)))
    return desired
  }

  private constructor(placement: Placement) {
    const parts = new Map<string, { owners: NodeId[]; ranges: Range[] }>()
    for (const { end, owners, start } of placement.ranges()) {
      const name = owners.join()
      if (!parts.has(name))
        parts.set(name, { owners: owners.map((at) => placement.members[at]!), ranges: [] })
      parts.get(name)!.ranges.push({ start, end: end + 1 })
    }
    this.placement = placement
    this.slotSets =
      parts.size > 1 ? Array.from(parts.values(), ({ ranges }) => SlotSet.of(...ranges)) : ONE_SHARD
    this.#owners = parts.size > 0 ? Array.from(parts.values(), ({ owners }) => owners) : [[]]
    for (const [index, slots] of this.slotSets.entries()) slots.fill(this.#indexes, index)
  }

  /** Starts with the preferred primary. */
  ownersAt(slot: number): readonly NodeId[] {
    return this.#owners[this.#indexes[slot]!]!
  }

  /** Undefined if the slots belong to several desired shards, and so must be split first. */
  ownersOf(slots: SlotSet): readonly NodeId[] | undefined {
    return this.#overlapsOf(slots).find(({ slotCount }) => slotCount === slots.size)?.owners
  }

  /** How many of these slots the node should store. */
  countOwnedBy(nodeId: NodeId, slots: SlotSet): number {
    let count = 0
    for (const { owners, slotCount } of this.#overlapsOf(slots))
      if (owners.includes(nodeId)) count += slotCount
    return count
  }

  #overlapsOf(slots: SlotSet): readonly Overlap[] {
    let overlaps = this.#overlaps.get(slots)
    if (overlaps === undefined) {
      overlaps = this.slotSets.flatMap((part, at) =>
        part.overlaps(slots) ? { owners: this.#owners[at]!, slotCount: slots.intersection(part).size } : [],
      )
      this.#overlaps.set(slots, overlaps)
    }
    return overlaps
  }
}

const ONE_SHARD = [ALL_SLOTS]
