/**
 * One client connection. Parses and runs requests and sends the replies in order, batched into one write per event loop
 * iteration. The only active client has nothing to be batched with, and gets its replies as soon as they are complete.
 *
 * Requests run in turns: bounded batches, after which other connections get to run. Each reason to pause a connection
 * is one bit in `#pauseFlags`, and requests run only while no bit is set.
 */
import type { Buffer } from 'node:buffer'
import type { Args } from './args.ts'
import {
  type AccountOwner,
  type ClientMemory,
  largeRequestBytes,
  type MemoryAccount,
  MemoryMeter,
  type PermitWaiter,
} from './client-memory.ts'
import {
  type ConnectionLimits,
  type ConnectionStats,
  counterByCloseReason,
  type OutputLimits,
  unlimitedOutput,
} from './limits.ts'
import { longReplyBytesMin, ReplyQueue } from './reply-queue.ts'
import { ReplyWriter } from './reply-writer.ts'
import { FAILED, READY, RequestParser } from './request-parser.ts'
import type { RequestScan } from './request-scan.ts'
import { RequestsInProgress } from './requests-in-progress.ts'
import { type SlabPool, slabBytes } from './slab-pool.ts'
import { OutputLimiter, SlowRequestDetector, timeoutReason } from './slow-clients.ts'

const BLOCKED = 1
const OUTPUT_FULL = 2
const TURN_EXHAUSTED = 4
const PENDING_FULL = 8
const CLOSING = 16
const HELD = 32
const AWAITING_MEMORY = 64
/** The clock is checked once per this many requests. */
const REQUESTS_PER_CLOCK_CHECK = 16
/** Less new output than this is charged only when it is flushed, so that short messages cost nothing extra. */
const unchargedBytesMax = 16 * 1024

// Ports
//
// A connection reaches the socket, the commands and other connections only through these interfaces. Ports never call
// back synchronously: results arrive later as events.

/** The remote and local 'address:port'. Resolved lazily, because that takes system calls. */
export interface Endpoints {
  readonly remote: string
  readonly local: string
  /** Set for a client of a Unix socket. Both of its addresses are then 'path:0', as in Redis. */
  readonly socketPath?: string | undefined
  readonly isTls?: boolean | undefined
  /** The user named by the client's verified certificate. */
  readonly certificateName?: string | undefined
}

/** The socket operations that a connection uses. */
export interface Sink extends Endpoints {
  /** Set if the requests come from another connection, which is charged for them and decides when its permit ends. */
  readonly account?: MemoryAccount | undefined
  /** Sends the first `length` bytes. Returns the number of bytes still queued for the kernel. */
  write(bytes: Buffer, length: number): number
  pauseReading(): void
  resumeReading(): void
  /** Closes the stream after all written bytes were sent. */
  close(): void
  destroy(): void
}

/** Processes the requests of a connection. */
export interface ConnectionHandler {
  readonly isAuthenticated: boolean
  /** The size of the requests that are queued in an open transaction. */
  readonly transactionBytes?: number
  /** Other memory that is kept for this client, such as its subscriptions. */
  readonly stateBytes?: number
  /** The client must not be disconnected to free memory. */
  readonly isNoEvict?: boolean
  /** Called only while memory is short. Must have no side effects, because the request may have to wait. */
  estimateReplyBytes?(args: Args): number
  /** Called before each batch of requests. They all use `nowMs` as the current time. */
  onTurnStart?(nowMs: number): void
  onTurnEnd?(): void
  /** Called once per turn with several requests. Return true to receive `onLookAhead` calls. */
  shouldScan?(): boolean
  /** A prefetch hint: `scan` contains the keys of the upcoming requests. */
  onLookAhead?(scan: RequestScan): void
  onRequest(args: Args): void
  /** Called when queued output has been written to the kernel. */
  onDrain?(): void
  onClose(reason: CloseReason): void
}

/** What the turn queue needs from a connection. */
export interface Schedulable {
  readonly id: number
  isDirty: boolean
  isCorked: boolean
  readonly isStreaming: boolean
  readonly isRunning: boolean
  readonly pending: { readonly openCount: number; readonly hasReleasable: boolean }
  onTurn(nowMs: number): void
  flush(): void
}

