/**
 * Selects the members this node observes and computes its row of the reachability table.
 *
 * Every node tracks the liveness of every member, but only a few observers per member record it, or the table would
 * grow quadratically. Within a data center the observers are ring neighbors. Between data centers they are the oldest
 * members of each. An observer keeps updating its existing records even after the ring stops assigning it the subject.
 */
import { memberDc } from '../datacenter.ts'
import { watchedBy } from '../heartbeats/watch-ring.ts'
import type { MeshState, ReachabilityStatus } from './mesh-state.ts'
import { makeRow, type Records, rowOf, rowVersion } from './reachability.ts'
import { dcMembersByAge, membersByDc, ringOf } from './roster.ts'

export interface ObserverSettings {
  /** Number of reachable members each member monitors in its own data center. */
  readonly monitoredCount: number
  /** How many of the oldest members of each data center monitor, and are monitored by, other data centers. */
  readonly crossDcMonitoredCount: number
}

export function watchedMembers(
  state: MeshState,
  selfId: string,
  isReachable: (id: string) => boolean,
  settings: ObserverSettings,
): readonly string[] {
  const self = state.members.get(selfId)
  if (self === undefined) return []
  const dc = memberDc(self)
  const watched = watchedBy(selfId, ringOf(state.members, dc), isReachable, settings.monitoredCount)
  const dcs = membersByDc(state.members)
  if (dcs.size === 1) return watched
  const count = settings.crossDcMonitoredCount
  const isAmongOldest = dcMembersByAge(state.members, dc)
    .slice(0, count)
    .some((member) => member.id === selfId)
  if (!isAmongOldest) return watched
  for (const other of dcs.keys()) {
    if (other === dc) continue
    for (const member of dcMembersByAge(state.members, other).slice(0, count)) watched.push(member.id)
  }
  return watched
}

/** The new row of this node; undefined if its current row is up to date. */
export function newRow(
  state: MeshState,
  selfId: string,
  statusOf: (id: string) => ReachabilityStatus,
  settings: ObserverSettings,
): Records | undefined {
  const statuses = new Map<string, ReachabilityStatus>()
  let hasChanged = false
  for (const { subjectId, status } of rowOf(state.reachability, selfId)) {
    if (status === 'reachable') continue
    const current = status === 'terminated' ? status : statusOf(subjectId)
    if (current !== status) hasChanged = true
    statuses.set(subjectId, current)
  }
  const isReachable = (id: string) => statusOf(id) === 'reachable'
  for (const id of watchedMembers(state, selfId, isReachable, settings)) {
    if (statuses.has(id)) continue
    const status = statusOf(id)
    if (status === 'reachable') continue
    statuses.set(id, status)
    hasChanged = true
  }
  if (!hasChanged) return undefined
  return makeRow(selfId, rowVersion(state.reachability, selfId) + 1, statuses)
}
