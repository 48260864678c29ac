/**
 * Implements the split-brain strategies under both Pekko's and atomr's rules. Deciding and explaining are both driven
 * by `STRATEGIES`, so a new strategy needs only its functions and an entry there.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */

import type { StateMember } from '../agreement/mesh-state.ts'
import { type AtomrSides, countUp } from './atomr-sides.ts'
import {
  downAll,
  downIndirectlyConnected,
  downReachable,
  downSelf,
  downUnreachable,
  type Outcome,
  stay,
} from './decision.ts'
import { hasIndirectlyConnected } from './indirect.ts'
import {
  AFTER_LEADER_ACTION,
  AS_KNOWN,
  type Assumption,
  AT_LEAST,
  AT_MOST,
  compareByAddress,
  compareByAge,
  firstMember,
  isCounted,
  type Partition,
  type Tally,
  tally,
} from './partition.ts'
import type { SplitBrainSettings, StrategyName } from './settings.ts'

export interface StrategySpec {
  readonly name: StrategyName
  readonly summary: string
  decide(partition: Partition, settings: SplitBrainSettings): Outcome
  decideAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome
}

const STRATEGIES: readonly StrategySpec[] = [
  {
    name: 'keep-majority',
    summary: 'The side with more members survives; a tie goes to the side of the lowest address.',
    decide: keepMajority,
    decideAtomr: keepMajorityAtomr,
  },
  {
    name: 'keep-oldest',
    summary: 'The side of the oldest member survives, unless the oldest is alone there.',
    decide: keepOldest,
    decideAtomr: keepOldestAtomr,
  },
  {
    name: 'keep-referee',
    summary: 'The side that reaches one named member survives, if it is large enough.',
    decide: keepReferee,
    decideAtomr: keepRefereeAtomr,
  },
  {
    name: 'static-quorum',
    summary: 'A side of at least quorum-size members survives; never grow beyond 2 x quorum-size - 1.',
    decide: staticQuorum,
    decideAtomr: staticQuorumAtomr,
  },
  {
    name: 'lease-majority',
    summary: 'The side that gets an external lease survives; the smaller side requests it later.',
    decide: leaseMajority,
    decideAtomr: leaseMajorityAtomr,
  },
  {
    name: 'role-weighted-quorum',
    summary: 'A side survives if the role weights of its members add up to at least min-weight.',
    decide: roleWeightedQuorum,
    decideAtomr: roleWeightedQuorumAtomr,
  },
  {
    name: 'down-all',
    summary: 'On any partition all members go down.',
    decide: downEveryone,
    decideAtomr: downEveryoneAtomr,
  },
  {
    name: 'none',
    summary: 'No decision is made; both sides survive.',
    decide: noDowning,
    decideAtomr: noDowning,
  },
]

const BY_NAME: ReadonlyMap<string, StrategySpec> = new Map(STRATEGIES.map((spec) => [spec.name, spec]))

export function findStrategy(name: string): StrategySpec | undefined {
  return BY_NAME.get(name)
}

/**
 * The side with more members survives.
 *
 * Both sides know the same members, so at most one side counts more reachable than unreachable ones. In a tie, Pekko
 * keeps the side with the lowest address. It trusts a majority only if it would still hold after a leader action that
 * only the other side has seen. With atomr, a tie downs the whole mesh.
 */
function keepMajority(partition: Partition): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const counts = tally(partition, AS_KNOWN)
  if (counts.thisSide + counts.otherSide === 0) return downAll('no member counts for the decision')
  const known = majority(partition, counts, AS_KNOWN, AS_KNOWN)
  if (known.action !== 'down-unreachable') return known
  // The other side may have seen a later status change by the leader, so recount with the fewest possible members here
  // and the most possible there. Its joining members also count for the tie-break, because the one with the lowest
  // address may be up by now. (Pekko omits them, so both sides can survive if a role is configured that the leader does
  // not have.)
  const worstCase = majority(partition, tally(partition, AT_LEAST, AT_MOST), AT_LEAST, AFTER_LEADER_ACTION)
  if (worstCase.action === 'down-unreachable') return known
  return downAll(`${known.reason}, but if members join or leave on the other side now, ${worstCase.reason}`)
}

/** A tie is decided by the lowest address among the members counted. */
function majority(
  partition: Partition,
  { thisSide, otherSide }: Tally,
  assumedThisSide: Assumption,
  assumedOtherSide: Assumption,
): Outcome {
  const count = `${thisSide} reachable against ${otherSide}`
  if (thisSide > otherSide) return downUnreachable(`the majority is on this side: ${count}`)
  if (thisSide < otherSide) return downReachable(`the majority is on the other side: ${count}`)
  const lowest = firstMember(partition, compareByAddress, assumedThisSide, assumedOtherSide)
  if (lowest === undefined) return downReachable('no counted member is left')
  return partition.unreachable.has(lowest.id)
    ? downReachable(`a tie, and ${lowest.address}, the lowest address, is on the other side: ${count}`)
    : downUnreachable(`a tie, and ${lowest.address}, the lowest address, is on this side: ${count}`)
}

