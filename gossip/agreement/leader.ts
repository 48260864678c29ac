/**
 * Computes the leader from the membership state. There is no election.
 *
 * All nodes with the same state pick the same leader: the reachable member with the lowest address. A leader acts only
 * on versions that all members have seen, so two leaders never act on the same version.
 */
import { silentInDc } from './convergence.ts'
import type { RuleBook } from './lifecycle.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { silentSubjects } from './reachability.ts'
import { membersByAddress, membersByDc, membersOfDc } from './roster.ts'

/** Members with these statuses are preferred as leader. */
function isLeading(status: MemberStatus): boolean {
  return status === 'up' || status === 'leaving'
}

/** Pekko's leaderStatusOrdering, for a mesh without up members: joining members lead before exiting ones. */
const LAST_RESORT: readonly MemberStatus[] = ['weakly-up', 'joining', 'exiting']

/**
 * Returns the leader of a data center. With `selfId`, this node counts as reachable regardless of what others report,
 * which gives its local view of the leader. Without it, the result is the same on all nodes.
 */
export function leaderOfDc(
  state: MeshState,
  dc: string,
  selfId?: string,
  silent: ReadonlyMap<string, ReachabilityStatus> = silentInDc(state, dc),
): string | undefined {
  return firstToLead(membersOfDc(state.members, dc), (id) => id === selfId || !silent.has(id))
}

/**
 * Returns the global leader, which also acts for leaderless data centers: the leader of the first data center by
 * address. Only observers that are themselves reachable count. `hasRestarted` excludes members locally known to have
 * restarted.
 */
export function leaderOfAll(state: MeshState, isOver = (_id: string) => false): string | undefined {
  const isDown = (id: string) => state.members.get(id)?.status === 'down' || isOver(id)
  const suspected = silentSubjects(state.reachability, (record) => !isDown(record.observerId))
  const silent = silentSubjects(
    state.reachability,
    ({ observerId }) => !isDown(observerId) && !suspected.has(observerId),
  )
  const isReachable = (id: string) => !silent.has(id) && !isOver(id)
  for (const members of membersByDc(state.members).values()) {
    const leader = firstToLead(members, isReachable)
    if (leader !== undefined && isLeading(state.members.get(leader)!.status)) return leader
  }
  return firstToLead(membersByAddress(state.members), isReachable)
}

/** `members` must be sorted by address. */
export function firstToLead(
  members: readonly StateMember[],
  isReachable: (id: string) => boolean,
): string | undefined {
  let best: StateMember | undefined
  for (const member of members) {
    if (member.status === 'down' || !isReachable(member.id)) continue
    if (isLeading(member.status)) return member.id
    if (best === undefined || resortRank(member) < resortRank(best)) best = member
  }
  return best?.id
}

function resortRank(member: StateMember): number {
  return LAST_RESORT.indexOf(member.status)
}

/** atomr's elect_leader: the smallest address as text among reachable up or leaving members, so port 10000 is before 9000. */
export function electLeaderAtomr(
  members: Iterable<StateMember>,
  isReachable: (id: string) => boolean,
): string | undefined {
  let leader: StateMember | undefined
  for (const member of members) {
    if (!isLeading(member.status) || !isReachable(member.id)) continue
    if (leader === undefined || member.address < leader.address) leader = member
  }
  return leader?.id
}

/** Falls back to Pekko's order when atomr's yields no leader, as in a mesh with no up members. */
export function leaderBy(book: RuleBook, state: MeshState, dc: string, selfId?: string): string | undefined {
  const silent = silentInDc(state, dc)
  const elected =
    book === 'atomr'
      ? electLeaderAtomr(membersOfDc(state.members, dc), (id) => id === selfId || !silent.has(id))
      : undefined
  return elected ?? leaderOfDc(state, dc, selfId, silent)
}
