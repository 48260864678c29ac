/**
 * Types at the boundary of a link: peer identity, incoming frames, request outcomes, limits and counters. Handlers and
 * callbacks receive each frame through a reused object, so only a frame's fields are allocated.
 */

import { Buffer } from 'node:buffer'
import type { MeshIdentity } from '../../gossip/index.ts'
import { LINK_SILENCE_MS } from '../runtime/scheduling/timings.ts'
import type { BreakerLimits } from './circuit-breaker.ts'
import type { Compression } from './compression.ts'
import { bodyBytesMax } from './frame.ts'
import type { LinkFencing } from './link-fencing.ts'
import type { DEMANDS } from './link-verbs.ts'
import type { MeshKeys } from './mesh-keys.ts'
import type { Fields, FieldsOf, ReplyFieldsOf } from './verb-spec.ts'
import type { ReplyFields, VerbFields, VerbName, VerbSpec } from './verbs.ts'
import type { Address } from './wires.ts'

/** The identity this node presents in every handshake. */
export interface NodeIdentity {
  /** Text form of the settings that map keys to slots. Two nodes link only if these match. */
  readonly layout: string
  readonly cluster: string
  readonly id: string
  /** Process start time. Distinguishes a restarted node from its previous process. */
  readonly generation: number
  /** Where the node listens for peers. */
  readonly address: Address
  readonly isEdge: boolean
  readonly isTracing: boolean
  /** If empty, peers are not authenticated. */
  readonly keys: MeshKeys
  readonly compression?: Compression | undefined
}

export interface PeerIdentity {
  readonly id: string
  readonly generation: number
  readonly address: Address
  /** The peer's serial number for this link. Orders the links that the peer dialed. */
  readonly linkSerial: number
  /** The peer reads trace contexts (frame-contexts.ts). */
  readonly isTracing: boolean
  /** True for an edge node. Its address may be unreachable or belong to another node. */
  readonly isEdge: boolean
  /**
   * Set if the peer authenticated with an edge key, a credential limited to this ACL user's permissions. Undefined for
   * a fully trusted peer.
   */
  readonly edgeUser: string | undefined
}

/** What two nodes compare to decide whether one may join the other (src/node/control/seed-check.ts). All numbers are hashes. */
export interface SeedSummary {
  readonly acceptsAnyMesh: boolean
  /** An operator has told the sender to meet the receiver. */
  readonly isInviting: boolean
  /** The sender's whole seed list, its mesh and its previous mesh. */
  readonly origins: readonly number[]
  /** The sender's seeds other than itself. */
  readonly seedKeys: readonly number[]
  /** The same seeds, as a node with a link to them would list them. */
  readonly seedLiveKeys: readonly number[]
  /** The sender's seeds, live nodes and lost members. */
  readonly knownKeys: readonly number[]
  /** The seed lists of unrelated meshes that have contacted the sender, as they appear in `origins`. */
  readonly unrelatedOrigins: readonly number[]
}

export interface PeerMesh extends MeshIdentity {
  readonly summary: SeedSummary
  readonly demand: (typeof DEMANDS)[number]
}

/**
 * Restricts links to nodes of the same mesh. A node without a mesh links with the nodes that it may join, and notifies
 * them once it has one. `PeerMesh.demand` is what the sender requires of a node from another mesh, such as to stop serving.
 */
export interface MeshCheck {
  describeTo(peer: PeerIdentity, dialedAddress?: Address): PeerMesh
  /** Returns false if the peer belongs to another mesh. Must not close links synchronously. */
  admits(peer: PeerIdentity, mesh: PeerMesh): boolean
}

/** The limits a data node imposes on edge nodes. They may change while a link is up. */
export interface EdgePolicy {
  /** Returns why this user's edge key is currently refused, or undefined if it is accepted. */
  refusalOf(edgeUser: string): 'user' | 'starting' | undefined
  /** The longest frame that an edge node may send. */
  frameBytesMax(): number
  /** The limit for the incomplete frames of all edge nodes together. */
  inputBytesMax(): number
}

