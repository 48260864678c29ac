/**
 * Merges two membership states.
 *
 * Statuses, generations, reachability rows and removal records all grow monotonically. The merge is their least upper
 * bound, so it is commutative, associative and idempotent, and a stale peer cannot undo anything. A partial state
 * merges like a full one, provided it contains the members it references.
 */

import type { GenerationId } from '../member.ts'
import type { Timing } from '../ports.ts'
import { statusRank } from './lifecycle.ts'
import type { MeshState, Removal, StateMember, VectorClock } from './mesh-state.ts'
import { isSameRow, keepSubjects, newerRow, type Records, rowEnd } from './reachability.ts'
import { changeMembers, type Members, type MembersPool } from './roster.ts'
import { SeenSet } from './seen-set.ts'
import { addDigests, cacheRecordsDigest, recordHash, recordsDigest, subtractDigests } from './state-digest.ts'
import { EMPTY_CLOCK, mergeClocks, prune } from './vector-clock.ts'

export type Removals = ReadonlyMap<string, Removal>

const REMOVALS_COUNT_MAX = 16_384

/** Longer than any partition should last: Pekko's prune-gossip-tombstones-after. */
export const REMOVAL_RETENTION_MS = 24 * 3600 * 1000

export const EMPTY_STATE: MeshState = {
  members: new Map(),
  removals: new Map(),
  settings: new Map(),
  reachability: [],
  version: EMPTY_CLOCK,
  seen: SeenSet.of(new Map()),
}

/**
 * The ids affected by a change: members (including removed ones), nodes with a new removal record, and observers whose
 * row changed.
 */
export interface Touched {
  readonly members: string[]
  readonly removals: string[]
  readonly observers: string[]
}

export interface Merged {
  readonly state: MeshState
  readonly touched: Touched
}

/**
 * Merges a state, or a part of one, into the local one. The caller updates the set of members that have seen this
 * version.
 */
export function mergeContent(local: MeshState, remote: MeshState, pool?: MembersPool): Merged {
  const touched: Touched = { members: [], removals: [], observers: [] }
  const removals = mergeRemovals(local.removals, remote.removals, touched.removals)
  const members = mergeMembers(local, remote, removals, touched.members, pool)
  const reachability = mergeRecords(local, remote, members, touched.observers)
  const version = pruneClock(mergeClocks(local.version, remote.version), members)
  const settings = mergeSettings(local.settings, remote.settings)
  return { state: { members, removals, settings, reachability, version, seen: local.seen }, touched }
}

function mergeSettings(a: MeshState['settings'], b: MeshState['settings']): MeshState['settings'] {
  const newer = [...b].filter(([name, { value, version }]) => {
    const known = a.get(name)
    return (
      known === undefined || version > known.version || (version === known.version && value > known.value)
    )
  })
  return newer.length === 0 ? a : new Map([...a, ...newer])
}

/** Keeps only the clock entries of current members. All nodes already have the changes made by ended generations. */
function pruneClock(version: VectorClock, members: Members): VectorClock {
  return prune(version, (node) => members.get(node.id)?.generation !== node.generation)
}

/** True if this generation has been removed or superseded by a later one. */
export function hasGenerationEnded(state: MeshState, node: GenerationId): boolean {
  if (isRemoved(node, state.removals)) return true
  return (state.members.get(node.id)?.generation ?? -1) > node.generation
}

/** The highest `generation` recorded for `id`, as a member or a removal. A new generation must exceed it. */
export function latestGenerationOf(state: MeshState, id: string): number {
  return Math.max(state.removals.get(id)?.generation ?? 0, state.members.get(id)?.generation ?? 0)
}

function mergeRemovals(a: Removals, b: Removals, touched: string[]): Removals {
  let merged: Map<string, Removal> | undefined
  for (const [id, removal] of b) {
    const known = a.get(id)
    if (known !== undefined && compareRemovals(known, removal) >= 0) continue
    merged ??= new Map(a)
    merged.set(id, removal)
    touched.push(id)
  }
  return merged === undefined ? a : limitRemovals(merged)
}

function compareRemovals(a: Removal, b: Removal): number {
  const isForgotten = (removal: Removal): number => Number(removal.address === '')
  return a.generation - b.generation || isForgotten(a) - isForgotten(b) || a.removedWallMs - b.removedWallMs
}

export function removalOf({ address, generation, status }: StateMember, removedWallMs: number): Removal {
  return { generation, removedWallMs, address, hasLeft: status === 'exiting' }
}

/** Beyond the limit the oldest removal records are dropped first. */
export function limitRemovals(removals: Removals, countMax = REMOVALS_COUNT_MAX): Removals {
  if (removals.size <= countMax) return removals
  const newestFirst = [...removals].sort(
    (a, b) => b[1].removedWallMs - a[1].removedWallMs || (a[0] < b[0] ? -1 : 1),
  )
  return new Map(newestFirst.slice(0, countMax))
}

type RemovalClock = Pick<Timing, 'sharedTimeMs' | 'wallMs'>

/** The time for a new removal record. */
export function removalTimeMs(clock: RemovalClock): number {
  return clock.sharedTimeMs?.() ?? clock.wallMs()
}

/** The current time for expiring removal records. 0 while the shared time is unknown, so that nothing expires. */
export function removalExpiryTimeMs(clock: RemovalClock): number {
  return clock.sharedTimeMs === undefined ? clock.wallMs() : (clock.sharedTimeMs() ?? 0)
}

