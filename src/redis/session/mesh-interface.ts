/**
 * The interface through which commands query and control the mesh (`node.mesh`). On a standalone node it describes a
 * one-node mesh, so the CLUSTER and MESH commands need no special case.
 */
import type { PlacementMode } from '../../config/placement-mode.ts'
import type { PlacementFacts } from '../../runtime/log/placement-messages.ts'
import type { Faults } from '../../transport/fault-injection.ts'
import type { Session } from './session.ts'

export type NodeHealth = 'online' | 'suspect' | 'failed' | 'loading'

/** A node as shown to clients. */
export interface NodeInfo {
  /** 40 hex characters; they stay the same as long as the node keeps its name. */
  readonly id: string
  /** The configured name (`--id`), or the id. */
  readonly name: string
  /**
   * The client-facing address, never 0.0.0.0. Empty only for the local node when it listens on all addresses and none
   * is configured. Each client is then given the address it connected to.
   */
  readonly host: string
  /** For a node on this machine, the address families it listens on besides `host` (announced-address.ts). */
  readonly listensOnAll: number
  /** The announced hostname, or `host` if that is a name. */
  readonly hostname: string
  /** Plaintext and TLS client ports, or 0 if not enabled. */
  readonly port: number
  readonly tlsPort: number
  /** Address and port for peers. */
  readonly busHost: string
  readonly busPort: number
  readonly httpPort: number
  readonly httpsPort: number
  readonly roles: readonly string[]
  /** The status on which all members agree: joining, weakly-up, up, leaving, exiting, down. */
  readonly status: string
  readonly health: NodeHealth
  /** Whether clients may be sent to the node. False for a peer to which there is no link. */
  readonly isReady: boolean
  readonly isSelf: boolean
  readonly isLinkUp: boolean
  /** Circuit breaker for requests to the node: `open` when the node is alive but does not reply. */
  readonly circuit: 'closed' | 'open' | 'probing' | 'none'
  /** Moving average of the node's reply time. */
  readonly responseTimeMs: number
  /** Number of points on the hash ring. 0 if the node stores no data. */
  readonly weight: number
  /** Rank by join order, where 1 is the oldest node. Shown in place of the Redis config epoch. */
  readonly upNumber: number
  /** Wall-clock time (ms) of the last unanswered ping (0 if none), and when the node was last seen. */
  readonly pingSentMs: number
  readonly pongReceivedMs: number
}

/** Slots `first` to `last` have these owners; the first owner is the primary as shown to clients. */
export interface SlotRange {
  readonly first: number
  readonly last: number
  /** Indices into `nodes()`. */
  readonly owners: readonly number[]
}

export interface LinkStatus {
  readonly direction: 'to' | 'from'
  readonly nodeId: string
  readonly createdMs: number
  readonly events: string
  readonly sendBufferAllocated: number
  readonly sendBufferUsed: number
  /** The IDs of the nodes that relay the link, nearest first. */
  readonly via: readonly string[]
}

export interface SlotStatus {
  readonly slot: number
  /** In rank order. */
  readonly owners: readonly { readonly id: string; readonly name: string; readonly health: NodeHealth }[]
  readonly primaryId: string | undefined
  readonly isServedHere: boolean
  /** Why the slot is not served on this node, or what it is waiting for. */
  readonly explanation: string
}

/** This node's role for a slot, and whether it has all of the slot's data. */
export const SLOT_STATES = [
  /** Primary, recovered: serves clients. */
  'serving',
  /** Primary, recovering: compares the slot with the other owners while requests wait. */
  'recovering',
  /** Replica with all of the slot's data. */
  'replica',
  /** Importing: a new owner that is fetching its copy. */
  'importing',
  /** Migrating: no longer an owner, but keeps its copy until the new owners have theirs. */
  'migrating',
  /** Not an owner, and no copy to hand over. */
  'not-owned',
  /** No owner can serve the slot. */
  'failed',
] as const

export type SlotState = (typeof SLOT_STATES)[number]

/** Slots that this node imports or migrates since their owners last changed. */
export interface RebalanceStatus {
  readonly state: 'idle' | 'moving' | 'leaving'
  /** In order, with the names that MESH REBALANCE STATUS uses. */
  readonly stats: readonly (readonly [name: string, value: number])[]
  readonly ranges: readonly {
    readonly first: number
    readonly last: number
    readonly state: string
    readonly slotsDone: number
    /** Names of the former owners. */
    readonly from: readonly string[]
  }[]
}

