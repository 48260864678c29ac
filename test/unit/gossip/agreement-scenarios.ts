/*
 * Shorthand builders and queries for members and states in the agreement tests.
 *
 * A test specifies only what it needs (ID, status, up-number), and the rest is derived from the ID: `a3` has the
 * address a:1003. States are not validated.
 */

import { EMPTY_STATE, mergeContent } from '../../../gossip/agreement/merge.ts'
import type {
  MemberStatus,
  MeshState,
  ReachabilityRecord,
  ReachabilityStatus,
  Removal,
  StateMember,
} from '../../../gossip/agreement/mesh-state.ts'
import {
  makeRow,
  type Records,
  rowOf,
  rowVersion,
  unreachableSubjects,
  withRow,
} from '../../../gossip/agreement/reachability.ts'
import { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import { stateDigest } from '../../../gossip/agreement/state-digest.ts'
import { generationKey } from '../../../gossip/agreement/vector-clock.ts'
import type { MemberRecord } from '../../../gossip/member.ts'

export function addressOf(id: string): string {
  return `${id[0]}:${1000 + Number(id.slice(1))}`
}

export function member(
  id: string,
  status: MemberStatus = 'up',
  overrides: Partial<StateMember> = {},
): StateMember {
  return { id, generation: 1, address: addressOf(id), roles: [], status, upNumber: 0, ...overrides }
}

export function recordOf(id: string, generation = 1, overrides: Partial<MemberRecord> = {}): MemberRecord {
  const address = addressOf(id)
  return { id, generation, incarnation: 0, address, roles: [], meta: new Uint8Array(0), ...overrides }
}

export interface Scenario {
  /** `observer>subject` pairs. A trailing `!` marks the subject as terminated rather than unreachable. */
  readonly unreachable?: readonly string[]
  /** All members by default. */
  readonly seen?: readonly string[]
  readonly removals?: Readonly<Record<string, Removal>>
  readonly clock?: Readonly<Record<string, number>>
}

export function stateOf(members: readonly StateMember[], scenario: Scenario = {}): MeshState {
  const byId = new Map(members.map((one) => [one.id, one]))
  let reachability: readonly ReachabilityRecord[] = []
  for (const pair of scenario.unreachable ?? []) {
    const [observer, subject] = pair.replace('!', '').split('>') as [string, string]
    reachability = observe(reachability, observer, subject, pair.endsWith('!') ? 'terminated' : 'unreachable')
  }
  const clock = new Map<string, number>()
  for (const [id, counter] of Object.entries(scenario.clock ?? {})) {
    clock.set(generationKey(id, byId.get(id)?.generation ?? 1), counter)
  }
  return {
    ...EMPTY_STATE,
    members: byId,
    removals: new Map(Object.entries(scenario.removals ?? {})),
    reachability,
    version: clock,
    seen: SeenSet.of(byId, scenario.seen ?? byId.keys()),
  }
}

/** The observer's status for one subject; reachable if it has no record. */
export function statusSeenBy(records: Records, observerId: string, subjectId: string): ReachabilityStatus {
  return rowOf(records, observerId).find((entry) => entry.subjectId === subjectId)?.status ?? 'reachable'
}

/** Adds one observation. Returns the same table if nothing changes, or if the subject is terminated, which is final. */
export function observe(
  records: Records,
  observerId: string,
  subjectId: string,
  status: ReachabilityStatus,
): Records {
  const statuses = new Map(rowOf(records, observerId).map((entry) => [entry.subjectId, entry.status]))
  const former = statuses.get(subjectId) ?? 'reachable'
  if (former === status || former === 'terminated') return records
  statuses.set(subjectId, status)
  return withRow(records, observerId, makeRow(observerId, rowVersion(records, observerId) + 1, statuses))
}

export function unreachableFrom(records: Records, observerId: string): readonly string[] {
  return rowOf(records, observerId)
    .filter((entry) => entry.status !== 'reachable')
    .map((entry) => entry.subjectId)
}

/** Returns the least upper bound of both states, with a merged seen set. Commutative. */
export function merge(a: MeshState, b: MeshState): MeshState {
  const { state } = mergeContent(a, b)
  const digest = stateDigest(state)
  const seen = [...(stateDigest(a) === digest ? a.seen : []), ...(stateDigest(b) === digest ? b.seen : [])]
  return { ...state, seen: SeenSet.of(state.members, seen) }
}

export function subjectStatus(records: Records, subjectId: string): ReachabilityStatus {
  return unreachableSubjects(records).get(subjectId) ?? 'reachable'
}
