/**
 * Session [Data]: the state of one client's conversation. Command rows change it; dispatch reads
 * it. `writer` takes the replies, and `connection` controls the client's socket.
 */

import type { Args, ReplyWriter } from '../../resp/index.ts'
import type { Span } from '../tracing/spans.ts'
import type { Traceparent } from '../tracing/traceparent.ts'
import { TRUSTED, type User } from '../users/user.ts'
import type { Level } from './consistency-level.ts'
import type { Transaction } from './transaction.ts'

/** What command rows can do with the connection of a session. */
export interface SessionConnection {
  /** Stops parsing this client's requests until `unblock` (blocking commands, CLIENT PAUSE). */
  block(): void
  unblock(): void
  /**
   * Reads nothing more from this client until `release` was called as often: its long replies or requests are still under way.
   */
  hold(): void
  release(): void
  /** Output was written outside this client's own request: flush it at the end of the turn. */
  markDirty(): void
  /** Reserves the place of a reply: one that is not known yet, or one written from `length` on. Later replies wait behind it. */
  reserveReply(length?: number): number
  /** Distance between a reserved place and the reply that was written from `length` on. */
  distanceFrom(place: number, length: number): number
  /** Fills a reserved place with its reply; empty if the place only held back later replies. */
  fillReply(place: number, reply: Buffer): void
  /** The same for a reply that is bytes[start, end). */
  fillSpan(place: number, bytes: Buffer, start: number, end: number): void
  /** The same for bytes that are valid during the call only. False: nothing was done, and the reply needs bytes of its own. */
  sendSpan?(place: number, bytes: Buffer, start: number, end: number): boolean
  /** The same for a long reply in several pieces. */
  fillPieces(place: number, pieces: readonly Buffer[]): void
  /** A reply to this client's own request is half written. Send messages by `sendShared`, or they would split the reply. */
  readonly isAnswering: boolean
  /** Sends output that several clients share, after everything written so far. Long output is not copied. */
  sendShared(output: Buffer): void
  /** Replaces replies that wait behind a reserved place, given by their distances from it in ascending order. */
  replaceReplies(place: number, distances: readonly number[], replies: readonly Buffer[]): void
  closeAfterFlush(): void
  destroy(reason: string): void
  /** The client receives messages it did not request: use the output limits for subscribers, and no idle timeout. */
  listens(isListening: boolean): void
  /** The part of `queuedBytes` that waits only for the client to read. */
  readonly unsentBytes: number
  /** Bytes waiting to be sent, and bytes received but not yet parsed (CLIENT LIST). */
  readonly queuedBytes: number
  readonly pendingBytes: number
  readonly bufferBytes: number
  readonly remoteAddress: string
  readonly localAddress: string
  readonly descriptor: number
  readonly isTls: boolean
  /** The common name of the client's verified certificate. Empty if it has none, or if tls-auth-clients-user is off. */
  readonly certificateName: string
}

/** Follows the requests of a session while tracing is on. */
export interface SessionTracer {
  /** Of the request that runs or waits; null: it is not sampled. */
  readonly span: Span | null
  beforeRequest(session: Session, args: Args): void
  afterRequest?(hasThrown: boolean): void
  onClose?(): void
}

/** Endpoint in a MOVING notice: an address, a hostname if there is one, or none: the client knows where to go. */
export type MovingEndpoint = 'address' | 'name' | 'nothing'

export type ReplyMode = 'on' | 'off' | 'skip-next' | 'skip'

