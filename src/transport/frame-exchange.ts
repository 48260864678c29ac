/**
 * Tracks a link's traffic in both directions: the output queue, outgoing requests awaiting a reply, and incoming
 * requests not yet replied to.
 *
 * All link limits are enforced here. Beyond them, new frames are dropped or fail, the peer's requests are refused, and
 * replies that the peer is not reading are replaced by failures. This side never stops reading, so two saturated nodes
 * cannot deadlock.
 */

import type { Buffer } from 'node:buffer'
import { areFields } from '../../gossip/index.ts'
import { slabBytes } from '../../resp/index.ts'
import { Breaker } from './circuit-breaker.ts'
import { type Compression, compressFrame, VALUE_BYTES_MIN } from './compression.ts'
import { Distance } from './distance.ts'
import {
  fixedBytesOf,
  hasCapacityFor,
  longBodyBytesMax,
  prefixBytes,
  slowestBytesPerMs,
  writeFixed,
} from './frame.ts'
import type { FlushableLink, LinkContext, PreambleLink } from './link-context.ts'
import { Output } from './link-output.ts'
import { type Callback, EMPTY_BODY, type FailReason, type LinkLimits } from './link-ports.ts'
import { detailLengthMax } from './link-verbs.ts'
import { type PendingRequest, PendingRequests } from './pending-requests.ts'
import { SequenceMap } from './sequence-map.ts'
import { isOpenToEdgeKeys, linkVerbNumberMax, type VerbSpec, verbs } from './verbs.ts'

/** Added to the size of every request, however short, when limits are checked. */
const overheadBytes = 64

/** Weight of the latest reply in the moving average. */
const LATENCY_EWMA_WEIGHT = 1 / 16

/**
 * Failure reasons, indexed by wire code. An unknown code is treated as `unanswered`: the request may have been
 * executed.
 */
const FAILURES: readonly FailReason[] = ['refused', 'overload', 'unanswered']

const WITHDRAWN = 'the node has withdrawn from replication because of its disk'

export class Exchange {
  readonly context: LinkContext
  readonly output: Output
  readonly pending: PendingRequests
  readonly breaker: Breaker
  /** Incoming requests that have not been replied to yet, with their verbs. */
  readonly inboundRequests: SequenceMap<VerbSpec>
  /** Set if both sides have agreed on it. */
  compression: Compression | undefined
  /** Moving average of reply latency, including pings. */
  replyLatencyMs: number
  readonly distance = new Distance()
  /** Whether new frames may be queued. */
  isAccepting: boolean
  /**
   * Set while the link handles a chunk of input. What it queues meanwhile, such as an ack, is written right after the chunk.
   * Usually no more input arrives in this event loop iteration, so waiting for its end would only add latency.
   */
  isReading = false
  #hasAnswer = false
  readonly #link: FlushableLink & PreambleLink
  /**
   * True if this node has only the restricted credential of an edge node. Sending a verb that it does not permit
   * would make the peer close the link.
   */
  readonly #hasEdgeKey: boolean
  #isFlushScheduled: boolean
  /** The serial number of the last fencing token sent on this link. */
  #sentTokenSerial = 0

  constructor(context: LinkContext, link: FlushableLink & PreambleLink) {
    this.context = context
    this.output = new Output(context)
    this.pending = new PendingRequests()
    const { limits, ports } = context
    this.breaker = new Breaker(limits.breaker, () => ports.random(), ports.monotonicMs())
    this.inboundRequests = new SequenceMap()
    this.replyLatencyMs = 0
    this.isAccepting = true
    this.#link = link
    this.#hasEdgeKey = context.identity.keys.first?.edgeUser !== undefined
    this.#isFlushScheduled = false
  }

