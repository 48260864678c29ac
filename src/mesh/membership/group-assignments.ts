/**
 * Assigns each member a replica group (placement/replica-groups.ts), as a role in the agreed state.
 *
 * Only the gossip leader assigns, when it promotes a member. Any member may admit nodes, so assigning at admission would scatter
 * those that join together. Every node remembers the groups, also on its disk, so that a restart or a new leader moves no data.
 */

import type { StateMember } from '../../../gossip/index.ts'
import { GROUP_ROLE, roleValue } from '../../config/roles.ts'
import { setBounded } from '../../runtime/scheduling/bounded-map.ts'
import type { PlacementMember } from '../placement/placement.ts'
import { chooseGroup } from '../placement/replica-groups.ts'
import { locationsOf } from './locations.ts'
import { priorityOf, weightOf } from './settings.ts'

const REMEMBERED_MAX = 4096

export class GroupAssignments {
  /** By node ID, least recently seen first. */
  readonly #groups = new Map<string, string>()

  groupOf(id: string): string | undefined {
    return this.#groups.get(id)
  }

  remember(id: string, group: string | undefined): void {
    if (group !== undefined) setBounded(this.#groups, id, group, REMEMBERED_MAX)
  }

  onMembers(members: Iterable<StateMember>): void {
    for (const { id, roles } of members) this.remember(id, roleValue(roles, GROUP_ROLE))
  }

  /** Returns the roles of a member that is being promoted, including its group. A group set by the operator is kept. */
  rolesFor(promoted: StateMember, all: readonly StateMember[], size: number): readonly string[] {
    if (roleValue(promoted.roles, GROUP_ROLE) !== undefined) return promoted.roles
    const staying = all.filter(
      ({ id, status }) => id !== promoted.id && ['joining', 'weakly-up', 'up'].includes(status),
    )
    const [joining, ...others] = placementMembersOf([promoted, ...staying])
    // A node that is about to return keeps its seat from a new one.
    const known = others.map((member, at) => ({
      ...member,
      group: roleValue(staying[at]!.roles, GROUP_ROLE) ?? this.groupOf(member.id) ?? '',
    }))
    const grouped = known.filter(({ group }) => group !== '')
    const group = chooseGroup(joining!, grouped, others, size, this.groupOf(promoted.id))
    return [...promoted.roles, GROUP_ROLE + group]
  }
}

export function placementMembersOf(
  members: readonly Pick<StateMember, 'address' | 'id' | 'roles'>[],
): PlacementMember[] {
  const locations = locationsOf(members)
  return members.map(({ id, roles }, at) => ({
    id,
    weight: weightOf(roles),
    priority: priorityOf(roles),
    ...locations[at]!,
  }))
}

/** A member has no group if its list of roles was full. */
export function withGroups(
  placed: readonly PlacementMember[],
  members: readonly Pick<StateMember, 'roles'>[],
): PlacementMember[] {
  return placed.map((member, at) => ({
    ...member,
    group: roleValue(members[at]!.roles, GROUP_ROLE) ?? member.id,
  }))
}
