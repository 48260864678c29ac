/**
 * Computes the placement for single-primary mode (`placement single-primary`), where every slot has the same owners in the
 * same order.
 *
 * Changing an owner moves all data, so the oldest members are the owners: a node that joins or rejoins neither replaces
 * one nor becomes the primary. There are two exceptions, both under operator control: the node has a better
 * replica-priority, or it is in a data center or zone with too few copies. Weights are ignored, since each owner holds
 * everything. The other members are standbys, which hold no data and forward requests until an owner is removed.
 */
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { Placement, type PlacementMember } from './placement.ts'

/** `members` must be ordered oldest first. */
export function singlePrimaryPlacement(
  members: readonly PlacementMember[],
  replicationFactor: number,
): Placement {
  const ranked = members.filter(({ weight }) => weight > 0).sort((a, b) => priorityOf(a) - priorityOf(b))
  const copies = Math.min(replicationFactor, ranked.length)
  const chosen: PlacementMember[] = []
  while (chosen.length < copies) chosen.push(nextOwner(ranked, chosen))
  const ids = chosen.map(({ id }) => id).sort()
  const owners = ranked.filter((member) => chosen.includes(member)).map(({ id }) => ids.indexOf(id))
  const table = new Uint16Array(SLOT_COUNT * copies)
  table.set(owners)
  for (let filled = copies; filled < table.length; filled *= 2) table.copyWithin(filled, 0, filled)
  return new Placement(ids, copies, table)
}

function priorityOf({ priority = 1 }: PlacementMember): number {
  return priority || Number.MAX_SAFE_INTEGER
}

/** Returns the first member in the data center with the fewest copies, preferring the zone with the fewest. */
function nextOwner(ranked: readonly PlacementMember[], chosen: readonly PlacementMember[]): PlacementMember {
  const scoreOf = ({ dc, zone }: PlacementMember): number => {
    const sameDc = chosen.filter((owner) => owner.dc === dc)
    return sameDc.length * ranked.length + sameDc.filter((owner) => owner.zone === zone).length
  }
  const free = ranked.filter((member) => !chosen.includes(member))
  return free.reduce((best, member) => (scoreOf(member) < scoreOf(best) ? member : best))
}
