/**
 * Presents the voters of the shards as the table of owners that routing, CLUSTER replies and the status use.
 */

import type { SlotSet } from '../../../raft/slot-set.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Placement } from '../../placement/placement.ts'
import { uniformPlacement } from '../../placement/single-primary.ts'
import { DesiredShards } from '../members/desired-shards.ts'
import { NO_MEMBER, type OwnersTable } from './owners-table.ts'

interface ShardVoters {
  readonly slots: SlotSet
  /** Empty if they are not known. */
  readonly voterIds: readonly string[]
}

/** The voters are in the order of the desired owners. Returns `current` if that has the right nodes for a sole shard. */
export function voterTableOf(
  shards: readonly ShardVoters[],
  desired: Placement,
  current: OwnersTable | undefined,
): OwnersTable {
  if (shards.length > 1) return shardedTableOf(shards, DesiredShards.of(desired))
  const { voterIds } = shards[0]!
  if (voterIds.length === 0) return desired
  const hasTheseOwners = (table: OwnersTable | undefined): boolean =>
    String(table?.members) === String(voterIds.toSorted()) && table!.rangeEnds === undefined
  const isUniform = DesiredShards.of(desired).slotSets.length === 1
  return [isUniform ? desired : undefined, current].find(hasTheseOwners) ?? uniformPlacement(voterIds)
}

function shardedTableOf(shards: readonly ShardVoters[], desired: DesiredShards): OwnersTable {
  const lists = shards.map(({ slots, voterIds }) => {
    const ranked = desired.ownersAt(slots.first)
    if (voterIds.length === 0) return ranked
    return [...new Set([...ranked.filter((id) => voterIds.includes(id)), ...voterIds])]
  })
  const members = [...new Set(lists.flat())].sort()
  const copies = Math.max(...lists.map(({ length }) => length))
  const owners = new Uint16Array(SLOT_COUNT * copies).fill(NO_MEMBER)
  const rangeEnds: number[] = []
  for (const [at, { slots }] of shards.entries()) {
    const row = lists[at]!.map((id) => members.indexOf(id))
    for (const { start, end } of slots.ranges) {
      rangeEnds.push(end)
      const rows = owners.subarray(start * copies, end * copies)
      rows.set(row)
      // The table is rebuilt at each change of a shard, mostly before V8 would have optimized a loop over all slots.
      for (let filled = copies; filled < rows.length; filled *= 2) rows.copyWithin(filled, 0, filled)
    }
  }
  return { members, copies, owners, rangeEnds: Uint16Array.from(rangeEnds).sort() }
}
