/**
 * Gossip events [Data]: the union of all events of a membership: changes of peers, of the agreed state and of this node.
 * One bus delivers them in one order, so that a listener sees a peer die before it sees the peer downed.
 */
import type { AgreementEvent } from './agreement/events.ts'
import type { MembershipEvent } from './events.ts'
import type { MemberRecord } from './member.ts'
import type { Decision } from './split-brain/decision.ts'

/** Datagrams to a member are lost while streams arrive, or datagrams arrive again. */
export interface UdpPathEvent {
  readonly type: 'udp_blocked' | 'udp_restored'
  readonly id: string
}

/** The split-brain resolver of this node has decided. */
export interface SplitBrainEvent {
  readonly type: 'split_brain_decided'
  readonly decision: Decision
}

/** This process continues as a new life of the same node; the mesh has ended the former one. */
export interface RebornEvent {
  readonly type: 'self_reborn'
  readonly record: MemberRecord
}

/** This node has founded a mesh, or has heard of the one to join. With a former mesh, all that it knew of that one is void. */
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

/** The sealing key has sealed as many packets as one key should: rotate it. */
export interface KeyWornEvent {
  readonly type: 'key_worn'
  readonly keyId: string
}

/** This node has finished leaving: its membership is silent from now on. */
export interface LeftEvent {
  readonly type: 'self_left'
}

export type GossipEvent =
  | MembershipEvent
  | AgreementEvent
  | UdpPathEvent
  | SplitBrainEvent
  | RebornEvent
  | MeshChangedEvent
  | IdConflictEvent
  | KeyWornEvent
  | LeftEvent