/** Schedules connections. */
export interface TurnScheduler {
  /** Calls `onTurn` after the other waiting connections had their turn. */
  later(connection: Schedulable): void
  /** Calls `flush` when the current chunk or turn ends. */
  dirty(connection: Schedulable): void
}

export type CloseReason =
  | 'client'
  | 'closed'
  | 'error'
  | 'killed'
  | 'idle'
  | 'slow-request'
  | 'query-buffer-limit'
  | 'output-buffer-limit'

/** Shared by all connections of a listener. */
export interface ConnectionContext {
  readonly args: Args
  readonly scan: RequestScan
  readonly slabs: SlabPool
  readonly limits: ConnectionLimits
  readonly stats: ConnectionStats
  readonly memory: ClientMemory
  readonly turns: TurnScheduler
  readonly clock: { nowMs(): number }
  /** See `ServerOptions.hasDeferredWork`. */
  readonly hasDeferredWork?: (() => boolean) | undefined
}

export class Connection implements AccountOwner, PermitWaiter {
  readonly id: number
  readonly writer: ReplyWriter
  /** Exposed for inspecting pending replies and replacing those queued behind an open placeholder. */
  readonly pending: ReplyQueue
  readonly handler: ConnectionHandler
  readonly ends: Endpoints
  outputLimits: OutputLimits = unlimitedOutput()
  /** Exempts subscribers and monitors, which are normally idle, from `timeout`. */
  isIdleExempt = false
  /** When the client was last seen authenticated; before that, when it connected. */
  lastAuthenticatedMs: number
  lastActiveMs: number
  bytesIn = 0
  bytesOut = 0
  requests = 0
  /** True while a request runs: output must not be sent in the middle of a reply. */
  isRunning = false
  /** True while the handler has a request: anything written to `writer` now becomes part of its reply. */
  isReplying = false
  isDirty = false
  /** True while output is briefly delayed so that it can be sent together with pending replies. */
  isCorked = false
  /** True if the latest requests arrived while earlier ones were still waiting for their replies. */
  isStreaming = false
  isClosed = false
  readonly #context: ConnectionContext
  readonly #sink: Sink
  readonly #parser: RequestParser
  readonly #meter: MemoryMeter
  readonly #inProgress = new RequestsInProgress()
  readonly #outputLimiter = new OutputLimiter()
  readonly #slowRequestDetector = new SlowRequestDetector()
  #nowMs: number
  #pauseFlags = 0
  /** Calls of `hold` without a `release` yet. */
  #holdsCount = 0
  #isScheduled = false
  /** True from a turn of the only active client until its replies are complete. */
  #repliesAtOnce = false
  #isReadingPaused = false
  #hasEnded = false
  #isSinkClosed = false
  #isHandlerClosed = false
  #closeReason: CloseReason = 'client'
  #sinkBytes = 0
  #replyStart = 0
  /** Messages to send after the current reply, if any. */
  #afterReply: Buffer[] | null = null
  #afterReplyBytes = 0
  /** `queuedBytes` when the client's memory was last measured. */
  #measuredBytes = 0
  /** When output last made progress: the client read some, or a write began on an empty queue. */
  outputProgressMs: number

  constructor(
    id: number,
    context: ConnectionContext,
    sink: Sink,
    nowMs: number,
    createHandler: (connection: Connection) => ConnectionHandler,
  ) {
    this.id = id
    this.writer = new ReplyWriter(context.slabs)
    this.lastAuthenticatedMs = nowMs
    this.lastActiveMs = nowMs
    this.#context = context
    this.#sink = sink
    this.ends = sink
    this.#parser = new RequestParser(context.limits.parser)
    this.pending = new ReplyQueue(this.writer, context.slabs, this)
    this.#nowMs = nowMs
    this.outputProgressMs = nowMs
    this.handler = createHandler(this)
    this.#meter = new MemoryMeter(context.memory, sink.account ?? context.memory.open(this))
  }

  get remoteAddress(): string {
    return this.ends.remote
  }

