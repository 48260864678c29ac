/**
 * Forwards [Machine]: requests for keys whose primary is another node. All requests of one round of the event loop for one
 * node travel in one frame. Each has reserved its reply's place in the client's connection.
 *
 * A node that is not, or no longer, the primary replies so and has run nothing: its requests are routed again, a few times,
 * in order (client-order.ts). If no reply comes, a write may have been run. Its client is told so once the write can no longer
 * start (fencing.ts). A read is routed again, but it may be what has ended its primary. So it goes to one other node at most, only
 * if it is short, and with a mark. That node runs only plain reads (router.ts), and only up to a short reply (reply-limit.ts).
 *
 * With `together`, the connection is closed when a write's outcome is unknown, as a crashed Redis would. Every library is
 * prepared for that, whereas an unknown error ends a worker of Celery. But first it asks whether the write has left any trace
 * (in-doubt-frames.ts). Like a read, a write without a trace goes to one other node at most, and only if it is plain and short.
 */

import { type Args, Spares } from '../../resp/index.ts'
import { assertionFailed } from '../assertion.ts'
import { NO_SCRIPT } from '../commands/scripting/script-lookup.ts'
import type { SessionConnection } from '../session/session.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import { errorOf } from '../tracing/spans.ts'
import { slowestBytesPerMs } from '../transport/frame.ts'
import { Numbered } from '../transport/numbered.ts'
import { Correlations, isAfter } from '../transport/pending-requests.ts'
import { ClientOrder } from './forwarding/client-order.ts'
import { ALL_SLOTS, type Fences, type IssuedPermit, PERMIT_WINDOW_MS } from './forwarding/fencing.ts'
import { FlowControl } from './forwarding/flow-control.ts'
import {
  clientOf,
  HAS_VOTE,
  headAt,
  headOf,
  IS_REPEATABLE,
  isDeferred,
  isRepeatable,
  replyEndsOf,
  writeHead,
  writeRequests,
} from './forwarding/forward-codec.ts'
import {
  clearItem,
  type ForwardItem,
  type ForwardTracer,
  Frame,
  isFailover,
  newItem,
  type Tries,
} from './forwarding/forward-frame.ts'
import type { InDoubtFrames } from './forwarding/in-doubt-frames.ts'
import { OK } from './forwarding/merge-replies.ts'
import {
  FENCED_REPLY,
  NOT_REPEATED_REPLY,
  OUTCOME_OPEN,
  OVERLOADED_REPLY,
  STALE,
  UNREACHABLE,
} from './forwarding/refusals.ts'
import {
  type FetcherPorts,
  type ForwardAnswer,
  type ForwardOutcome,
  ReplyFetcher,
} from './forwarding/reply-fetcher.ts'
import { isNotPrimary, isSignal, takeSignal } from './forwarding/signals.ts'

const NO_SCRIPT_REPLY = Buffer.from(`-${NO_SCRIPT}\r\n`, 'latin1')

export interface ForwardLimits {
  /** Forwarded requests without a reply, and their bytes. Above this, new requests of clients are parked or refused. */
  countMax: number
  bytesMax: number
  /** If one round has more bytes than this for one node, they leave in several frames. */
  frameBytes: number
}

