/**
 * Types for the agreed membership state: the members, their statuses and the reachability table.
 *
 * The state is an immutable value versioned by a vector clock. Changes are pure functions, so nodes that have merged
 * the same values hold the same state. SWIM liveness is excluded because it is local to each node. Reachability
 * observations are included because all nodes must reach the same split-brain decision.
 */
import type { Address } from '../ports.ts'

/** Akka's lifecycle; `removed` is never stored: a removed member leaves only a removal record. */
export type MemberStatus = 'joining' | 'weakly-up' | 'up' | 'leaving' | 'exiting' | 'down' | 'removed'

export interface StateMember {
  readonly id: string
  readonly generation: number
  readonly address: Address
  readonly roles: readonly string[]
  readonly status: MemberStatus
  /** 1, 2, 3 ... in the order in which members became up; 0 before that. */
  readonly upNumber: number
}

/** The part of `ReadonlySet` that a bitset of members provides too. */
export interface MemberIdSet extends Iterable<string> {
  readonly size: number
  has(id: string): boolean
}

export type ReachabilityStatus = 'reachable' | 'unreachable' | 'terminated'

export interface ReachabilityRecord {
  readonly observerId: string
  readonly subjectId: string
  readonly status: ReachabilityStatus
  /** Incremented by the observer on each change. The observer's newest set of records wins a merge. */
  readonly version: number
}

/** A missing entry is zero. */
export type VectorClock = ReadonlyMap<string, number>

/** Tombstone for a removed member. Prevents stale gossip from resurrecting that generation. */
export interface Removal {
  readonly generation: number
  readonly removedWallMs: number
  /** Empty if an operator has declared that the node will not return. */
  readonly address: Address | ''
  /** True if the member left gracefully. */
  readonly hasLeft: boolean
}

/** A mesh-wide setting. The higher version wins, then the higher value. */
export interface Setting {
  readonly value: string
  readonly version: number
}

export interface MeshState {
  readonly members: ReadonlyMap<string, StateMember>
  readonly removals: ReadonlyMap<string, Removal>
  readonly settings: ReadonlyMap<string, Setting>
  /** Contains only members that are not reachable, and the newest version of each observer. */
  readonly reachability: readonly ReachabilityRecord[]
  readonly version: VectorClock
  /** The members known to have seen exactly this version. */
  readonly seen: MemberIdSet
}

/**
 * Returns the roles with which the leader makes a member up. It may only append, so that the result wins a merge. `members`
 * includes those that were promoted just before.
 */
export type RolesFor = (promoted: StateMember, members: readonly StateMember[]) => readonly string[]
