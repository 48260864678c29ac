/**
 * Link ports [Data]: the inputs and outputs of a link: identity of the peer, arriving frames,
 * results of requests, limits and counters. Handlers and callbacks see one frame at a time through an
 * object that is reused for the next one. So a frame allocates nothing but its fields.
 */
import { Buffer } from 'node:buffer'
import type { MeshIdentity } from '../../gossip/index.ts'
import type { BreakerLimits } from './circuit-breaker.ts'
import type { Compression } from './compression.ts'
import { bodyBytesMax } from './frame.ts'
import type { LinkFencing } from './link-fencing.ts'
import type { MeshKeys } from './mesh-keys.ts'
import type { DEMANDS, VerbRow } from './verbs.ts'
import type { Address } from './wires.ts'

/** How this node introduces itself in every handshake. */
export interface NodeIdentity {
  /** What decides where keys lie, as text. Two nodes link only if theirs are equal. */
  readonly layout: string
  readonly cluster: string
  readonly id: string
  /** When the process of this node started: tells a restarted node from its former process. */
  readonly birth: number
  /** Where the node listens for peers. */
  readonly address: Address
  readonly isEdge: boolean
  readonly isTracing: boolean
  /** Without a key, peers need no proof. */
  readonly keys: MeshKeys
  readonly compression?: Compression | undefined
}

export interface PeerIdentity {
  readonly id: string
  readonly birth: number
  readonly address: Address
  /** The peer's own number of this link: of two links dialled by the peer, the one with the higher number is later. */
  readonly linkSerial: number
  /** The peer reads trace contexts (mesh/tracing/). */
  readonly isTracing: boolean
  /** A node without data, whose address may be unreachable or that of another node. */
  readonly isEdge: boolean
  /** The peer has proved only the edge key of this ACL user, and may do what that user may. Undefined: it is trusted. */
  readonly edgeUser: string | undefined
}

export interface PeerMesh extends MeshIdentity {
  readonly demand: (typeof DEMANDS)[number]
}

/** Links exist only within one mesh. A node that has no mesh yet may link with any node, and tells its links when it has one. */
export interface MeshCheck {
  describeTo(peer: PeerIdentity): PeerMesh
  /** False: the peer is in another mesh. Must not close links within the call. */
  admits(peer: PeerIdentity, mesh: PeerMesh): boolean
}

/** What a data node allows its edge nodes. The answers may change while a link is up. */
export interface EdgePolicy {
  /** Why the edge key of this user is not accepted now; undefined: it is. */
  refusalOf(edgeUser: string): 'user' | 'starting' | undefined
  /** The longest frame that an edge node may send. */
  frameBytesMax(): number
  /** The limit for the incomplete frames of all edge nodes together. */
  inputBytesMax(): number
}

export const noPeer: PeerIdentity = {
  id: '',
  birth: 0,
  address: '',
  linkSerial: 0,
  isTracing: false,
  isEdge: false,
  edgeUser: undefined,
}

export const nothing: Buffer = Buffer.alloc(0)
const noFields: readonly unknown[] = []

/** One frame as its handler sees it; valid during the call. */
export class Arrival {
  correlation: number
  fields: readonly unknown[]
  /** The body is `bytes` from `start` to `end`; copy it to keep it. */
  bytes: Buffer
  start: number
  end: number

  constructor() {
    this.correlation = 0
    this.fields = []
    this.bytes = nothing
    this.start = 0
    this.end = 0
  }

  get body(): Buffer {
    return this.bytes.subarray(this.start, this.end)
  }

  set(correlation: number, fields: readonly unknown[], bytes: Buffer, start: number, end: number): void {
    this.correlation = correlation
    this.fields = fields
    this.bytes = bytes
    this.start = start
    this.end = end
  }

  clear(): void {
    this.set(0, noFields, nothing, 0, 0)
  }
}

/** A reply as the asking side sees it; valid during the call. */
export class Answer extends Arrival {
  readonly kind = 'answer'
}

/** After `refused` and `overload` the request was not executed. After the others it may have been. */
export type FailReason = 'deadline' | 'closed' | 'refused' | 'overload' | 'unanswered'

export interface Failed {
  readonly kind: 'failed'
  readonly reason: FailReason
  readonly detail: string
}

export type Outcome = Answer | Failed

/** Called exactly once for every request, never inside the call that sends it. */
export type Callback = (outcome: Outcome) => void

/** The other end of a link, as handlers see it. */
export interface Correspondent {
  readonly peer: PeerIdentity
  readonly fencing: LinkFencing
  /** False: not sent, and counted. */
  send(verb: VerbRow, fields: readonly unknown[], body?: Buffer, start?: number, end?: number): boolean
  request(
    verb: VerbRow,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start?: number,
    end?: number,
  ): void
  /** Call once for every request that arrived; without effect when the link is gone. */
  answer(correlation: number, fields: readonly unknown[], body?: Buffer, start?: number, end?: number): void
  /** `isOpen`: the request may have been executed in part. */
  fail(correlation: number, detail: string, isOpen?: boolean): void
  /** Writes what is queued now, and not at the end of this turn. */
  flush(): void
  /** True after `flush` if the output leaves only when this round of the event loop ends, as it may with TLS. */
  readonly holdsOutput?: boolean
}

/** The object that a link reports to. */
export interface LinkOwner<Link> {
  /** The final decision on a peer whose introduction is valid; undefined accepts it. */
  refusalOf(link: Link, peer: PeerIdentity): Refusal | undefined
  onReady(link: Link): void
  /** The peer starts no new requests on this link. */
  onGoodbye(link: Link, reason: FarewellReason): void
  /** The peer has served everything that was sent before our goodbye. */
  onGoodbyeReply(link: Link): void
  /** Called once; no other event follows. */
  onClosed(link: Link, reason: CloseReason): void
}

