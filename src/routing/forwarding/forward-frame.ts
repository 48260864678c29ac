/**
 * Forward frame [Data]: the requests of one round that travel to one node, kept until each of them has its reply.
 */
import { empty } from '../../scheduling/reused-lists.ts'
import type { Session, SessionConnection, SessionTracer } from '../../session/session.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Span } from '../../tracing/spans.ts'
import type { Traceparent } from '../../tracing/traceparent.ts'

/** The attempts that a request has behind it. */
export interface Tries {
  readonly count: number
  /** The primary that fell silent while it may have run the request; undefined: none has. */
  readonly silentId: string | undefined
  /** The primary whose process has ended without a trace of this write (in-doubt-frames.ts). */
  readonly endedId?: string
  /** How often a primary has refused the write because its permit was no longer valid (fencing.ts). */
  readonly fencedCount?: number
  /** The `order` of the first attempt, from the second one on. */
  readonly order?: number
}

export const NO_TRIES: Tries = { count: 0, silentId: undefined }

/** Would this node be the second one to run a request that may have ended the first? */
export function isFailover({ silentId }: Tries, nodeId: string): boolean {
  return silentId !== undefined && silentId !== nodeId
}

/** Receives the reply: a client's connection, or an object that joins several replies. */
export interface ReplyTaker extends Pick<SessionConnection, 'fillReply'> {
  /** The same for the reply in replies[start, end), without the cost of a Buffer view for each short reply. */
  fillSpan?(place: number, replies: Buffer, start: number, end: number): void
  /** The same for bytes that are valid during the call only. False: nothing was done, and the reply needs bytes of its own. */
  sendSpan?(place: number, replies: Buffer, start: number, end: number): boolean
  /** Takes back a request that was not run. Without this method, the request is sent to the slot's current primary. */
  reroute?(place: number, tries: Tries, raw: Buffer): void
}

/** For clients that turned their replies off (CLIENT REPLY). */
const UNHEARD: ReplyTaker = { fillReply() {} }

export interface ForwardItem {
  taker: ReplyTaker
  place: number
  slot: number
  isWrite: boolean
  /** False: it may use keys of other slots too. */
  isOneKey: boolean
  /** It has several keys, or may have, but all of them lie in `slot`. */
  isOneSlot: boolean
  /** It is unlikely to end a process (`isPlain` in slot-rule.ts), and it publishes no message. */
  isPlain: boolean
  database: number
  clientFlags: number
  tries: Tries
  /** The client, and this request's number in its session; null: it is unknown whether the client has sent more requests since. */
  origin: Session | null
  request: number
  /** Its number among all forwarded requests, and whether it has its reply. */
  order: number
  isDone: boolean
  /** The raw request is bytes [start, end) of its frame's `raws`. */
  start: number
  end: number
  /** Only for a sampled request: its context, and the span of this attempt. */
  trace: { readonly parent: Traceparent; readonly span: Span | null } | undefined
}

/** Items are made only here, so that they have one shape. */
export function newItem(fields?: Partial<ForwardItem>): ForwardItem {
  const item: ForwardItem = {
    taker: UNHEARD,
    place: 0,
    slot: 0,
    isWrite: false,
    isOneKey: false,
    isOneSlot: false,
    isPlain: false,
    database: 0,
    clientFlags: 0,
    tries: NO_TRIES,
    origin: null,
    request: 0,
    order: 0,
    isDone: false,
    start: 0,
    end: 0,
    trace: undefined,
  }
  return fields === undefined ? item : Object.assign(item, fields)
}

/** Makes an item that has its reply ready for another request. It keeps no client alive. */
export function clearItem(item: ForwardItem): void {
  item.taker = UNHEARD
  item.origin = null
  item.tries = NO_TRIES
  item.trace = undefined
  item.isPlain = item.isOneKey = item.isOneSlot = item.isDone = false
  item.place = item.request = item.order = 0
}

export interface ForwardTracer {
  /** Sets `trace` if the request is sampled. */
  onAttempt(peerId: string, item: ForwardItem): void
  beforeSend(frame: Frame): void
  /** A well-formed frame of requests has arrived. Null: none of them is traced. */
  onFrame(peerId: string, body: Buffer): FrameTracer | null
}

export interface FrameTracer extends SessionTracer {
  /** `body`: the replies, early or final; undefined: the requests were malformed. */
  onReplies(body: Buffer | undefined, length: number): void
}

export class Frame {
  /** Number of this frame among all that this node sends. */
  number = 0
  /** The peer, and the number of the frame sent to it before this one; 0: none. */
  peerId = ''
  previous = 0
  /** How often this frame was not run because a frame before it was missing. */
  resendCount = 0
  /** Requests that have no reply yet. */
  openCount = 0
  /** The reply to the frame has come; replies that are still missing are deferred. */
  hasReply = false
  /** The frame got no reply, and may have run. It is never sent again. */
  isInDoubt = false
  /** How long its writes may take to start, and when their permit has certainly expired (fencing.ts). */
  permitWindowMs = 0
  permitExpiresMs = 0
  readonly items: ForwardItem[] = []
  readonly heads = new ByteWriter()
  readonly raws = new ByteWriter()

  clear(): void {
    this.hasReply = this.isInDoubt = false
    this.resendCount = this.permitWindowMs = 0
    empty(this.items)
    this.heads.release()
    this.raws.release()
  }
}
