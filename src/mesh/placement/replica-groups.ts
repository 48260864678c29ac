/**
 * Replica groups: sets of as many members as there are copies, which own the same slots.
 *
 * PROBLEM. If each member has its own points on the ring, almost every three members own something together. Nine nodes then have
 * 84 sets of owners. A pipeline of writes falls apart into many small batches, and any two failures cost some slot its quorum.
 *
 * RULES.
 *   1. A member's points are hashed from its group instead of its id. A slot still belongs to the next members on the ring, but
 *      these now sit on the same point.
 *   2. A member is assigned when it becomes up: to the fullest incomplete group that has its weight and no member on its host, and
 *      not too many in its zone or data center. Otherwise it starts a new group.
 *   3. An incomplete group borrows its missing owners from the next group on the ring, so any number of members works.
 *      If every group lacks one host, missing-host.ts chooses the lenders instead.
 *   4. Groups never override failure domains. Every assignment gives a valid placement, and a bad one merely has more owner sets.
 *   5. A group is balanced as a whole. Different factors would separate its members at the ends of every arc.
 *
 * EXAMPLE. Three hosts start three nodes each, one host after the other. The nodes of the first start the groups 0, 1 and 2, and
 * those of the others fill them up. There are three sets of owners, and each has one node of every host.
 */
import type { PlacementMember } from './placement.ts'
import type { Topology } from './topology.ts'

/**
 * Rule 2. `members` have their groups, and `others` are the members that have none yet, whose failure domains count too. A member
 * returns to its `former` group if that has room.
 */
export function chooseGroup(
  joining: PlacementMember,
  members: readonly PlacementMember[],
  others: readonly PlacementMember[],
  size: number,
  former?: string,
): string {
  const groups = Map.groupBy(members, ({ group }) => group!)
  const everybody = [joining, ...members, ...others]
  const hasRoomIn = (
    domainOf: (member: PlacementMember) => string,
    group: readonly PlacementMember[],
  ): boolean => {
    const countMax = Math.ceil(size / new Set(everybody.map(domainOf)).size)
    return group.filter((member) => domainOf(member) === domainOf(joining)).length < countMax
  }
  const hasSeat = (group: readonly PlacementMember[]): boolean =>
    group.length < size &&
    group.every(
      ({ host, weight }) => weight === joining.weight && (host === undefined || host !== joining.host),
    )
  const fits = (group: readonly PlacementMember[]): boolean =>
    hasSeat(group) && hasRoomIn(({ dc }) => dc, group) && hasRoomIn(({ dc, zone }) => `${dc} ${zone}`, group)
  if (former !== undefined && hasSeat(groups.get(former) ?? [])) return former
  const [fullest] = [...groups]
    .filter(([, group]) => fits(group))
    .sort(([nameA, a], [nameB, b]) => b.length - a.length || (nameA < nameB ? -1 : 1))
  if (fullest !== undefined) return fullest[0]
  let number = 0
  while (groups.has(String(number))) number++
  return String(number)
}

/**
 * Departures leave incomplete groups behind, and nothing merges them, because that moves data. Returns a member that would bring
 * a group closer to its size by leaving a smaller or equal one.
 */
export function findRegrouping(
  members: readonly PlacementMember[],
  size: number,
): { id: string; group: string } | undefined {
  const countOf = (group: string | undefined): number =>
    members.filter((member) => member.group === group).length
  for (const member of members.toSorted((a, b) => countOf(a.group) - countOf(b.group))) {
    const others = members.filter(({ group }) => group !== member.group)
    const peers = members.filter((other) => other !== member && other.group === member.group)
    const group = chooseGroup(member, others, peers, size)
    if (group !== member.group && countOf(group) >= countOf(member.group)) return { id: member.id, group }
  }
  return undefined
}

/** Rule 2 gives each member of a single host a group of its own, because others may follow. Until then, consecutive ones share their points. */
export function packGroupsOnOneHost(
  members: readonly PlacementMember[],
  size: number,
): readonly PlacementMember[] {
  const [first] = members
  if (first?.host === undefined || members.some(({ host }) => host !== first.host)) return members
  return members.map((member) =>
    /^\d+$/.test(member.group ?? '')
      ? { ...member, group: String(Math.floor(Number(member.group) / size)) }
      : member,
  )
}

/** Rule 5. Returns a function that replaces each member's value by the average of its group, among members of equal weight. */
export function groupAverager({ groups, weights }: Topology): (values: Float64Array) => Float64Array {
  if (groups === undefined) return (values) => values
  const names = groups.map((group, member) => `${weights[member]} ${group}`)
  const firstMembers = names.map((name) => names.indexOf(name))
  return (values) => {
    const [sums, counts] = [new Float64Array(values.length), new Float64Array(values.length)]
    for (const [member, first] of firstMembers.entries()) {
      sums[first]! += values[member]!
      counts[first]!++
    }
    return values.map((_, member) => sums[firstMembers[member]!]! / counts[firstMembers[member]!]!)
  }
}
