/**
 * Computes the leader from the membership state. There is no election.
 *
 * All nodes with the same state pick the same leader: the reachable member with the lowest address. A leader acts only
 * on versions that all members have seen, so two leaders never act on the same version.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { unreachableInDc } from './convergence.ts'
import type { RuleSet } from './lifecycle.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { unreachableSubjects } from './reachability.ts'
import { membersByAddress, membersByDc, membersOfDc } from './roster.ts'

/** Members with these statuses are preferred as leader. */
function isLeaderStatus(status: MemberStatus): boolean {
  return status === 'up' || status === 'leaving'
}

/** Pekko's leaderStatusOrdering, for a mesh without up members: joining members lead before exiting ones. */
const FALLBACK_ORDER: readonly MemberStatus[] = ['weakly-up', 'joining', 'exiting']

/**
 * Returns the leader of a data center. With `selfId`, this node counts as reachable regardless of what others report,
 * which gives its local view of the leader. Without it, the result is the same on all nodes.
 */
export function leaderOfDc(
  state: MeshState,
  dc: string,
  selfId?: string,
  unreachable: ReadonlyMap<string, ReachabilityStatus> = unreachableInDc(state, dc),
): string | undefined {
  return pickLeader(membersOfDc(state.members, dc), (id) => id === selfId || !unreachable.has(id))
}

/**
 * Returns the global leader, which also acts for leaderless data centers: the leader of the first data center by
 * address. Only observers that are themselves reachable count. `hasRestarted` excludes members locally known to have
 * restarted.
 */
export function globalLeader(state: MeshState, hasRestarted = (_id: string) => false): string | undefined {
  const isDown = (id: string) => state.members.get(id)?.status === 'down' || hasRestarted(id)
  const suspected = unreachableSubjects(state.reachability, (record) => !isDown(record.observerId))
  const unreachable = unreachableSubjects(
    state.reachability,
    ({ observerId }) => !isDown(observerId) && !suspected.has(observerId),
  )
  const isReachable = (id: string) => !unreachable.has(id) && !hasRestarted(id)
  for (const members of membersByDc(state.members).values()) {
    const leader = pickLeader(members, isReachable)
    if (leader !== undefined && isLeaderStatus(state.members.get(leader)!.status)) return leader
  }
  return pickLeader(membersByAddress(state.members), isReachable)
}

/** `members` must be sorted by address. */
export function pickLeader(
  members: readonly StateMember[],
  isReachable: (id: string) => boolean,
): string | undefined {
  let best: StateMember | undefined
  for (const member of members) {
    if (member.status === 'down' || !isReachable(member.id)) continue
    if (isLeaderStatus(member.status)) return member.id
    if (best === undefined || fallbackRank(member) < fallbackRank(best)) best = member
  }
  return best?.id
}

function fallbackRank(member: StateMember): number {
  return FALLBACK_ORDER.indexOf(member.status)
}

/** atomr's elect_leader: the smallest address as text among reachable up or leaving members, so port 10000 is before 9000. */
export function electLeaderAtomr(
  members: Iterable<StateMember>,
  isReachable: (id: string) => boolean,
): string | undefined {
  let leader: StateMember | undefined
  for (const member of members) {
    if (!isLeaderStatus(member.status) || !isReachable(member.id)) continue
    if (leader === undefined || member.address < leader.address) leader = member
  }
  return leader?.id
}

/** Falls back to Pekko's order when atomr's yields no leader, as in a mesh with no up members. */
export function leaderBy(
  ruleSet: RuleSet,
  state: MeshState,
  dc: string,
  selfId?: string,
): string | undefined {
  const unreachable = unreachableInDc(state, dc)
  const elected =
    ruleSet === 'atomr'
      ? electLeaderAtomr(membersOfDc(state.members, dc), (id) => id === selfId || !unreachable.has(id))
      : undefined
  return elected ?? leaderOfDc(state, dc, selfId, unreachable)
}