export const noPeer: PeerIdentity = {
  id: '',
  generation: 0,
  address: '',
  linkSerial: 0,
  isTracing: false,
  isEdge: false,
  edgeUser: undefined,
}

export const EMPTY_BODY: Buffer = Buffer.alloc(0)

/** The deadline of a request that waits until its link closes. */
export const NO_DEADLINE = Number.POSITIVE_INFINITY
export const NO_FIELDS = [] as const

/** Identifies an incoming request. `replyType` is never set; it lets the compiler check the fields of the reply. */
export type Correlation<Reply extends Fields> = number & { readonly replyType?: Reply }

/** An incoming frame, valid only during the handler call. */
export class IncomingFrame {
  correlation: number
  fields: Fields
  /** The body is `bytes` from `start` to `end`; copy it to keep it. */
  bytes: Buffer
  start: number
  end: number

  constructor() {
    this.correlation = 0
    this.fields = []
    this.bytes = EMPTY_BODY
    this.start = 0
    this.end = 0
  }

  get body(): Buffer {
    return this.bytes.subarray(this.start, this.end)
  }

  set(correlation: number, fields: Fields, bytes: Buffer, start: number, end: number): void {
    this.correlation = correlation
    this.fields = fields
    this.bytes = bytes
    this.start = start
    this.end = end
  }

  clear(): void {
    this.fields = NO_FIELDS
    this.bytes = EMPTY_BODY
    this.correlation = this.start = this.end = 0
  }
}

/** An incoming frame whose fields the link has validated against this verb. */
export interface FrameOf<Name extends VerbName> extends IncomingFrame {
  readonly correlation: Correlation<ReplyFields<Name>>
  readonly fields: VerbFields<Name>
}

/** A reply to a request, valid only during the callback. */
export class PeerReply extends IncomingFrame {
  readonly kind = 'reply'
}

/**
 * After `refused` and `overload` the request was not executed. After the others it may have been. `unanswered` means
 * that the peer accepted the request but could not return its result.
 */
export type FailReason = 'deadline' | 'closed' | 'refused' | 'overload' | 'unanswered'

export interface Failed {
  readonly kind: 'failed'
  readonly reason: FailReason
  readonly detail: string
}

interface ValidReply<Reply extends Fields> extends PeerReply {
  readonly fields: Reply
}

export type Outcome<Reply extends Fields = Fields> = ValidReply<Reply> | Failed
export type OutcomeOf<Name extends VerbName> = Outcome<ReplyFields<Name>>

/** Called exactly once per request, never synchronously. */
export type Callback<Reply extends Fields = Fields> = (outcome: Outcome<Reply>) => void

/**
 * The callback for a request with this verb. As a conditional type it widens to `Callback` inside the transport, which
 * validates every reply against its verb at run time.
 */
export type CallbackOf<Spec extends VerbSpec> = Spec extends unknown ? Callback<ReplyFieldsOf<Spec>> : never

/** The view of a link that verb handlers use. */
export interface PeerChannel {
  readonly peer: PeerIdentity
  /** The size of the send queue. */
  readonly queuedBytes: number
  readonly fencing: LinkFencing
  /** Returns false if the frame was dropped. */
  send<Spec extends VerbSpec>(
    verb: Spec,
    fields: FieldsOf<Spec>,
    body?: Buffer,
    start?: number,
    end?: number,
  ): boolean
  request<Spec extends VerbSpec>(
    verb: Spec,
    fields: FieldsOf<Spec>,
    body: Buffer,
    deadlineMs: number,
    callback: CallbackOf<Spec>,
    start?: number,
    end?: number,
  ): void
  /** Call once per incoming request. Has no effect if the link is closed. */
  reply<Reply extends Fields = never>(
    correlation: Correlation<Reply>,
    fields: NoInfer<Reply>,
    body?: Buffer,
    start?: number,
    end?: number,
  ): void
  /** Set `mayHaveExecuted` if the request may have been partially executed. */
  fail(correlation: number, detail: string, mayHaveExecuted?: boolean): void
  /** Logs the error and closes the link. */
  onProtocolError(error: string): void
  /** Writes queued output immediately instead of at the next scheduled flush. */
  flush(): void
  /** True after `flush` if the output is buffered until the end of this event loop iteration, as can happen with TLS. */
  readonly holdsOutput?: boolean
}