  send(verb: VerbSpec, fields: readonly unknown[], body: Buffer, start: number, end: number): boolean {
    requireShape(verb, fields, false)
    if (this.#hasEdgeKey && !isOpenToEdgeKeys(verb)) return false
    const bytes = end - start
    const { outputBytesMax } = this.context.limits
    const hasCapacity = hasCapacityFor(bytes, this.output.queuedBytes, outputBytesMax)
    if (!this.isAccepting || !hasCapacity || bytes > verb.bodyBytesMax) {
      this.context.counters.framesDropped++
      if (!hasCapacity) this.context.counters.framesShed++
      return false
    }
    this.put(verb, 0, fields, body, start, end)
    return true
  }

  request(
    verb: VerbSpec,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start: number,
    end: number,
  ): void {
    requireShape(verb, fields, true)
    if (this.#hasEdgeKey && !isOpenToEdgeKeys(verb))
      return this.context.fail(callback, 'refused', 'this node has only an edge key')
    if (this.#needsBadDisk(verb)) return this.context.fail(callback, 'refused', WITHDRAWN)
    this.context.counters.requests++
    if (!this.isAccepting) {
      this.context.fail(callback, 'closed', 'the link is gone')
      return
    }
    const bytes = end - start + overheadBytes
    const error = this.#admitOutgoing(verb, bytes, deadlineMs)
    if (error !== '') {
      this.context.fail(callback, 'overload', error)
      return
    }
    const correlation = this.#trackRequest(verb, bytes, deadlineMs, callback)
    this.put(verb, correlation, fields, body, start, end)
  }

  /** Sends a link-level request, exempt from all limits. Returns its correlation ID. */
  forceRequest(verb: VerbSpec, fields: readonly unknown[], deadlineMs: number, callback: Callback): number {
    const correlation = this.#trackRequest(verb, overheadBytes, deadlineMs, callback)
    this.put(verb, correlation, fields, EMPTY_BODY, 0, 0)
    return correlation
  }

  reply(correlation: number, fields: readonly unknown[], body: Buffer, start: number, end: number): void {
    const request = this.#markReplied(correlation)
    const findValues = this.compression?.inReplies.get(request)
    const bytes = end - start
    if (bytes > longBodyBytesMax) {
      this.putFailure(correlation, 'unanswered', 'the reply is too long')
    } else if (this.context.gate?.isWithdrawn === true && request.waitsForDisk === true) {
      this.putFailure(correlation, 'unanswered', WITHDRAWN)
    } else if (!hasCapacityFor(bytes, this.output.queuedBytes, this.context.limits.replyBytesMax)) {
      this.context.counters.repliesWithheld++
      this.putFailure(correlation, 'unanswered', 'the peer is not reading its replies')
    } else {
      this.put(verbs.reply, correlation, fields, body, start, end, findValues, request.waitsForDisk)
    }
  }

  fail(correlation: number, detail: string, mayHaveExecuted: boolean): void {
    this.#markReplied(correlation)
    this.putFailure(correlation, mayHaveExecuted ? 'unanswered' : 'refused', detail)
  }

  /** Queues a frame, exempt from all limits. Returns its serial number, or 0 if it was compressed. */
  put(
    verb: VerbSpec,
    correlation: number,
    fields: readonly unknown[],
    body: Buffer,
    start: number,
    end: number,
    findValues = this.compression?.inFrames.get(verb),
    waitsForDisk = verb.waitsForDisk,
  ): number {
    const { counters, gate, headers } = this.context
    this.#sendPreamble()
    if (verb.number > linkVerbNumberMax && verb.isRoutine !== true) counters.workFrames++
    const mayCompress = findValues !== undefined && end - start >= VALUE_BYTES_MIN
    const fixedBytes = mayCompress ? 0 : fixedBytesOf(fields)
    const header = fixedBytes === 0 ? headers.encode(verb.number, correlation, fields) : undefined
    const headerBytes = header?.length ?? fixedBytes
    const compressed = mayCompress
      ? compressFrame(header!, body.subarray(start, end), findValues, this.compression!.zlib)
      : undefined
    if (compressed !== undefined) {
      counters.bytesSaved += headerBytes + end - start - compressed.length
      this.put(verbs.compressed, 0, [], compressed, 0, compressed.length, undefined, waitsForDisk)
      return 0
    }
    const lsn = gate === null ? 0 : gate.lsnFor(waitsForDisk === true)
    const chunk = this.output.append(headerBytes, body, start, end, lsn)
    const headerAt = chunk.length - (end - start) - headerBytes
    if (header === undefined) writeFixed(chunk.view, headerAt, verb.number, correlation, fields)
    else chunk.bytes.set(header, headerAt)
    counters.framesOut++
    counters.bytesOut += prefixBytes + headerBytes + end - start
    this.scheduleFlush()
    return chunk.lastSerial
  }

  /**
   * Changes the body of a queued frame: its first `headBytes` become those of `body`, and the bytes of `body` from `tailStart` to `end`
   * are added to it. Returns false, and leaves it as it is, if the frame has left, is not the last one, or has no room to grow.
   */
  tryAmend(serial: number, body: Buffer, headBytes: number, tailStart: number, end: number): boolean {
    const { counters, gate } = this.context
    if (this.output.queuedBytes === 0) return false
    if (this.compression !== undefined && end - tailStart >= VALUE_BYTES_MIN) return false
    this.#sendPreamble()
    const lsn = gate === null ? 0 : gate.lsnFor(false)
    if (!this.output.tryAmend(serial, body, headBytes, tailStart, end, lsn)) return false
    counters.workFrames++
    counters.bytesOut += end - tailStart
    this.scheduleFlush()
    return true
  }

  /** Queues what the peer must know before it reads anything new. */
  #sendPreamble(): void {
    this.context.preamble?.beforeFrame(this.#link)
    if (this.context.fencingTokenSerial !== this.#sentTokenSerial) this.sendFencingToken()
  }

  sendFencingToken(): void {
    const { fencingGeneration, fencingTokenSerial, ports } = this.context
    this.#sentTokenSerial = fencingTokenSerial
    this.put(verbs.fencingToken, 0, [fencingGeneration, Math.floor(ports.monotonicMs())], EMPTY_BODY, 0, 0)
  }

  /** Schedules the link for the next flush, unless its output may be delayed to batch more frames. */
  scheduleFlush(): void {
    if (this.#isFlushScheduled || (this.context.isFlushDelayed && this.output.queuedBytes < slabBytes)) return
    if (this.isReading) {
      this.#hasAnswer = true
      return
    }
    this.#isFlushScheduled = true
    this.context.onOutput(this.#link)
  }

  /**
   * Returns true if the link must write its output now. While the wire keeps reading, the output waits for the next flush instead.
   * Each ack would let a fast sender refill its window, and a large transfer would then keep this node from all other work.
   */
  endRead(willReadAgain: boolean): boolean {
    const hasAnswer = this.#hasAnswer
    this.isReading = this.#hasAnswer = false
    if (hasAnswer && willReadAgain) this.scheduleFlush()
    return hasAnswer && !willReadAgain
  }

  onFlush(): void {
    this.#isFlushScheduled = false
  }

  /** Takes over the queue of a link that has never been up. */
  adopt(other: Exchange): void {
    this.output.takeFrom(other.output)
    other.pending.takeAll((request) => this.pending.add(request))
    // The other link may still come up and replace this one. It must then resend the state that was in its queue.
    other.#sentTokenSerial = 0
    this.scheduleFlush()
  }

  /**
   * `isDelayExpected` means the peer is busy or this process was paused, so timeouts do not count toward the circuit
   * breaker.
   */
  onTick(nowMs: number, isDelayExpected: boolean): void {
    this.pending.takeExpired(nowMs, this.context.pausableMs(), (request) => {
      if (!isDelayExpected && this.breaker.onDeadline(nowMs)) this.context.counters.circuitsOpened++
      this.context.failRequest(request, 'deadline', 'no reply in time')
    })
  }

  onClosed(reason: string): void {
    this.isAccepting = false
    this.context.counters.framesDropped += this.output.drop()
    this.pending.takeAll((request) => this.context.failRequest(request, 'closed', reason))
    this.inboundRequests.clear()
  }

  /** Returns an error message if the reply is malformed, otherwise an empty string. */
  onReply(
    correlation: number,
    fields: readonly unknown[],
    bytes: Buffer,
    bodyAt: number,
    end: number,
  ): string {
    const request = this.#takePending(correlation)
    if (request === undefined) return ''
    const shape = request.verb.reply!
    if (!areFields(shape.fields, fields) || end - bodyAt > shape.bodyBytesMax) {
      this.context.failRequest(request, 'closed', 'the reply is malformed')
      return `malformed reply to ${request.verb.name}`
    }
    const { reply } = this.context
    reply.set(correlation, fields, bytes, bodyAt, end)
    request.callback(reply)
    reply.clear()
    return ''
  }

  onFailure(correlation: number, reason: number, detail: string): void {
    const request = this.#takePending(correlation)
    if (request !== undefined) this.context.failRequest(request, FAILURES[reason] ?? 'unanswered', detail)
  }

  /** Returns true if the request was admitted and must be replied to, or false if it was refused. */
  admitRequest(correlation: number, verb: VerbSpec): boolean {
    const { counters, limits } = this.context
    if (
      this.inboundRequests.size >= limits.inboundCountMax ||
      this.output.queuedBytes > limits.outputBytesMax
    ) {
      counters.requestsRefused++
      this.putFailure(correlation, 'overload', 'too many requests are waiting')
      return false
    }
    if (this.#needsBadDisk(verb)) {
      this.putFailure(correlation, 'refused', WITHDRAWN)
      return false
    }
    this.inboundRequests.add(correlation, verb)
    return true
  }

  #needsBadDisk(verb: VerbSpec): boolean {
    return this.context.gate?.isWithdrawn === true && verb.waitsForDisk === true && verb.isMetadata !== true
  }

  /**
   * Returns undefined if the request has already failed. Ping replies do not close the circuit, since they only prove
   * the process is alive.
   */
  #takePending(correlation: number): PendingRequest | undefined {
    const request = this.pending.take(correlation)
    const nowMs = this.context.ports.monotonicMs()
    if (request === undefined) {
      this.context.counters.lateReplies++
      this.breaker.onLateReply(nowMs)
      return undefined
    }
    this.replyLatencyMs += (nowMs - request.sentAtMs - this.replyLatencyMs) * LATENCY_EWMA_WEIGHT
    this.distance.onReply(nowMs - request.sentAtMs)
    if (request.verb.number > linkVerbNumberMax) this.breaker.onReply(nowMs)
    return request
  }

  #admitOutgoing(verb: VerbSpec, bytes: number, deadlineMs: number): string {
    const { limits, ports } = this.context
    if (bytes - overheadBytes > verb.bodyBytesMax) return 'the body is too long'
    const overloadReason = this.#overloadReason(bytes, limits)
    if (overloadReason !== '') this.context.counters.requestsShed++
    if (overloadReason !== '' || deadlineMs === Number.POSITIVE_INFINITY) return overloadReason
    return this.breaker.tryAcquire(ports.monotonicMs()) ? '' : 'the peer does not reply'
  }

  #overloadReason(bytes: number, limits: LinkLimits): string {
    const { pending, output } = this
    if (pending.count >= limits.pendingCountMax) return 'too many requests are waiting'
    if (!hasCapacityFor(bytes, pending.bytes, limits.pendingBytesMax)) return 'too many bytes are waiting'
    if (!hasCapacityFor(bytes, output.queuedBytes, limits.outputBytesMax)) return 'the peer is not reading'
    return ''
  }

  #trackRequest(verb: VerbSpec, bytes: number, deadlineMs: number, callback: Callback): number {
    const correlation = this.context.correlations.next()
    if (this.pending.has(correlation)) throw new Error('a request is still pending after four billion others')
    const sentAtMs = this.context.ports.monotonicMs()
    const fromMs = verb.isPausable === true ? this.context.pausableMs() : sentAtMs
    const deadlineAtMs = fromMs + deadlineMs + bytes / slowestBytesPerMs
    this.pending.add({ correlation, verb, bytes, sentAtMs, deadlineAtMs, callback })
    return correlation
  }

  putFailure(correlation: number, reason: FailReason, detail: string): void {
    const fields = [FAILURES.indexOf(reason), detail.slice(0, detailLengthMax)]
    this.put(verbs.failure, correlation, fields, EMPTY_BODY, 0, 0)
  }

  /** Returns the verb of the request. */
  #markReplied(correlation: number): VerbSpec {
    const verb = this.inboundRequests.take(correlation)
    if (verb === undefined) throw new Error(`no pending request has the number ${correlation}`)
    return verb
  }
}

function requireShape(verb: VerbSpec, fields: readonly unknown[], isRequest: boolean): void {
  if (fields.length !== verb.fields.length || (verb.reply !== undefined) !== isRequest)
    throw new Error(`wrong fields for verb ${verb.name}`)
}
