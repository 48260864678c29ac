/**
 * Defines the member statuses and their allowed transitions.
 *
 *   joining --> weakly-up --> up --> leaving --> exiting --> (removed)
 *      |            |          |        |           |            ^
 *      +------------+----------+--------+-----------+--> down ---+
 *
 * A weakly up member is usable, but has no vote until all members have seen it join. Within a generation (one process
 * lifetime) the status only advances, so the higher rank is always newer and wins a merge. leader-actions.ts decides
 * when transitions happen.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import type { MemberStatus, MeshState, StateMember } from './mesh-state.ts'

/** The default is `pekko`. `atomr` follows the atomr specification exactly. */
export type RuleSet = 'pekko' | 'atomr'

/** In lifecycle order. The index is both the rank and the wire encoding. */
export const STATUSES: readonly MemberStatus[] = [
  'joining',
  'weakly-up',
  'up',
  'leaving',
  'exiting',
  'down',
  'removed',
]

const RANKS: ReadonlyMap<MemberStatus, number> = new Map(STATUSES.map((status, rank) => [status, rank]))

export function statusRank(status: MemberStatus): number {
  return RANKS.get(status)!
}

/** Pekko's Member.allowedTransitions. */
const TRANSITIONS: Readonly<Record<MemberStatus, readonly MemberStatus[]>> = {
  joining: ['weakly-up', 'up', 'leaving', 'down', 'removed'],
  'weakly-up': ['up', 'leaving', 'down', 'removed'],
  up: ['leaving', 'down', 'removed'],
  leaving: ['exiting', 'down', 'removed'],
  exiting: ['removed', 'down'],
  down: ['removed'],
  removed: [],
}

export function canTransition(from: MemberStatus, to: MemberStatus): boolean {
  return TRANSITIONS[from].includes(to)
}

/** The status after a request to leave; undefined if it changes nothing. */
export function statusAfterLeave(status: MemberStatus, ruleSet: RuleSet = 'pekko'): MemberStatus | undefined {
  const isAllowed = status === 'up' || status === 'weakly-up' || (ruleSet === 'pekko' && status === 'joining')
  return isAllowed ? 'leaving' : undefined
}

/** The status after downing; undefined if it changes nothing. */
export function statusAfterDown(status: MemberStatus, ruleSet: RuleSet = 'pekko'): MemberStatus | undefined {
  const isAllowed =
    ruleSet === 'pekko' ? canTransition(status, 'down') : ['up', 'weakly-up', 'leaving'].includes(status)
  return isAllowed ? 'down' : undefined
}

/** Returns copies of the given members with status `down`, omitting those that would not change. */
export function markDown(
  members: MeshState['members'],
  ids: Iterable<string>,
  ruleSet: RuleSet,
): StateMember[] {
  const down: StateMember[] = []
  for (const id of new Set(ids)) {
    const member = members.get(id)
    const status = member === undefined ? undefined : statusAfterDown(member.status, ruleSet)
    if (status !== undefined) down.push({ ...member!, status })
  }
  return down
}

/** Input for the leader's decision. */
export interface Progress {
  readonly isConverged: boolean
  /** The state has not converged for too long, so joining members may become weakly up. */
  readonly isWeaklyUpDue: boolean
}

/** The next status the leader gives to a member, if any. */
export function nextStatus(
  status: MemberStatus,
  progress: Progress,
  ruleSet: RuleSet = 'pekko',
): MemberStatus | undefined {
  if (ruleSet === 'atomr') return nextStatusAtomr(status, progress.isConverged)
  if (!progress.isConverged) return status === 'joining' && progress.isWeaklyUpDue ? 'weakly-up' : undefined
  switch (status) {
    case 'joining':
    case 'weakly-up':
      return 'up'
    case 'leaving':
      return 'exiting'
    case 'exiting':
    case 'down':
      return 'removed'
    default:
      return undefined
  }
}

/** atomr's next_status: weakly-up never moves, down is removed on the next tick. */
export function nextStatusAtomr(status: MemberStatus, isConverged: boolean): MemberStatus | undefined {
  if (status === 'down') return 'removed'
  if (!isConverged) return undefined
  switch (status) {
    case 'joining':
      return 'up'
    case 'leaving':
      return 'exiting'
    case 'exiting':
      return 'removed'
    default:
      return undefined
  }
}
