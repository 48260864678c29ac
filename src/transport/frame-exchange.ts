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
import { copyBytes, type SlabPool, slabBytes, takeLarge, viewOf } from '../../resp/index.ts'
import { dropFirst } from '../scheduling/reused-lists.ts'
import { Breaker } from './circuit-breaker.ts'
import { type Compression, compressFrame, VALUE_BYTES_MIN } from './compression.ts'
import {
  fixedBytesOf,
  hasRoomFor,
  longBodyBytesMax,
  prefixBytes,
  slowestBytesPerMs,
  writeFixed,
  writeLengths,
} from './frame.ts'
import type { FlushableLink, LinkContext } from './link-context.ts'
import { type Callback, type FailReason, type LinkLimits, nothing } from './link-ports.ts'
import { Numbered } from './numbered.ts'
import { type PendingRequest, PendingRequests } from './pending-requests.ts'
import { detailLengthMax, isOpenToEdgeKeys, ownNumberMax, type VerbRow, verbs } from './verbs.ts'
import type { Wire } from './wires.ts'

/** Added to the size of every request, however short, when limits are checked. */
const overheadBytes = 64

/** Weight of the latest reply in the moving average. */
const ANSWER_SHARE = 1 / 16

/**
 * Failure reasons, indexed by wire code. An unknown code is treated as `unanswered`: the request may have been
 * executed.
 */
const FAILURES: readonly FailReason[] = ['refused', 'overload', 'unanswered']

export class Exchange {
  readonly context: LinkContext
  readonly output: Output
  readonly pending: PendingRequests
  readonly breaker: Breaker
  /** Incoming requests that have not been replied to yet, with their verbs. */
  readonly owed: Numbered<VerbRow>
  /** Set if both sides have agreed on it. */
  compression: Compression | undefined
  /** Moving average of reply latency, including pings. */
  answerMs: number
  /** Whether new frames may be queued. */
  isAccepting: boolean
  readonly #link: FlushableLink
  /** With an edge key, sending a restricted verb would make the peer close the link. */
  readonly #hasEdgeKey: boolean
  #isAnnounced: boolean
  /** The last placement epoch sent on this link. */
  #sentEpoch = 0
  /** The value of `context.acceptedCount` when accepted frames were last reported on this link. */
  #sentTakenCount = 0
  /** The serial number of the last fencing token sent on this link. */
  #sentTokenSerial = 0

  constructor(context: LinkContext, link: FlushableLink) {
    this.context = context
    this.output = new Output(context)
    this.pending = new PendingRequests()
    const { limits, ports } = context
    this.breaker = new Breaker(limits.breaker, () => ports.random(), ports.monotonicMs())
    this.owed = new Numbered()
    this.answerMs = 0
    this.isAccepting = true
    this.#link = link
    this.#hasEdgeKey = context.identity.keys.first?.edgeUser !== undefined
    this.#isAnnounced = false
  }