/** The object that a link reports to. */
export interface LinkOwner<Link> {
  /** Makes the final decision on a peer that presented a valid identity. Return undefined to accept it. */
  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined
  onReady(link: Link): void
  /** The peer has processed everything sent before our goodbye. */
  onGoodbyeReply(link: Link): void
  /** Called once; no other event follows. */
  onClosed(link: Link, reason: CloseReason): void
}

/**
 * Why a peer was not accepted; sent to the peer. Most values name a mismatch: protocol `version`, `cluster` name, node
 * `identity`, key-to-slot `layout` or `mesh` ID.
 */
export type Refusal =
  | 'version'
  | 'cluster'
  | 'identity'
  | 'secret'
  | 'certificate'
  | 'layout'
  | 'mesh'
  | 'capacity'
  /** The user of the peer's edge key does not exist or is disabled. */
  | 'user'
  /** This node has not received the mesh's ACL users yet, so it cannot verify an edge key. */
  | 'starting'
  /** This node cannot carry a relayed link along the requested route. */
  | 'route'
  | 'malformed'

export type CloseReason =
  | Refusal
  /** The other side refused this node. */
  | 'turned-away'
  /** The handshake took too long. (`silent`: an established link timed out. `fault`: a handler threw.) */
  | 'deadline'
  | 'silent'
  | 'overload'
  | 'bad-frame'
  | 'fault'
  /** Drained: another link has taken over, or one side is leaving. */
  | 'retired'
  /** A restarted process of the peer has taken over. */
  | 'replaced'
  /** The owner no longer needs the link. */
  | 'dropped'
  /** The underlying connection ended. `damaged` means that a TLS integrity check failed. */
  | 'closed'
  | 'refused'
  | 'reset'
  | 'unreachable'
  | 'damaged'

export interface LinkLimits {
  /** Maximum frame size before the peer is authenticated. */
  handshakeFrameBytesMax: number
  /** Timeout for dialing plus the handshake. */
  handshakeMs: number
  /** The part of `handshakeMs` within which an incoming connection must send its first byte. */
  firstByteMs: number
  /** Pending requests; above this, new ones fail with `overload`. A single one may be longer than `pendingBytesMax`. */
  pendingCountMax: number
  pendingBytesMax: number
  /** Limit on unsent output. Beyond it, new frames fail or are dropped, and the peer's requests are refused. */
  outputBytesMax: number
  /** Above this much output, replies are replaced by failures. */
  replyBytesMax: number
  /** Limit on incoming requests not yet replied to. Beyond it, new ones are refused. */
  inboundCountMax: number
  /** When to stop sending requests to a peer that is alive but does not reply. */
  breaker: BreakerLimits
  /** Send a ping after receiving nothing for this long. A link with a failure detector pings sooner. */
  pingIdleMs: number
  /** Ping threshold on an idle node or an unused link. Half the tick interval, so that only one of the two peers pings. */
  idleNodePingMs: number
  /**
   * Ping threshold on an idle node that receives the peer's heartbeats. Still needed, because firewalls drop
   * connections that are idle for minutes.
   */
  keepalivePingMs: number
  /**
   * Close the link if nothing is received for this long while a reply is outstanding. At most `pingIdleMs` of the
   * silence before the ping counts. Must exceed `pingIdleMs`.
   */
  silenceMs: number
  /** How long a goodbye may wait for its reply. */
  goodbyeTimeoutMs: number
  /** Grace period for a link whose key was removed, since the dialer may be about to replace it. */
  removedKeyMs: number
  /** A tick that comes this late was delayed by a pause of this process; the pause does not count against the peer. */
  tickGapMs: number
}