function keepMajorityAtomr(sides: AtomrSides): Outcome {
  const thisSide = countUp(sides.reachable)
  const otherSide = countUp(sides.unreachable)
  const count = `${thisSide} up and reachable against ${otherSide}`
  if (thisSide > otherSide) return downUnreachable(`the majority is on this side: ${count}`)
  if (thisSide < otherSide) return downSelf(`the majority is on the other side: ${count}`)
  return downAll(`a tie: ${count}`)
}

/**
 * The side that acquires the lease survives.
 *
 * An external lease decides, so one side survives even if the mesh is partitioned into halves or thirds. The smaller
 * side delays its request, which lets the larger side win if it can reach the lease service. A side that is denied the
 * lease downs itself. atomr uses the lease only to break ties and never keeps a minority alive.
 */
function leaseMajority(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) {
    const lease = { delayMs: 0, whenDenied: 'down-reachable-and-indirectly-connected' } as const
    return { ...downIndirectlyConnected(), lease }
  }
  const { thisSide, otherSide } = tally(partition, AS_KNOWN)
  const isSmaller = isMinority(partition, thisSide, otherSide)
  const delayMs = isSmaller ? settings.minorityDelayMs : 0
  const part = isSmaller ? 'this side is the smaller one' : 'this side is not the smaller one'
  const outcome = downUnreachable(`${part}: ${thisSide} reachable against ${otherSide}`)
  return { ...outcome, lease: { delayMs, whenDenied: 'down-reachable' } }
}

/** Without any counted member no side is the minority. */
function isMinority(partition: Partition, thisSide: number, otherSide: number): boolean {
  if (thisSide !== otherSide) return otherSide > thisSide
  const lowest = firstMember(partition, compareByAddress, AS_KNOWN)
  return lowest !== undefined && partition.unreachable.has(lowest.id)
}

function leaseMajorityAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const majority = keepMajorityAtomr(sides)
  if (majority.action !== 'down-all' || settings.isLeaseAcquired === false) return majority
  if (settings.isLeaseAcquired) return downUnreachable(`${majority.reason}, and this side has the lease`)
  return { ...downUnreachable(majority.reason), lease: { delayMs: 0, whenDenied: 'down-all' } }
}

/**
 * A side with at least a fixed number of members survives.
 *
 * Two sides cannot both reach the quorum while the mesh has at most 2 x quorum - 1 members. Pekko checks this and downs the
 * whole mesh if there are more. atomr does not check it, and counts every member that is not down.
 */
function staticQuorum(partition: Partition, settings: SplitBrainSettings): Outcome {
  const { quorumSize } = settings
  const { thisSide, otherSide } = tally(partition, AS_KNOWN)
  const countMax = quorumSize * 2 - 1
  if (thisSide + otherSide > countMax) {
    return downAll(`${thisSide + otherSide} members are more than ${countMax}: two sides could have a quorum`)
  }
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  return thisSide >= quorumSize
    ? downUnreachable(`${thisSide} reachable members reach the quorum of ${quorumSize}`)
    : downReachable(`${thisSide} reachable members are below the quorum of ${quorumSize}`)
}

function staticQuorumAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { quorumSize } = settings
  const thisSide = sides.reachable.length
  return thisSide >= quorumSize
    ? downUnreachable(`${thisSide} reachable members reach the quorum of ${quorumSize}`)
    : downSelf(`${thisSide} reachable members are below the quorum of ${quorumSize}`)
}

/**
 * A side with enough total weight survives.
 *
 * A member has the highest weight among its roles, or 0. Pekko has no such strategy, so under its rules members are
 * counted as in static-quorum, with the same check that two sides cannot both qualify. atomr sums the up members,
 * without that check.
 */
function roleWeightedQuorum(partition: Partition, settings: SplitBrainSettings): Outcome {
  const { roleWeights, minWeight } = settings
  let thisSide = 0
  let total = 0
  for (const member of partition.members) {
    if (!isCounted(member, partition.role, AS_KNOWN)) continue
    const weight = weightOf(member, roleWeights)
    total += weight
    if (!partition.unreachable.has(member.id)) thisSide += weight
  }
  const weightMax = minWeight * 2 - 1
  if (total > weightMax) {
    return downAll(`a weight of ${total} is more than ${weightMax}: two sides could both have enough weight`)
  }
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  return thisSide >= minWeight
    ? downUnreachable(`a reachable weight of ${thisSide} reaches the minimum of ${minWeight}`)
    : downReachable(`a reachable weight of ${thisSide} is below the minimum of ${minWeight}`)
}

function roleWeightedQuorumAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { roleWeights, minWeight } = settings
  let thisSide = 0
  for (const member of sides.reachable) if (member.status === 'up') thisSide += weightOf(member, roleWeights)
  return thisSide >= minWeight
    ? downUnreachable(`a reachable weight of ${thisSide} reaches the minimum of ${minWeight}`)
    : downSelf(`a reachable weight of ${thisSide} is below the minimum of ${minWeight}`)
}

export function weightOf(member: StateMember, roleWeights: ReadonlyMap<string, number>): number {
  let heaviest = 0
  for (const role of member.roles) {
    const weight = roleWeights.get(role)
    if (weight !== undefined && weight > heaviest) heaviest = weight
  }
  return heaviest
}

