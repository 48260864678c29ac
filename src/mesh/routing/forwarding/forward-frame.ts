/**
 * Data structures for a forward frame: the requests sent to one node in one event loop iteration, kept until all have
 * replies.
 */

import { SlotSet } from '../../../raft/slot-set.ts'
import type { Session, SessionConnection, SessionTracer } from '../../../redis/session/session.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import type { Span } from '../../../runtime/tracing/spans.ts'
import type { Traceparent } from '../../../runtime/tracing/traceparent.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { LogMark } from '../../replication/writes/logged-receipts.ts'

/** A request's retry history. */
export interface Tries {
  readonly count: number
  /** When the first retry was scheduled, on the pausable clock. */
  readonly sinceMs?: number
  /** The primary, if any, that stopped responding while it may have been running the request. */
  readonly unresponsiveId: string | undefined
  /** The primary that has lost this write once, as a later one has established (resolver.ts). */
  readonly lostById?: string
  /** This process was suspended while the request was in flight. Its client may have given up, and written the key again. */
  readonly wasSuspended?: true
  /** How often a primary has refused the write because its permit was no longer valid (fencing.ts). */
  readonly fencedCount?: number
  /** The `order` of the first attempt. Set only on retries. */
  readonly order?: number
}

export const NO_TRIES: Tries = { count: 0, unresponsiveId: undefined }

/** Whether `nodeId` would be the second node to run a request that may have crashed the first. */
export function isFailover({ unresponsiveId }: Tries, nodeId: string): boolean {
  return unresponsiveId !== undefined && unresponsiveId !== nodeId
}

/** Receives the reply. Either a client connection or an object that merges several replies. */
export interface ReplyReceiver extends Pick<SessionConnection, 'fillReply'> {
  /** Like `fillReply` for replies[start, end), which avoids allocating a Buffer view for each small reply. */
  fillSpan?(placeholder: number, replies: Buffer, start: number, end: number): void
  /**
   * Like `fillSpan`, for bytes that are valid only during the call. Returns false and does nothing if the reply must be
   * copied.
   */
  sendSpan?(placeholder: number, replies: Buffer, start: number, end: number): boolean
  /** Takes back a request that was not run. Without this method, the request is sent to the slot's current primary. */
  reroute?(placeholder: number, tries: Tries, raw: Buffer): void
}

/** For clients that turned their replies off (CLIENT REPLY). */
const DISCARD_REPLIES: ReplyReceiver = { fillReply() {} }

export interface ForwardItem {
  receiver: ReplyReceiver
  placeholder: number
  slot: number
  isWrite: boolean
  /** If false, the request may also access keys in other slots. */
  isOneKey: boolean
  /** The request may have several keys, but all of them are in `slot`. */
  isOneSlot: boolean
  /** Whatever the request changes or publishes is in its log entry. Without a receipt, it has had no effect. */
  isFullyLogged: boolean
  /** The receiver wants to cache the reply. Only the first attempt is a fill, because a retry may go to another node. */
  isFill: boolean
  database: number
  clientFlags: number
  /** The head for the current attempt (forward-codec.ts). */
  head: number
  tries: Tries
  /**
   * The client's session and this request's number in it. Null if it is unknown whether the client has sent more
   * requests since.
   */
  origin: Session | null
  request: number
  /** Sequence number among all forwarded requests. */
  order: number
  /** The position in its frame's `items`. */
  index: number
  isDone: boolean
  /** The raw request is bytes [start, end) of its frame's `body`. */
  start: number
  end: number
  /** The trace context and this attempt's span. Set only for sampled requests. */
  trace: { readonly parent: Traceparent; readonly span: Span | null } | undefined
}

/** All items are created here so that they share one V8 hidden class. */
export function newItem(fields?: Partial<ForwardItem>): ForwardItem {
  const item: ForwardItem = {
    receiver: DISCARD_REPLIES,
    placeholder: 0,
    slot: 0,
    isWrite: false,
    isOneKey: false,
    isOneSlot: false,
    isFullyLogged: false,
    isFill: false,
    database: 0,
    clientFlags: 0,
    head: 0,
    tries: NO_TRIES,
    origin: null,
    request: 0,
    order: 0,
    index: 0,
    isDone: false,
    start: 0,
    end: 0,
    trace: undefined,
  }
  return fields === undefined ? item : Object.assign(item, fields)
}

/** Resets a completed item for reuse and drops its references to the client. */
export function clearItem(item: ForwardItem): void {
  item.receiver = DISCARD_REPLIES
  item.origin = null
  item.tries = NO_TRIES
  item.trace = undefined
  item.isFullyLogged = item.isFill = item.isOneKey = item.isOneSlot = item.isDone = false
  item.placeholder = item.request = item.order = 0
}

export interface ForwardTracer {
  /** Sets `trace` if the request is sampled. */
  onAttempt(peerId: string, item: ForwardItem): void
  beforeSend(frame: Frame): void
  /** Called when a well-formed request frame arrives. Returns null if none of its requests is traced. */
  onFrame(peerId: string, body: Buffer): FrameTracer | null
}

export interface FrameTracer extends SessionTracer {
  /** `body` holds the early or final replies, or is undefined if the requests were malformed. */
  onReplies(body: Buffer | undefined, length: number): void
}

const NO_SLOTS = SlotSet.of()

export function newMark(): LogMark {
  return { shardId: '', slots: NO_SLOTS, index: 0 }
}

export class Frame {
  /** Sequence number among all frames that this node sends. */
  number = 0
  /** The destination, and the number of the previous frame sent to it (0 if none). */
  peerId = ''
  previous = 0
  /** How many times this frame was rejected because an earlier frame was missing. */
  resendCount = 0
  /** Requests that have no reply yet. */
  pendingCount = 0
  /** The reply frame has arrived. Any replies still missing are deferred. */
  hasReply = false
  /** The frame got no reply, and may have run. It is never sent again. */
  isInDoubt = false
  /** How long its writes may take to start, and when their permit has certainly expired (fencing.ts). */
  permitWindowMs = 0
  permitExpiresMs = 0
  /** What was known to be committed in the shards of its requests when the frame was sent (resolver.ts). The objects are reused. */
  readonly marks: LogMark[] = []
  markCount = 0
  readonly items: ForwardItem[] = []
  /** Where each reply is in the reply frame, while that is being delivered. */
  readonly replyEnds: number[] = []
  /** The encoded frame (forward-codec.ts). It gets its heads when it is closed, and its prefix when it is sent. */
  readonly body = new ByteWriter()

  nextMark(): LogMark {
    if (this.markCount === this.marks.length) this.marks.push(newMark())
    return this.marks[this.markCount++]!
  }

  clear(): void {
    this.hasReply = this.isInDoubt = false
    this.resendCount = 0
    empty(this.items)
    this.body.release()
  }
}
