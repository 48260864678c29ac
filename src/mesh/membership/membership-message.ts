/**
 * A membership event as observed by one node. Subscribers of the membership channels receive it as JSON, and an
 * embedding application as an object.
 */
import type { GossipEvent, Liveness, MemberStatus } from '../../../gossip/index.ts'

export interface MembershipMessage {
  readonly event: GossipEvent['type'] | 'heartbeat'
  /** Id of the member, 40 hex characters. */
  readonly node: string
  readonly name: string
  /** The status that all nodes have agreed on. */
  readonly status: MemberStatus
  /** This node's local view of the member. */
  readonly liveness: Liveness | 'evicted'
  /** Start time of the member's current process (Unix milliseconds), or 0 if no longer known. */
  readonly generation: number
  /** When this node observed the event (Unix milliseconds). */
  readonly at: number
}