export interface ForwardPorts extends Pick<FetcherPorts, 'clock' | 'connectionOf'> {
  readonly fences: Pick<Fences, 'issue' | 'whenFenced'>
  readonly tracer?: ForwardTracer | null
  readonly inDoubt?: Pick<InDoubtFrames, 'decide' | 'isDeciding'>
  /** May a write that is forwarded now be repeated at the next primary? */
  mayRepeat?(): boolean
  /** Does this node know, as an owner, that it has promised the slot to this peer? */
  votesFor?(peerId: string, slot: number): boolean
  /**
   * Sends a frame of requests, copied within the call. `callback` is called once, never within the call. `previous`: the
   * number of the frame that the peer must take before this one, or 0.
   */
  request(
    peerId: string,
    previous: number,
    body: Buffer,
    length: number,
    callback: (outcome: ForwardOutcome) => void,
    permit: Readonly<IssuedPermit>,
  ): void
  /** As in `FetcherPorts`. The permit is for deferred writes, except those of the frames up to `abandonedFrame` (0: none). */
  fetchReplies(
    peerId: string,
    client: number,
    bytes: number,
    lengthMax: number,
    callback: (outcome: ForwardOutcome) => void,
    permit: Readonly<IssuedPermit>,
    abandonedFrame: number,
  ): void
  /** The current primary of the slot, which may be this node; undefined: there is none. */
  primaryId(slot: number): string | undefined
  /** The EVAL that does what this EVALSHA asks for; undefined: this node does not have the script either. */
  withScript(request: Buffer): Buffer | undefined
  /** True: the keys of the request have several primaries by now, and the callee takes it over. */
  divide?(item: ForwardItem, request: Buffer): boolean
  /** The client's connection, if closing it is how that client learns of an unknown outcome. Undefined: it needs an error. */
  connectionToClose?(client: number): SessionConnection | undefined
  wake(): void
  /** There is room again, after `hasRoom` has returned false. */
  onRoom(): void
}

const PLUS = 43

const TRIES_MAX = 9
const RETRY_DELAY_MS = 40
/**
 * The first refusal of a permit is routine after a failover. Further ones mean that the primary or the network is slow, so the
 * window doubles each time, up to more than `busy-timeout`.
 */
const FENCED_TRIES_MAX = 12
const PERMIT_DOUBLINGS_MAX = 4
/** More attempts would add load to a node that is overloaded. */
const OVERLOADED_TRIES_MAX = 2
/** Frames kept for reuse: allocating new buffers outside the JavaScript heap makes the garbage collector run often. */
const SPARES_MAX = 64
const SPARE_ITEMS_MAX = 4096
const RESENDS_MAX = 64
/** Longer requests are not retried, because they may have made the primary run out of memory. */
const REPEATED_BYTES_MAX = 2 ** 20
/** Clients share this many counters of open requests. */
const CLIENT_COUNTERS = 4096
/** Nothing was run. */
const NOT_RUN: ForwardOutcome = { kind: 'failed', hasRunMaybe: false, isOverloaded: false }

/** One sending of a frame. */
interface Attempt {
  frame: Frame | null
  number: number
  readonly callback: (outcome: ForwardOutcome) => void
}

