/**
 * Builds the input to a split-brain decision: the members and their reachability.
 *
 * The view is derived from the agreed state rather than local liveness, so all nodes on a side decide from the same
 * data. Under Pekko's rules, a node always considers itself reachable, and records from downed observers or across data
 * centers are ignored. atomr accepts every record. Unchanged reachable members keep their object identity between
 * views.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import type { MemberIdSet, MeshState, ReachabilityRecord, StateMember } from '../agreement/mesh-state.ts'
import { memberDc } from '../datacenter.ts'
import type { RuleSet } from './settings.ts'

export interface ViewedMember extends StateMember {
  readonly isReachable: boolean
}

export interface PartitionView {
  readonly selfId: string
  readonly members: readonly ViewedMember[]
  /** Which observer cannot reach which member. */
  readonly records: readonly ReachabilityRecord[]
  readonly seen: MemberIdSet
}

export function viewOf(state: MeshState, selfId: string, ruleSet: RuleSet = 'pekko'): PartitionView {
  const records = state.reachability.filter((record) => isAccepted(record, state, ruleSet))
  const unreachable = new Set<string>()
  for (const record of records) {
    if (ruleSet === 'pekko' && (record.subjectId === selfId || isOtherDc(record, state))) continue
    unreachable.add(record.subjectId)
  }
  const allReachable = asAllReachable(state.members)
  if (unreachable.size === 0) return { selfId, members: allReachable, records, seen: state.seen }
  const members = allReachable.map((member) =>
    unreachable.has(member.id) ? { ...member, isReachable: false } : member,
  )
  return { selfId, members, records, seen: state.seen }
}

/** Reachable members, and complete lists of them, are cached, because successive states share them. */
const viewedMembers = new WeakMap<StateMember, ViewedMember>()
const allReachableLists = new WeakMap<MeshState['members'], readonly ViewedMember[]>()

function asAllReachable(members: MeshState['members']): readonly ViewedMember[] {
  return allReachableLists.getOrInsertComputed(members, () =>
    [...members.values()].filter((member) => member.status !== 'removed').map(viewedOf),
  )
}

function viewedOf(member: StateMember): ViewedMember {
  return viewedMembers.getOrInsertComputed(member, () => ({ ...member, isReachable: true }))
}

function isAccepted(record: ReachabilityRecord, state: MeshState, ruleSet: RuleSet): boolean {
  if (record.status === 'reachable' || !state.members.has(record.subjectId)) return false
  if (ruleSet === 'atomr') return true
  const observer = state.members.get(record.observerId)
  return observer !== undefined && observer.status !== 'down' && observer.status !== 'removed'
}

function isOtherDc(record: ReachabilityRecord, state: MeshState): boolean {
  return memberDc(state.members.get(record.observerId)!) !== memberDc(state.members.get(record.subjectId)!)
}

/** Caches the latest view. If only `seen` changes, the `members` and `records` arrays are reused. */
export class ViewCache {
  private readonly selfId: string
  private ruleSet: RuleSet
  private state: MeshState | undefined
  private view: PartitionView | undefined

  constructor(selfId: string) {
    this.selfId = selfId
    this.ruleSet = 'pekko'
    this.state = undefined
    this.view = undefined
  }

  take(state: MeshState, ruleSet: RuleSet = 'pekko'): PartitionView {
    const { state: last, view } = this
    const isSameMesh = last?.members === state.members && last?.reachability === state.reachability
    if (view === undefined || !isSameMesh || ruleSet !== this.ruleSet)
      this.view = viewOf(state, this.selfId, ruleSet)
    else if (last?.seen !== state.seen) this.view = { ...view, seen: state.seen }
    this.state = state
    this.ruleSet = ruleSet
    return this.view!
  }
}
