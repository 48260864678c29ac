/**
 * Membership message [Data]: what one node has seen of one member. Subscribers of the membership channels get it as JSON, and the
 * program that embeds the node as an object.
 */
import type { GossipEvent, Liveness, MemberStatus } from '../../gossip/index.ts'

export interface MembershipMessage {
  readonly event: GossipEvent['type'] | 'heartbeat'
  /** Id of the member, 40 hex characters. */
  readonly node: string
  readonly name: string
  /** What all nodes have agreed on. */
  readonly status: MemberStatus
  /** What this node believes. */
  readonly liveness: Liveness | 'evicted'
  /** When the current process of the member started, in wall milliseconds; 0: no longer known. */
  readonly birth: number
  /** When this node saw the event, in wall milliseconds. */
  readonly at: number
}
