/**
 * Per-client state, modified by commands and read by dispatch. Replies are written to `writer`, and `connection`
 * controls the client's socket.
 */

import type { Args, ReplyWriter } from '../../../resp/index.ts'
import type { Span } from '../../runtime/tracing/spans.ts'
import type { Traceparent } from '../../runtime/tracing/traceparent.ts'
import type { KeyVersion } from '../../store/key-state.ts'
import { TRUSTED, type User } from '../users/user.ts'
import type { Level } from './consistency-level.ts'
import { ANY_PROOF } from './sync-tokens.ts'
import type { Transaction } from './transaction.ts'

/** The operations that commands can perform on a session's connection. */
export interface SessionConnection {
  /** Stops parsing this client's requests until `unblock` (blocking commands, CLIENT PAUSE). */
  block(): void
  unblock(): void
  /**
   * Called before a blocked request is woken. Returns true if there is no memory for its reply now. The request then stays
   * in its queue, and the connection must resume it later.
   */
  tryPostponeWake?(): boolean
  /**
   * Stops reading from this client until each call has been matched by a `release`. Used for backpressure and request
   * ordering.
   */
  hold(): void
  release(): void
  /** Schedules a flush of output that was written outside this client's own request. */
  markDirty(): void
  /**
   * Reserves a placeholder for a reply that is not known yet, or in front of one written at offset `length`. Later
   * replies wait behind it.
   */
  reserveReply(length?: number): number
  /** The earliest placeholder that is not filled yet, or -1. Only connections of clients have this. */
  readonly firstOpenReply?: number
  /** Returns the distance from a placeholder to the reply written at offset `length`. */
  distanceFrom(placeholder: number, length: number): number
  /** Fills a placeholder. `reply` is empty if the placeholder only held back later replies. */
  fillReply(placeholder: number, reply: Buffer): void
  /** Like `fillReply`, for bytes[start, end). */
  fillSpan(placeholder: number, bytes: Buffer, start: number, end: number): void
  /**
   * Like `fillSpan`, for bytes that are valid only during the call. Returns false and does nothing if the reply must be
   * copied.
   */
  sendSpan?(placeholder: number, bytes: Buffer, start: number, end: number): boolean
  /** Like `fillReply`, for a large reply in several chunks. */
  fillChunks(placeholder: number, chunks: readonly Buffer[]): void
  /**
   * True while a request of this client is being answered. Messages must then go through `sendShared`, or they would
   * split the reply.
   */
  readonly isReplying: boolean
  /** Sends output that several clients share, after everything written so far. Long output is not copied. */
  sendShared(output: Buffer): void
  /** Replaces replies held behind a placeholder, identified by their distances from it in ascending order. */
  replaceReplies(placeholder: number, distances: readonly number[], replies: readonly Buffer[]): void
  closeAfterFlush(): void
  /** Like `closeAfterFlush`, but does not wait for pending replies, and ends the session at once. */
  closeWithReadyReplies(): void
  destroy(reason: string): void
  /** Marks the client as receiving push messages, which applies the pubsub output limits and disables the idle timeout. */
  setListening(isListening: boolean): void
  /** The part of `queuedBytes` that waits only for the client to read. */
  readonly unsentBytes: number
  /** Bytes waiting to be sent, and bytes received but not yet parsed (CLIENT LIST). */
  readonly queuedBytes: number
  readonly pendingBytes: number
  readonly bufferBytes: number
  readonly remoteAddress: string
  readonly localAddress: string
  readonly descriptor: number
  /** Set for a client of the Unix socket. */
  readonly socketPath?: string | undefined
  readonly isTls: boolean
  /** The common name of the client's verified certificate. Empty if it has none, or if tls-auth-clients-user is off. */
  readonly certificateName: string
}

/** Traces a session's requests. */
export interface SessionTracer {
  /** The current request's span, or null if it is not sampled. */
  readonly span: Span | null
  beforeRequest(session: Session, args: Args): void
  afterRequest?(hasThrown: boolean): void
  onClose?(): void
}

/** The endpoint to send in a MOVING notification: an address, a hostname if available, or none (the client chooses). */
export type MovingEndpoint = 'address' | 'name' | 'nothing'

export type ReplyMode = 'on' | 'off' | 'skip-next' | 'skip'

