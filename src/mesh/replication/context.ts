/**
 * State shared by a node's replication and routing components. Each component receives the context and its other
 * dependencies in its constructor, where it also binds its verb handlers.
 */

import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import type { EffectLog } from '../../store/effects/effect-log.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Announcements } from '../../transport/announcements.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import type { PeerPort } from './peer-port.ts'
import type { SlotRoles } from './roles/slot-roles.ts'

/** The methods do not use `this` and can be destructured. */
export interface MeshContext {
  readonly selfId: string
  readonly node: NodeState
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly roles: SlotRoles
  readonly peers: PeerPort
  readonly handlers: Verbs
  readonly announcements: Announcements
  readonly clock: MeshClock
  readonly pauses: PauseDetector
  /** Hash of the slot-to-owner assignment. */
  fingerprint(): number
  /** Whether the peer is considered alive, and has not withdrawn from replication because of its disk. */
  isPeerAlive(peerId: string): boolean
  /** Whether this node is serving clients that background work could slow down. */
  isServing(): boolean
  /** Schedules a flush at the end of this event loop iteration. */
  wake(): void
}
