/**
 * Places the last copy when every replica group lacks one host, as after the loss of one of three equal machines.
 *
 * PROBLEM. On the ring, an incomplete group borrows from whichever group follows each of its points, and so from all of them. If
 * all groups do that, 16 nodes have over 300 shards. They would split into these just when they are a host short.
 *
 * RULE. The ring only divides the slots among the groups, as it did before the loss. Each group borrows from the next one by name,
 * whose members take equal parts. That is balanced because the groups are alike, and yields at most three shards per node.
 */
import type { HashRing } from './hash-ring.ts'
import type { Topology } from './topology.ts'

/** Returns the members of each group, or undefined unless all groups have the same weight, and one member on each of `copies - 1` hosts. */
export function groupsMissingOneHost(topology: Topology, copies: number): number[][] | undefined {
  const { groups, hostOf, hostSizes, weights } = topology
  const hostCount = hostSizes.length
  if (groups === undefined || hostCount < 2 || hostCount !== copies - 1) return undefined
  if (weights.some((weight) => weight !== weights[0])) return undefined
  const membersOf = (name: string): number[] => [...groups.keys()].filter((member) => groups[member] === name)
  const lists = [...new Set(groups)].sort().map(membersOf)
  const spansHosts = (list: readonly number[]): boolean =>
    list.length === hostCount && new Set(list.map((member) => hostOf[member])).size === hostCount
  return lists.every(spansHosts) ? lists : undefined
}

/** `owners` has the members of one group for each chunk. Returns them with one more owner per chunk. */
export function withBorrowedOwners(
  { chunkCount, slotCounts }: HashRing,
  owners: Uint16Array,
  groups: readonly (readonly number[])[],
): Uint16Array {
  const size = groups[0]!.length
  const numbers = new Map(groups.flatMap((members, number) => members.map((member) => [member, number])))
  const groupAt = (chunk: number): number => numbers.get(owners[chunk * size]!)!
  const [totals, assigned] = [groups.map(() => 0), groups.map(() => 0)]
  for (let chunk = 0; chunk < chunkCount; chunk++) totals[groupAt(chunk)]! += slotCounts[chunk]!
  const result = new Uint16Array(chunkCount * (size + 1))
  for (let chunk = 0; chunk < chunkCount; chunk++) {
    const group = groupAt(chunk)
    const lenders = groups[(group + 1) % groups.length]!
    const lender = lenders[Math.floor((size * assigned[group]!) / totals[group]!)]!
    result.set([...groups[group]!, lender], chunk * (size + 1))
    assigned[group]! += slotCounts[chunk]!
  }
  return result
}
