/**
 * The primary's side of forwarding: runs the requests of one forwarded frame in order and sends all replies together.
 *
 * This object acts as the client connection of its session. A request that has to wait blocks those behind it. Once all
 * have run, the replies are sent. That happens at once if nothing was written, or if the coordinator's own copy completes the
 * quorum (early-replies.ts). Otherwise they wait until enough owners have acknowledged.
 * Replies to writes that fail to commit are replaced with errors. Errors that make the coordinator retry a request are
 * specially marked, and are called signals.
 */

import {
  Args,
  copyBytes,
  defaultParserLimits,
  ObjectPool,
  READY,
  ReplyWriter,
  RequestParser,
  RequestScan,
  SlabPool,
} from '../../../../resp/index.ts'
import { NOTHING } from '../../../redis/session/reply-placeholder.ts'
import { Session, type SessionConnection } from '../../../redis/session/session.ts'
import { TRUSTED, type User } from '../../../redis/users/user.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import type { GrantedLeases } from '../../replication/leases/granted-leases.ts'
import { type FrameOrigin, type ReceiptWriter, UNKNOWN_FRAME } from '../../replication/writes/receipts.ts'
import { Barrier, type BarrierOwner, isWriteWait } from '../../replication/writes/reply-barrier.ts'
import type { RefusedClients } from './client-order.ts'
import {
  applyHead,
  clientFlagsAt,
  clientOf,
  countOf,
  HAS_VOTE,
  headAt,
  headsOffset,
  IS_FIRST_RETRY,
  isRead,
  REQUESTS_OFFSET,
  writeEarlyPrefix,
  writeReplies,
} from './forward-codec.ts'
import {
  DISCARDED,
  FENCED,
  FENCED_REPLY,
  KEY_BUSY_REPLY,
  NOT_PRIMARY,
  STALE,
  UNCOMMITTED,
} from './refusals.ts'
import { isNotPrimary, markSignal, refuseOrSignal } from './signals.ts'
import { LOCAL_PERMIT, type WritePermit } from './write-permit.ts'

export interface ForwardedHost {
  readonly slabs: SlabPool
  readonly grantedLeases: Pick<
    GrantedLeases,
    'count' | 'lastIndex' | 'isVisible' | 'join' | 'hasOtherHolders' | 'onForwardedWrites'
  >
  /** Returns the ACL user that this peer's requests are authorized against. */
  userOf(peerId: string): User
  onRequest(session: Session, args: Args): void
  /** The index of the entry whose application by this peer commits all writes so far, or 0 if its copy is not enough. */
  sharedIndexWith(peerId: string): number
  /** Whether an earlier frame with requests of the same client is parked. */
  followsParkedFrame(session: Session): boolean
  /** Whether to pass upcoming requests to `onLookAhead`, which prefetches their keys. This is only an optimization hint. */
  shouldScan(): boolean
  onLookAhead(scan: RequestScan): void
  monotonicMs(): number
  onTurnStart(): void
  onTurnEnd(session: Session): void
}

/**
 * Returns a host with small initial buffers. Replies to single requests are usually short, and many may be awaiting a
 * commit.
 */
export function withSmallBuffers(host: ForwardedHost): ForwardedHost {
  return { ...host, slabs: new SlabPool(1024, 512) }
}

/**
 * Sends the replies, copying `body` before it returns. `body` is undefined if the frame contained malformed requests.
 * After early replies, an empty body means that they were correct.
 */
export type RespondForwarded = (body: Buffer | undefined, length: number) => void

/** A frame with more requests is not reused, because its arrays have grown too large. */
const REUSED_COUNT_MAX = 4096
const STALE_SIGNAL = markSignal(Buffer.from(STALE), 0)

/**
 * Decides which requests in a frame run immediately and which replies are included in the reply frame
 * (reply-backlog.ts). Without flow control, nothing is deferred.
 */