  send(verb: VerbRow, fields: readonly unknown[], body: Buffer, start: number, end: number): boolean {
    requireShape(verb, fields, false)
    if (this.#hasEdgeKey && !isOpenToEdgeKeys(verb)) return false
    const bytes = end - start
    const { outputBytesMax } = this.context.limits
    const hasRoom = hasRoomFor(bytes, this.output.queuedBytes, outputBytesMax)
    if (!this.isAccepting || !hasRoom || bytes > verb.bodyBytesMax) {
      this.context.counters.framesDropped++
      if (!hasRoom) this.context.counters.framesShed++
      return false
    }
    this.put(verb, 0, fields, body, start, end)
    return true
  }

  request(
    verb: VerbRow,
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
    this.context.counters.requests++
    if (!this.isAccepting) {
      this.context.fail(callback, 'closed', 'the link is gone')
      return
    }
    const bytes = end - start + overheadBytes
    const error = this.#refusal(verb, bytes, deadlineMs)
    if (error !== '') {
      this.context.fail(callback, 'overload', error)
      return
    }
    const correlation = this.#awaitAnswer(verb, bytes, deadlineMs, callback)
    this.put(verb, correlation, fields, body, start, end)
  }

  /** Sends a link-level request, exempt from all limits. Returns its correlation ID. */
  forceRequest(verb: VerbRow, fields: readonly unknown[], deadlineMs: number, callback: Callback): number {
    const correlation = this.#awaitAnswer(verb, overheadBytes, deadlineMs, callback)
    this.put(verb, correlation, fields, nothing, 0, 0)
    return correlation
  }

  answer(correlation: number, fields: readonly unknown[], body: Buffer, start: number, end: number): void {
    const request = this.owed.get(correlation)
    const findValues = this.compression?.inReplies.get(request!)
    this.#markReplied(correlation)
    const bytes = end - start
    if (bytes > longBodyBytesMax) {
      this.putFailure(correlation, 'unanswered', 'the reply is too long')
    } else if (!hasRoomFor(bytes, this.output.queuedBytes, this.context.limits.answersBytesMax)) {
      this.context.counters.repliesWithheld++
      this.putFailure(correlation, 'unanswered', 'the peer is not reading its replies')
    } else {
      this.put(verbs.answer, correlation, fields, body, start, end, findValues, request!.waitsForDisk)
    }
  }

  fail(correlation: number, detail: string, isOpen: boolean): void {
    this.#markReplied(correlation)
    this.putFailure(correlation, isOpen ? 'unanswered' : 'refused', detail)
  }

  /** Queues a frame, exempt from all limits. */
  put(
    verb: VerbRow,
    correlation: number,
    fields: readonly unknown[],
    body: Buffer,
    start: number,
    end: number,
    findValues = this.compression?.inFrames.get(verb),
    waitsForDisk = verb.waitsForDisk,
  ): void {
    const { counters, epoch, gate, headers, takenCount } = this.context
    if (takenCount !== this.#sentTakenCount) this.#sendTaken()
    if (epoch.number !== this.#sentEpoch) this.sendEpoch()
    if (this.context.fencingTokenSerial !== this.#sentTokenSerial) this.sendFencingToken()
    if (verb.number > ownNumberMax && verb.isRoutine !== true) counters.workFrames++
    const mayCompress = findValues !== undefined && end - start >= VALUE_BYTES_MIN
    const fixedBytes = mayCompress ? 0 : fixedBytesOf(fields)
    const header = fixedBytes === 0 ? headers.encode(verb.number, correlation, fields) : undefined
    const headerBytes = header?.length ?? fixedBytes
    const compressed = mayCompress
      ? compressFrame(header!, body.subarray(start, end), findValues, this.compression!.zlib)
      : undefined
    if (compressed !== undefined) {
      counters.bytesSaved += headerBytes + end - start - compressed.length
      return this.put(verbs.compressed, 0, [], compressed, 0, compressed.length, undefined, waitsForDisk)
    }
    const ticket = gate === null ? 0 : gate.ticketFor(waitsForDisk === true)
    const parcel = this.output.append(headerBytes, body, start, end, ticket)
    const headerAt = parcel.length - (end - start) - headerBytes
    if (header === undefined) writeFixed(parcel.view, headerAt, verb.number, correlation, fields)
    else parcel.bytes.set(header, headerAt)
    counters.framesOut++
    counters.bytesOut += prefixBytes + headerBytes + end - start
    this.announce()
  }

  sendEpoch(): void {
    const { number, term } = this.context.epoch
    this.#sentEpoch = number
    this.put(verbs.epoch, 0, [number, term], nothing, 0, 0)
  }

  sendFencingToken(): void {
    const { fencingGeneration, fencingTokenSerial, ports } = this.context
    this.#sentTokenSerial = fencingTokenSerial
    this.put(verbs.fencingToken, 0, [fencingGeneration, Math.floor(ports.monotonicMs())], nothing, 0, 0)
  }

  #sendTaken(): void {
    const sentCount = this.#sentTakenCount
    this.#sentTakenCount = this.context.takenCount
    for (const { count, fields, id } of this.context.taken.values())
      if (count > sentCount) this.put(verbs.taken, 0, fields, id, 0, id.length)
  }

  /** Schedules the link for the next flush, unless its output may be delayed to batch more frames. */
  announce(): void {
    if (this.#isAnnounced || (this.context.isFlushDelayed && this.output.queuedBytes < slabBytes)) return
    this.#isAnnounced = true
    this.context.onOutput(this.#link)
  }

  onFlush(): void {
    this.#isAnnounced = false
  }

  /** Takes over the queue of a link that has never been up. */
  adopt(other: Exchange): void {
    this.output.takeFrom(other.output)
    other.pending.takeAll((request) => this.pending.add(request))
    this.announce()
  }

  /**
   * `isDelayExpected` means the peer is busy or this process was paused, so timeouts do not count toward the circuit
   * breaker.
   */
  onTick(nowMs: number, isExcused: boolean): void {
    this.pending.takeExpired(nowMs, this.context.pausableMs(), (request) => {
      if (!isExcused && this.breaker.onDeadline(nowMs)) this.context.counters.circuitsOpened++
      this.context.failRequest(request, 'deadline', 'no reply in time')
    })
  }

  onClosed(reason: string): void {
    this.isAccepting = false
    this.context.counters.framesDropped += this.output.drop()
    this.pending.takeAll((request) => this.context.failRequest(request, 'closed', reason))
    this.owed.clear()
  }

  /** Returns an error message if the reply is malformed, otherwise an empty string. */
  onAnswer(
    correlation: number,
    fields: readonly unknown[],
    bytes: Buffer,
    bodyAt: number,
    end: number,
  ): string {
    const request = this.#takePending(correlation)
    if (request === undefined) return ''
    const shape = request.verb.answer!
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
  admitRequest(correlation: number, verb: VerbRow): boolean {
    const { counters, limits } = this.context
    if (this.owed.size >= limits.owedCountMax || this.output.queuedBytes > limits.outputBytesMax) {
      counters.requestsRefused++
      this.putFailure(correlation, 'overload', 'too many requests are waiting')
      return false
    }
    this.owed.add(correlation, verb)
    return true
  }

  /**
   * Returns undefined if the request has already failed. Ping replies do not close the circuit, since they only prove
   * the process is alive.
   */
  #takePending(correlation: number): PendingRequest | undefined {
    const request = this.pending.take(correlation)
    const nowMs = this.context.ports.monotonicMs()
    if (request === undefined) {
      this.context.counters.lateAnswers++
      this.breaker.onLateAnswer(nowMs)
      return undefined
    }
    this.answerMs += (nowMs - request.sentAtMs - this.answerMs) * ANSWER_SHARE
    if (request.verb.number > ownNumberMax) this.breaker.onAnswer(nowMs)
    return request
  }

  #refusal(verb: VerbRow, bytes: number, deadlineMs: number): string {
    const { limits, ports } = this.context
    if (bytes - overheadBytes > verb.bodyBytesMax) return 'the body is too long'
    const fullness = this.#fullness(bytes, limits)
    if (fullness !== '') this.context.counters.requestsShed++
    if (fullness !== '' || deadlineMs === Number.POSITIVE_INFINITY) return fullness
    return this.breaker.tryAcquire(ports.monotonicMs()) ? '' : 'the peer does not reply'
  }

  #fullness(bytes: number, limits: LinkLimits): string {
    const { pending, output } = this
    if (pending.count >= limits.pendingCountMax) return 'too many requests are waiting'
    if (!hasRoomFor(bytes, pending.bytes, limits.pendingBytesMax)) return 'too many bytes are waiting'
    if (!hasRoomFor(bytes, output.queuedBytes, limits.outputBytesMax)) return 'the peer is not reading'
    return ''
  }

  #awaitAnswer(verb: VerbRow, bytes: number, deadlineMs: number, callback: Callback): number {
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
    this.put(verbs.failure, correlation, fields, nothing, 0, 0)
  }

  #markReplied(correlation: number): void {
    if (this.owed.take(correlation) === undefined)
      throw new Error(`no pending request has the number ${correlation}`)
  }
}

function requireShape(verb: VerbRow, fields: readonly unknown[], isRequest: boolean): void {
  if (fields.length !== verb.fields.length || (verb.answer !== undefined) !== isRequest)
    throw new Error(`wrong fields for verb ${verb.name}`)
}

interface Parcel {
  bytes: Buffer
  view: DataView
  length: number
  framesCount: number
  /** The chunk is not sent until the WAL is synced up to this LSN. */
  ticket: number
}

/**
 * A link's queue of unsent frames.
 *
 * Frames queued between flushes are packed into a slab and sent in one write; a large frame gets its own buffer. A
 * chunk (the bytes of one write) always contains whole frames. After a write returns false, nothing more is written
 * until the socket drains.
 */
class Output {
  /** Unsent bytes, including those of a write that has not drained. */
  queuedBytes: number
  readonly #context: LinkContext
  readonly #slabs: SlabPool
  /** Oldest first; the last one may still grow. */
  #parcels: Parcel[]
  /** True while the socket holds the first chunk and has not drained. */
  #isBlocked: boolean