/** Results of comparing slots with other owners (anti-entropy). */
export interface RepairState {
  readonly stats: readonly (readonly [name: string, value: number])[]
  /** Cumulative: `count` comparisons took at most `upToMs`. */
  readonly cycleTimes: readonly { readonly upToMs: number; readonly count: number }[]
  readonly owners: readonly {
    readonly nodeId: string
    readonly state: string
    readonly outcome: string
    readonly intervalMs: number
    readonly dueInMs: number
    /** -1 if never compared. */
    readonly comparedMsAgo: number
  }[]
}

export interface Hint {
  readonly nodeId: string
  readonly count: number
  readonly bytes: number
  readonly oldestMs: number
}

/** A resource that can grow, with its usage and its limit. The names match the command output. */
export interface ResourceLimit {
  readonly name: string
  readonly used: number
  readonly max: number
  /** How often the limit was hit. */
  readonly exceeded: number
  /** What happens above the limit. */
  readonly whenExceeded: string
}

/** A MESH INFO line, with the metric that exports it and its label value. */
export type Stat = readonly [name: string, value: string | number, metric?: StatMetric, label?: string]

export interface StatMetric {
  readonly help: string
  readonly label?: string
  /** The label values, if a scrape lists them in a different order than MESH INFO. */
  readonly sequence?: readonly string[]
  /** Conversion factor from the stat's unit to the metric's unit. */
  readonly scale?: number
}

export interface MeshEvent {
  readonly atMs: number
  readonly text: string
  /** A low-level gossip event, logged only at the verbose level. */
  readonly isVerbose?: boolean
}

export interface NamedNode {
  readonly id: string
  readonly name: string
}

/** A separately bootstrapped mesh with the same name as this one. */
export interface OtherMesh {
  readonly meshId: string
  /** Addresses of its nodes seen so far. */
  readonly addresses: readonly string[]
}

export interface FailoverRequest {
  /** By default, the best replica. */
  readonly targetId?: string | undefined
  /** Do not wait for the primary to confirm that the target has caught up. */
  readonly isForced: boolean
  /** Shortens the wait for that confirmation. */
  readonly timeoutMs?: number | undefined
}

export type FailoverResult = { readonly primaryId: string } | { readonly refusal: string }

export interface PlacementStatus extends PlacementFacts {
  readonly mode: PlacementMode
}

export const PROBLEM_CAUSES = ['starting', 'draining', 'quorum', 'link', 'disk', 'script', 'refusal'] as const

export interface ServiceProblem {
  readonly cause: (typeof PROBLEM_CAUSES)[number]
  readonly text: string
  readonly advice: string
}

/** The result of the health rule for one node (src/node/readiness/readiness.ts). */
export interface ServiceHealth {
  /** Requests succeed, apart from errors that every node would return. */
  readonly isServing: boolean
  /** The node serves, has caught up on its copies and is not draining, so clients may be sent to it. */
  readonly isReady: boolean
  readonly isDraining: boolean
  /** Why the node is not ready. */
  readonly problem: ServiceProblem | undefined
}

export const HEALTHY: ServiceHealth = {
  isServing: true,
  isReady: true,
  isDraining: false,
  problem: undefined,
}

/** What a node that has found no mesh is waiting for. */
export interface Discovery {
  /** The unresponsive seeds. */
  readonly seeds: readonly string[]
  /** How many more nodes are needed to bootstrap a mesh. */
  readonly count: number
  /** How many seeds must respond. One is enough for a node that cannot bootstrap a mesh. */
  readonly requiredSeeds: 'one' | 'majority' | 'all'
}

/** A node's local view of its mesh. */
export interface LocalMeshView {
  /** False on a standalone node. */
  readonly isOn: boolean
  readonly meshId: string
  /** Number of slots for which requests to this node fail. */
  readonly unservedSlots: number
  /** Why this node is not ready. */
  readonly problem: ServiceProblem | undefined
  /** The absent nodes without which some keys cannot be served. */
  readonly awaited: readonly (NamedNode & { readonly isEmpty?: boolean })[]
  /** Set until this node is a member. */
  readonly discovery: Discovery | undefined
  /** The nodes that can be queried while this node is not a member. */
  readonly peerIds: readonly string[]
  readonly replicationFactor: number
  /** The minimum number of reachable owners across all slots, and how many more of them may fail. */
  readonly copies: number
  readonly spareOwners: number
  /** Nodes that the mesh has removed for being unresponsive. */
  readonly lost: readonly (NamedNode & { readonly address: string })[]
  readonly otherMesh: OtherMesh | null
  readonly historyConflict: HistoryConflict | null
}