export interface ReplyFlowControl {
  /** Size checks are skipped until the frame's replies exceed this many bytes. */
  readonly replyBytes: number
  /** Whether `tryDefer` must be called for every request, for example because this peer already has deferred requests. */
  readonly isBehind: boolean
  /** Whether the peer's send queue is so full that large replies must be deferred. */
  readonly isFull: boolean
  /** If the request has been deferred and is running apart from its frame, returns that frame and its position in it. */
  deferredAt(at: number): { readonly frame: number; readonly index: number } | undefined
  /** Called before a request runs. Returns true if the request was queued to run later. */
  tryDefer(at: number, heads: Buffer, ends: readonly number[], args: Args): boolean
  /** Like `tryDefer`, for a parked request. Earlier requests from its client may have been deferred in the meantime. */
  tryDeferResumed(at: number, heads: Buffer, args: Args): boolean
  /**
   * Called after each request once `replyBytes` is exceeded, with the size of that request's reply. Returns true if the
   * reply must be discarded and the request will be rerun later.
   */
  tryRequeue(at: number, heads: Buffer, args: Args, bytes: number): boolean
  /**
   * Reports the size of the frame's buffered replies, which may have to wait for a quorum. 0 once they are sent or in
   * the backlog.
   */
  count(frameBytes: number): void
  /** Called before the reply frame is sent. Returns true if this reply was deferred, which retains its buffer. */
  tryHoldReply(at: number, heads: Buffer, replies: Buffer, start: number, end: number): boolean
}

/** Shared by all frames, which is safe because it is filled and sent synchronously. */
const response = new ByteWriter()

/** Parser state for one frame. Pooled, because most frames finish before the next one arrives. */
class Reader {
  readonly parser = new RequestParser(defaultParserLimits())
  readonly args = new Args()
  readonly scan = new RequestScan()
}

const readers = new ObjectPool(64, () => new Reader())

export class Forwarded implements SessionConnection, BarrierOwner {
  readonly session: Session
  readonly queuedBytes = 0
  readonly unsentBytes = 0
  readonly pendingBytes = 0
  readonly bufferBytes = 0
  readonly localAddress = ''
  readonly descriptor = -1
  readonly isReplying = false
  readonly isTls = false
  readonly certificateName = ''
  remoteAddress = ''
  /** Null if the requests are not part of an ordered sequence of frames. */
  refused: RefusedClients | null = null
  /** The deadline and fencing token under which this frame's writes may start. */
  permit = LOCAL_PERMIT
  /** The current request's permit. Undefined for reads, which may run at any time. */
  writePermit: WritePermit | undefined = undefined
  /**
   * Whether the replies carry the index of the last entry that the coordinator must have (rule 1 of
   * granted-leases.ts).
   */
  includesRequiredIndex = false
  /** Names the frame in the receipts of its writes. Its coordinator is empty if no reply can be lost. */
  readonly origin: FrameOrigin = { coordinatorId: '', generation: 0, frame: UNKNOWN_FRAME }
  readonly #host: ForwardedHost
  readonly #respond: RespondForwarded
  /** Null once all requests have been read. */
  #reader: Reader | null = null
  #count = 0
  #user: User
  #heads: Buffer = NOTHING
  /** End offset of each reply. */
  readonly #ends: number[] = []
  /** Indexes of the replies that depend on other owners, and what each one waits for. */
  readonly #held: number[] = []
  readonly #waits: number[] = []
  /** Indexes of the deferred replies. */
  readonly #deferred: number[] = []
  #flow: ReplyFlowControl | null = null
  readonly #barrier = new Barrier(false, this)
  #isHeld = false
  /** Other components may hold a reference to this frame or its session, so it must not be reused. */
  #hasEscaped = false
  /** Some reply must wait for its barrier, even if the coordinator's copy would commit it. */
  #forbidsEarlyReplies = false
  #sharedIndex = 0
  #writeCount = 0
  #isSentEarly = false
  #isWaiting = false
  #isRunning = false
  #isFinished = false
  /** Checked once per turn. No other client's request runs in between, so one check covers all its writes. */
  #isPermitValid = false