  constructor(context: LinkContext) {
    this.queuedBytes = 0
    this.#context = context
    this.#slabs = context.slabs
    this.#parcels = []
    this.#isBlocked = false
  }

  get isEmpty(): boolean {
    return this.queuedBytes === 0
  }

  get isBlocked(): boolean {
    return this.#isBlocked
  }

  /** Memory allocated for the queue. */
  get allocatedBytes(): number {
    let total = 0
    for (const parcel of this.#parcels) total += parcel.bytes.length
    return total
  }

  get framesCount(): number {
    let total = 0
    for (const parcel of this.#parcels) total += parcel.framesCount
    return total
  }

  /** Copies the frame to the end of the returned chunk. The caller fills in the header. */
  append(headerBytes: number, body: Uint8Array, start: number, end: number, ticket: number): Parcel {
    const bytes = prefixBytes + headerBytes + end - start
    const parcel = ticket === 0 ? this.#parcelFor(bytes) : this.#gatedParcelFor(bytes, ticket)
    const bodyAt = writeLengths(parcel.view, parcel.length, headerBytes, end - start) + headerBytes
    copyBytes(body, start, end, parcel.bytes, bodyAt)
    parcel.length += bytes
    parcel.framesCount++
    this.queuedBytes += bytes
    return parcel
  }

  /**
   * Writes a handshake frame ahead of the queue, which is held until the handshake completes. Takes ownership of
   * `frame`.
   */
  writeFirst(wire: Wire, frame: Buffer): void {
    this.queuedBytes += frame.length
    this.#parcels.unshift({
      bytes: frame,
      view: viewOf(frame),
      length: frame.length,
      framesCount: 0,
      ticket: 0,
    })
    if (wire.write(frame)) this.#finish(this.#parcels.shift()!)
    else this.#isBlocked = true
  }

