/**
 * Computes the status transitions that the leader applies to the members of its data center.
 *
 * Each member advances one status at a time, and only on a converged state. Joining members are promoted and given an
 * up number (their rank by age), leaving members are moved to `exiting` and then replaced by a removal record
 * (tombstone), and duplicate up numbers are reassigned. Admitting a node needs no convergence, because a new id cannot
 * conflict with anything. A returning node waits until its previous generation, or the previous member at its address,
 * has been removed.
 */
import { memberDc } from '../datacenter.ts'
import type { MemberRecord } from '../member.ts'
import { isRoles } from '../messages.ts'
import { compareAges } from './ages.ts'
import { isConvergedBy, unreachableInDc } from './convergence.ts'
import { globalLeader, leaderBy, leaderOfDc, pickLeader } from './leader.ts'
import { canTransition, nextStatus, type RuleSet } from './lifecycle.ts'
import { isRemoved, limitRemovals, type Merged, removalOf, withMembers } from './merge.ts'
import type { MeshState, ReachabilityStatus, Removal, RolesFor, StateMember } from './mesh-state.ts'
import { membersByDc, membersOfDc } from './roster.ts'

export interface LeaderSettings {
  readonly dc: string
  readonly ruleSet: RuleSet
  /** Minimum number of members before any is promoted to `up`. */
  readonly membersCountMin: number
  readonly rolesFor?: RolesFor | undefined
}

/** True if the state has converged and every node holding it computes `selfId` as the leader. */
export function isActingLeader(state: MeshState, selfId: string, settings: LeaderSettings): boolean {
  const { ruleSet, dc } = settings
  return leaderBy(ruleSet, state, dc) === selfId && isConvergedBy(ruleSet, state, dc)
}

/**
 * Applies the pending transitions to a converged state. Returns undefined if there are none or this node is not the
 * leader.
 */
export function leaderActions(
  state: MeshState,
  selfId: string,
  settings: LeaderSettings,
  nowWallMs: number,
): Merged | undefined {
  if (!isActingLeader(state, selfId, settings)) return undefined
  const unreachable = unreachableInDc(state, settings.dc)
  const put = new Map<string, StateMember>()
  const drop = orphans(state, selfId)
  const promoted: StateMember[] = []
  for (const member of membersOfDc(state.members, settings.dc)) {
    const next = nextStatus(member.status, { isConverged: true, isWeaklyUpDue: false }, settings.ruleSet)
    if (next === 'up') promoted.push(member)
    else if (next === 'removed') {
      if (isRemovable(state, member, unreachable)) drop.push(member.id)
    } else if (next !== undefined) put.set(member.id, { ...member, status: next })
  }
  assignUpNumbers(state, settings, promoted, drop, put)
  if (put.size === 0 && drop.length === 0) return undefined
  return removeMembers(state, [...put.values()], drop, nowWallMs)
}

/** Returns the down members of leaderless data centers, which the global leader removes. */
function orphans(state: MeshState, selfId: string): string[] {
  const dcs = membersByDc(state.members)
  if (dcs.size === 1 || globalLeader(state) !== selfId) return []
  const found: string[] = []
  for (const [dc, members] of dcs) {
    if (leaderOfDc(state, dc) !== undefined) continue
    for (const member of members) if (member.status === 'down') found.push(member.id)
  }
  return found
}

/** A reachable exiting member is removed only after it has seen its `exiting` status. */
function isRemovable(
  state: MeshState,
  member: StateMember,
  unreachable: ReadonlyMap<string, ReachabilityStatus>,
): boolean {
  return member.status !== 'exiting' || unreachable.has(member.id) || state.seen.has(member.id)
}

function assignUpNumbers(
  state: MeshState,
  settings: LeaderSettings,
  promoted: StateMember[],
  drop: readonly string[],
  put: Map<string, StateMember>,
): void {
  let highest = 0
  for (const member of state.members.values()) highest = Math.max(highest, member.upNumber)
  // Skip members removed in this step: re-adding one alongside its removal record would make states diverge.
  const hasUpNumber = (member: StateMember) => member.upNumber > 0 && !drop.includes(member.id)
  const numbered = membersOfDc(state.members, settings.dc).filter(hasUpNumber)
  numbered.sort(compareAges)
  for (let at = 1; at < numbered.length; at++) {
    const member = numbered[at]!
    if (member.upNumber !== numbered[at - 1]!.upNumber) continue
    put.set(member.id, { ...(put.get(member.id) ?? member), upNumber: ++highest })
  }
  if (numbered.length + promoted.length < settings.membersCountMin) return
  promoted.sort(compareAges)
  for (const member of promoted) {
    const upNumber = member.upNumber > 0 ? member.upNumber : ++highest
    const roles = settings.rolesFor?.(member, [...new Map([...state.members, ...put]).values()])
    put.set(member.id, {
      ...member,
      roles: roles !== undefined && isRoles(roles) ? roles : member.roles,
      status: 'up',
      upNumber,
    })
  }
}

