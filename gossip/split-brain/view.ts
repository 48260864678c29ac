/**
 * Builds the input to a split-brain decision: the members and their reachability.
 *
 * The view is derived from the agreed state rather than local liveness, so all nodes on a side decide from the same
 * data. Under Pekko's rules, a node always considers itself reachable, and records from downed observers or across data
 * centers are ignored. atomr accepts every record. Unchanged reachable members keep their object identity between
 * views.
 */
import type { MeshState, ReachabilityRecord, StateMember } from '../agreement/mesh-state.ts'
import { memberDc } from '../datacenter.ts'
import type { RuleBook } from './settings.ts'

export interface ViewedMember extends StateMember {
  readonly isReachable: boolean
}

export interface PartitionView {
  readonly selfId: string
  readonly members: readonly ViewedMember[]
  /** Which observer cannot reach which member. */
  readonly records: readonly ReachabilityRecord[]
  readonly seen: ReadonlySet<string>
}

export function viewOf(state: MeshState, selfId: string, book: RuleBook = 'pekko'): PartitionView {
  const records = state.reachability.filter((record) => isHeeded(record, state, book))
  const unreachable = new Set<string>()
  for (const record of records) {
    if (book === 'pekko' && (record.subjectId === selfId || isOtherDc(record, state))) continue
    unreachable.add(record.subjectId)
  }
  const whole = wholeOf(state.members)
  if (unreachable.size === 0) return { selfId, members: whole, records, seen: state.seen }
  const members = whole.map((member) =>
    unreachable.has(member.id) ? { ...member, isReachable: false } : member,
  )
  return { selfId, members, records, seen: state.seen }
}

/** Reachable members, and complete lists of them, are cached, because successive states share them. */
const viewedMembers = new WeakMap<StateMember, ViewedMember>()
const wholes = new WeakMap<MeshState['members'], readonly ViewedMember[]>()

function wholeOf(members: MeshState['members']): readonly ViewedMember[] {
  let whole = wholes.get(members)
  if (whole === undefined) {
    const present = [...members.values()].filter((member) => member.status !== 'removed')
    whole = present.map(viewedOf)
    wholes.set(members, whole)
  }
  return whole
}

function viewedOf(member: StateMember): ViewedMember {
  let viewed = viewedMembers.get(member)
  if (viewed === undefined) {
    viewed = { ...member, isReachable: true }
    viewedMembers.set(member, viewed)
  }
  return viewed
}

function isHeeded(record: ReachabilityRecord, state: MeshState, book: RuleBook): boolean {
  if (record.status === 'reachable' || !state.members.has(record.subjectId)) return false
  if (book === 'atomr') return true
  const observer = state.members.get(record.observerId)
  return observer !== undefined && observer.status !== 'down' && observer.status !== 'removed'
}

function isOtherDc(record: ReachabilityRecord, state: MeshState): boolean {
  return memberDc(state.members.get(record.observerId)!) !== memberDc(state.members.get(record.subjectId)!)
}

/** Caches the latest view. If only `seen` changes, the `members` and `records` arrays are reused. */
export class ViewTaker {
  private readonly selfId: string
  private book: RuleBook
  private state: MeshState | undefined
  private view: PartitionView | undefined

  constructor(selfId: string) {
    this.selfId = selfId
    this.book = 'pekko'
    this.state = undefined
    this.view = undefined
  }

  take(state: MeshState, book: RuleBook = 'pekko'): PartitionView {
    const { state: last, view } = this
    const isSameMesh = last?.members === state.members && last?.reachability === state.reachability
    if (view === undefined || !isSameMesh || book !== this.book) this.view = viewOf(state, this.selfId, book)
    else if (last?.seen !== state.seen) this.view = { ...view, seen: state.seen }
    this.state = state
    this.book = book
    return this.view!
  }
}