  constructor(host: ForwardedHost, nowMs: number, respond: RespondForwarded) {
    this.#host = host
    this.#respond = respond
    this.session = new Session(0, new ReplyWriter(host.slabs), this, nowMs)
    this.session.isAuthenticated = true
    this.session.isForwarded = true
    this.#user = this.session.user
  }

  /** Loads a frame, which must be well-formed. Call `run` before its bytes change. */
  begin(
    remoteAddress: string,
    body: Buffer,
    start = 0,
    end = body.length,
    flow: ReplyFlowControl | null = null,
  ): this {
    if (this.#isFinished) this.#reset()
    this.remoteAddress = remoteAddress
    this.#user = this.#host.userOf(remoteAddress)
    this.session.isFromEdgeKey = this.#user !== TRUSTED
    this.#count = countOf(body, start)
    const headsAt = headsOffset(body, start, end)
    if (end - headsAt > this.#heads.length) this.#heads = Buffer.allocUnsafe(2 * (end - headsAt))
    copyBytes(body, headsAt, end, this.#heads, 0)
    this.#flow = flow
    this.#reader = readers.take()
    this.#reader.parser.feed(body, start + REQUESTS_OFFSET, headsAt)
    return this
  }

  /** Whether the replies have been sent and no state is left over, so that `begin` can load another frame. */
  get isReusable(): boolean {
    const isClean = !this.#hasEscaped && this.#reader === null && this.#count <= REUSED_COUNT_MAX
    return this.#isFinished && isClean && this.session.transaction === null
  }

  #reset(): void {
    if (!this.isReusable) assertionFailed('A frame must complete before the next one replaces it.')
    if (this.#isHeld) this.#barrier.reset()
    this.#isFinished = this.#isHeld = this.#isSentEarly = this.#forbidsEarlyReplies = false
    this.#sharedIndex = this.#writeCount = 0
    empty(this.#ends)
    empty(this.#held)
    empty(this.#waits)
    empty(this.#deferred)
  }

  /** Index of the running or waiting request. */
  get requestIndex(): number {
    return this.#ends.length
  }

  /** The clients of the current request and of those behind it. */
  remainingClients(): Set<number> {
    const clients = new Set<number>()
    for (let at = this.requestIndex; at < this.#count; at++)
      clients.add(clientOf(clientFlagsAt(this.#heads, at)))
    return clients
  }

  /** The coordinator's id, if the current request confirms this node as primary and so counts toward a ReadIndex quorum. */
  get voterId(): string | undefined {
    return (headAt(this.#heads, this.#ends.length) & HAS_VOTE) === 0 ? undefined : this.remoteAddress
  }

  /** Whether all requests have run. Their writes may still be uncommitted. */
  get hasRun(): boolean {
    return this.#isFinished || this.#ends.length === this.#count
  }

  /**
   * The entry whose application on the coordinator commits all writes, or 0 if the coordinator's copy is not
   * sufficient. It says nothing about writes of earlier terms, so a frame that was parked between two writes must not use it.
   */
  get sharedIndex(): number {
    if (this.#sharedIndex === 0 || this.#isFinished) return 0
    return this.#deferred.length === 0 && !this.#mayDeferReplies() ? this.#sharedIndex : 0
  }

  /** Returns true if the replies can be early, in which case no owner has to hurry with its ack. */
  tryPrepareEarlyReply(): boolean {
    if (this.sharedIndex === 0) return false
    this.#barrier.isAwaited = false
    return true
  }

  /**
   * Sends the replies before the writes commit. The outcome is later recorded under `number`. `send` must copy the
   * bytes.
   */
  replyEarly(number: number, send: (body: Buffer, length: number) => void): void {
    if (this.#isSentEarly || this.#isFinished)
      assertionFailed('A frame gets its replies only once.', { number })
    if (this.#sharedIndex === 0) assertionFailed('Early replies identify the log entry that commits them.')
    this.#isSentEarly = true
    response.clear()
    writeEarlyPrefix(this.#sharedIndex, number, response)
    writeReplies(this.session.writer.bytes, this.#ends, this.#deferred, response)
    send(response.bytes, response.length)
  }

  /** Runs all requests that can run now. The body may be reused afterwards. */
  run(): void {
    if (this.#isRunning) assertionFailed('The requests of a frame run one after the other.')
    this.#isRunning = true
    this.#host.onTurnStart()
    this.#isPermitValid = this.permit.isValidAt(this.#host.monotonicMs())
    const shouldScan = this.#count > 1 && this.#host.shouldScan()
    while (!this.#isWaiting && this.#ends.length < this.#count) if (!this.#runNext(shouldScan)) break
    this.#host.onTurnEnd(this.session)
    this.#isRunning = false
    this.#reader?.scan.clear()
    if (this.#isFinished) return
    if (this.#isWaiting) return this.#copyRemaining()
    if (this.#ends.length < this.#count) return this.#end(undefined)
    this.#releaseReader()
    if (this.#isHeld && !this.#forbidsEarlyReplies)
      this.#sharedIndex = this.#host.sharedIndexWith(this.remoteAddress)
    this.#awaitLeaseHolders()
    if (this.#isHeld) this.#barrier.seal()
    else this.#sendReplies()
  }

  /**
   * Waits for the replicas that hold read leases, since any reply in the frame may expose any write or imply that an
   * earlier one has completed.
   */
  #awaitLeaseHolders(): void {
    const { grantedLeases } = this.#host
    if (this.#writeCount > 0) grantedLeases.onForwardedWrites(this.remoteAddress, this.#writeCount)
    const exceptId = this.includesRequiredIndex ? this.remoteAddress : ''
    if (grantedLeases.count === 0 || grantedLeases.isVisible(grantedLeases.lastIndex, exceptId)) return
    this.#isHeld = true
    grantedLeases.join(this.#barrier, grantedLeases.lastIndex, exceptId)
    if (grantedLeases.hasOtherHolders(exceptId)) this.#sharedIndex = 0
  }

  block(): void {
    this.#isWaiting = this.#hasEscaped = true
  }

  /** The caller must synchronously write the waiting request's reply and then call `markDirty`. */
  unblock(): void {
    this.#isWaiting = false
  }

  /** Called before a parked request resumes. Returns true if it was deferred and must not run now. */
  tryDeferResumed(args: Args): boolean {
    if (!this.#flow?.tryDeferResumed(this.#ends.length, this.#heads, args)) return false
    this.#deferred.push(this.#ends.length)
    return true
  }

  /** Called before a parked or held request resumes. Returns true, after writing the error reply, if it must not run. */
  rejectResumedIfStale(): boolean {
    return this.#rejectIfStale(this.permit.isValidAt(this.#host.monotonicMs()), false)
  }

  /** Refuses the current request if it would overtake a refused request of its client, or if it is a write without a valid permit. */
  #rejectIfStale(isPermitValid: boolean, isFirstRetry: boolean): boolean {
    const { refused, session } = this
    if (refused?.count && refused.checkOvertaking(this.remoteAddress, session.clientNumber, isFirstRetry))
      refuseOrSignal(session, NOT_PRIMARY)
    else if (!isPermitValid && this.writePermit !== undefined) refuseOrSignal(session, FENCED)
    else return false
    return true
  }

  markDirty(): void {
    if (this.#isRunning || this.hasRun || this.#isWaiting) return
    this.#endReply()
    this.run()
  }

  /**
   * Called by the router for each reply that depends on other owners (`waitOf`). With `mayReplyEarly`, the reply is
   * valid as soon as the log is committed up to its current end.
   */
  barrierFor(wait: number, mayReplyEarly: boolean): Barrier {
    if (this.#ends.length >= this.#count) assertionFailed('Only a running request joins a barrier.')
    this.#held.push(this.#ends.length)
    this.#waits.push(wait)
    if (isWriteWait(wait)) this.#writeCount++
    if (!mayReplyEarly) this.#forbidsEarlyReplies = true
    this.#isHeld = true
    return this.#barrier.at(wait)
  }

  /** Records the current request's reply, which begins at `start`. */
  addReceipt(receipts: ReceiptWriter, start: number): void {
    const { clientNumber, writer } = this.session
    if (this.origin.coordinatorId === '') return
    const deferred = this.#flow?.deferredAt(this.#ends.length)
    if (deferred !== undefined) this.origin.frame = deferred.frame
    const request = deferred?.index ?? this.#ends.length
    receipts.add(this.origin, request, clientNumber, writer.bytes, start, writer.length)
  }

  onConfirmed(): void {
    if (this.#isSentEarly) this.#end(NOTHING)
    else this.#sendReplies()
  }

  onUnconfirmed(): void {
    this.#hasEscaped = true
    const { writer } = this.session
    const errors = new Map<number, Buffer>()
    for (const [i, at] of this.#held.entries()) {
      const wait = this.#waits[i]!
      if (this.#barrier.hasFailed(wait) && errors.get(at) !== UNCOMMITTED)
        errors.set(at, isWriteWait(wait) ? writeErrorOf(this.#barrier, wait) : STALE_SIGNAL)
    }
    for (const at of this.#deferred) errors.delete(at)
    const replies: Buffer[] = []
    let start = 0
    for (const [at, end] of this.#ends.entries()) {
      replies.push(errors.get(at) ?? Buffer.from(writer.bytes.subarray(start, end)))
      start = end
    }
    let length = 0
    const ends = replies.map((reply) => (length += reply.length))
    this.#sendReplyFrame(Buffer.concat(replies), ends)
  }

  setListening(): void {}
  hold(): void {}
  release(): void {}
  reserveReply(): number {
    return 0
  }
  distanceFrom(_placeholder: number, length: number): number {
    return length
  }
  fillReply(): void {}
  fillSpan(): void {}
  fillChunks(): void {}
  sendShared(): void {}
  replaceReplies(): void {}
  closeAfterFlush(): void {}
  closeWithReadyReplies(): void {
    this.destroy()
  }
  destroy(): void {
    this.#end(undefined)
  }

  /** Runs the next request. Returns false if the frame holds fewer requests than its count says. */
  #runNext(shouldScan: boolean): boolean {
    const { session } = this
    const { args, parser, scan } = this.#reader!
    if (shouldScan && parser.position >= scan.until && parser.lookAhead(scan)) this.#host.onLookAhead(scan)
    if (parser.next(args, true) !== READY) return false
    const i = this.#ends.length
    const start = session.writer.length
    const flow = this.#flow
    const mayDefer = flow !== null && (flow.isBehind || start > flow.replyBytes)
    if (mayDefer && flow.tryDefer(i, this.#heads, this.#ends, args)) return this.#defer(start)
    const head = headAt(this.#heads, i)
    applyHead(session, head, clientFlagsAt(this.#heads, i))
    if (session.user !== this.#user) session.user = this.#user
    session.isSignalling = false
    this.writePermit = isRead(head) ? undefined : this.permit
    // A retry must not end the refusals while later requests of its client are parked, or those would run before it.
    const endsRefusals = (head & IS_FIRST_RETRY) !== 0 && !this.#host.followsParkedFrame(session)
    if (!this.#rejectIfStale(this.#isPermitValid, endsRefusals)) this.#host.onRequest(session, args)
    if (this.#isWaiting) return true
    const { length } = session.writer
    if (flow !== null && length > flow.replyBytes) {
      if (flow.tryRequeue(i, this.#heads, args, length - start)) {
        session.writer.truncate(start)
        // The frame may still wait for other nodes, and flow control counts only the replies that it keeps.
        session.writer.shrink()
        return this.#defer(start)
      }
      flow.count(length)
    }
    this.#endReply()
    return true
  }

  #endReply(): void {
    const { session } = this
    if (session.isSignalling) this.#signal(session.writer.bytes, this.#ends.at(-1) ?? 0)
    this.#ends.push(session.writer.length)
  }

  #signal(replies: Buffer, start: number): void {
    markSignal(replies, start)
    this.#hasEscaped = true
    if (!isNotPrimary(replies, start)) return
    const isFenced = [FENCED_REPLY, KEY_BUSY_REPLY].some((reply) =>
      replies.subarray(start + 1, start + reply.length).equals(reply.subarray(1)),
    )
    this.refused?.add(this.remoteAddress, clientOf(clientFlagsAt(this.#heads, this.#ends.length)), isFenced)
  }

  #defer(length: number): true {
    this.#deferred.push(this.#ends.length)
    this.#ends.push(length)
    return true
  }

  /** Copies the remaining requests, because they outlive the frame's buffer. */
  #copyRemaining(): void {
    this.#reader!.args.clear()
    this.#reader!.parser.endOfChunk()
  }

  /** Returns the reader to the pool once all requests have been read. */
  #releaseReader(): void {
    const reader = this.#reader!
    this.#reader = null
    reader.args.clear()
    if (reader.parser.pendingBytes > 0) return
    reader.parser.endOfChunk()
    readers.release(reader)
  }

  #sendReplies(): void {
    this.#sendReplyFrame(this.session.writer.bytes, this.#ends)
  }

  #sendReplyFrame(replies: Buffer, ends: readonly number[]): void {
    if (ends.length !== this.#count) assertionFailed('Each request of a frame has one reply.')
    const isHeld =
      !this.#isSentEarly && this.#mayDeferReplies() && this.#deferReplies(this.#flow!, replies, ends)
    response.clear()
    writeReplies(replies, ends, this.#deferred, response)
    this.#end(response.bytes, response.length, isHeld && replies === this.session.writer.bytes)
  }

  /** Whether some replies may have to be deferred, because of their size or a full send queue. */
  #mayDeferReplies(): boolean {
    const flow = this.#flow
    return flow !== null && (flow.isFull || this.session.writer.length > flow.replyBytes)
  }

  /** Offers each reply to flow control, and returns whether any was deferred. */
  #deferReplies(flow: ReplyFlowControl, replies: Buffer, ends: readonly number[]): boolean {
    const deferred = this.#deferred
    const before = deferred.splice(0)
    let next = 0
    let start = 0
    for (const [at, end] of ends.entries()) {
      const wasDeferred = before[next] === at
      if (wasDeferred) next++
      if (wasDeferred || flow.tryHoldReply(at, this.#heads, replies, start, end)) deferred.push(at)
      start = end
    }
    return deferred.length > before.length
  }

  /** If `isRetained`, the backlog still references the reply buffer, so it is not recycled. */
  #end(body: Buffer | undefined, length = 0, isRetained = false): void {
    if (this.#isFinished) return
    this.#isFinished = true
    this.#flow?.count(0)
    this.session.writer.reset(!isRetained)
    this.#respond(body, length)
  }
}

/** The reply to a write whose barrier has failed. */
export function writeErrorOf(barrier: Barrier, wait: number): Buffer {
  return barrier.isDiscarded(wait) ? DISCARDED : UNCOMMITTED
}

/** Returns the permit of the session's current request, or undefined if that is not a forwarded write. */
export function writePermitOf({ connection }: Session): WritePermit | undefined {
  return connection instanceof Forwarded ? connection.writePermit : undefined
}
