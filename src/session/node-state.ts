/**
 * Node state [Data + wiring]: the objects that all sessions of a node share, and its ports. `node/node.ts`
 * builds one; command rows reach it as `call.node`. Flags for the hot path are plain fields.
 */

import type { Args, ConnectionStats } from '../../resp/index.ts'
import type { OnError } from '../assertion.ts'
import type { Config } from '../config/index.ts'
import type { Log } from '../log/log.ts'
import type { Clock } from '../scheduling/clock.ts'
import type { IdleMode } from '../scheduling/idle-mode.ts'
import type { Pause } from '../scheduling/pause.ts'
import type { Pressure } from '../scheduling/pressure.ts'
import type { LuaPorts } from '../scripting/script.ts'
import type { ExpiryCycle } from '../store/eviction/expiry.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { Defragmentation } from '../store/memory/defragmentation.ts'
import type { Spans, TracerPort } from '../tracing/spans.ts'
import type { Certificates } from '../transport/certificates.ts'
import type { Users, UsersChange } from '../users/users.ts'
import type { Channels, MessageRelay } from './channels.ts'
import type { ClientHandoff } from './client-handoff.ts'
import type { Clients } from './clients.ts'
import type { NodeDisk } from './disk.ts'
import type { History } from './history.ts'
import type { HotKeys } from './hot-keys.ts'
import type { KeyTransfers } from './key-transfers.ts'
import type { LatencyMonitor } from './latency-monitor.ts'
import type { MeshInterface } from './mesh-interface.ts'
import type { Monitors } from './monitors.ts'
import type { OtherNodes } from './other-nodes.ts'
import type { RequestLimits } from './request-limits.ts'
import type { ReplicaCounter, RequestGuard, RequestRouter } from './request-router.ts'
import type { Scripting } from './scripting.ts'
import type { Session } from './session.ts'
import type { SlowLog } from './slow-log.ts'
import type { Statistics } from './statistics.ts'
import type { Tracking } from './tracking.ts'
import type { Waiters } from './waiters.ts'
import type { Watches } from './watches.ts'

/** All access of a node to the outside world. The real process implements these ports, and the simulator replaces them. */
export interface NodePorts extends Pick<Clock, 'wallMs'> {
  /** Microseconds of a monotonic clock. */
  monotonicUs(): number
  random32(): number
  /** Like `random32`, but from an unpredictable source: for secrets. */
  secret32(): number
  /**
   * Calls `run` repeatedly until the node ends; `intervalMs` is read before each wait. Call the
   * returned function to restart the wait with a new interval.
   */
  every(intervalMs: () => number, run: () => void): () => void
  /** Figures of the process for INFO: resident set, heap, CPU seconds, pid, run id, host facts. */
  readProcess(): ProcessFigures
  /** Returns bytes as latin1, one character each. */
  readFile(path: string): string
  /** Replaces an existing file. */
  writeFile(path: string, text: string): void
  /** DEBUG SLEEP: blocks the whole process. */
  sleepMs(ms: number): void
  /** Runs a full garbage collection, then calls `done`, possibly synchronously. */
  collectGarbage(done: () => void): void
  /** SHUTDOWN: ends the node. */
  stop(reason: string): void
  /** The node begins to leave its mesh, and will run on: its clients must go elsewhere. */
  onLeaving?(): void
  readonly lua: LuaPorts
  /** Called once, and only if tracing is on. */
  openTracer?(log: Log): TracerPort
}

export interface ProcessFigures {
  pid: number
  residentBytes: number
  heapUsedBytes: number
  heapTotalBytes: number
  /** Memory outside the V8 heap that objects in the heap hold: all buffers, including the complete arenas. */
  externalBytes: number
  cpuUserSeconds: number
  cpuSystemSeconds: number
  totalSystemBytes: number
  platform: string
  architecture: string
  nodeVersion: string
  executable: string
}

/** The other nodes, as CONFIG sees them. */
export interface DirectivePeers {
  /** CONFIG SET with a directive of the mesh: replies to the session, later if `mayWait`. */
  set(session: Session, pairs: readonly string[], isLocal: boolean, mayWait: boolean): void
  /** Called before CONFIG REWRITE. */
  onRewrite(): void
}

/** The other nodes, as ACL sees them. */
export interface UserPeers {
  /** Calls `make` when a majority is in reach, and replies to the session: later if `mayWait`. */
  change(
    session: Session,
    make: (nowMs: number) => UsersChange,
    replyOf: (count: number) => string,
    mayWait: boolean,
  ): void
}

