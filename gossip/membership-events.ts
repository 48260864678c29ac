/**
 * The union of all events a Membership emits about peers, the agreed state and the local node. A single bus delivers
 * them in order, so a listener sees a peer die before it sees the peer downed.
 */
import type { AgreementEvent } from './agreement/events.ts'
import type { MembershipEvent } from './events.ts'
import type { MemberRecord } from './member.ts'
import type { Decision } from './split-brain/decision.ts'

/** Datagrams to a member are being lost although streams work, or are getting through again. */
export interface UdpPathEvent {
  readonly type: 'udp_blocked' | 'udp_restored'
  readonly id: string
}

/** The local split-brain resolver made a decision. */
export interface SplitBrainEvent {
  readonly type: 'split_brain_decided'
  readonly decision: Decision
}

/** The previous generation ended, and this process continues as a new generation of the same node. */
export interface NewGenerationEvent {
  readonly type: 'self_rejoined'
  readonly record: MemberRecord
}

/** This node bootstrapped a mesh or discovered one to join. Any state from a previous mesh is now invalid. */
export interface MeshChangedEvent {
  readonly type: 'mesh_changed'
  readonly meshId: number
  readonly formerMeshId: number
}

/** Another process uses our id and has precedence. */
export interface IdConflictEvent {
  readonly type: 'id_conflict'
  readonly record: MemberRecord
}

/** The encryption key has reached its safe usage limit and should be rotated. */
export interface KeyExhaustedEvent {
  readonly type: 'key_exhausted'
  readonly keyId: string
}

/** This node has finished leaving. No further messages or events follow. */
export interface LeftEvent {
  readonly type: 'self_left'
}

/** `reset`: until the node is invited. `forgotten`: for a limited time, unless it is invited earlier. */
export type Detachment = 'reset' | 'forgotten'

/** An operator has taken this node out of its mesh. It knows no peers until `self_rejoined`. */
export interface DetachedEvent {
  readonly type: 'self_detached'
  readonly detachment: Detachment
}

export type GossipEvent =
  | MembershipEvent
  | AgreementEvent
  | UdpPathEvent
  | SplitBrainEvent
  | NewGenerationEvent
  | MeshChangedEvent
  | IdConflictEvent
  | KeyExhaustedEvent
  | LeftEvent
  | DetachedEvent
