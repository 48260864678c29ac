/**
 * Encodes and decodes full or partial membership states as positional arrays.
 *
 * Decoding returns undefined for any invalid content, such as a duplicate id, a reachability row about an unknown
 * member or an out-of-range number, so every decoded state is safe to merge. A partial state includes every member its
 * rows reference, so it can be merged on its own.
 */
import { isAddress, isCount, isFlag, isId, isRoles, isU32 } from '../messages.ts'
import { STATUSES, statusRank } from './lifecycle.ts'
import { EMPTY_STATE, type Removals } from './merge.ts'
import type {
  MeshState,
  ReachabilityRecord,
  ReachabilityStatus,
  Removal,
  StateMember,
  VectorClock,
} from './mesh-state.ts'
import {
  ENVELOPE,
  ENVELOPE_COUNT_MAX,
  type EnvelopeMessage,
  type WireClock,
  type WireMember,
  type WireRemoval,
  type WireRow,
} from './messages.ts'
import { makeRow, type Records, rowEnd } from './reachability.ts'
import type { SeenSet } from './seen-set.ts'
import { CLOCK_COUNT_MAX, COUNTER_MAX, generationKey, parseGenerationKey } from './vector-clock.ts'

/** Limit on the total number of reachability records. A mesh partitioned in half has a few per member. */
export const RECORDS_COUNT_MAX = 262_144

const RANK_REMOVED = statusRank('removed')

export interface Envelope {
  readonly base: number
  readonly digest: number
  /** `state.seen` (the members that have this version) is empty, because `seenBits` indexes the merged member list. */
  readonly state: MeshState
  readonly seenBits: Uint8Array
}

/** `state` may be partial. `seen` and `digest` refer to the full state. */
export function encodeEnvelope(
  base: number,
  digest: number,
  state: Omit<MeshState, 'seen'>,
  seen: SeenSet,
): EnvelopeMessage {
  const members = Array.from(state.members.values(), encodeMember)
  const removals: WireRemoval[] = []
  for (const [id, { address, generation, hasLeft, removedWallMs }] of state.removals)
    removals.push([id, generation, removedWallMs, address, hasLeft])
  const settings = Array.from(state.settings, ([name, { value, version }]) => [name, version, value] as const)
  const rows = encodeRows(state.reachability)
  return [ENVELOPE, base, digest, encodeClock(state.version), members, removals, rows, seen.bits, settings]
}

export function decodeEnvelope(message: EnvelopeMessage): Envelope | undefined {
  const [, base, digest, wireClock, wireMembers, wireRemovals, wireRows, seenBits, wireSettings] = message
  const settings = new Map(wireSettings.map(([name, version, value]) => [name, { value, version }]))
  const version = decodeClock(wireClock)
  const members = decodeMembers(wireMembers)
  const removals = decodeRemovals(wireRemovals)
  if (version === undefined || members === undefined || removals === undefined) return undefined
  const reachability = decodeRows(wireRows, members)
  if (reachability === undefined) return undefined
  return {
    base,
    digest,
    state: { members, removals, settings, reachability, version, seen: EMPTY_STATE.seen },
    seenBits,
  }
}

function encodeMember(member: StateMember): WireMember {
  return [
    member.id,
    member.generation,
    member.address,
    member.roles,
    statusRank(member.status),
    member.upNumber,
  ]
}

function decodeMembers(wire: readonly unknown[]): Map<string, StateMember> | undefined {
  const members = new Map<string, StateMember>()
  for (const item of wire) {
    if (!Array.isArray(item) || item.length !== 6) return undefined
    const [id, generation, address, roles, rank, upNumber] = item as unknown as WireMember
    if (!isId(id) || !isCount(generation) || !isAddress(address) || !isRoles(roles)) return undefined
    if (!isU32(rank) || rank >= RANK_REMOVED || !isU32(upNumber) || members.has(id)) return undefined
    members.set(id, { id, generation, address, roles, status: STATUSES[rank]!, upNumber })
  }
  return members
}