/** Drops expired removal records; returns the same map if there are none. */
export function expireRemovals(removals: Removals, nowWallMs: number): Removals {
  let kept: Map<string, Removal> | undefined
  for (const [id, removal] of removals) {
    if (nowWallMs - removal.removedWallMs <= REMOVAL_RETENTION_MS) continue
    kept ??= new Map(removals)
    kept.delete(id)
  }
  return kept ?? removals
}

function mergeMembers(
  a: MeshState,
  b: MeshState,
  removals: Removals,
  touched: string[],
  pool: MembersPool | undefined,
): Members {
  const put: StateMember[] = []
  const drop: string[] = []
  if (removals !== a.removals) {
    for (const id of b.removals.keys()) {
      const member = a.members.get(id)
      if (member !== undefined && isRemoved(member, removals)) drop.push(id)
    }
  }
  for (const member of b.members.values()) {
    if (isRemoved(member, removals)) continue
    const known = a.members.get(member.id)
    const merged = known === undefined ? member : mergeMember(known, member)
    if (merged !== known) put.push(merged)
  }
  for (const id of drop) touched.push(id)
  for (const member of put) touched.push(member.id)
  // A node with an empty state reuses the received list.
  if (a.members.size === 0 && put.length === b.members.size) return b.members
  return changeMembers(a.members, put, drop, pool)
}

export function isRemoved(node: GenerationId, removals: Removals): boolean {
  return (removals.get(node.id)?.generation ?? -1) >= node.generation
}

/**
 * The later generation wins outright. Within a generation, the status rank and the up number (rank by age) each take
 * the maximum, so a stale message cannot undo the leader's reassignment of a duplicate up number.
 */
export function mergeMember(a: StateMember, b: StateMember): StateMember {
  if (a.generation !== b.generation) return a.generation > b.generation ? a : b
  const status = statusRank(a.status) >= statusRank(b.status) ? a.status : b.status
  const upNumber = Math.max(a.upNumber, b.upNumber)
  const winner = tieBreakKey(a) >= tieBreakKey(b) ? a : b
  if (a.status === status && a.upNumber === upNumber && winner === a) return a
  if (b.status === status && b.upNumber === upNumber && tieBreakKey(b) >= tieBreakKey(a)) return b
  const { address, roles } = winner
  return { id: a.id, generation: a.generation, address, roles, status, upNumber }
}

/**
 * Address and roles are fixed within a generation, except that the leader may append roles. If two records differ, this key
 * breaks the tie deterministically.
 */
function tieBreakKey(member: StateMember): string {
  return member.roles.length === 0 ? member.address : member.address + ' ' + member.roles.join(' ')
}

/** Builds a reachability table and updates its digest incrementally, so only changed rows are hashed. */
class TableWriter {
  readonly records: Records[number][] = []
  readonly touched: string[]
  digest: number

  constructor(digest: number, touched: string[]) {
    this.digest = digest
    this.touched = touched
  }

  /** `former` is the row in the local table. */
  put(former: Records, row: Records): void {
    for (const item of row) this.records.push(item)
    if (former === row || isSameRow(former, row)) return
    for (const item of former) this.digest = subtractDigests(this.digest, recordHash(item))
    for (const item of row) this.digest = addDigests(this.digest, recordHash(item))
    this.touched.push((former[0] ?? row[0])!.observerId)
  }
}

function mergeRecords(a: MeshState, b: MeshState, members: Members, touched: string[]): Records {
  if (b.reachability.length === 0 && members === a.members) return a.reachability
  const writer = new TableWriter(recordsDigest(a.reachability), touched)
  let atA = 0
  let atB = 0
  while (atA < a.reachability.length || atB < b.reachability.length) {
    const observerA = a.reachability[atA]?.observerId
    const observerB = b.reachability[atB]?.observerId
    const isFromA = observerA !== undefined && (observerB === undefined || observerA <= observerB)
    const isFromB = observerB !== undefined && (observerA === undefined || observerB <= observerA)
    const endA = isFromA ? rowEnd(a.reachability, atA) : atA
    const endB = isFromB ? rowEnd(b.reachability, atB) : atB
    const former = a.reachability.slice(atA, endA)
    const rowA = currentRow(former, a.members, members)
    const rowB = currentRow(b.reachability.slice(atB, endB), b.members, members)
    const row = rowA.length === 0 ? rowB : rowB.length === 0 ? rowA : newerRow(rowA, rowB)
    writer.put(former, row)
    atA = endA
    atB = endB
  }
  if (touched.length === 0) return a.reachability
  cacheRecordsDigest(writer.records, writer.digest)
  return writer.records
}

/** Drops records whose observer or subject generation is not in the merged member list. */
function currentRow(row: Records, from: Members, members: Members): Records {
  if (row.length === 0 || from === members) return row
  const isCurrent = (id: string) => {
    const member = members.get(id)
    return member !== undefined && member.generation === from.get(id)?.generation
  }
  if (!isCurrent(row[0]!.observerId)) return []
  return keepSubjects(row, isCurrent)
}

/** Returns the state with an updated member list, dropping the rows and clock entries of removed generations. */
export function withMembers(state: MeshState, put: readonly StateMember[], drop: readonly string[]): Merged {
  const touched: Touched = { members: [...drop, ...put.map((item) => item.id)], removals: [], observers: [] }
  const members = changeMembers(state.members, put, drop)
  const empty: MeshState = { ...EMPTY_STATE, members }
  const reachability = mergeRecords(state, empty, members, touched.observers)
  return { state: { ...state, members, reachability, version: pruneClock(state.version, members) }, touched }
}