  /** Returns false if frames are waiting for a WAL sync. */
  flush(wire: Wire): boolean {
    let taken = 0
    while (taken < this.#parcels.length && !this.#isBlocked) {
      const parcel = this.#parcels[taken]!
      if (parcel.ticket !== 0 && parcel.ticket > this.#context.gate!.synced) break
      const { bytes, length } = parcel
      if (wire.write(length === bytes.length ? bytes : bytes.subarray(0, length))) {
        this.#finish(parcel)
        taken++
      } else {
        this.#isBlocked = true
      }
    }
    dropFirst(this.#parcels, taken)
    return this.#isBlocked || this.#parcels.length === 0
  }

  /** Call when the socket has released the first chunk. Returns its length in bytes. */
  onDrain(): number {
    if (!this.#isBlocked) return 0
    this.#isBlocked = false
    const parcel = this.#parcels.shift()!
    this.#finish(parcel)
    return parcel.length
  }

  /** Moves the chunks that `other` has not started writing to the end of this queue. */
  takeFrom(other: Output): void {
    const untouched = other.#parcels.splice(other.#isBlocked ? 1 : 0)
    for (const parcel of untouched) {
      this.#parcels.push(parcel)
      this.queuedBytes += parcel.length
      other.queuedBytes -= parcel.length
    }
  }

  /**
   * Clears the queue and returns the number of unsent frames. The socket may still reference their buffers, so they are
   * not reused.
   */
  drop(): number {
    const count = this.framesCount
    this.#parcels = []
    this.queuedBytes = 0
    this.#isBlocked = false
    return count
  }

  /** Starts a new chunk if this frame would make earlier ones wait for an additional sync. */
  #gatedParcelFor(bytes: number, ticket: number): Parcel {
    const { synced, syncing } = this.#context.gate!
    const lastTicket = this.#parcels.at(-1)?.ticket ?? 0
    const isApart = ticket > synced && ticket > lastTicket && lastTicket <= syncing
    const parcel = isApart ? this.#newParcel(bytes) : this.#parcelFor(bytes)
    parcel.ticket = Math.max(parcel.ticket, ticket)
    return parcel
  }

  #parcelFor(bytes: number): Parcel {
    const last = this.#parcels.length === 0 ? undefined : this.#parcels[this.#parcels.length - 1]
    const isWithWire = this.#isBlocked && this.#parcels.length === 1
    if (last !== undefined && !isWithWire && last.bytes.length - last.length >= bytes) return last
    return this.#newParcel(bytes)
  }

  #newParcel(bytes: number): Parcel {
    const fresh = bytes <= slabBytes ? this.#slabs.take() : takeLarge(bytes)
    const parcel: Parcel = { bytes: fresh, view: viewOf(fresh), length: 0, framesCount: 0, ticket: 0 }
    this.#parcels.push(parcel)
    return parcel
  }

  #finish(parcel: Parcel): void {
    this.queuedBytes -= parcel.length
    this.#slabs.give(parcel.bytes)
  }
}
