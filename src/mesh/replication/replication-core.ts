/**
 * What the mesh-wide features ask of replication. src/mesh/replication/mesh-replication.ts provides it, from a higher layer.
 */
import type { PlacementMode } from '../../config/placement-mode.ts'
import type { HistoryConflict } from '../../redis/session/mesh-interface.ts'
import type { Rollback } from '../../redis/session/scripting.ts'
import type { Link } from '../../transport/link.ts'
import type { Forgetting } from '../membership/members.ts'
import type { ReadConfirmations } from './ports.ts'
import type { Rebalance } from './rebalance-progress.ts'
import type { Scrubber } from './scrub/scrubber.ts'

/** Anti-entropy, as an operator watches it. */
export interface RepairControl {
  readonly summary: {
    readonly pending: number
    readonly failed: number
    readonly keysRepaired: number
  }
}

/** The switch between single-primary and sharded mode. src/node/control/placement-controller.ts decides when it happens. */
export interface ModeSwitchControl {
  /** Switches to the other mode. This node must be serving all slots. */
  begin(): void
  /** Called when the mesh-wide settings first become known, and when they change. */
  onSettings(bootstrapMode: PlacementMode | undefined): void
}

export interface ReplicationCore {
  readonly readRounds: ReadConfirmations
  readonly rebalance: Rebalance
  readonly scrubber: Scrubber
  readonly repairSchedule: RepairControl
  readonly modeSwitch: ModeSwitchControl

  /** True if this node has all the data that it should have, and serves if it is the primary. */
  readonly hasRecovered: boolean
  /** True if the owners are known, and this node is none of them, whether or not gossip has admitted it. */
  readonly isStandby: boolean
  /** The number of slots that this node should store, but has no complete copy of. */
  readonly missingCount: number
  /** True if this node has run out of memory while it copied those slots. */
  readonly isTooSmall: boolean
  /** The number of slots that this node has yet to hand over. */
  readonly migratingCount: number
  /** The number of slots that this node has handed over, but not yet deleted. */
  readonly droppingCount: number
  /** Absent nodes without which some slot cannot be served, besides its owners. */
  readonly awaitedIds: Iterable<string>
  /** This node and the data nodes that it reaches, and how many of them have no vote in a shard that is not served. */
  readonly runningNodes: { readonly count: number; readonly nonVoterCount: number }
  /** Running nodes that have lost their disks. The mesh waits until the operator brings one back or gives one up. */
  readonly lostDiskIds: readonly string[]
  /** On the primary: replicas that cannot keep up with the writes, and are no longer allowed to slow them. */
  readonly laggingIds: readonly string[]
  /** Whether a write has been executed here whose outcome is still open. */
  readonly hasUnsettledWrites: boolean
  /** The error for all requests, if the core forbids serving whatever the roles say. */
  readonly refusal: string | undefined
  /** Stands for the forced elections that this node's shards descend from. Undefined while it has no shards. */
  readonly historyId: string | undefined
  readonly historyConflict: HistoryConflict | null
  /** Changes whenever this node learns that another one has been elected. */
  readonly electionCount: number
  /** Whole keys that were transferred outside the stream of writes. */
  readonly keysSent: number
  readonly keysReceived: number
  /** Changes while this node is spending time on such transfers. */
  readonly transferProgress: number

  /** What forgetting this node would give up. */
  forgettingOf(id: string): Forgetting
  /** Whether the peer is known to have another history. */
  conflictsWith(peerId: string): boolean
  /** Discards one of two conflicting histories. Returns false if this node knows of no such conflict. */
  discardHistory(historyId: string): boolean
  isComplete(slot: number): boolean
  isMigrating(slot: number): boolean
  /** Whether both nodes are voters or learners of one shard. Every node depends on a sole shard, so that counts too. */
  sharesShardWith(peerId: string): boolean
  /** On the primary: whether the peer lacks writes that are no longer simply in flight. */
  isBehind(peerId: string): boolean
  /** On the primary: returns a test of whether a peer has all the writes that have been sent by now, at least those to the slot. */
  markWrites(): (peerId: string, slot: number) => boolean
  /** Sends the acknowledgment that this replica is holding back, if any. */
  acknowledge(primaryId: string): void
  /** Called when the mesh-wide settings name a new preferred primary. */
  onPreferred(nodeId: string): void
  /** Sets what runs before entries or a sync are sent on a link. */
  beforeEntries(run: (link: Link) => void): void
  createRollback(): Rollback
}
