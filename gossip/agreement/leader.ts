/**
 * Leader [Rule]: the leader is computed, not elected.
 *
 * All holders of the same state compute the same leader: the first reachable member by address. So no vote is needed. A
 * leader acts only on versions that all members have seen, so two leaders can never act on one version.
 */
import { silentInDc } from './convergence.ts'
import type { RuleBook } from './lifecycle.ts'
import type { MemberStatus, MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { silentSubjects } from './reachability.ts'
import { membersByAddress, membersByDc, membersOfDc } from './roster.ts'

/** Statuses that lead before all others. */
function isLeading(status: MemberStatus): boolean {
  return status === 'up' || status === 'leaving'
}

/** Pekko's leaderStatusOrdering, for a mesh without up members: joining members lead before exiting ones. */
const LAST_RESORT: readonly MemberStatus[] = ['weakly-up', 'joining', 'exiting']

/**
 * The leader of one data centre. With `selfId` this node counts as reachable, whatever others say: that gives the leader
 * that this node follows. Without it, the leader on which all agree.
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
 * The leader that also serves data centres without a leader: the leader of the first data centre by address. Only observers
 * that are reachable themselves count. `isOver` adds lives that this node knows to be over.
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

/** `members` are in the order of their addresses. */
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

/** atomr's order names no leader in a mesh without up members: then Pekko's order decides. */
export function leaderBy(book: RuleBook, state: MeshState, dc: string, selfId?: string): string | undefined {
  const silent = silentInDc(state, dc)
  const elected =
    book === 'atomr'
      ? electLeaderAtomr(membersOfDc(state.members, dc), (id) => id === selfId || !silent.has(id))
      : undefined
  return elected ?? leaderOfDc(state, dc, selfId, silent)
}
