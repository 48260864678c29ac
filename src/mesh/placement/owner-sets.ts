/**
 * Chooses the primaries on a ring with replica groups. No data moves as a result.
 *
 * The slots that have the same owners are divided among those, so that all members end up equally loaded for their weight
 * (water-filling). Each part becomes one shard. It is a run of the set's slots in ascending order, so a small change to the set
 * moves few slots to another primary.
 */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { HashRing } from './hash-ring.ts'
import type { Topology } from './topology.ts'

const ROUNDS = 16

interface OwnerSet {
  readonly owners: readonly number[]
  /** The owners with the best priority. */
  readonly candidates: readonly number[]
  readonly slots: number[]
  /** The number of slots for which each candidate is the primary. */
  readonly parts: number[]
}

/** `chunkOwners` has the owners of each chunk of the ring. Returns those of each slot, in rank order. */
export function rankOwnerSets(
  ring: HashRing,
  chunkOwners: Uint16Array,
  copies: number,
  { priorities, weights }: Topology,
): Uint16Array {
  const sets = ownerSetsOf(ring, chunkOwners, copies, priorities)
  const loads = new Float64Array(weights.length)
  for (let round = 0; round < ROUNDS; round++) for (const set of sets) level(set, loads, weights)
  const table = new Uint16Array(SLOT_COUNT * copies)
  for (const set of sets) writeRows(set, table, priorities)
  return table
}

/** Returns the largest sets last, because they can even out what the small ones have left. */
function ownerSetsOf(
  ring: HashRing,
  chunkOwners: Uint16Array,
  copies: number,
  priorities: Float64Array,
): OwnerSet[] {
  const sets = new Map<string, OwnerSet>()
  // The chunks run from the last slot to the first.
  for (let chunk = ring.chunkCount - 1; chunk >= 0; chunk--) {
    const owners = [...chunkOwners.slice(chunk * copies, (chunk + 1) * copies).sort()]
    const name = owners.join()
    if (!sets.has(name)) {
      const best = Math.min(...owners.map((owner) => priorities[owner]!))
      const candidates = owners.filter((owner) => priorities[owner] === best)
      sets.set(name, { owners, candidates, slots: [], parts: candidates.map(() => 0) })
    }
    const { slots } = sets.get(name)!
    for (let at = 0; at < ring.slotCounts[chunk]!; at++) slots.push(ring.firstSlots[chunk]! + at)
  }
  return [...sets.values()].sort((a, b) => a.slots.length - b.slots.length)
}

/** Takes the set's slots back, and gives each to the candidate with the lowest load for its weight. */
function level({ candidates, parts, slots }: OwnerSet, loads: Float64Array, weights: Float64Array): void {
  const loadOf = (at: number): number => (loads[candidates[at]!]! + 1) / weights[candidates[at]!]!
  for (const [at, member] of candidates.entries()) loads[member]! -= parts[at]!
  parts.fill(0)
  for (let left = slots.length; left > 0; left--) {
    let lowest = 0
    for (let at = 1; at < candidates.length; at++) if (loadOf(at) < loadOf(lowest)) lowest = at
    parts[lowest]!++
    loads[candidates[lowest]!]!++
  }
}

/** The replicas follow their primary in a circle, so that each member is the first successor of another. */
function writeRows(
  { candidates, owners, parts, slots }: OwnerSet,
  table: Uint16Array,
  priorities: Float64Array,
): void {
  let next = 0
  for (const [at, primary] of candidates.entries()) {
    const start = owners.indexOf(primary)
    const row = [...owners.slice(start), ...owners.slice(0, start)].sort(
      (a, b) => priorities[a]! - priorities[b]!,
    )
    for (const end = next + parts[at]!; next < end; next++) table.set(row, slots[next]! * owners.length)
  }
}