  get isEvictable(): boolean {
    return this.handler.isNoEvict !== true
  }

  get isWaitingForServer(): boolean {
    return !this.hasUnsent && (this.pending.count > 0 || (this.#pauseFlags & (BLOCKED | HELD)) !== 0)
  }

  get isBlocked(): boolean {
    return (this.#pauseFlags & BLOCKED) !== 0
  }

  get isClosing(): boolean {
    return (this.#pauseFlags & CLOSING) !== 0
  }

  /** Request bytes that have not run yet. */
  get pendingBytes(): number {
    return this.#parser.pendingBytes
  }

  /** Memory used by unread request bytes. */
  get bufferBytes(): number {
    return this.#parser.bufferBytes
  }

  /** All reply bytes that the client has not read yet. */
  get queuedBytes(): number {
    const { output, waitingBytes } = this.pending
    return this.#sinkBytes + this.writer.length + output.length + waitingBytes + this.#afterReplyBytes
  }

  /** The memory that a closed connection would keep from being freed. */
  get retainedBytes(): number {
    const { stateBytes = 0, transactionBytes = 0 } = this.handler
    return this.bufferBytes + this.queuedBytes + stateBytes + transactionBytes
  }

  /** The part of `queuedBytes` that is ready to send and not blocked behind a pending reply. */
  get unsentBytes(): number {
    const { isInUse, output } = this.pending
    return this.#sinkBytes + (isInUse ? output.length : this.writer.length)
  }

  /** True if output is still queued for the kernel. */
  get hasUnsent(): boolean {
    return this.#sinkBytes > 0
  }

  /** With `isOnlySender`, the replies to this chunk may be sent as soon as they are complete, even within this call. */
  onChunk(chunk: Buffer, nowMs: number, length = chunk.length, isOnlySender = false): void {
    this.#nowMs = nowMs
    this.lastActiveMs = nowMs
    this.bytesIn += length
    this.#context.stats.bytesIn += length
    if (this.isClosed || (this.#pauseFlags & CLOSING) !== 0) return
    this.isStreaming = this.pending.openCount > 0
    this.#parser.feed(chunk, 0, length)
    this.#inProgress.onReceived(length)
    if (this.#pauseFlags === 0) this.#run(isOnlySender)
    else {
      this.#parser.endOfChunk()
      this.#measureMemory()
      this.#updateReading()
    }
  }

  onTurn(nowMs: number): void {
    this.#nowMs = nowMs
    this.#isScheduled = false
    const wasWaiting = this.#awaitsMemory()
    this.#pauseFlags &= ~(TURN_EXHAUSTED | AWAITING_MEMORY)
    try {
      if (this.#pauseFlags === 0) this.#run(false)
      else this.#updateReading()
    } finally {
      if (wasWaiting && !this.#awaitsMemory()) this.#context.memory.cancelWait(this.#meter.account)
    }
  }

  onPermitAvailable(): void {
    this.#schedule()
  }

  evict(): void {
    this.destroy('killed')
    this.#discardOutput()
  }

  /** The socket has sent output; `stillQueued` bytes remain. */
  onDrain(stillQueued = 0): void {
    if (stillQueued < this.#sinkBytes) this.outputProgressMs = this.#nowMs
    this.#sinkBytes = stillQueued
    this.flush()
    if (!this.isClosed) this.#checkOutputLimits()
    this.handler.onDrain?.()
  }

  /** Handles EOF from the client. Requests already received still get replies, unless the connection is blocked. */
  onEnd(): void {
    this.#hasEnded = true
    if (this.isBlocked) this.destroy('client')
    else if (this.#pauseFlags === 0) this.closeAfterFlush('client')
  }

  onTick(nowMs: number): void {
    this.#nowMs = nowMs
    const { limits, stats } = this.#context
    if (this.isClosed) {
      // After `closeWithReadyReplies`, the socket waits for the client.
      if (nowMs - this.outputProgressMs > limits.closeLingerMs) this.#sink.destroy()
      return
    }
    if (this.handler.isAuthenticated) this.lastAuthenticatedMs = nowMs
    this.#checkOutputLimits()
    if (this.isClosing) {
      // Progress on large output is visible only every few megabytes, which can take a slow reader longer than the linger time.
      const timeoutMs =
        this.#sinkBytes > limits.outputPauseBytes ? limits.stuckOutputMs : limits.closeLingerMs
      if (nowMs - this.outputProgressMs > timeoutMs) this.destroy(this.#closeReason)
      return
    }
    if (this.#awaitsMemory()) {
      // The server is not reading, so the client is neither idle nor slow.
      this.lastActiveMs = nowMs
      this.#slowRequestDetector.reset()
    }
    const isRequestTooSlow = this.#pauseFlags === 0 && this.#slowRequestDetector.isTooSlow(limits, nowMs)
    const reason = isRequestTooSlow ? 'slow-request' : timeoutReason(this, limits, nowMs)
    if (reason === undefined) return
    stats[counterByCloseReason[reason]]++
    this.destroy(reason)
  }

  /** A command threw: remove the partial reply and close this connection only. */
  onFault(): void {
    this.isReplying = false
    this.isRunning = false
    this.#context.stats.internalErrors++
    this.#context.args.clear()
    this.writer.truncate(Math.max(this.#replyStart, this.pending.fixedLength))
    this.writer.error('ERR internal error')
    this.closeAfterFlush('error')
    this.flush()
  }

  /** Called when the socket has closed. No further events follow. */
  onClosed(reason: CloseReason): void {
    if (this.#isHandlerClosed) return
    this.#isHandlerClosed = true
    if (!this.isClosed) this.#closeReason = this.isClosing ? this.#closeReason : reason
    this.isClosed = true
    this.#pauseFlags |= CLOSING
    this.#releaseMemory()
    this.writer.reset(true)
    this.pending.output.reset(true)
    this.pending.discard()
    this.handler.onClose(this.#closeReason)
  }

  /** Stops running requests until `unblock`, while the last command is blocked. */
  block(): void {
    this.#pauseFlags |= BLOCKED
  }

  unblock(): void {
    if (this.isBlocked) this.#clearPauseFlag(BLOCKED)
  }

  /** Applies backpressure: stops reading and running requests until every `hold` has a matching `release`. */
  hold(): void {
    this.#holdsCount++
    this.#pauseFlags |= HELD
    this.#updateReading()
  }

  release(): void {
    this.#holdsCount--
    if (this.#holdsCount === 0) this.#clearPauseFlag(HELD)
  }

  /** Reserves a placeholder for a reply that is not known yet. Later requests keep running. */
  reserveReply(): number {
    return this.pending.open()
  }

  /** Fills a placeholder. The reply is sent once all earlier output has been sent. */
  fillReply(placeholder: number, reply: Buffer, start = 0, end = reply.length): void {
    if (this.isClosed) return
    this.pending.fill(placeholder, reply, start, end)
    this.#chargeOutput()
    this.#sendReplies()
  }

  /** Like `fillReply`, but copies the bytes during the call. Requires `pending.canWriteThrough`. */
  sendReply(placeholder: number, reply: Buffer, start: number, end: number): void {
    if (this.isClosed) return
    this.pending.writeThrough(placeholder, reply, start, end)
    // Flush a long reply immediately, so that the next one can reuse the pooled output buffer (slab).
    if (end - start >= longReplyBytesMin && !this.isRunning) return this.flush()
    this.#chargeOutput()
    this.#sendReplies()
  }

  /** Sends a message after the reply that is being written, so that it does not split the reply. */
  sendAfterReply(output: Buffer): void {
    if (this.isClosed) return
    this.#afterReply ??= []
    this.#afterReply.push(output)
    this.#afterReplyBytes += output.length
    this.#chargeOutput()
  }

  /** Schedules a flush. Call after writing to `writer` outside a request. */
  markDirty(): void {
    this.#chargeOutput()
    this.#scheduleFlush()
  }

  /** Stops reading, sends all pending replies, then closes. */
  closeAfterFlush(reason: CloseReason = 'closed'): void {
    if (this.isClosed || this.isClosing) return
    this.#pauseFlags |= CLOSING
    this.#closeReason = reason
    this.outputProgressMs = this.#nowMs
    if (this.isRunning) return
    this.flush()
    this.#updateReading()
  }

  /**
   * Sends the replies that are ready, drops the others, and closes the handler before it returns. Not for use during a request.
   *
   * The socket is only half-closed. If it were destroyed, the client's next request would cause a TCP reset. The client would lose
   * the replies that it has not read yet, and might send those requests again.
   */
  closeWithReadyReplies(): void {
    this.closeAfterFlush('error')
    this.flush()
    if (this.isClosed) return
    if (!this.#isSinkClosed) this.#sink.close()
    this.onClosed('error')
  }

  /** Closes immediately. `onClosed` follows once the socket has closed. */
  destroy(reason: CloseReason): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#pauseFlags |= CLOSING
    this.#closeReason = reason
    this.#releaseMemory()
    this.#sink.destroy()
  }

  /** Sends the output that is ready. A slow client gets it in slab-sized writes, not in many small ones. */
  flush(): void {
    if (this.isClosed) return
    const output = this.pending.release()
    if (this.#sinkBytes === 0 || output.length >= slabBytes || this.isClosing) this.#send(output)
    if (this.#sinkBytes > 0 || this.pending.count > 0 || this.#pauseFlags !== 0) this.#afterFlush()
    this.#measureMemory()
  }

  /** Sends a long reply without copying it, after the output that is ready. */
  sendLong(reply: Buffer): void {
    this.#send(this.pending.output)
    this.#write(reply, reply.length)
  }

  /** Call when a turn has ended or a placeholder was filled. */
  #sendReplies(): void {
    const isComplete = this.pending.openCount === 0
    const isUrgent = isComplete && this.#repliesAtOnce && !this.isRunning && this.#pauseFlags === 0
    if (isComplete) this.#repliesAtOnce = false
    if (isUrgent && this.#context.hasDeferredWork?.() !== true) {
      this.isCorked = false
      this.flush()
    } else if (isComplete || this.pending.hasReleasable) this.#scheduleFlush()
  }

  #scheduleFlush(): void {
    if (this.isDirty || this.isClosed) return
    this.isDirty = true
    this.#context.turns.dirty(this)
  }

  #send(output: ReplyWriter): void {
    if (output.length === 0) return
    this.#write(output.bytes, output.length)
    output.reset(this.#sinkBytes === 0)
  }

  #write(bytes: Buffer, length: number): void {
    this.bytesOut += length
    this.#context.stats.bytesOut += length
    this.lastActiveMs = this.#nowMs
    if (this.#sinkBytes === 0) this.outputProgressMs = this.#nowMs
    this.#sinkBytes = this.#sink.write(bytes, length)
  }

  #afterFlush(): void {
    this.#checkOutputLimits()
    if (this.isClosed) return
    const limits = this.#context.limits
    if ((this.#pauseFlags & PENDING_FULL) !== 0 && this.pending.count <= limits.pendingMax >> 1)
      this.#clearPauseFlag(PENDING_FULL)
    if ((this.#pauseFlags & OUTPUT_FULL) !== 0 && this.queuedBytes < limits.outputResumeBytes)
      this.#clearPauseFlag(OUTPUT_FULL)
    if (this.isClosing && !this.isRunning && !this.#isSinkClosed && !this.pending.isInUse) {
      this.#isSinkClosed = true
      this.#sink.close()
    }
  }

  #clearPauseFlag(flag: number): void {
    this.#pauseFlags &= ~flag
    if (this.isRunning) return
    if (this.#parser.pendingBytes > 0 || this.#hasEnded) this.#schedule()
    this.#updateReading()
  }

  /** Runs requests until the connection is paused, the turn's budget is spent or no complete request remains. */
  #run(isOnlySender: boolean): void {
    const { args, clock, limits, memory, scan, stats } = this.#context
    const parser = this.#parser
    const { handler, requests: requestsBefore, writer } = this
    let budget = limits.commandsPerTurnMax
    const turnEndMs = this.#nowMs + limits.turnMsMax
    this.isRunning = true
    handler.onTurnStart?.(this.#nowMs)
    while (this.#pauseFlags === 0) {
      if (budget-- === 0 || (budget % REQUESTS_PER_CLOCK_CHECK === 0 && clock.nowMs() >= turnEndMs)) {
        if (parser.pendingBytes > 0) this.#pauseFlags |= TURN_EXHAUSTED
        break
      }
      const result = parser.next(args, handler.isAuthenticated)
      if (result !== READY) {
        if (result === FAILED) this.#onParseError()
        else if (memory.isThrottling) this.#admitPartialRequest()
        break
      }
      if (memory.isThrottling && !this.#admitRequest(args)) break
      const isLast = parser.pendingBytes === 0
      if (!isLast && args.requestStart >= scan.until) this.#lookAhead(args.requestStart)
      this.requests++
      this.#replyStart = writer.length
      this.isReplying = true
      handler.onRequest(args)
      this.isReplying = false
      if (this.#afterReply !== null) this.#endReply(this.#afterReply)
      if (this.#meter.account.permit !== null) this.#onPermitUsed()
      if (writer.length > limits.flushBytes) this.flush()
      if (this.pending.count >= limits.pendingMax) this.#pauseFlags |= PENDING_FULL
      if (isLast) break
    }
    this.isRunning = false
    handler.onTurnEnd?.()
    args.clear()
    scan.clear()
    parser.endOfChunk()
    this.#measureMemory()
    stats.requests += this.requests - requestsBefore
    this.#slowRequestDetector.recordProgress(
      limits,
      parser.pendingBytes,
      this.requests !== requestsBefore,
      this.bytesIn,
      this.#nowMs,
    )
    if ((this.#pauseFlags & TURN_EXHAUSTED) !== 0) this.#schedule()
    else if (this.#hasEnded && this.#pauseFlags === 0) this.closeAfterFlush('client')
    const isFlowing = this.#pauseFlags === 0 && this.#sinkBytes === 0
    this.#repliesAtOnce = isOnlySender && isFlowing
    if (isFlowing) this.#sendReplies()
    else this.flush()
    this.#updateReading()
  }

  /** Tells the handler the keys of the requests from `position` on. */
  #lookAhead(position: number): void {
    const { handler } = this
    const { scan } = this.#context
    const isFirstScan = scan.until === 0
    if (isFirstScan && handler.shouldScan?.() !== true) scan.skipAll()
    else if (this.#parser.lookAhead(scan, position)) handler.onLookAhead?.(scan)
  }

  #awaitsMemory(): boolean {
    return (this.#pauseFlags & AWAITING_MEMORY) !== 0
  }

  /** A header alone does not get a permit, or a few bytes could keep other clients waiting. */
  #admitPartialRequest(): void {
    const { expectedBytes, pendingBytes } = this.#parser
    if (
      pendingBytes >= largeRequestBytes / 2 &&
      expectedBytes >= largeRequestBytes &&
      this.handler.isAuthenticated
    )
      this.#acquireMemory(expectedBytes)
  }

  /** Returns false if the request must wait. It is then parsed again later. */
  #admitRequest(args: Args): boolean {
    // Unauthenticated clients have low limits of their own, and must not be able to hold a permit.
    if (!this.handler.isAuthenticated) return true
    const replyBytes = this.handler.estimateReplyBytes?.(args) ?? 0
    if (this.#acquireMemory(args.requestEnd - args.requestStart + replyBytes)) return true
    this.#parser.unread(args)
    return false
  }

  #acquireMemory(requestBytes: number): boolean {
    const { limits, memory } = this.#context
    // A transaction is one request, whose size is not announced.
    const isLargeTransaction = (this.handler.transactionBytes ?? 0) >= largeRequestBytes
    const bytes = isLargeTransaction ? limits.parser.queryBytesMax : requestBytes
    if (memory.acquire(this.#meter.account, bytes, this)) return true
    this.#pauseFlags |= AWAITING_MEMORY
    return false
  }

  #onPermitUsed(): void {
    this.#measureMemory()
    const { account } = this.#meter
    const isPermitOfTransaction = account.permit?.expectedBytes === this.#context.limits.parser.queryBytesMax
    const isUnfinished = isPermitOfTransaction && (this.handler.transactionBytes ?? 0) > 0
    if (account.owner === this && !isUnfinished) this.#context.memory.onRequestDone(account)
  }

  /**
   * One event can produce output for many clients, or many messages for one, before anything is flushed. The limits must
   * act while it does so, or the memory would be spent already.
   */
  #chargeOutput(): void {
    if (this.queuedBytes - this.#measuredBytes < unchargedBytesMax) return
    if (!this.isClosed) this.#checkOutputLimits()
    this.#measureMemory()
    if (this.isClosed) this.#discardOutput()
  }

  /** The socket reports its closing only in a later event loop iteration, and other clients need the memory now. */
  #discardOutput(): void {
    this.pending.discard()
    this.#afterReply = null
    this.#afterReplyBytes = 0
    // A running command may still refer to its reply.
    if (!this.isRunning) this.writer.reset(true)
    this.#measuredBytes = this.queuedBytes
  }

  #measureMemory(): void {
    if (this.isClosed) return
    this.#measuredBytes = this.queuedBytes
    const { stateBytes = 0, transactionBytes = 0 } = this.handler
    const { pendingBytes } = this.#parser
    // Until the turn ends, it is not known which of its replies must wait.
    const pendingCount = Math.max(
      this.pending.count,
      (this.#pauseFlags & BLOCKED) !== 0 || this.isRunning ? 1 : 0,
    )
    this.#inProgress.update(pendingBytes, transactionBytes, pendingCount)
    this.#meter.set(
      pendingBytes + transactionBytes + stateBytes,
      this.#inProgress.bytes + this.#measuredBytes,
    )
  }

  #releaseMemory(): void {
    const { memory } = this.#context
    const { account } = this.#meter
    if (account.owner === this) return memory.close(account)
    if (this.#awaitsMemory()) memory.cancelWait(account)
    this.#pauseFlags &= ~AWAITING_MEMORY
    this.#meter.set(0, 0)
  }

  #endReply(messages: readonly Buffer[]): void {
    this.#afterReply = null
    this.#afterReplyBytes = 0
    for (const message of messages) this.writer.raw(message, 0, message.length)
  }

  #onParseError(): void {
    const stats = this.#context.stats
    const error = this.#parser.error
    if (error === '') {
      stats.queryLimitDisconnections++
      this.destroy('query-buffer-limit')
      return
    }
    stats.protocolErrors++
    this.writer.error(error)
    this.closeAfterFlush('error')
  }

  /** Above the pause limit a connection stops running requests; above the limit of its client class it is closed. */
  #checkOutputLimits(): void {
    const queued = this.queuedBytes
    const isAuthenticated = this.handler.isAuthenticated
    const outputLimits = isAuthenticated ? this.outputLimits : this.#context.limits.unauthenticatedOutput
    if (this.#outputLimiter.isOver(outputLimits, queued, this.#nowMs)) {
      this.#context.stats.outputLimitDisconnections++
      this.destroy('output-buffer-limit')
      return
    }
    if (queued <= this.#context.limits.outputPauseBytes || (this.#pauseFlags & OUTPUT_FULL) !== 0) return
    this.#pauseFlags |= OUTPUT_FULL
    this.#updateReading()
  }

  #schedule(): void {
    if (this.#isScheduled || this.isClosed) return
    this.#isScheduled = true
    this.#context.turns.later(this)
  }

  #updateReading(): void {
    if (this.isClosed || this.isRunning) return
    const pauseFlags = this.#pauseFlags
    const shouldPause =
      (pauseFlags & CLOSING) === 0 &&
      ((pauseFlags & (OUTPUT_FULL | TURN_EXHAUSTED | PENDING_FULL | HELD | AWAITING_MEMORY)) !== 0 ||
        ((pauseFlags & BLOCKED) !== 0 && this.#parser.pendingBytes > this.#context.limits.inputPauseBytes))
    if (shouldPause === this.#isReadingPaused) return
    this.#isReadingPaused = shouldPause
    if (shouldPause) this.#sink.pauseReading()
    else this.#sink.resumeReading()
  }
}