/** Some nodes of this mesh have another history of the data than this one (src/raft/lineage.ts). */
export interface HistoryConflict {
  readonly historyId: string
  readonly otherId: string
  /** This node has stopped serving. */
  readonly isOverruled: boolean
}

export const DOMAIN_KINDS = ['host', 'zone', 'data center'] as const

/** A group of data nodes that can fail together. */
export interface FailureDomain {
  readonly kind: (typeof DOMAIN_KINDS)[number]
  readonly name: string
  /** Why its loss would stop an otherwise healthy mesh. Undefined if it would not. */
  readonly outageCause: 'quorum' | 'split-brain' | undefined
  /** False while the voters of some shard could not do without it, or are changing. */
  readonly isDispensableNow: boolean
}

export interface MeshInterface {
  /** False on a standalone node. */
  readonly isOn: boolean
  readonly selfId: string
  /** `fail` if this node does not serve, or the mesh health is `down` (src/node/management/health.ts). */
  readonly state: 'ok' | 'fail'
  readonly health: ServiceHealth
  /** Called when a SENTINEL reply names this node or a peer as the master. */
  onNamedMaster?(nodeId: string): void
  localView(): LocalMeshView
  placement(): PlacementStatus
  /** Empty unless this node is a member of a mesh. */
  failureDomains(): readonly FailureDomain[]
  readonly slotsServed: number
  readonly slotsSuspect: number
  readonly slotsFailed: number
  /** This node first, then by id. */
  nodes(): readonly NodeInfo[]
  /** All 16384 slots in order; empty when no node owns any. */
  ranges(): readonly SlotRange[]
  links(): readonly LinkStatus[]
  /** Messages by kind, sent and received, for CLUSTER INFO. */
  messageCounts(): readonly { readonly kind: string; readonly sent: number; readonly received: number }[]
  /** Bytes of writes that the node has replicated (replication/writes/replication-offsets.ts). */
  replicationOffset(nodeId: string): number
  failureReports(nodeId: string): number | undefined
  explainSlot(slot: number): SlotStatus
  slotState(slot: number): SlotState
  rebalanceStatus(): RebalanceStatus
  /**
   * Hash of the slot placement, as 16 hex characters. `epoch` is the highest `upNumber`, shown as the Redis cluster
   * epoch.
   */
  readonly fingerprint: string
  readonly epoch: number
  /** Pending hints for absent owners, one row for each peer. */
  hints(): readonly Hint[]
  /** Compares the shards that this node leads with their other copies soon. Returns the number of comparisons. */
  repair(): number
  repairState(): RepairState
  /** All resources that can grow. */
  limits(): readonly ResourceLimit[]
  /** The latest membership events, newest first. */
  events(countMax: number): readonly MeshEvent[]
  /** What the split-brain resolver would decide now, as text. */
  explainPartition(): string
  /** Stats for MESH INFO and the mesh section of INFO, in display order. */
  stats(): readonly Stat[]
  /** Injected faults between this node and its peers; null when debugging was not enabled at start. */
  readonly faults: Faults | null
  /**
   * These return undefined if the operation succeeded or started, and otherwise an error reply without the leading
   * dash.
   */
  meet(host: string, busPort: number): string | undefined
  forget(nodeId: string): string | undefined
  leave(): string | undefined
  /** CLUSTER RESET. Calls `done` once, possibly synchronously: with an error reply, or when the node has left. */
  reset(done: (error: string | undefined) => void): void
  /** Implements MESH PLACEMENT with a mode. May reply asynchronously, after querying the memory of the other nodes. */
  setPlacement(session: Session, mode: PlacementMode): void
  /** Moves the primary role. Calls `done` once, possibly synchronously, when the target serves or the attempt has failed. */
  failover(request: FailoverRequest, done: (result: FailoverResult) => void): void
  /** True while a failover that was requested at this node is in progress. */
  readonly isFailingOver: boolean
}
