/**
 * Mesh state [Data]: the agreed state: the members, their status, and which member cannot reach which.
 *
 * The state is an immutable value with a vector clock. Every change makes a new value by pure rules, so nodes that merged
 * the same values hold the same value. Liveness is not part of it, because it is each node's own belief. The observers'
 * findings are part of it, because all nodes must take the same split-brain decision.
 */
import type { Address } from '../ports.ts'

/** Akka's lifecycle; `removed` is never stored: a removed member leaves only a removal record. */
export type MemberStatus = 'joining' | 'weakly-up' | 'up' | 'leaving' | 'exiting' | 'down' | 'removed'

export interface StateMember {
  readonly id: string
  readonly birth: number
  readonly address: Address
  readonly roles: readonly string[]
  readonly status: MemberStatus
  /** 1, 2, 3 ... in the order in which members became up; 0 before that. */
  readonly upNumber: number
}

export type ReachabilityStatus = 'reachable' | 'unreachable' | 'terminated'

export interface ReachabilityRecord {
  readonly observerId: string
  readonly subjectId: string
  readonly status: ReachabilityStatus
  /** Raised by the observer with each change: of one observer's records the newest set wins. */
  readonly version: number
}

/** A missing entry is zero. */
export type VectorClock = ReadonlyMap<string, number>

/** The record of a removed member. It keeps older gossip from bringing that life back. */
export interface Removal {
  readonly birth: number
  readonly removedWallMs: number
  /** Empty: an operator has said that the node will not return. */
  readonly address: Address | ''
  /** It left in good order. */
  readonly hasLeft: boolean
}

/** A value that belongs to the whole mesh. The higher version wins, then the higher value. */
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
  readonly seen: ReadonlySet<string>
}
