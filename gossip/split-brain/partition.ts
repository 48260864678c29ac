/**
 * Counts the two sides of a partition as Pekko does: reachable versus unreachable members of the local data center.
 *
 * Joining, weakly up, exiting and down members have no vote. However, the other side may have seen a leader action that
 * this side missed, making a joining member up or a leaving member exiting, so each count takes an `Assumption`.
 * Unreachable members of other data centers do not constitute a partition. See Pekko's cluster/sbr/DowningStrategy.
 */
import type { MemberIdSet, ReachabilityRecord, StateMember } from '../agreement/mesh-state.ts'
import { partitionByDc } from '../datacenter.ts'
import { compareAddresses } from '../member.ts'
import type { PartitionView } from './view.ts'

export interface Partition {
  readonly selfId: string
  /** All members of this data center, unordered. */
  readonly members: readonly StateMember[]
  readonly unreachable: ReadonlySet<string>
  /** Unreachability records whose observer and subject are both in this data center. */
  readonly records: readonly ReachabilityRecord[]
  readonly seen: MemberIdSet
  /** Only members with this role are counted. */
  readonly role: string | undefined
}

/** Undefined if this node is not a member. */
export function partitionOf(view: PartitionView, role: string | undefined): Partition | undefined {
  const self = view.members.find((member) => member.id === view.selfId)
  if (self === undefined) return undefined
  const members: StateMember[] = []
  const unreachable = new Set<string>()
  const ids = new Set<string>()
  for (const member of partitionByDc(view.members, self).inDc) {
    if (member.status === 'removed') continue
    members.push(member)
    ids.add(member.id)
    if (!member.isReachable && member.id !== view.selfId) unreachable.add(member.id)
  }
  const records = view.records.filter(
    (record) => record.status !== 'reachable' && ids.has(record.observerId) && ids.has(record.subjectId),
  )
  return { selfId: view.selfId, members, unreachable, records, seen: view.seen, role }
}

export interface Assumption {
  /** Joining and weakly-up members may be up by now. */
  readonly countsJoining: boolean
  /** Leaving members may be exiting by now. */
  readonly countsLeaving: boolean
}

export const AS_KNOWN: Assumption = { countsJoining: false, countsLeaving: true }
export const AT_LEAST: Assumption = { countsJoining: false, countsLeaving: false }
export const AT_MOST: Assumption = { countsJoining: true, countsLeaving: true }
/** The statuses after the next leader action. */
export const AFTER_LEADER_ACTION: Assumption = { countsJoining: true, countsLeaving: false }

export function isCounted(member: StateMember, role: string | undefined, assumption: Assumption): boolean {
  if (role !== undefined && !member.roles.includes(role)) return false
  switch (member.status) {
    case 'up':
      return true
    case 'leaving':
      return assumption.countsLeaving
    case 'joining':
    case 'weakly-up':
      return assumption.countsJoining
    default:
      return false
  }
}

export interface Tally {
  /** Counted reachable members. */
  readonly thisSide: number
  /** Counted unreachable members. */
  readonly otherSide: number
}

/** Each side can be counted under its own assumption. */
export function tally(
  partition: Partition,
  assumedThisSide: Assumption,
  assumedOtherSide: Assumption = assumedThisSide,
): Tally {
  let thisSide = 0
  let otherSide = 0
  for (const member of partition.members) {
    if (partition.unreachable.has(member.id)) {
      if (isCounted(member, partition.role, assumedOtherSide)) otherSide++
    } else if (isCounted(member, partition.role, assumedThisSide)) thisSide++
  }
  return { thisSide, otherSide: otherSide }
}

/** The first counted member in the given order. */
export function firstMember(
  partition: Partition,
  compare: (a: StateMember, b: StateMember) => number,
  assumedThisSide: Assumption,
  assumedOtherSide: Assumption = assumedThisSide,
): StateMember | undefined {
  let first: StateMember | undefined
  for (const member of partition.members) {
    const assumption = partition.unreachable.has(member.id) ? assumedOtherSide : assumedThisSide
    if (!isCounted(member, partition.role, assumption)) continue
    if (first === undefined || compare(member, first) < 0) first = member
  }
  return first
}

/** Members with the same address are ordered by id. */
export function compareByAddress(a: StateMember, b: StateMember): number {
  return compareAddresses(a.address, b.address) || (a.id < b.id ? -1 : 1)
}

/** Oldest first: a member that was never up is younger than all that were. */
export function compareByAge(a: StateMember, b: StateMember): number {
  const ageA = a.upNumber === 0 ? Number.MAX_SAFE_INTEGER : a.upNumber
  const ageB = b.upNumber === 0 ? Number.MAX_SAFE_INTEGER : b.upNumber
  return ageA - ageB || compareByAddress(a, b)
}

/** All members can be downed except those already down or exiting. */
export function isDownable(member: StateMember): boolean {
  return member.status !== 'down' && member.status !== 'exiting' && member.status !== 'removed'
}
