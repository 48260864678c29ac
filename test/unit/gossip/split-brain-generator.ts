/*
 * Generates randomly partitioned meshes and each side's view of them, for split-brain property tests.
 *
 * Members with mixed statuses, roles, data centers and ages are distributed over two to four sides, and can reach only
 * members on the same side. Each side's decision determines whether it survives.
 */
import type { MemberStatus, ReachabilityRecord, StateMember } from '../../../gossip/agreement/mesh-state.ts'
import { memberDc } from '../../../gossip/datacenter.ts'
import { decide } from '../../../gossip/split-brain/decide.ts'
import type { Decision } from '../../../gossip/split-brain/decision.ts'
import { compareByAddress } from '../../../gossip/split-brain/partition.ts'
import type { SplitBrainSettings } from '../../../gossip/split-brain/settings.ts'
import type { PartitionView, ViewedMember } from '../../../gossip/split-brain/view.ts'
import type { Prng } from '../../support/prng.ts'
import { unreachableRecord } from './split-brain-scenarios.ts'

export interface PartitionedMesh {
  readonly members: readonly StateMember[]
  /** The side of each member, by its index in the list. */
  readonly sides: readonly number[]
  readonly sideCount: number
}

/** One data center on one side, as seen by one of its members. */
export interface SideView {
  readonly side: number
  readonly dc: string
  readonly view: PartitionView
}

const STATUSES: readonly MemberStatus[] = [
  ...(['up', 'up', 'up', 'up', 'up', 'up', 'up', 'up', 'up', 'up', 'up'] as const),
  ...(['leaving', 'leaving', 'joining', 'weakly-up', 'exiting', 'down'] as const),
]
const ROLES: readonly (readonly string[])[] = [
  [],
  ['data'],
  ['core'],
  ['worker'],
  ['core', 'data'],
  ['core', 'worker'],
]
export const MEMBERS_MAX = 10

export function randomPartitionedMesh(prng: Prng): PartitionedMesh {
  const count = prng.between(2, MEMBERS_MAX)
  const sideCount = prng.between(2, Math.min(4, count))
  const isAllUp = prng.chance(0.3)
  const hasDcs = prng.chance(0.2)
  const numbers = Array.from({ length: count }, (_, index) => index)
  const ages = prng.shuffled(numbers)
  const hosts = prng.shuffled(numbers)
  const members: StateMember[] = []
  const sides: number[] = []
  for (let index = 0; index < count; index++) {
    const roles = [...prng.pick(ROLES)]
    if (hasDcs && prng.chance(0.5)) roles.push('dc-east')
    const status = isAllUp ? 'up' : prng.pick(STATUSES)
    const address = `10.0.0.${hosts[index]}:7946`
    members.push({ id: `n${index}`, generation: 1, address, roles, status, upNumber: ages[index]! + 1 })
    sides.push(index < sideCount ? index : prng.below(sideCount))
  }
  return { members, sides, sideCount }
}

/** Builds each side's views: one per data center, or a single one with `isOnePerSide`. */
export function sideViewsOf(mesh: PartitionedMesh, isOnePerSide: boolean, prng: Prng): readonly SideView[] {
  const reachable = mesh.members.map((member): ViewedMember => ({ ...member, isReachable: true }))
  const unreachable = mesh.members.map((member): ViewedMember => ({ ...member, isReachable: false }))
  const sideViews: SideView[] = []
  for (let side = 0; side < mesh.sideCount; side++) {
    const members = mesh.members.map(
      (_, index) => (mesh.sides[index] === side ? reachable : unreachable)[index]!,
    )
    const here = members.filter((member) => member.isReachable && member.status !== 'down')
    const seen = new Set(here.map((member) => member.id))
    const dcs = isOnePerSide ? [''] : [...new Set(here.map(memberDc))]
    for (const dc of dcs) {
      const observers = isOnePerSide ? here : here.filter((member) => memberDc(member) === dc)
      if (observers.length === 0) continue
      const self = prng.pick(observers)
      const records = recordsOf(self.id, prng.pick(observers).id, members)
      sideViews.push({ side, dc, view: { selfId: self.id, members, records, seen } })
    }
  }
  return sideViews
}

function recordsOf(selfId: string, otherId: string, members: readonly ViewedMember[]): ReachabilityRecord[] {
  const records: ReachabilityRecord[] = []
  for (const member of members) {
    if (member.isReachable) continue
    records.push(unreachableRecord(selfId, member.id))
    if (otherId !== selfId) records.push(unreachableRecord(otherId, member.id))
  }
  return records
}

/** Picks the contender that gets a data center's lease. A correct lease service grants it to only one. */
export type LeaseArbiter = (contenders: readonly Decision[]) => number

/** The sides that survive in each data center when every side applies its own decision. */
export function survivorsOf(
  sideViews: readonly SideView[],
  settingsFor: (sideView: SideView) => SplitBrainSettings,
  grantsTo: LeaseArbiter,
): ReadonlyMap<string, number[]> {
  const survivors = new Map<string, number[]>()
  for (const dc of new Set(sideViews.map((sideView) => sideView.dc))) {
    const observers = sideViews.filter((sideView) => sideView.dc === dc)
    const decisions = observers.map((sideView) => decide(sideView.view, settingsFor(sideView)))
    const contenders = decisions.filter((decision) => decision.lease !== undefined)
    const granted = contenders.length === 0 ? undefined : contenders[grantsTo(contenders)]
    const alive: number[] = []
    for (const [index, decision] of decisions.entries()) {
      const final = decision.lease === undefined || decision === granted ? decision : decision.lease.denied
      if (survives(observers[index]!, final)) alive.push(observers[index]!.side)
    }
    survivors.set(dc, alive)
  }
  return survivors
}

/**
 * Whether any member on this side, other than exiting or downed ones, survives the decision. With down-self, every
 * member of the side downs itself.
 */
function survives({ view, dc }: SideView, decision: Decision): boolean {
  if (decision.action === 'down-self') return false
  for (const member of view.members) {
    if (!member.isReachable || member.status === 'exiting' || member.status === 'down') continue
    if ((dc === '' || memberDc(member) === dc) && !decision.ids.includes(member.id)) return true
  }
  return false
}

/**
 * Applies the leader's next actions: joining members become up, leaving members become exiting, and exiting or downed
 * members are removed.
 */
export function afterLeaderActions(members: readonly StateMember[]): StateMember[] {
  let upNumber = Math.max(...members.map((member) => member.upNumber))
  const next: StateMember[] = []
  for (const member of members) {
    if (member.status === 'exiting' || member.status === 'down') continue
    if (member.status === 'leaving') next.push({ ...member, status: 'exiting' })
    else if (member.status === 'up') next.push(member)
    else next.push({ ...member, status: 'up', upNumber: ++upNumber })
  }
  return next
}

/** The side of the leader: the member with the lowest address among those up or leaving. */
export function leadingSide(mesh: PartitionedMesh): number | undefined {
  const eligible = mesh.members.filter((member) => member.status === 'up' || member.status === 'leaving')
  const leader = eligible.sort(compareByAddress)[0]
  return leader && mesh.sides[mesh.members.indexOf(leader)]
}
