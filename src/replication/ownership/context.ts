/**
 * Context [Data]: what the parts of replication and routing on one node share. A part gets the context in its constructor,
 * together with the other parts that it calls, and binds its own verbs there.
 */
import type { MeshClock } from '../../scheduling/clock.ts'
import type { NodeState } from '../../session/node-state.ts'
import type { EffectLog } from '../../store/effects/effect-log.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import type { PeerPort } from '../peer-port.ts'
import type { Claims } from './claims.ts'
import type { CompleteSlots } from './complete-slots.ts'
import type { PastOwners } from './past-owners.ts'
import type { SlotRoles } from './slot-roles.ts'

/** While replicas hold leases, nothing may show a write before they have it (leases/granted-leases.ts). */
export interface StableWrites {
  /** False: nothing has to wait. */
  readonly isHolding: boolean
  /** Calls `run` when all writes until the end of this round are stable, in the order of the calls. Perhaps within the call. */
  whenStable(run: () => void): void
}

/** Its functions may be called without their object. */
export interface MeshContext {
  readonly selfId: string
  readonly isEdge?: boolean
  readonly node: NodeState
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly roles: SlotRoles
  readonly peers: PeerPort
  readonly handlers: Verbs
  readonly clock: MeshClock
  /** The fingerprint of the placement. Owners compare slots only if their fingerprints are equal. */
  fingerprint(): number
  /** Does this node believe that the peer is alive? */
  mayAnswer(peerId: string): boolean
  /** Is this node serving clients, so that they would notice its background work? */
  isServing(): boolean
  /** There is something to flush at the end of this round of the event loop. */
  wake(): void
}

/** The parts of replication also share what this node knows and has promised as an owner. */
export interface OwnerContext extends MeshContext {
  readonly claims: Claims
  readonly past: PastOwners
  readonly completeSlots: CompleteSlots
  /** Promises the slot to a primary that writes under this term. False: a higher term is promised. */
  admitEffects(slot: number, senderId: string, term: number): boolean
  /** Some node was primary under this term, which deposes a primary with a lower one. False: the term is impossibly high. */
  noteTerm(slot: number, term: number): boolean
  /** This node stops serving these slots, because another owner claims them. It claims them again if it remains their primary. */
  onOutclaimed(slots: readonly number[]): void
}