export class Session {
  /** Node-local id. */
  readonly id: number
  /** The id returned by CLIENT ID, unique across the mesh. */
  publicId: number
  readonly writer: ReplyWriter
  readonly connection: SessionConnection
  readonly createdMs: number
  name = ''
  libName = ''
  libVersion = ''
  /** Logical database (SELECT). */
  database = 0
  /** The client has selected a database other than 0, so a login does not move it to its user's home database. */
  hasChosenDatabase = false
  isAuthenticated = false
  user: User = TRUSTED
  lastActiveMs: number
  /** Full name of the last command, as in `client|list`; 'NULL' before the first. */
  lastCommand = 'NULL'
  replyMode: ReplyMode = 'on'
  /** Requests so far: a command may run again only if no later request has arrived. */
  requestCount = 0
  /** The `requestCount` of the client's first request after it has connected or sent AUTH or HELLO. */
  openingRequest = 1
  /** The opening request was SENTINEL MASTERS, so the client expects the node to be a sentinel (sentinel.ts). */
  expectsSentinel = false
  /** Offset in `writer` of the current request's reply. */
  replyStart = 0
  isMonitor = false
  isNoEvict = false
  isNoTouch = false
  /** Whether a blocking command should fail with -UNBLOCKED once the client has been notified that this node is leaving. */
  wantsUnblock = false
  /** The endpoint to announce when this node leaves (CLIENT MAINT_NOTIFICATIONS). Undefined disables the notification. */
  movingEndpoint: MovingEndpoint | undefined = undefined
  /** Set by REPLCONF RDB-ONLY: SYNC sends only the snapshot, without a replication stream. */
  wantsSnapshot = false
  /** Set by REPLCONF RDB-STALE: the snapshot is this node's own copy, which needs no quorum. */
  wantsStaleSnapshot = false
  /**
   * Set by READONLY: this node may serve reads as a replica. See `acceptsStaleReads`.
   *
   * A forwarded write clears it. Such a client takes this node for the primary, as a cluster client with an outdated slot map does,
   * and does not expect stale reads. Redis would correct it with -MOVED.
   */
  isReadonly = false
  /** Requests forwarded by another node for its client: run here or refused, never forwarded again. */
  isForwarded = false
  /** Forwarded by an edge node whose credential restricts it to one ACL user's permissions. */
  isFromEdgeKey = false
  /** The current request is a forwarded read whose reply the coordinator wants to cache. */
  isFill = false
  /** The current request was forwarded for a client whose reads are tracked (CLIENT TRACKING). */
  isTrackedRemotely = false
  /** A request whose reply is discarded (CLIENT REPLY) was forwarded, and may still be in flight. */
  hasMutedForwards = false
  /** For a forwarded request, the client's number on its coordinator. Otherwise 0. */
  clientNumber = 0
  /** The command number while the request is being routed, otherwise -1. */
  routedCommand = -1
  /** MESH SCOPE NODE: the client observes and administers this node only, not the whole mesh. */
  isNodeScope = false
  /** The current request may have crashed another primary, so it runs only if it is known to be cheap. */
  hasFailedOver = false
  /**
   * The current request has not run, and its error is a signal for the coordinator to retry
   * (routing/forwarding/signals.ts).
   */
  isSignalling = false
  /** How many owners must acknowledge a write, or be consulted for a read, before the reply is sent. */
  writeLevel: Level = 'quorum'
  readLevel: Level = 'one'
  /** Lower bound for the read level chosen by the configuration or policy. Set by the REST API. */
  readLevelMin: Level = 'one'
  /** A reply cache hit needs a freshness proof that was requested after this monotonic time (sync-tokens.ts). */
  proofAfterMs = ANY_PROOF
  /** The client speaks HTTP: it cannot follow -MOVED, and its token may not allow all commands. */
  isHttp = false
  /** The client has set its levels itself (MESH CONSISTENCY): the policy does not change them. */
  hasOwnLevels = false
  isClosing = false
  /** In the session that runs a script's commands, the client that called the script. */
  caller: Session | null = null
  /**
   * Whether the current request's script may move to a worker thread. False if the request was resumed in the middle of
   * other work such as an election, which would continue and see the script's partial writes.
   */
  maySuspend = false
  /** Open MULTI, or null. */
  transaction: Transaction | null = null
  watches: WatchList | null = null
  subscriptions: Subscriptions | null = null
  /** CLIENT TRACKING state, or null if it is off. */
  tracker: Tracker | null = null
  /** Upper bound on the size of the invalidation messages in the unread output. */
  invalidationBytes = 0
  /** MESH TRACE: the parent of the spans of the following requests. */
  traceparent: Traceparent | null = null
  tracer: SessionTracer | null = null
  #isBlocked = false
  #blockedClients: { count: number } | null = null

