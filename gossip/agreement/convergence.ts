/**
 * Decides whether the state has converged, meaning that all required members have seen the current version.
 *
 * A leader may act only on a converged state, because no member can contradict it anymore. An unreachable member blocks
 * convergence until it is down or exiting. Each data center converges independently.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { memberDc } from '../datacenter.ts'
import type { RuleSet } from './lifecycle.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { unreachableSubjects } from './reachability.ts'
import { membersOfDc, sortedIds } from './roster.ts'
import { SeenSet } from './seen-set.ts'

/** Pekko's convergenceMemberStatus: joining members are not waited for. */
export function mustHaveSeen(status: MemberStatus): boolean {
  return status === 'up' || status === 'leaving'
}

/** Pekko's convergenceSkipUnreachableWithMemberStatus. */
export function mayBeUnreachable(status: MemberStatus): boolean {
  return status === 'down' || status === 'exiting'
}

/**
 * Members of a data center that its own members report as unreachable. Downed observers are ignored, because they may
 * be the ones that are cut off.
 */
export function unreachableInDc(state: MeshState, dc: string): ReadonlyMap<string, ReachabilityStatus> {
  if (state.reachability.length === 0) return NONE_UNREACHABLE
  return unreachableSubjects(state.reachability, (record) => {
    const observer = state.members.get(record.observerId)
    const subject = state.members.get(record.subjectId)
    if (observer === undefined || subject === undefined || observer.status === 'down') return false
    return memberDc(observer) === dc && memberDc(subject) === dc
  })
}

const NONE_UNREACHABLE: ReadonlyMap<string, ReachabilityStatus> = new Map()

/** Pekko's rule. An empty data center is converged. */
export function isConvergedIn(
  state: MeshState,
  dc: string,
  unreachable: ReadonlyMap<string, ReachabilityStatus> = unreachableInDc(state, dc),
): boolean {
  for (const id of unreachable.keys()) if (!mayBeUnreachable(state.members.get(id)!.status)) return false
  if (state.seen.size === state.members.size) return true
  const ids = sortedIds(state.members)
  const seen = SeenSet.of(state.members, state.seen)
  for (let index = 0; index < ids.length; index++) {
    if (seen.hasAt(index)) continue
    const member = state.members.get(ids[index]!)!
    if (mustHaveSeen(member.status) && memberDc(member) === dc) return false
  }
  return true
}

/** atomr's is_converged: every member that is not down or removed is reachable; the seen set is ignored. */
export function isConvergedAtomr(
  members: Iterable<StateMember>,
  isReachable: (id: string) => boolean,
): boolean {
  for (const member of members) {
    if (member.status === 'down' || member.status === 'removed') continue
    if (!isReachable(member.id)) return false
  }
  return true
}

export function isConvergedBy(ruleSet: RuleSet, state: MeshState, dc: string): boolean {
  const unreachable = unreachableInDc(state, dc)
  if (ruleSet === 'pekko') return isConvergedIn(state, dc, unreachable)
  return isConvergedAtomr(membersOfDc(state.members, dc), (id) => !unreachable.has(id))
}
