/**
 * role-weighted-quorum [Rule]: a side with enough weight survives.
 *
 * A quorum by weight instead of by number. A member weighs as much as its heaviest role, or nothing. Pekko has no such
 * strategy: under its rules members are counted as in static-quorum, with the same check that no two sides can reach the
 * weight. atomr weighs members that are up, without this check.
 */
import type { StateMember } from '../agreement/mesh-state.ts'
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import { downAll, downIndirectlyConnected, downReachable, downSelf, downUnreachable } from './outcomes.ts'
import { AS_KNOWN, isCounted, type Partition } from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'

export function roleWeightedQuorum(partition: Partition, settings: SplitBrainSettings): Outcome {
  const { roleWeights, minWeight } = settings
  let here = 0
  let total = 0
  for (const member of partition.members) {
    if (!isCounted(member, partition.role, AS_KNOWN)) continue
    const weight = weightOf(member, roleWeights)
    total += weight
    if (!partition.unreachable.has(member.id)) here += weight
  }
  const weightMax = minWeight * 2 - 1
  if (total > weightMax) {
    return downAll(`a weight of ${total} is more than ${weightMax}: two sides could both have enough weight`)
  }
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  return here >= minWeight
    ? downUnreachable(`a reachable weight of ${here} reaches the minimum of ${minWeight}`)
    : downReachable(`a reachable weight of ${here} is below the minimum of ${minWeight}`)
}

export function roleWeightedQuorumAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { roleWeights, minWeight } = settings
  let here = 0
  for (const member of sides.reachable) if (member.status === 'up') here += weightOf(member, roleWeights)
  return here >= minWeight
    ? downUnreachable(`a reachable weight of ${here} reaches the minimum of ${minWeight}`)
    : downSelf(`a reachable weight of ${here} is below the minimum of ${minWeight}`)
}

export function weightOf(member: StateMember, roleWeights: ReadonlyMap<string, number>): number {
  let heaviest = 0
  for (const role of member.roles) {
    const weight = roleWeights.get(role)
    if (weight !== undefined && weight > heaviest) heaviest = weight
  }
  return heaviest
}
