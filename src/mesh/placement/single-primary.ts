/**
 * Computes the placement for single-primary mode (`placement single-primary`), where every slot has the same owners in the
 * same order.
 *
 * Changing an owner moves all data, so the oldest members are the owners: a node that joins or rejoins neither replaces
 * one nor becomes the primary. There are two exceptions, both under operator control: the node has a better
 * replica-priority, or it is in a data center, zone or host with too few copies. Weights are ignored, since each owner
 * holds everything. The other members are standbys, which hold no data and forward requests until an owner is removed.
 */

import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { Placement, type PlacementMember } from './placement.ts'
import { comparePriorities } from './priority.ts'
import { crowdingScore } from './topology.ts'

/** `members` must be ordered oldest first. */
export function singlePrimaryPlacement(
  members: readonly PlacementMember[],
  replicationFactor: number,
): Placement {
  return uniformPlacement(singlePrimaryOwners(members, replicationFactor).map(({ id }) => id))
}

/** Gives every slot these owners, in this order. */
export function uniformPlacement(ranked: readonly string[]): Placement {
  const copies = ranked.length
  const ids = ranked.toSorted()
  const owners = ranked.map((id) => ids.indexOf(id))
  const table = new Uint16Array(SLOT_COUNT * copies)
  table.set(owners)
  for (let filled = copies; filled < table.length; filled *= 2) table.copyWithin(filled, 0, filled)
  return new Placement(ids, copies, table)
}

/** Returns the owners in rank order. `members` must be ordered oldest first. */
function singlePrimaryOwners(
  members: readonly PlacementMember[],
  replicationFactor: number,
): PlacementMember[] {
  const ranked = members
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => comparePriorities(a.priority ?? 1, b.priority ?? 1))
  const copies = Math.min(replicationFactor, ranked.length)
  const chosen: PlacementMember[] = []
  while (chosen.length < copies) chosen.push(nextOwner(ranked, chosen))
  return ranked.filter((member) => chosen.includes(member))
}

/** Returns the first member in the data center with the fewest copies, preferring the zone and host with the fewest. */
function nextOwner(ranked: readonly PlacementMember[], chosen: readonly PlacementMember[]): PlacementMember {
  const scoreOf = ({ dc, host, zone }: PlacementMember): number => {
    const sameDc = chosen.filter((owner) => owner.dc === dc)
    const sameZone = sameDc.filter((owner) => owner.zone === zone)
    const sameHost = sameZone.filter((owner) => host !== undefined && owner.host === host)
    return crowdingScore(sameDc.length, sameZone.length, sameHost.length)
  }
  const free = ranked.filter((member) => !chosen.includes(member))
  return free.reduce((best, member) => (scoreOf(member) < scoreOf(best) ? member : best))
}
