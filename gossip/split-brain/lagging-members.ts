/**
 * Finds lagging members, which appear reachable but have not seen the current version, and checks whether a decision
 * depends on them.
 *
 * A member counts as reachable until an observer reports otherwise, and some members behind a partition are reported
 * later than others. A new version normally reaches all members within a second or two, so a member that has not seen
 * it when a decision is due may actually be on the other side. The decision waits for such members only if they could
 * change it.
 */
import { mustHaveSeen } from '../agreement/convergence.ts'
import { partitionByDc } from '../datacenter.ts'
import { decide } from './decide.ts'
import type { Decision } from './decision.ts'
import type { SplitBrainSettings } from './settings.ts'
import type { PartitionView, ViewedMember } from './view.ts'

export function laggingMembers(view: PartitionView, self: ViewedMember): string[] {
  const lagging: string[] = []
  for (const member of partitionByDc(view.members, self).inDc) {
    if (!member.isReachable || !mustHaveSeen(member.status) || view.seen.has(member.id)) continue
    if (member.id !== self.id) lagging.push(member.id)
  }
  return lagging
}

/** True if the decision would differ if the lagging members were unreachable. */
export function dependsOnLaggingMembers(
  view: PartitionView,
  self: ViewedMember,
  settings: SplitBrainSettings,
  decision: Decision,
): boolean {
  const lagging = new Set(laggingMembers(view, self))
  if (lagging.size === 0) return false
  const members = view.members.map((member) =>
    lagging.has(member.id) ? { ...member, isReachable: false } : member,
  )
  return decide({ ...view, members }, settings).action !== decision.action
}