export class Session {
  /** Its number at this node. */
  readonly id: number
  /** What CLIENT ID replies: no client of another node has it. */
  publicId: number
  readonly writer: ReplyWriter
  readonly connection: SessionConnection
  readonly createdMs: number
  name = ''
  libName = ''
  libVersion = ''
  /** Logical database (SELECT). */
  database = 0
  isAuthenticated = false
  user: User = TRUSTED
  lastActiveMs: number
  /** Full name of the last command, as in `client|list`; 'NULL' before the first. */
  lastCommand = 'NULL'
  replyMode: ReplyMode = 'on'
  /** Requests so far: a command may run again only if no later request has arrived. */
  requestCount = 0
  /** Where the reply to the present request begins in `writer`. */
  replyStart = 0
  isBlocked = false
  isMonitor = false
  isNoEvict = false
  isNoTouch = false
  /** After the notice of a leaving node, a blocking command of this client ends with -UNBLOCKED. */
  wantsUnblock = false
  /** CLIENT MAINT_NOTIFICATIONS: the endpoint to announce when this node leaves; undefined: no notice. */
  movingEndpoint: MovingEndpoint | undefined = undefined
  /** REPLCONF RDB-ONLY: after SYNC the client expects the file, and no writes behind it. */
  wantsSnapshot = false
  /** READONLY: this node may answer reads from its replicas, see `acceptsStaleReads`. */
  isReadonly = false
  /** Requests forwarded by another node for its client: run here or refused, never forwarded again. */
  isProxied = false
  /** Forwarded by a node that has only an edge key. */
  isFromEdgeKey = false
  /** For a forwarded request: the number by which its coordinator knows the client; 0: none. */
  clientNumber = 0
  /** The number of the command while the router decides where it runs; else -1. */
  routedCommand = -1
  /** MESH SCOPE NODE: the client observes and administers this node only, not the whole mesh. */
  isNodeScope = false
  /** The present request may have ended another primary: it runs only if it is known to cost little. */
  hasFailedOver = false
  /** The present request has not run, and its error tells the coordinator to send it again (routing/forwarding/signals.ts). */
  isSignalling = false
  /** How many owners must have a write before its reply, and are asked before the reply to a read. */
  writeLevel: Level = 'quorum'
  readLevel: Level = 'one'
  /** The configuration and the policy can only raise the read level above this one. REST sets it. */
  readLevelMin: Level = 'one'
  /** The client speaks HTTP: it cannot follow -MOVED, and its token may not allow all commands. */
  isHttp = false
  /** The client has set its levels itself (MESH CONSISTENCY): the policy does not change them. */
  hasOwnLevels = false
  isClosing = false
  /** For the session in which the commands of a script run: the client of that script. */
  caller: Session | null = null
  /**
   * A script of the present request may move to a thread. False if the request was resumed in the middle of other work, such as
   * slot recovery: that work would go on with half of the script's writes in the store.
   */
  maySuspend = false
  /** Open MULTI, or null. */
  transaction: Transaction | null = null
  watches: WatchList | null = null
  subscriptions: Subscriptions | null = null
  /** CLIENT TRACKING; null: it is off. */
  tracker: Tracker | null = null
  /** The invalidation messages among its unread output take at most so many bytes. */
  invalidationBytes = 0
  /** MESH TRACE: the parent of the spans of the following requests. */
  traceparent: Traceparent | null = null
  tracer: SessionTracer | null = null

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

/** What a client has chosen with CLIENT TRACKING. tracking.ts holds its keys. */
export class Tracker {
  mode: 'all' | 'optin' | 'optout' = 'all'
  /** CLIENT CACHING has made an exception of the next request. */
  isOpted = false
  /** NOLOOP. */
  skipsOwn = false
  /** Not empty with BCAST. */
  readonly prefixes = new Set<string>()
  /** The public id of the client that gets the messages (0: this one), and its node if that is another one. */
  redirectId = 0
  redirectPeerId: string | undefined
  isRedirectBroken = false

  get notesReads(): boolean {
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
  readonly names = new Set<string>()
  /** Keys whose primary is another node; that node compares their state at EXEC. */
  readonly remote: RemoteKey[] = []
  bytes = 0
  isTouched = false
}

/** Replies with an error. The result tells the caller of a router not to run the request. */
export function refuse(session: Session, error: string): false {
  session.writer.error(error)
  return false
}

/** May a replica answer the current read from its own copy? A read level above ONE wins over READONLY: only the primary can meet it. */
export function acceptsStaleReads(session: Session): boolean {
  return session.isReadonly && session.readLevel === 'one'
}