function removeMembers(
  state: MeshState,
  put: readonly StateMember[],
  drop: readonly string[],
  removedWallMs: number,
): Merged {
  const { state: moved, touched } = withMembers(state, put, drop)
  if (drop.length === 0) return { state: moved, touched }
  const records = new Map<string, Removal>(moved.removals)
  for (const id of drop) records.set(id, removalOf(state.members.get(id)!, removedWallMs))
  return {
    state: { ...moved, removals: limitRemovals(records) },
    touched: { ...touched, removals: [...drop] },
  }
}

/** Removes the member, or clears the address in its removal record. Returns undefined if the node is unknown. */
export function forgetNode(state: MeshState, id: string, removedWallMs: number): Merged | undefined {
  const generation = (state.members.get(id) ?? state.removals.get(id))?.generation
  if (generation === undefined) return undefined
  const { state: rest, touched } = withMembers(state, [], state.members.has(id) ? [id] : [])
  const removals = new Map(rest.removals).set(id, { generation, removedWallMs, address: '', hasLeft: false })
  return { state: { ...rest, removals: limitRemovals(removals) }, touched: { ...touched, removals: [id] } }
}

/** After too long without convergence, joining members that are reachable become weakly up and may be used. */
export function weaklyUpActions(state: MeshState, selfId: string, dc: string): Merged | undefined {
  const unreachable = unreachableInDc(state, dc)
  if (leaderOfDc(state, dc, selfId, unreachable) !== selfId) return undefined
  const put: StateMember[] = []
  for (const member of membersOfDc(state.members, dc)) {
    const next = nextStatus(member.status, { isConverged: false, isWeaklyUpDue: !unreachable.has(member.id) })
    if (next !== undefined) put.push({ ...member, status: next })
  }
  return put.length === 0 ? undefined : withMembers(state, put, [])
}

/**
 * True if this node is responsible for admitting nodes to `dc` and downing their previous generations. Using local
 * knowledge of restarts is safe: two nodes that admit the same node make the same change.
 */
function mayAdmit(
  state: MeshState,
  selfId: string,
  dc: string,
  hasRestarted: (id: string) => boolean,
): boolean {
  const unreachable = unreachableInDc(state, dc)
  const isReachable = (id: string) => id === selfId || (!unreachable.has(id) && !hasRestarted(id))
  const leader = pickLeader(membersOfDc(state.members, dc), isReachable)
  return (leader ?? globalLeader(state, hasRestarted)) === selfId
}

/**
 * Admits live non-members as `joining`. If a candidate replaces an existing member, that member is downed first.
 * `shouldAdmit` can override the rule that exactly the leader admits a candidate.
 */
export function admit(
  state: MeshState,
  selfId: string,
  candidates: ReadonlyMap<string, MemberRecord>,
  membersCountMax: number,
  shouldAdmit = (_id: string, isLeader: boolean) => isLeader,
): Merged | undefined {
  const byAddress = new Map<string, StateMember>()
  for (const member of state.members.values()) byAddress.set(member.address, member)
  const hasRestarted = (id: string) =>
    (candidates.get(id)?.generation ?? 0) > (state.members.get(id)?.generation ?? 0)
  const mayAdmitByDc = new Map<string, boolean>()
  const isResponsibleFor = (member: { readonly roles: readonly string[] }) => {
    const dc = memberDc(member)
    return mayAdmitByDc.getOrInsertComputed(dc, () => mayAdmit(state, selfId, dc, hasRestarted))
  }
  const put: StateMember[] = []
  let capacity = membersCountMax - state.members.size
  for (const record of candidates.values()) {
    const former = state.members.get(record.id) ?? byAddress.get(record.address)
    if (former !== undefined) {
      const isReplaced = former.generation < record.generation && canTransition(former.status, 'down')
      if (isReplaced && isResponsibleFor(former)) put.push({ ...former, status: 'down' })
    } else if (
      capacity > 0 &&
      !isRemoved(record, state.removals) &&
      shouldAdmit(record.id, isResponsibleFor(record))
    ) {
      const { id, generation, address, roles } = record
      const member: StateMember = { id, generation, address, roles, status: 'joining', upNumber: 0 }
      byAddress.set(address, member)
      put.push(member)
      capacity--
    }
  }
  return put.length === 0 ? undefined : withMembers(state, put, [])
}