/** Why a peer was not accepted; sent to the peer. */
export type Refusal =
  | 'version'
  | 'cluster'
  | 'identity'
  | 'secret'
  | 'certificate'
  | 'layout'
  | 'mesh'
  | 'capacity'
  /** The user of the peer's edge key is missing or off. */
  | 'user'
  /** This node has not heard the users of its mesh yet, so it cannot check an edge key. */
  | 'starting'
  | 'malformed'

export type CloseReason =
  | Refusal
  /** The other side refused this node. */
  | 'turned-away'
  /** The handshake took too long. */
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
  /** The wire ended. */
  | 'closed'
  | 'refused'
  | 'reset'
  | 'unreachable'
  | 'damaged'

export type FarewellReason = 'duplicate' | 'leaving'

export interface LinkLimits {
  /** Longest frame before the peer has identified itself. */
  greetingFrameBytesMax: number
  /** Dialling and handshake together. */
  greetingMs: number
  /** The part of `greetingMs` in which a node that dialled us must send its first byte. */
  firstByteMs: number
  /** Pending requests; above this, new ones fail with `overload`. A single one may be longer than `pendingBytesMax`. */
  pendingCountMax: number
  pendingBytesMax: number
  /** Output that the peer has not taken. Above this, new frames fail or are dropped, and new requests of the peer are refused. */
  outputBytesMax: number
  /** Above this much output, replies are replaced by failures. */
  answersBytesMax: number
  /** Requests of the peer that this node has not replied to yet; above this, new ones are refused. */
  owedCountMax: number
  /** When to stop sending requests to a peer that is alive but does not reply. */
  breaker: BreakerLimits
  /** A link pings after hearing nothing for this long. */
  pingIdleMs: number
  /** The same on an idle node: half of the time between two ticks, so that only one of two peers pings. */
  pingIdleAtRestMs: number
  /** The same on an idle node that receives the peer's heartbeats: firewalls drop connections that are silent for minutes. */
  pingBesideBeatsMs: number
  /**
   * A link that hears nothing for this long while a reply is due is closed. Of the silence before
   * the ping, at most `pingIdleMs` count. Must exceed `pingIdleMs`.
   */
  silenceMs: number
  /** How long a goodbye may wait for its reply. */
  farewellMs: number
  /** How long a link may go on with a key that was removed: its dialler may be replacing it just now. */
  removedKeyMs: number
  /** A tick that comes this late was delayed by a pause of this process; the pause does not count against the peer. */
  tickGapMs: number
}

export function defaultLinkLimits(): LinkLimits {
  return {
    greetingFrameBytesMax: 4096,
    greetingMs: 5000,
    firstByteMs: 1000,
    pendingCountMax: 4096,
    pendingBytesMax: bodyBytesMax / 2,
    outputBytesMax: bodyBytesMax,
    answersBytesMax: 4 * bodyBytesMax,
    owedCountMax: 8192,
    breaker: { deadlinesMax: 5, quietMs: 2000, backoff: { firstMs: 500, maxMs: 10_000 } },
    pingIdleMs: 300,
    pingIdleAtRestMs: 500,
    pingBesideBeatsMs: 10_000,
    silenceMs: 2000,
    farewellMs: 5000,
    removedKeyMs: 3000,
    tickGapMs: 500,
  }
}

/** Totals over all links of a node. */
export interface LinkCounters {
  framesIn: number
  framesOut: number
  /** Frames in and out that request work: no replies, pings or routine frames. */
  workFrames: number
  bytesIn: number
  bytesOut: number
  /** Bytes that compression has kept from being sent. */
  bytesSaved: number
  linksReady: number
  linksClosed: number
  /** Peers that were not accepted, by reason. */
  refusals: Record<Refusal, number>
  /** How often other nodes refused this node. */
  turnedAway: number
  greetingsLate: number
  silentLinks: number
  badFrames: number
  faults: number
  /** Frames of verbs that are unknown or have no handler. */
  unknownVerbs: number
  requests: number
  requestsFailed: Record<FailReason, number>
  /** How often a circuit opened because the peer did not reply. */
  circuitsOpened: number
  /** Replies to asks that had already failed. */
  lateAnswers: number
  /** Requests of peers that were refused for lack of room. */
  requestsRefused: number
  /** Replies that were replaced by a failure because the peer does not read. */
  repliesWithheld: number
  /** One-way frames that were not accepted, and frames of any kind left in the queue of a closed link. */
  framesDropped: number
  /** Of the one-way frames not accepted, and of the requests that failed at once: those for lack of room. */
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
      malformed: 0,
    },
    turnedAway: 0,
    greetingsLate: 0,
    silentLinks: 0,
    badFrames: 0,
    faults: 0,
    unknownVerbs: 0,
    requests: 0,
    requestsFailed: { deadline: 0, closed: 0, refused: 0, overload: 0, unanswered: 0 },
    circuitsOpened: 0,
    lateAnswers: 0,
    requestsRefused: 0,
    repliesWithheld: 0,
    framesDropped: 0,
    framesShed: 0,
    requestsShed: 0,
  }
}

/** Holds frames back until the disk has what they tell of (mesh/disk.ts). Tickets are numbers of records in the log. */
export interface OutputGate {
  /** Frames with tickets up to this one may leave. */
  readonly synced: number
  /** The running sync covers the tickets up to this one. */
  readonly syncing: number
  /** For the frame that is being queued. */
  ticketFor(waitsForDisk: boolean): number
}
