/**
 * What the mesh-wide features ask of replication. mesh/replication.ts provides it, from a higher layer.
 */
import type { PlacementMode } from '../config/placement-mode.ts'
import type { GrantedLeases } from '../replication/leases/granted-leases.ts'
import type { HeldLeases } from '../replication/leases/held-leases.ts'
import type { PendingWrites, ReadConfirmations, ReplicaState } from '../replication/ports.ts'
import type { Rebalance } from '../replication/rebalance/rebalance-progress.ts'
import type { Scrubber } from '../replication/scrub/scrubber.ts'
import type { ReplicationOffsets } from '../replication/writes/replication-offsets.ts'
import type { MeshInterface, RepairState } from '../session/mesh-interface.ts'
import type { Rollback } from '../session/scripting.ts'

/** Anti-entropy, as an operator starts and watches it. */
export interface RepairControl {
  /** Whether a comparison is running or queued, and so needs ticks. */
  readonly isActive: boolean
  readonly summary: {
    readonly pending: number
    readonly failed: number
    readonly keysRepaired: number
  }
  /** Compares the shards that this node leads with the other copies soon. Returns the number of comparisons. */
  enqueue(): number
  state(): RepairState
}

/** The switch between single-primary and sharded mode. mesh/control/placement-controller.ts decides when it happens. */
export interface ModeSwitchControl {
  readonly epoch: number
  /** Switches to the other mode. This node must be serving all slots. */
  begin(): void
  /** Called when the mesh-wide settings first become known, and when they change. */
  onSettings(bootstrapMode: PlacementMode | undefined): void
  /** On an edge node: adopts the epoch of the member list. */
  follow(epoch: number): void
}

export interface ReplicationCore {
  readonly batches: PendingWrites
  readonly replica: ReplicaState
  readonly readIndex: ReadConfirmations
  readonly leases: GrantedLeases
  readonly held: HeldLeases
  readonly offsets: ReplicationOffsets
  readonly rebalance: Rebalance
  readonly scrub: Scrubber
  readonly repair: RepairControl
  readonly modeSwitch: ModeSwitchControl

  /** True if this node has all the data that it should have, and serves if it is the primary. */
  readonly hasRecovered: boolean
  /** True if the owners are known, and this node is none of them, whether or not gossip has admitted it. */
  readonly isStandby: boolean
  /** The number of slots that this node should store, but has no complete copy of. */
  readonly missingCount: number
  /** How much more memory this node needs for those slots, or 0 if they fit as far as it knows. */
  readonly missingBytes: number
  /** The number of slots that this node has yet to hand over. */
  readonly migratingCount: number
  /** The number of slots that this node has handed over, but not yet deleted. */
  readonly droppingCount: number
  /** Absent nodes without which some slot cannot be served, besides its owners. */
  readonly awaitedIds: Iterable<string>
  /** Running nodes that have lost their disks. The mesh waits until the operator brings one back or gives one up. */
  readonly lostDiskIds: readonly string[]
  /** On the primary: replicas that cannot keep up with the writes, and are no longer allowed to slow them. */
  readonly laggingIds: readonly string[]
  /** Whether a write has been executed here whose outcome is still open. */
  readonly hasUnsettledWrites: boolean
  /** The error for all requests, if the core forbids serving whatever the roles say. */
  readonly refusal: string | undefined
  /** Changes whenever this node learns that another one has been elected. */
  readonly electionCount: number
  /** Whole keys that were transferred outside the stream of writes. */
  readonly keysSent: number
  readonly keysReceived: number
  /** Changes while this node is spending time on such transfers. */
  readonly transferProgress: number

  isComplete(slot: number): boolean
  isMigrating(slot: number): boolean
  /** On the primary: whether the peer lacks writes that are no longer simply in flight. */
  isBehind(peerId: string): boolean
  /** On the primary: returns a test of whether a peer has all the writes that have been sent by now, at least those to the slot. */
  markWrites(): (peerId: string, slot: number) => boolean
  /** Sends the acknowledgment that this replica is holding back, if any. */
  acknowledge(primaryId: string): void
  /** One row for each peer that lacks writes. */
  hints(): ReturnType<MeshInterface['hints']>
  /** Called when the mesh-wide settings name a new preferred primary. */
  onPreferred(nodeId: string): void
  /** Stops waiting for a node that has left or was forgotten. Returns false if nothing was waiting for it. */
  markDataLost(nodeId: string): boolean
  createRollback(): Rollback
}
