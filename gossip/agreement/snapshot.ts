/**
 * Builds an immutable plain-object snapshot of the membership state for operators and tests, with members sorted by
 * age.
 */
import { compareAges } from './ages.ts'
import type { MeshState, ReachabilityStatus, StateMember } from './mesh-state.ts'
import { observersOf, unreachableSubjects } from './reachability.ts'

export interface SnapshotMember extends StateMember {
  readonly reachability: ReachabilityStatus
  /** The observers that cannot reach this member; empty while it is reachable. */
  readonly observedBy: readonly string[]
  readonly hasSeen: boolean
}

export interface AgreementSnapshot {
  readonly selfId: string
  /** Oldest first. */
  readonly members: readonly SnapshotMember[]
  readonly leader: string | undefined
  readonly isConverged: boolean
  /** Equal on two nodes that hold the same state. */
  readonly digest: number
  readonly version: Readonly<Record<string, number>>
  readonly seenCount: number
  readonly unreachableCount: number
  readonly removalsCount: number
}

export function snapshotOf(
  state: MeshState,
  selfId: string,
  digest: number,
  leader: string | undefined,
  isConverged: boolean,
): AgreementSnapshot {
  const unreachable = unreachableSubjects(state.reachability)
  const members = Array.from(state.members.values(), (member) => ({
    ...member,
    reachability: unreachable.get(member.id) ?? ('reachable' as const),
    observedBy: unreachable.has(member.id) ? observersOf(state.reachability, member.id) : [],
    hasSeen: state.seen.has(member.id),
  })).sort(compareAges)
  return {
    selfId,
    members,
    leader,
    isConverged,
    digest,
    version: Object.fromEntries(state.version),
    seenCount: state.seen.size,
    unreachableCount: unreachable.size,
    removalsCount: state.removals.size,
  }
}
