/**
 * Defines the membership agreement events and derives them by diffing two states.
 *
 * Diffing ensures that no change is missed, and a node that was disconnected catches up in one step. Downing and
 * removal of the local node have dedicated events, because the application must act on them.
 */
import { statusRank } from './lifecycle.ts'
import type { MemberStatus, MeshState, StateMember } from './mesh-state.ts'

export type MemberEventType =
  'member_joined' | 'member_weakly_up' | 'member_up' | 'member_left' | 'member_exited' | 'member_downed'

export interface MemberEvent {
  readonly type: MemberEventType
  readonly member: StateMember
}

export interface MemberRemovedEvent {
  readonly type: 'member_removed'
  readonly member: StateMember
  /** Its last status: `down` after a failure, `exiting` after a graceful leave. */
  readonly previous: MemberStatus
}

/** An operator has declared that the node will not return. */
export interface ForgottenEvent {
  readonly type: 'member_forgotten'
  readonly id: string
}

export interface SettingsEvent {
  readonly type: 'settings_changed'
}

export interface ReachabilityEvent {
  readonly type: 'member_unreachable' | 'member_reachable'
  readonly member: StateMember
}

export interface LeaderChangedEvent {
  readonly type: 'leader_changed'
  readonly from: string | undefined
  readonly to: string | undefined
}

export interface ConvergenceEvent {
  readonly type: 'convergence'
  readonly isConverged: boolean
}

/** The local node was downed or removed and can rejoin only as a new generation. Each type is emitted at most once. */
export interface SelfEndedEvent {
  readonly type: 'self_downed' | 'self_removed'
}

export type AgreementEvent =
  | MemberEvent
  | MemberRemovedEvent
  | ForgottenEvent
  | SettingsEvent
  | ReachabilityEvent
  | LeaderChangedEvent
  | ConvergenceEvent
  | SelfEndedEvent

const EVENT_OF_STATUS: Readonly<Record<Exclude<MemberStatus, 'removed'>, MemberEventType>> = {
  joining: 'member_joined',
  'weakly-up': 'member_weakly_up',
  up: 'member_up',
  leaving: 'member_left',
  exiting: 'member_exited',
  down: 'member_downed',
}

/**
 * Emits the events for `ids` between two states. A new member gets `member_joined`, then the event for its current
 * status.
 */
export function memberEvents(
  before: MeshState,
  after: MeshState,
  ids: Iterable<string>,
  emit: (event: AgreementEvent) => void,
): void {
  for (const id of new Set(ids)) {
    const former = before.members.get(id)
    const member = after.members.get(id)
    const isSameGeneration =
      former !== undefined && member !== undefined && former.generation === member.generation
    if (former !== undefined && !isSameGeneration) {
      emit({ type: 'member_removed', member: former, previous: former.status })
    }
    if (member === undefined) continue
    if (!isSameGeneration) emit({ type: 'member_joined', member })
    const hasAdvanced = statusRank(member.status) > (isSameGeneration ? statusRank(former.status) : 0)
    if (hasAdvanced)
      emit({ type: EVENT_OF_STATUS[member.status as Exclude<MemberStatus, 'removed'>], member })
  }
}

/** Emits an event for each member that entered or left the unreachable set. */
export function reachabilityEvents(
  before: ReadonlyMap<string, unknown>,
  after: ReadonlyMap<string, unknown>,
  state: MeshState,
  emit: (event: AgreementEvent) => void,
): void {
  const report = (type: 'member_unreachable' | 'member_reachable', id: string): void => {
    const member = state.members.get(id)
    // An exiting member is expected to become unreachable, so only its removal is reported.
    if (member !== undefined && member.status !== 'exiting') emit({ type, member })
  }
  for (const id of after.keys()) if (!before.has(id)) report('member_unreachable', id)
  for (const id of before.keys()) if (!after.has(id)) report('member_reachable', id)
}