export class Forwards {
  limits: ForwardLimits = { countMax: 262_144, bytesMax: 256 * 2 ** 20, frameBytes: 16 * 2 ** 20 }
  readonly counters = {
    forwarded: 0,
    frames: 0,
    rerouted: 0,
    failed: 0,
    overloaded: 0,
    /** Requests that had to wait for room. */
    delayed: 0,
    /** Frames that were sent again. */
    framesResent: 0,
    /** Writes that were sent again because the primary rejected their permit. */
    fenced: 0,
  }
  /** Forwarded requests without a reply, including those that wait for their next attempt. */
  count = 0
  bytes = 0
  /** Clients that are about to be disconnected. Their requests are not sent again: they will repeat them on a new connection. */
  readonly #disconnected = new Set<number>()
  readonly #ports: ForwardPorts
  readonly fetcher: ReplyFetcher
  readonly flow: FlowControl
  readonly order: ClientOrder
  #isRoomWanted = false
  /** The items that `forward` takes come back here. */
  readonly items = new Spares(SPARE_ITEMS_MAX, () => newItem())
  /** One for each peer. */
  readonly #open: Frame[] = []
  readonly #sent = new Numbered<Frame>()
  /** By peer: the number of the last frame sent, which the peer must take before the next one. */
  readonly #lastTo = new Map<string, number>()
  readonly #spares = new Spares(SPARES_MAX, () => new Frame())
  readonly #attempts = new Spares(SPARES_MAX, () => {
    const attempt: Attempt = {
      frame: null,
      number: 0,
      callback: (outcome) => this.#onAttempt(attempt, outcome),
    }
    return attempt
  })
  /** A reply may resume its client, whose request may end another frame within the call: that one gets a list of its own. */
  readonly #ends = new Spares<number[]>(1, () => [])
  readonly #body = new ByteWriter()
  readonly #numbers = new Correlations()
  readonly #openCounts = new Uint32Array(CLIENT_COUNTERS)
  /** Writes without a reply: by slot, and at the end those that may use any slot. */
  readonly #writeCounts = new Uint32Array(SLOT_COUNT + 1)
  #lastOrder = 0
  /** The latest frame with a write that was given up; 0: none. */
  #abandonedFrame = 0
  /** When the permit of the latest fetch expires. Such a permit may cover a deferred write of any frame. */
  #fetchExpiresMs = 0

  constructor(ports: ForwardPorts) {
    this.#ports = ports
    this.flow = new FlowControl((client) => ports.connectionOf(client), ports.clock.monotonicMs)
    this.order = new ClientOrder({ ...ports, firstOpen: () => this.#firstOpen() })
    this.fetcher = new ReplyFetcher({
      ...ports,
      fetchReplies: (peerId, client, bytes, lengthMax, callback) => {
        const permit = ports.fences.issue(peerId, PERMIT_WINDOW_MS)
        this.#fetchExpiresMs = Math.max(this.#fetchExpiresMs, permit.expiresMs)
        // Frame numbers wrap around, so a very old one must not pass for a future one.
        if (isAfter(this.#abandonedFrame, this.#numbers.last)) this.#abandonedFrame = 0
        ports.fetchReplies(peerId, client, bytes, lengthMax, callback, permit, this.#abandonedFrame)
      },
      frameOf: (number) => this.#sent.get(number),
      onReply: (frame, item, reply, isBorrowed) => {
        if (!this.#pass(item, reply, 0, reply.length))
          this.#fill(frame, item, isBorrowed ? Buffer.from(reply) : reply, 0, reply.length)
        this.#complete(item, frame)
        this.#finish(frame)
      },
      onLost: (frame, item, outcome) => {
        if (outcome !== undefined && item.isWrite) return this.#giveUpDeferred(frame, item)
        if (outcome === undefined) this.#fail(item, UNREACHABLE)
        else this.#onSilence(frame, item, outcome)
        this.#complete(item, frame)
        this.#finish(frame)
      },
    })
  }

  /**
   * May a client's request be forwarded? Ask before the request is touched: a request that has begun is never refused here.
   * After false, `onRoom` reports when there is room.
   */
  hasRoom(bytes: number): boolean {
    if (this.#hasRoomFor(bytes)) return true
    this.#isRoomWanted = true
    this.counters.delayed++
    return false
  }

  #hasRoomFor(bytes: number): boolean {
    const { countMax, bytesMax } = this.limits
    const isLong = bytes >= this.flow.limits.longBytes
    return this.count < countMax && this.bytes < bytesMax && (!isLong || this.flow.hasRoom)
  }

  /** False: all forwarded requests of the client have their replies. */
  mayHaveOpen(client: number): boolean {
    return this.#openCounts[client % CLIENT_COUNTERS]! > 0 || this.order.holds(client)
  }

  /** Is a write under way that may change the slot? */
  isWriting(slot: number): boolean {
    return this.#writeCounts[slot] !== 0 || this.#writeCounts[SLOT_COUNT] !== 0
  }

  /** Sends the request to `peerId` at the end of this round; the reply fills the item's place. The item belongs to this object from now on. */
  forward(peerId: string, args: Args, item: ForwardItem): void {
    this.counters.forwarded++
    this.#add(peerId, item, args.bytes, args.requestStart, args.requestEnd)
  }

  /** The same for a request that this node made, given as raw bytes. */
  forwardRaw(peerId: string, raw: Buffer, item: ForwardItem): void {
    this.counters.forwarded++
    this.#add(peerId, item, raw, 0, raw.length)
  }

  flush(): void {
    while (this.#open.length > 0) this.#leave(this.#open[0]!)
  }

  #openTo(peerId: string): Frame | undefined {
    const open = this.#open
    for (let at = 0; at < open.length; at++) if (open[at]!.peerId === peerId) return open[at]
    return undefined
  }

  #leave(frame: Frame): void {
    this.#close(frame)
    this.#send(frame)
  }

  #close(frame: Frame): void {
    if (this.#open[0] === frame) this.#open.shift()
    else this.#open.splice(this.#open.indexOf(frame), 1)
    if (frame.hasReply || frame.openCount !== 0) assertionFailed('A frame in flight is not reused.')
    this.counters.frames++
    frame.openCount = frame.items.length
  }

  #send(frame: Frame): void {
    const { peerId } = frame
    const number = this.#numbers.next()
    frame.number = number
    // It would overtake the frames that are in doubt.
    if (this.#ports.inDoubt?.isDeciding(peerId)) return this.#onOutcome(peerId, frame, NOT_RUN)
    frame.previous = this.#lastTo.get(peerId) ?? 0
    this.#lastTo.set(peerId, number)
    this.#sent.add(number, frame)
    const body = this.#body
    body.clear()
    writeRequests(frame.items.length, number, frame.heads, frame.raws, body)
    this.#ports.tracer?.beforeSend(frame)
    const attempt = this.#attempts.take()
    attempt.frame = frame
    attempt.number = number
    const permit = this.#ports.fences.issue(peerId, frame.permitWindowMs + body.length / slowestBytesPerMs)
    frame.permitExpiresMs = permit.expiresMs
    this.#ports.request(peerId, frame.previous, body.bytes, body.length, attempt.callback, permit)
  }

  #onAttempt(attempt: Attempt, outcome: ForwardOutcome): void {
    const { frame, number } = attempt
    if (frame === null) assertionFailed('A frame that was sent has one outcome.', { number })
    attempt.frame = null
    this.#attempts.give(attempt)
    // If the frame was sent again under another number, only the outcome of that attempt counts.
    if (frame.number !== number || this.#sent.get(number) !== frame) return
    const { peerId } = frame
    // The peer did not take this frame, so the next frame must not name it as its predecessor. But one that was begun
    // already has to come back too: its requests would overtake these.
    const isUntaken = outcome.kind === 'failed' && !outcome.hasRunMaybe
    if (isUntaken && this.#lastTo.get(peerId) === number && this.#openTo(peerId) === undefined)
      this.#lastTo.set(peerId, frame.previous)
    if (outcome.kind === 'out-of-order') this.#resend(frame, outcome.lastTaken)
    else if (outcome.kind === 'failed' && outcome.hasRunMaybe) this.#onInDoubt(frame, outcome)
    else this.#onOutcome(peerId, frame, outcome)
  }

  /** Reads are routed again at once. Writes stay open until they are fenced, and until it is known whether they left a trace. */
  #onInDoubt(frame: Frame, outcome: ForwardOutcome): void {
    const { heads, items, number, peerId } = frame
    frame.isInDoubt = true
    const writes = items.filter((item) => item.isWrite && !item.isDone)
    if (writes.length === 0) return this.#onOutcome(peerId, frame, outcome)
    for (const item of items) {
      if (item.isWrite || item.isDone) continue
      this.#onSilence(frame, item, outcome)
      this.#complete(item, frame)
    }
    const repeatable = items.filter((_item, at) => isRepeatable(headAt(heads.bytes, at)))
    let hasNoTrace = false
    let awaitedCount = repeatable.length === 0 ? 1 : 2
    const conclude = (): void => {
      if (--awaitedCount > 0) return
      if (this.#sent.get(number) !== frame) assertionFailed('A frame in doubt is not sent again.', { number })
      for (const item of repeatable) {
        if (!hasNoTrace || item.isDone) continue
        this.#again(frame, { ...item, tries: { ...item.tries, endedId: peerId } })
        this.#complete(item, frame)
      }
      this.#onOutcome(peerId, frame, outcome)
    }
    this.#fence(frame, writes, conclude)
    if (repeatable.length === 0) return
    this.#ports.inDoubt!.decide(peerId, (lastTaken) => {
      hasNoTrace = lastTaken !== undefined && isAfter(number, lastTaken)
      conclude()
    })
  }

  /** The primary had deferred this write, and the fetch of its reply has failed. */
  #giveUpDeferred(frame: Frame, item: ForwardItem): void {
    const { order } = item
    frame.isInDoubt = true
    this.#fence(frame, [item], () => {
      // A late fetch may have brought the reply meanwhile, and then the item may be in use for another request.
      if (item.isDone || item.order !== order) return
      this.#failOpen(item)
      this.#complete(item, frame)
      this.#finish(frame)
    })
  }

  /** Calls `callback` once these writes of the frame can no longer start. Until then their clients send nothing that could overtake them. */
  #fence(frame: Frame, writes: readonly ForwardItem[], callback: () => void): void {
    if (this.#abandonedFrame === 0 || isAfter(frame.number, this.#abandonedFrame))
      this.#abandonedFrame = frame.number
    for (const { clientFlags } of writes) this.order.holdUntilReplies(clientOf(clientFlags))
    const expiresMs = Math.max(frame.permitExpiresMs, this.#fetchExpiresMs)
    const areSlotsKnown = writes.every(({ isOneKey, isOneSlot }) => isOneKey || isOneSlot)
    const slots = areSlotsKnown ? writes.map(({ slot }) => slot) : ALL_SLOTS
    this.#ports.fences.whenFenced(frame.peerId, expiresMs, slots, callback)
  }

  /** The peer has run no frame after `lastTaken` and never will: send them all again, in order. */
  #resend(refused: Frame, lastTaken: number): void {
    if (++refused.resendCount > RESENDS_MAX) return this.#onOutcome(refused.peerId, refused, NOT_RUN)
    const behind: Frame[] = []
    for (const frame of this.#sent.values()) {
      if (frame.peerId !== refused.peerId || frame.isInDoubt) continue
      if (lastTaken === 0 || isAfter(frame.number, lastTaken)) behind.push(frame)
    }
    const { peerId } = refused
    // Requests of the missing frame may wait for their next attempt. Then all that follow them have to wait too.
    const mayOvertake = this.order.hasHeld
    const open = this.#openTo(peerId)
    if (mayOvertake && open !== undefined) {
      this.#close(open)
      behind.push(open)
    }
    this.#lastTo.set(peerId, lastTaken)
    this.counters.framesResent += behind.length
    for (const frame of behind) {
      if (mayOvertake && !frame.hasReply) this.#onOutcome(peerId, frame, NOT_RUN)
      else {
        this.#sent.take(frame.number)
        this.#send(frame)
      }
    }
    this.#ports.wake()
  }

  #add(peerId: string, item: ForwardItem, bytes: Uint8Array, start: number, end: number): void {
    let frame = this.#openTo(peerId)
    if (frame !== undefined && frame.raws.length + end - start > this.limits.frameBytes) {
      this.#leave(frame)
      frame = undefined
    }
    if (frame === undefined) {
      frame = this.#spares.take()
      frame.peerId = peerId
      this.#open.push(frame)
      this.#ports.wake()
    }
    item.start = frame.raws.length
    frame.raws.raw(bytes, start, end)
    item.end = frame.raws.length
    frame.permitWindowMs = Math.max(frame.permitWindowMs, permitWindowOf(item))
    const isFirstRetry = item.tries.order !== undefined && this.order.isFirstRetryTo(peerId)
    const head = headOf(item.database, item.isWrite, isFailover(item.tries, peerId), isFirstRetry)
    const vote = this.#ports.votesFor?.(peerId, item.slot) === true ? HAS_VOTE : 0
    writeHead(head | vote | (this.#mayRepeat(item) ? IS_REPEATABLE : 0), item.clientFlags, frame.heads)
    item.order = ++this.#lastOrder
    frame.items.push(item)
    this.#ports.tracer?.onAttempt(peerId, item)
    this.count++
    this.bytes += end - start
    this.#openCounts[clientOf(item.clientFlags) % CLIENT_COUNTERS]!++
    if (item.isWrite) this.#writeCounts[item.isOneKey ? item.slot : SLOT_COUNT]!++
    this.flow.add(clientOf(item.clientFlags), end - start)
  }

  #mayRepeat({ end, isPlain, isWrite, start, tries }: ForwardItem): boolean {
    const isFit = isWrite && isPlain && end - start <= REPEATED_BYTES_MAX && tries.endedId === undefined
    return isFit && this.#ports.mayRepeat?.() === true
  }

  #onOutcome(peerId: string, frame: Frame, outcome: ForwardOutcome): void {
    const { items } = frame
    const spareEnds = this.#ends.take()
    const ends =
      outcome.kind === 'answer'
        ? replyEndsOf(outcome.bytes, outcome.start, outcome.end, items.length, spareEnds)
        : undefined
    frame.hasReply = true
    if (ends === undefined) {
      for (const item of items) {
        if (item.isDone) continue
        this.#onSilence(frame, item, outcome)
        this.#complete(item, frame)
      }
      return this.#finish(frame)
    }
    const { bytes, start } = outcome as ForwardAnswer
    let own: Buffer | undefined
    for (let at = 0; at < items.length; at++) {
      const item = items[at]!
      // A fetch has brought the reply already. If the peer sends a second one, it is dropped.
      if (item.isDone) continue
      if (isDeferred(bytes, start, at)) {
        this.fetcher.add(peerId, clientOf(item.clientFlags), frame, item)
        continue
      }
      if (!this.#pass(item, bytes, ends[at]!, ends[at + 1]!)) {
        // This reply has to wait for earlier ones of its client. Others may too, so all are copied at once.
        own ??= Buffer.from(bytes.subarray(ends[0]!, ends[items.length]!))
        this.#fill(frame, item, own, ends[at]! - ends[0]!, ends[at + 1]! - ends[0]!)
      }
      this.#complete(item, frame)
    }
    this.#ends.give(spareEnds)
    this.#finish(frame)
    this.fetcher.go()
  }

  /** True: the reply has gone straight into the output of its client. */
  #pass(item: ForwardItem, replies: Buffer, start: number, end: number): boolean {
    if (item.trace !== undefined || isSignal(replies, start)) return false
    return item.taker.sendSpan?.(item.place, replies, start, end) === true
  }

  /** The item has its reply, or was sent again. */
  #complete(item: ForwardItem, frame: Frame): void {
    if (item.isDone) assertionFailed('Each forwarded request gets one reply.', { slot: item.slot })
    item.isDone = true
    item.trace?.span?.end('no_reply')
    const bytes = item.end - item.start
    this.#openCounts[clientOf(item.clientFlags) % CLIENT_COUNTERS]!--
    if (item.isWrite) this.#writeCounts[item.isOneKey ? item.slot : SLOT_COUNT]!--
    this.flow.remove(clientOf(item.clientFlags), bytes)
    if (--frame.openCount < 0) assertionFailed('A frame gets no more replies than it has requests.')
    this.order.lookSoon()
    this.#remove(bytes)
  }

  #remove(bytes: number): void {
    this.count--
    this.bytes -= bytes
    if (this.count > 0 ? this.bytes < 0 : this.count < 0 || this.bytes !== 0)
      assertionFailed('The totals must match the pending requests.', { count: this.count, bytes: this.bytes })
    if (!this.#isRoomWanted || !this.#hasRoomFor(this.flow.limits.longBytes)) return
    this.#isRoomWanted = false
    this.#ports.clock.after(0, () => this.#ports.onRoom())
  }

  #finish(frame: Frame): void {
    if (frame.openCount > 0 || !frame.hasReply) return
    this.#sent.take(frame.number)
    for (const item of frame.items) {
      clearItem(item)
      this.items.give(item)
    }
    frame.clear()
    this.#spares.give(frame)
  }

  #fill(frame: Frame, item: ForwardItem, replies: Buffer, start: number, end: number): void {
    const { taker, place } = item
    const wasSignal = takeSignal(replies, start)
    item.trace?.span?.end(errorOf(replies, start, end))
    if (replies[start] === PLUS && isOk(replies, start, end)) taker.fillReply(place, OK)
    else if (wasSignal && FENCED_REPLY.equals(replies.subarray(start, end))) this.#renewPermit(frame, item)
    else if (wasSignal && this.#runsAgain(item, replies.subarray(start, end))) this.#again(frame, item)
    else if (wasSignal && this.#sendsScript(frame, item, replies.subarray(start, end))) return
    else if (taker.fillSpan !== undefined) taker.fillSpan(place, replies, start, end)
    else taker.fillReply(place, replies.subarray(start, end))
  }

  /** True: the primary lacks a script that this node has, and gets the request again with the text of that script. */
  #sendsScript(frame: Frame, item: ForwardItem, reply: Buffer): boolean {
    if (!reply.equals(NO_SCRIPT_REPLY)) return false
    const raw = this.#ports.withScript(frame.raws.bytes.subarray(item.start, item.end))
    if (raw !== undefined) this.#add(frame.peerId, newItem({ ...item, isDone: false }), raw, 0, raw.length)
    return raw !== undefined
  }

  /** A command that ran and changed nothing may run again only if its client has sent no request since. */
  #runsAgain({ origin, request }: ForwardItem, reply: Buffer): boolean {
    return isNotPrimary(reply) || (origin !== null && origin.requestCount === request && STALE.equals(reply))
  }

  #onSilence(frame: Frame, item: ForwardItem, outcome: ForwardOutcome): void {
    const hasRunMaybe = outcome.kind === 'answer' || (outcome.kind === 'failed' && outcome.hasRunMaybe)
    if (item.isWrite && hasRunMaybe) return this.#failOpen(item)
    if (hasRunMaybe) {
      const isLong = item.end - item.start > REPEATED_BYTES_MAX
      if (isLong || isFailover(item.tries, frame.peerId)) return this.#fail(item, NOT_REPEATED_REPLY)
      return this.#again(frame, { ...item, tries: { ...item.tries, silentId: frame.peerId } })
    }
    const isOverloaded = outcome.kind === 'failed' && outcome.isOverloaded
    if (!isOverloaded || item.tries.count < OVERLOADED_TRIES_MAX) return this.#again(frame, item)
    this.counters.overloaded++
    this.#fail(item, OVERLOADED_REPLY)
  }

  /** The write must be fenced by now. */
  #failOpen(item: ForwardItem): void {
    const { place, taker } = item
    this.counters.failed++
    this.reportUnknownOutcome(clientOf(item.clientFlags), () => taker.fillReply(place, OUTCOME_OPEN))
  }

  /**
   * A write of this client has an unknown outcome. `fillReply` is called when its -TIMEOUT may be put in place, perhaps within the
   * call. A closed connection reports all requests of the client as unknown, so it stays open until each has ended or is fenced.
   */
  reportUnknownOutcome(client: number, fillReply: () => void): void {
    const connection = this.#ports.connectionToClose?.(client)
    if (connection === undefined) return fillReply()
    this.#disconnected.add(client)
    this.order.afterReplies(client, () => {
      this.#disconnected.delete(client)
      // The first call sends the replies that are ready.
      connection.closeAfterFlush()
      connection.destroy('error')
      fillReply()
    })
  }

  /** The primary rejected the write's permit. A new token preceded that reply, so the write is retried immediately. */
  #renewPermit(frame: Frame, item: ForwardItem): void {
    const fencedCount = (item.tries.fencedCount ?? 0) + 1
    if (fencedCount > FENCED_TRIES_MAX) return this.#fail(item, UNREACHABLE)
    this.counters.fenced++
    const request = frame.raws.bytes.subarray(item.start, item.end)
    this.#sendLater(item, { ...item.tries, fencedCount }, frame.peerId, request, 0)
  }

  #again(frame: Frame, item: ForwardItem): void {
    this.retry(item, frame.peerId, frame.raws.bytes.subarray(item.start, item.end))
  }

  /**
   * Sends a request that has changed nothing at `triedId` to the current primary of its slot: after a delay, or as soon as that is
   * another node. The bytes are copied.
   */
  retry(item: ForwardItem, triedId: string, request: Buffer): void {
    if (item.tries.count >= TRIES_MAX) return this.#fail(item, UNREACHABLE)
    this.counters.rerouted++
    // The first delay is cut short if another node seems to be the primary, so the second one is no longer.
    const delayMs = RETRY_DELAY_MS * 2 ** Math.min(Math.max(0, item.tries.count - 1), 4)
    this.#sendLater(item, { ...item.tries, count: item.tries.count + 1 }, triedId, request, delayMs)
  }

  #sendLater(item: ForwardItem, tries: Tries, triedId: string, request: Buffer, delayMs: number): void {
    const order = orderOf(item) || ++this.#lastOrder
    const next = newItem({ ...item, tries: { ...tries, order }, isDone: false })
    const raw = Buffer.from(request)
    this.count++
    this.bytes += raw.length
    const send = (): void => this.#sendAgain(next, raw)
    this.order.add(clientOf(item.clientFlags), { order, slot: item.slot, triedId, send }, delayMs)
  }

  #sendAgain(item: ForwardItem, raw: Buffer): void {
    const peerId = this.#ports.primaryId(item.slot)
    const { endedId } = item.tries
    if (this.#disconnected.has(clientOf(item.clientFlags))) this.#fail(item, UNREACHABLE)
    // A firewall refuses connections too. Then the process has not ended, and may have run the write.
    else if (endedId !== undefined && (peerId ?? endedId) === endedId) this.#failOpen(item)
    else if (item.taker.reroute !== undefined) item.taker.reroute(item.place, item.tries, raw)
    else if (peerId === undefined) this.#fail(item, UNREACHABLE)
    else if (!this.#ports.divide?.(item, raw)) this.#add(peerId, item, raw, 0, raw.length)
    this.#remove(raw.length)
  }

  #firstOpen(): Map<number, number> {
    const first = new Map<number, number>()
    for (const { items } of [...this.#sent.values(), ...this.#open]) {
      for (const item of items) {
        const client = clientOf(item.clientFlags)
        if (!item.isDone && orderOf(item) < (first.get(client) ?? Number.POSITIVE_INFINITY))
          first.set(client, orderOf(item))
      }
    }
    return first
  }

  #fail(item: ForwardItem, error: Buffer): void {
    this.counters.failed++
    item.taker.fillReply(item.place, error)
  }
}

/** The number that the request had at its first attempt; 0: it was never forwarded. */
function orderOf(item: ForwardItem): number {
  return item.tries.order ?? item.order
}

function permitWindowOf({ tries }: ForwardItem): number {
  if (tries.fencedCount === undefined) return PERMIT_WINDOW_MS
  return PERMIT_WINDOW_MS * 2 ** Math.min(tries.fencedCount - 1, PERMIT_DOUBLINGS_MAX)
}

function isOk(replies: Buffer, start: number, end: number): boolean {
  return end - start === OK.length && replies[start + 1] === OK[1] && replies[start + 2] === OK[2]
}