/**
 * The side with the oldest member survives.
 *
 * Only one side has the oldest member. With down-if-alone an oldest member that is cut off from at least two others
 * goes down, and the others survive (Pekko); of two members the oldest always stays. atomr downs the whole mesh if the
 * oldest is alone, and compares the lowest up-numbers (ranks by age) whatever the status. If these are equal, both
 * sides survive: a gap in its rules while up-numbers are not assigned.
 */
function keepOldest(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const { downIfAlone } = settings
  const oldest = firstMember(partition, compareByAge, AS_KNOWN)
  if (oldest === undefined) return downAll('no member counts for the decision')
  const known = sideOfOldest(partition, oldest, tally(partition, AS_KNOWN), downIfAlone)
  if (known.action !== 'down-unreachable') return known
  // The other side may have seen a later leader action: a leaving oldest member may already be exiting there, and
  // joining members may change whether the oldest is alone.
  const successor = firstMember(partition, compareByAge, AT_LEAST)
  if (successor === undefined) return downAll(`${known.reason}, but all counted members are leaving`)
  const counts = tally(partition, { countsJoining: downIfAlone, countsLeaving: false })
  const worstCase = sideOfOldest(partition, successor, counts, downIfAlone)
  if (worstCase.action === 'down-unreachable') return known
  return downAll(`${known.reason}, but if members join or leave on the other side now, ${worstCase.reason}`)
}

function sideOfOldest(
  partition: Partition,
  oldest: StateMember,
  { thisSide, otherSide }: Tally,
  downIfAlone: boolean,
): Outcome {
  const name = `${oldest.id}, the oldest,`
  if (partition.unreachable.has(oldest.id)) {
    return downIfAlone && otherSide === 1 && thisSide >= 2
      ? downUnreachable(`${name} is alone on the other side`)
      : downReachable(`${name} is on the other side`)
  }
  return downIfAlone && thisSide === 1 && otherSide >= 2
    ? downReachable(`${name} is alone on this side`)
    : downUnreachable(`${name} is on this side`)
}

function keepOldestAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const thisSide = lowestUpNumber(sides.reachable)
  const otherSide = lowestUpNumber(sides.unreachable)
  if (thisSide === undefined)
    return otherSide === undefined ? stay('no member is left') : downSelf('no member is reachable')
  if (otherSide === undefined) return downUnreachable('no member is unreachable')
  const numbers = `lowest up-number ${thisSide} reachable, ${otherSide} unreachable`
  if (thisSide > otherSide) return downSelf(`the oldest is on the other side: ${numbers}`)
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

/**
 * The side that can reach the referee, a designated member, survives.
 *
 * An address belongs to one member, so at most one side has the referee, and no side survives without it. The referee's
 * side also goes down if it is too small. This strategy comes from Akka.NET and is not in Pekko. Under Pekko's counting
 * rules, a referee that is still joining does not count.
 */
function keepReferee(partition: Partition, settings: SplitBrainSettings): Outcome {
  if (hasIndirectlyConnected(partition)) return downIndirectlyConnected()
  const { referee, downAllIfLessThan } = settings
  const { thisSide, otherSide } = tally(partition, AS_KNOWN)
  if (thisSide + otherSide === 0) return downAll('no member counts for the decision')
  const isHere = partition.members.some(
    (member) =>
      member.address === referee &&
      isCounted(member, undefined, AS_KNOWN) &&
      !partition.unreachable.has(member.id),
  )
  if (!isHere) return downReachable(`the referee ${referee} is not reachable`)
  if (thisSide < downAllIfLessThan) return downAll(tooFew(thisSide, downAllIfLessThan))
  return downUnreachable(`the referee ${referee} is on this side`)
}

function keepRefereeAtomr(sides: AtomrSides, settings: SplitBrainSettings): Outcome {
  const { referee, downAllIfLessThan } = settings
  if (!sides.reachable.some((member) => member.address === referee)) {
    return downSelf(`the referee ${referee} is not reachable`)
  }
  const thisSide = sides.reachable.length
  if (thisSide < downAllIfLessThan) return downAll(tooFew(thisSide, downAllIfLessThan))
  return downUnreachable(`the referee ${referee} is on this side`)
}

function tooFew(thisSide: number, needed: number): string {
  return `the referee is on this side, but with only ${thisSide} of the ${needed} members it needs`
}

/**
 * Any partition downs the whole mesh, for users who prefer a full restart to any risk of split brain. Pekko and atomr
 * behave the same here.
 */
function downEveryone(partition: Partition): Outcome {
  return partition.unreachable.size === 0
    ? stay('no member is unreachable')
    : downAll('a member is unreachable')
}

function downEveryoneAtomr(sides: AtomrSides): Outcome {
  return sides.unreachable.length === 0
    ? stay('no member is unreachable')
    : downAll('a member is unreachable')
}

/** Never downs a member, so both sides keep running. An operator or external system must resolve partitions. */
function noDowning(): Outcome {
  return stay('no strategy is set')
}