  constructor(id: number, writer: ReplyWriter, connection: SessionConnection, nowMs: number) {
    this.id = id
    this.publicId = id
    this.writer = writer
    this.connection = connection
    this.createdMs = nowMs
    this.lastActiveMs = nowMs
  }

  get protocol(): 2 | 3 {
    return this.writer.protocol
  }

  /** Changes the database at the client's request. */
  select(database: number): void {
    this.database = database
    this.hasChosenDatabase = database !== 0
  }

  get isBlocked(): boolean {
    return this.#isBlocked
  }

  set isBlocked(isBlocked: boolean) {
    if (this.#blockedClients !== null)
      this.#blockedClients.count += Number(isBlocked) - Number(this.#isBlocked)
    this.#isBlocked = isBlocked
  }

  /** From now on, `counter` includes this session whenever it is blocked. Any previous counter no longer does. */
  countBlockedIn(counter: { count: number } | null): void {
    const { isBlocked } = this
    this.isBlocked = false
    this.#blockedClients = counter
    this.isBlocked = isBlocked
  }

  /** A REST request with `No-Touch: yes`, as the web UI sends. It is left out of the totals and the hot keys. */
  get isInspecting(): boolean {
    return this.isNoTouch && this.isHttp
  }
}

/**
 * Heap usage of one subscription and of one watched key, including the node's indexes, without the name. A subscription
 * measures about 500 bytes, and the rest is a margin for the counts that a mesh keeps.
 */
const [SUBSCRIPTION_BYTES, WATCHED_KEY_BYTES] = [640, 350]

/** The estimated memory of the session's subscriptions and watched keys. */
export function stateBytesOf({ subscriptions, watches }: Session): number {
  // The name of a subscription is kept both as a string and as bytes.
  const subscriptionBytes =
    subscriptions === null ? 0 : 2 * subscriptions.nameBytes + subscriptions.count * SUBSCRIPTION_BYTES
  return subscriptionBytes + (watches === null ? 0 : watches.bytes + watches.keyCount * WATCHED_KEY_BYTES)
}

export type Kind = 'channel' | 'pattern' | 'shard'

/**
 * The channels, patterns and shard channels of one session. channels.ts holds the reverse: the subscribers of each. Null in a
 * session without subscriptions. The sets keep the order of subscribing.
 */
export class Subscriptions {
  readonly channel = new Set<string>()
  readonly pattern = new Set<string>()
  readonly shard = new Set<string>()
  nameBytes = 0

  get count(): number {
    return this.channel.size + this.pattern.size + this.shard.size
  }
}

/** A client's CLIENT TRACKING options. The tracked keys are in tracking.ts. */
export class Tracker {
  mode: 'all' | 'optin' | 'optout' = 'all'
  /** Set by CLIENT CACHING to opt the next request in or out. */
  isOpted = false
  /** NOLOOP. */
  skipsOwn = false
  /** Non-empty in BCAST mode. */
  readonly prefixes = new Set<string>()
  /** The public id of the REDIRECT target (0 if none), and its node if it is remote. */
  redirectId = 0
  redirectPeerId: string | undefined
  isRedirectBroken = false

  get tracksReads(): boolean {
    return this.prefixes.size === 0 && (this.mode === 'all' || this.isOpted === (this.mode === 'optin'))
  }
}

/** The state of a watched key, as reported by its primary on another node. */
export interface RemoteKey {
  readonly database: number
  readonly key: Buffer
  readonly token: string
}

/**
 * The keys that one session watches (WATCH), and whether one of them was touched. watches.ts holds the reverse: the sessions that
 * watch each key. Once touched, a session stays marked until UNWATCH, EXEC or DISCARD, so its keys need not be watched any
 * longer.
 */
export class WatchList {
  /** The keys that are watched on this node, each with its version at that time. */
  readonly names = new Map<string, KeyVersion>()
  /** Keys whose primary is another node; that node compares their state at EXEC. */
  readonly remote: RemoteKey[] = []
  bytes = 0
  isTouched = false

  get keyCount(): number {
    return this.names.size + this.remote.length
  }
}

/** Writes an error reply. Returns false, the router's result for "do not run". */
export function refuse(session: Session, error: string): false {
  session.writer.error(error)
  return false
}

/**
 * Whether a replica may serve the current read from its own copy. A read level above ONE overrides READONLY, because
 * only the primary can satisfy it.
 */
export function acceptsStaleReads(session: Session): boolean {
  return session.isReadonly && session.readLevel === 'one'
}
