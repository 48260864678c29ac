/**
 * Frame exchange [Machine]: the frames of one link in both directions: the output queue, requests
 * that wait for a reply, and replies that this node owes.
 *
 * All limits of a link are enforced here. Above them new frames are dropped or fail, the peer's
 * requests are refused, and replies that the peer does not read are replaced by failures. This
 * side never stops reading, so two full sides cannot deadlock.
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

/** Reasons as numbers on the wire. An unknown number counts as `unanswered`: the request may have been executed. */
const FAILURES: readonly FailReason[] = ['refused', 'overload', 'unanswered']

export class Exchange {
  readonly context: LinkContext
  readonly output: Output
  readonly pending: PendingRequests
  readonly breaker: Breaker
  /** Requests of the peer that this node has not replied to yet, with their verbs. */
  readonly owed: Numbered<VerbRow>
  /** Set if both sides have agreed on it. */
  compression: Compression | undefined
  /** Moving average of the reply time, pings included. */
  answerMs: number
  /** Whether new frames may be queued. */
  isAccepting: boolean
  readonly #link: FlushableLink
  /** The peer would close the link at a verb that is not for edge keys. */
  readonly #hasEdgeKey: boolean
  #isAnnounced: boolean
  /** The last placement epoch that the peer was told on this link. */
  #sentEpoch = 0
  /** The same for the count of taken frames. */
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

  /** A request of the link itself, exempt from all limits. Returns its correlation. */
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

  /** Registers the link for the flush of this turn, unless its output may wait for more frames. */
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

  /** `isExcused`: the peer is busy or this process has paused, so missed deadlines do not count for the circuit breaker. */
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

  /** Returns what is wrong with the reply, or an empty string. */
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

  /** True: this node owes the peer a reply from now on. False: the request was refused. */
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

  /** Undefined: the request has failed before. Replies to pings do not close the circuit: they only show a living process. */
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
  /** It leaves when the gate has synced this ticket. */
  ticket: number
}

/**
 * The frames of a link that its wire has not taken yet.
 *
 * Frames of one turn are written one after another into a shared slab and leave in one write; a
 * long frame gets its own buffer. A parcel, the bytes of one write, always holds complete frames.
 * After a wire has returned false, nothing is written until it has drained.
 */
class Output {
  /** Bytes not yet taken by the wire, including those it holds. */
  queuedBytes: number
  readonly #context: LinkContext
  readonly #slabs: SlabPool
  /** Oldest first; the last one may still grow. */
  #parcels: Parcel[]
  /** The wire holds the first parcel and has not drained. */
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

  /** Copies the frame into the queue, as the last one of the returned parcel. The caller fills in the header. */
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

  /** Writes ahead of everything queued: for the handshake, when nothing else may leave. The wire owns `frame` afterwards. */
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

  /** False: frames wait at the gate. */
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

  /** The wire has released the first parcel. Returns its length in bytes. */
  onDrain(): number {
    if (!this.#isBlocked) return 0
    this.#isBlocked = false
    const parcel = this.#parcels.shift()!
    this.#finish(parcel)
    return parcel.length
  }

  /** Takes over what another output has queued but not begun to write, behind its own frames. */
  takeFrom(other: Output): void {
    const untouched = other.#parcels.splice(other.#isBlocked ? 1 : 0)
    for (const parcel of untouched) {
      this.#parcels.push(parcel)
      this.queuedBytes += parcel.length
      other.queuedBytes -= parcel.length
    }
  }

  /** Clears the queue. Returns how many frames never left. The wire may still hold their buffers, so they are not reused. */
  drop(): number {
    const count = this.framesCount
    this.#parcels = []
    this.queuedBytes = 0
    this.#isBlocked = false
    return count
  }

  /** The frames before this one do not wait longer for it, unless their sync has not begun yet. */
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