export function defaultLinkLimits(): LinkLimits {
  return {
    handshakeFrameBytesMax: 4096,
    handshakeMs: 5000,
    firstByteMs: 1000,
    pendingCountMax: 4096,
    pendingBytesMax: bodyBytesMax / 2,
    outputBytesMax: bodyBytesMax,
    replyBytesMax: 4 * bodyBytesMax,
    inboundCountMax: 8192,
    breaker: { deadlinesMax: 5, quietMs: 2000, backoff: { firstMs: 500, maxMs: 10_000 } },
    pingIdleMs: 300,
    idleNodePingMs: 500,
    keepalivePingMs: 10_000,
    silenceMs: LINK_SILENCE_MS,
    goodbyeTimeoutMs: 5000,
    removedKeyMs: 3000,
    tickGapMs: 500,
  }
}

/** Totals over all links of a node. */
export interface LinkCounters {
  framesIn: number
  framesOut: number
  /** Frames in either direction that represent work. Excludes replies, pings and routine frames. */
  workFrames: number
  bytesIn: number
  bytesOut: number
  /** Bytes saved by compression. */
  bytesSaved: number
  linksReady: number
  linksClosed: number
  /** Peers that were not accepted, by reason. */
  refusals: Record<Refusal, number>
  /** How often other nodes refused this node. */
  turnedAway: number
  handshakeTimeouts: number
  silentLinks: number
  badFrames: number
  faults: number
  /** Frames of verbs that are unknown or have no handler. */
  unknownVerbs: number
  requests: number
  requestsFailed: Record<FailReason, number>
  /** How often a circuit opened because the peer did not reply. */
  circuitsOpened: number
  /** Replies to requests that had already failed. */
  lateReplies: number
  /** Incoming requests refused because of overload. */
  requestsRefused: number
  /** Replies that were replaced by a failure because the peer does not read. */
  repliesWithheld: number
  /** One-way frames that were not accepted, and frames of any kind left in the queue of a closed link. */
  framesDropped: number
  /** One-way frames dropped, and requests failed immediately, because of backpressure. */
  framesShed: number
  requestsShed: number
}

export function newLinkCounters(): LinkCounters {
  return {
    framesIn: 0,
    framesOut: 0,
    workFrames: 0,
    bytesIn: 0,
    bytesOut: 0,
    bytesSaved: 0,
    linksReady: 0,
    linksClosed: 0,
    refusals: {
      version: 0,
      cluster: 0,
      identity: 0,
      secret: 0,
      certificate: 0,
      layout: 0,
      mesh: 0,
      capacity: 0,
      user: 0,
      starting: 0,
      route: 0,
      malformed: 0,
    },
    turnedAway: 0,
    handshakeTimeouts: 0,
    silentLinks: 0,
    badFrames: 0,
    faults: 0,
    unknownVerbs: 0,
    requests: 0,
    requestsFailed: { deadline: 0, closed: 0, refused: 0, overload: 0, unanswered: 0 },
    circuitsOpened: 0,
    lateReplies: 0,
    requestsRefused: 0,
    repliesWithheld: 0,
    framesDropped: 0,
    framesShed: 0,
    requestsShed: 0,
  }
}

/** Holds frames back until the changes they reveal are durable (disk/mesh-disk.ts). All positions are WAL LSNs. */
export interface OutputGate {
  /** Frames up to this LSN may be sent. */
  readonly synced: number
  /** The sync in progress covers records up to this LSN. */
  readonly syncing: number
  /** Returns the LSN that the frame being queued must wait for. */
  lsnFor(waitsForDisk: boolean): number
  /** The disk is bad, so requests and replies that would wait for it fail instead (disk/disk-failover.ts). */
  readonly isWithdrawn: boolean
  /** Called when a link closes while it has frames that are held back. */
  onGatedLinkClosed(): void
}