/** What a client has sent to log in. Texts have one character for each byte. */
export interface Credentials {
  /** `default` if the client has named no user. */
  readonly user: string
  readonly password: string
  /** Of the client. */
  readonly address: string
}

/** Decides about credentials that no user has. `done` gets the name of a user or nothing, once, and never within the call. */
export type AuthenticatorPort = (given: Credentials, done: (name: string | undefined) => void) => void

export interface NodeState {
  readonly config: Config
  readonly log: Log
  readonly ports: NodePorts
  readonly space: Keyspace
  readonly channels: Channels
  readonly clients: Clients
  readonly users: Users
  /** Null on a node without a mesh. */
  userPeers: UserPeers | null
  /** Of a program that embeds the node. */
  authenticator: AuthenticatorPort | null
  /** Null where the node cannot open connections, as in the simulator. */
  transfers: KeyTransfers | null
  /** Null without `appendonly yes`. */
  disk: NodeDisk | null
  /** Sends clients to other nodes before this node leaves. */
  readonly handoff: ClientHandoff
  readonly waiters: Waiters
  readonly watches: Watches
  readonly tracking: Tracking
  readonly monitors: Monitors
  readonly slowLog: SlowLog
  readonly latency: LatencyMonitor
  readonly statistics: Statistics
  readonly history: History
  readonly hotKeys: HotKeys
  readonly startedMs: number
  /** The same moment on the monotonic clock. */
  readonly startedUs: number
  /** 40 hex characters, new at each start (INFO run_id). */
  readonly runId: string
  /** Counters of the listener's connections. */
  readonly connectionStats: ConnectionStats
  /** Silent connections of the HTTP port: closed to make room, and refused for lack of room; null: the port is closed. */
  httpPlaces: { readonly displaced: number; readonly refused: number } | null
  /** The number of HTTP responses by status. */
  httpResponses: ReadonlyMap<number, number>
  readonly expiry: ExpiryCycle
  readonly defragmentation: Defragmentation
  /** How far this process lags behind; background work slows down accordingly. */
  readonly pressure: Pressure
  readonly idleMode: IdleMode
  readonly scripting: Scripting
  /** Holds back other work while a long script runs. */
  readonly pause: Pause
  /** Null: tracing is off. */
  readonly spans: Spans | null
  /** The mesh as commands see it; on a single node, a mesh of one. */
  mesh: MeshInterface
  /** Null on a node without a mesh. */
  directivePeers: DirectivePeers | null
  /** Decides on which node a request runs; null on a single node. */
  router: RequestRouter | null
  /** Null while no request could change whether the mesh spreads. */
  guard: RequestGuard | null
  /** Null: the node is not part of a mesh. */
  replicas: ReplicaCounter | null
  readonly requestLimits: RequestLimits
  /** min-replicas-to-write; 0: off. */
  replicasMin: number
  /** Passes published messages to subscribers on other nodes; null while there are no other nodes. */
  relay: MessageRelay | null
  /** Null while no other node is linked. */
  others: OtherNodes | null
  /** 1 for each slot whose keys this node counts when a command covers all keys; null: every slot. */
  servedSlots: Uint8Array | null
  /** Only on a node with TLS. */
  certificates?: Certificates
  /** The actual port of the listener; 0: there is only the port with TLS. */
  port: number
  /** The file that CONFIG REWRITE changes; empty when there is none. */
  configFile: string
  /** Event classes of notify-keyspace-events; 0: off. */
  notifyFlags: number
  /** Until this monotonic time (ms), commands of other sessions wait (CLIENT PAUSE). */
  pausedUntilMs: number
  pausesWritesOnly: boolean
  /** Before this monotonic time (ms), the pause lets forwarded requests pass. */
  pausesPeersFromMs: number
  isActiveExpireOn: boolean
  isShuttingDown: boolean
  /** An operator wants this node to hand over its keys before it ends, also if it has a disk. */
  isDraining: boolean
  /** Gets what a request has thrown outside of its own connection. Until the owner of the node sets it, it throws that again. */
  onError: OnError
  /** Runs a row for a session inside the running command (the queue of EXEC); a row must not block there. */
  runRow: (session: Session, row: unknown, args: Args) => void
  notifyKeyspace(
    eventClass: number,
    event: string,
    database: number,
    key: Uint8Array,
    start: number,
    end: number,
  ): void
}