function decodeRemovals(wire: readonly unknown[]): Removals | undefined {
  const removals = new Map<string, Removal>()
  for (const item of wire) {
    if (!Array.isArray(item) || item.length !== 5) return undefined
    const [id, generation, removedWallMs, address, hasLeft] = item as unknown as WireRemoval
    if (!isId(id) || !isCount(generation) || !isCount(removedWallMs) || removals.has(id)) return undefined
    if ((address !== '' && !isAddress(address)) || !isFlag(hasLeft)) return undefined
    removals.set(id, { generation, removedWallMs, address, hasLeft })
  }
  return removals
}

export function encodeClock(version: VectorClock): WireClock {
  const wire: (string | number)[] = []
  for (const [key, counter] of version) {
    const node = parseGenerationKey(key)
    wire.push(node.id, node.generation, counter)
  }
  return wire
}

export function decodeClock(wire: WireClock): VectorClock | undefined {
  if (wire.length % 3 !== 0 || wire.length > 3 * CLOCK_COUNT_MAX) return undefined
  const version = new Map<string, number>()
  for (let at = 0; at < wire.length; at += 3) {
    const id = wire[at]
    const generation = wire[at + 1]
    const counter = wire[at + 2]
    if (!isId(id) || !isCount(generation) || !isCounter(counter)) return undefined
    const key = generationKey(id as string, generation as number)
    if (version.has(key)) return undefined
    version.set(key, counter as number)
  }
  return version
}

function isCounter(value: unknown): boolean {
  return isCount(value) && (value as number) > 0 && (value as number) <= COUNTER_MAX
}

function encodeRows(records: Records): WireRow[] {
  const rows: WireRow[] = []
  for (let start = 0; start < records.length;) {
    const end = rowEnd(records, start)
    const { observerId, version } = records[start]!
    const subjects: (string | boolean)[] = []
    for (let at = start; at < end; at++) {
      const { subjectId, status } = records[at]!
      if (status !== 'reachable') subjects.push(subjectId, status === 'terminated')
    }
    rows.push([observerId, version, subjects])
    start = end
  }
  return rows
}

function decodeRows(wire: readonly unknown[], members: MeshState['members']): Records | undefined {
  const rows = new Map<string, Records>()
  let recordsCount = 0
  for (const item of wire) {
    if (!Array.isArray(item) || item.length !== 3) return undefined
    const [observerId, version, subjects] = item as unknown as WireRow
    if (!isId(observerId) || rows.has(observerId) || !members.has(observerId)) return undefined
    if (!isCounter(version) || !Array.isArray(subjects)) return undefined
    recordsCount += subjects.length / 2
    if (subjects.length > 2 * ENVELOPE_COUNT_MAX || recordsCount > RECORDS_COUNT_MAX) return undefined
    const statuses = decodeSubjects(subjects, members)
    if (statuses === undefined || statuses.has(observerId)) return undefined
    rows.set(observerId, makeRow(observerId, version, statuses))
  }
  const records: ReachabilityRecord[] = []
  for (const observerId of [...rows.keys()].sort()) {
    for (const record of rows.get(observerId)!) records.push(record)
  }
  return records
}

function decodeSubjects(
  wire: readonly unknown[],
  members: MeshState['members'],
): Map<string, ReachabilityStatus> | undefined {
  if (wire.length % 2 !== 0) return undefined
  const statuses = new Map<string, ReachabilityStatus>()
  for (let at = 0; at < wire.length; at += 2) {
    const id = wire[at]
    const isTerminated = wire[at + 1]
    if (typeof id !== 'string' || typeof isTerminated !== 'boolean') return undefined
    if (!members.has(id) || statuses.has(id)) return undefined
    statuses.set(id, isTerminated ? 'terminated' : 'unreachable')
  }
  return statuses
}
