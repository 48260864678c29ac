/**
 * keep-oldest [Rule]: the side with the oldest member survives.
 *
 * Only one side has the oldest member. With down-if-alone an oldest member that is cut off from at least two others goes
 * down, and the others survive (Pekko); of two members the oldest always stays. atomr downs the whole mesh if the oldest is
 * alone, and compares the lowest up-numbers whatever the status. If these are equal, both sides survive: a gap in its rules
 * while up-numbers are not assigned.
 */
import type { StateMember } from '../agreement/mesh-state.ts'
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import {
  downAll,
  downIndirectlyConnected,
  downReachable,
  downSelf,
  downUnreachable,
  stay,
} from './outcomes.ts'
import {
  AS_KNOWN,
  AT_LEAST,
  compareByAge,
  firstMember,
  type Partition,
  type Tally,
  tally,
} from './partition.ts'
import type { SplitBrainSettings } from './settings.ts'

export function keepOldest(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const { downIfAlone } = settings
  const oldest = firstMember(partition, compareByAge, AS_KNOWN)
  if (oldest === undefined) return downAll('no member counts for the decision')
  const known = sideOfOldest(partition, oldest, tally(partition, AS_KNOWN), downIfAlone)
  if (known.action !== 'down-unreachable') return known
  // The other side may know a later act of the leader: there a leaving oldest may be exiting already, and joining members
  // may change whether the oldest is alone.
  const heir = firstMember(partition, compareByAge, AT_LEAST)
  if (heir === undefined) return downAll(`${known.reason}, but all members that count are leaving`)
  const counts = tally(partition, { countsJoining: downIfAlone, countsLeaving: false })
  const worstCase = sideOfOldest(partition, heir, counts, downIfAlone)
  if (worstCase.action === 'down-unreachable') return known
  return downAll(`${known.reason}, but if members join or leave on the other side now, ${worstCase.reason}`)
}

function sideOfOldest(
  partition: Partition,
  oldest: StateMember,
  { here, there }: Tally,
  downIfAlone: boolean,
): Outcome {
  const name = `${oldest.id}, the oldest,`
  if (partition.unreachable.has(oldest.id)) {
    return downIfAlone && there === 1 && here >= 2
      ? downUnreachable(`${name} is alone on the other side`)
      : downReachable(`${name} is on the other side`)
  }
  return downIfAlone && here === 1 && there >= 2
    ? downReachable(`${name} is alone on this side`)
    : downUnreachable(`${name} is on this side`)
}

export function keepOldestAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const here = lowestUpNumber(sides.reachable)
  const there = lowestUpNumber(sides.unreachable)
  if (here === undefined)
    return there === undefined ? stay('no member is left') : downSelf('no member is reachable')
  if (there === undefined) return downUnreachable('no member is unreachable')
  const numbers = `lowest up-number ${here} reachable, ${there} unreachable`
  if (here > there) return downSelf(`the oldest is on the other side: ${numbers}`)
  if (settings.downIfAlone && sides.reachable.length === 1) return downAll(`the oldest is alone: ${numbers}`)
  return downUnreachable(`the oldest is on this side: ${numbers}`)
}

function lowestUpNumber(members: readonly StateMember[]): number | undefined {
  let lowest: number | undefined
  for (const member of members) {
    if (lowest === undefined || member.upNumber < lowest) lowest = member.upNumber
  }
  return lowest
}
