/**
 * The coordinator's side of forwarding: sends requests to the primary of their keys. All requests for one node from one event loop
 * iteration share a frame. Each request has a placeholder for its reply in the client's connection.
 *
 * A node that is not the primary refuses the requests without running them. They are rerouted in order, a limited number of
 * times (client-order.ts).
 *
 * If no reply arrives, a write may have run. Each frame carries a permit, with a deadline and a fencing token, after which its writes
 * can no longer start (fencing.ts). The receipts in the log then usually tell what has become of the write (resolver.ts). If they do
 * not, the client learns that the outcome is unknown. In single-primary mode its connection is closed, as a crashed Redis would do.
 * Every client library handles that, whereas an unfamiliar error kills a Celery worker.
 *
 * A read without a reply is rerouted, but it may be what crashed its primary. It is therefore retried on at most one other node,
 * only if it is small, and with a failover flag. For flagged requests, that node runs only simple reads (router.ts) and limits
 * the reply size (reply-limit.ts).
 */

import { type Args, ObjectPool } from '../../../../resp/index.ts'
import { NO_SCRIPT } from '../../../redis/commands/scripting/script-lookup.ts'
import { clientNumberOf } from '../../../redis/session/clients.ts'
import type { Session, SessionConnection } from '../../../redis/session/session.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { PERMIT_WINDOW_MS } from '../../../runtime/scheduling/timings.ts'
import { errorOf } from '../../../runtime/tracing/spans.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { slowestBytesPerMs } from '../../../transport/frame.ts'
import { SequenceMap } from '../../../transport/sequence-map.ts'
import { ClientOrder } from './client-order.ts'
import { ALL_SLOTS, type Fencing, type IssuedPermit } from './fencing.ts'
import { FlowControl } from './flow-control.ts'
import {
  beginRequests,
  clientOf,
  HAS_VOTE,
  headOf,
  IS_FILL,
  isDeferred,
  replyEndsOf,
  writeHead,
  writePrefix,
} from './forward-codec.ts'
import {
  clearItem,
  type ForwardItem,
  type ForwardTracer,
  Frame,
  isFailover,
  NO_TRIES,
  newItem,
  type Tries,
} from './forward-frame.ts'
import { OK } from './merge-replies.ts'
import { RETRY_BYTES_MAX, recoveryActionOf } from './recovery-action.ts'
import {
  FENCED_REPLY,
  NOT_RETRIED_REPLY,
  OUTCOME_UNKNOWN,
  OVERLOADED_REPLY,
  STALE,
  UNREACHABLE,
} from './refusals.ts'
import { type FetcherPorts, type ForwardOutcome, type ForwardReply, ReplyFetcher } from './reply-fetcher.ts'
import type { Resolution, Resolver } from './resolver.ts'
import { isNotPrimary, isSignal, takeSignal } from './signals.ts'

const NO_SCRIPT_REPLY = Buffer.from(`-${NO_SCRIPT}\r\n`, 'latin1')

export interface ForwardLimits {
  /** Limits on the number and total size of pending requests. Beyond them, new client requests are parked or refused. */
  countMax: number
  bytesMax: number
  /** Frame size limit. Requests from one event loop iteration that exceed it are split across several frames. */
  frameBytes: number
}

export interface ForwardPorts
  extends Pick<FetcherPorts, 'clock' | 'connectionOf' | 'distanceMs' | 'linkSerial'> {
  readonly fencing: Pick<Fencing, 'issue' | 'whenFenced'>
  readonly tracer: ForwardTracer | null
  readonly resolver: Resolver
  /** The clock for client deadlines. It pauses while a node is busy (pausable-clock.ts). */
  pausableMs(): number
  /**
   * Whether this node owns the slot and recognizes the peer as its elected primary. If so, the request doubles as this
   * node's ReadIndex confirmation.
   */
  votesFor(peerId: string, slot: number): boolean
  /** Whether `votesFor` holds for every slot. */
  votesForAllSlots(peerId: string): boolean
  /**
   * Sends a frame of requests. `body` is copied before this returns. `callback` is called exactly once, never
   * synchronously. `previous` is the number of the frame that the peer must accept before this one, or 0.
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
  /** Returns the slot's current primary (possibly this node), or undefined if it has none. */
  primaryId(slot: number): string | undefined
  /** Converts an EVALSHA to the equivalent EVAL. Returns undefined if this node does not have the script either. */
  withScript(request: Buffer): Buffer | undefined
  /** Takes over the request and returns true if its keys now span several primaries. */
  divide(item: ForwardItem, request: Buffer): boolean
  /**
   * Returns the connection to close in order to report an unknown outcome, or undefined if the client needs an error
   * reply.
   */
  connectionToClose(client: number): SessionConnection | undefined
  wake(): void
  /** Called when capacity becomes available after `hasCapacity` has returned false. */
  onCapacity(): void
}

const PLUS = 43

/**
 * A request is retried TRIES_MIN times, which normally takes longer than RETRY_PERIOD_MS. A busy node delays the change
 * of primary that the request is waiting for, so that time does not count, and retries continue up to TRIES_MAX.
 */
const TRIES_MIN = 9
const TRIES_MAX = 64
const RETRY_PERIOD_MS = 3000
const RETRY_DELAY_MS = 40
const RETRY_DOUBLINGS_MAX = 4
/**
 * The first refusal of a permit is routine after a failover. Further ones mean that the primary or the network is slow, so the
 * window doubles each time, up to more than `busy-timeout`.
 */
const FENCED_TRIES_MAX = 12
const PERMIT_DOUBLINGS_MAX = 4
/** Frames are pooled because allocating off-heap buffers triggers frequent garbage collections. */
const POOL_SIZE_MAX = 64
const POOLED_ITEMS_MAX = 4096
const RESENDS_MAX = 64
/** Number of pending-request counters. Clients are hashed onto them. */
const CLIENT_COUNTERS = 65_536
/**
 * A client with this many pending requests may use only a share of `countMax`. Deep pipelines whose replies are not read
 * would otherwise take all of it, and every other client would wait behind them.
 */
const DEEP_PIPELINE_COUNT = 16
const DEEP_PIPELINES_SHARE = 1 / 2
const NOT_RUN: ForwardOutcome = { kind: 'failed', mayHaveRun: false, isOverloaded: false }

/** One attempt to send a frame. */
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
    /** Requests delayed by backpressure. */
    delayed: 0,
    framesResent: 0,
    /** Writes that were sent again because the primary rejected their permit. */
    fenced: 0,
  }
  /** The number of the latest frame, to whichever peer. It must not wrap around, because it is compared with numbers of any age. */
  lastFrameNumber = 0
  /** The `order` of the latest request. */
  lastOrder = 0
  /** Forwarded requests without a reply, including those that wait for their next attempt. */
  count = 0
  bytes = 0
  /** Clients that are about to be disconnected. Their requests are not sent again: they will repeat them on a new connection. */
  readonly #disconnected = new Set<number>()
  readonly #ports: ForwardPorts
  readonly fetcher: ReplyFetcher
  readonly flow: FlowControl
  readonly order: ClientOrder
  #isCapacityAwaited = false
  /** Item pool. Items passed to `forward` are returned to it on completion. */
  readonly items = new ObjectPool(POOLED_ITEMS_MAX, () => newItem())
  /** Frames still being filled, at most one per peer. */
  readonly #openFrames: Frame[] = []
  readonly #sent = new SequenceMap<Frame>()
  /** For each peer, the number of the last frame sent. The peer must accept it before the next one. */
  readonly #lastFrameByPeer = new Map<string, number>()
  readonly #framePool = new ObjectPool(POOL_SIZE_MAX, () => new Frame())
  readonly #attempts = new ObjectPool(POOL_SIZE_MAX, () => {
    const attempt: Attempt = {
      frame: null,
      number: 0,
      callback: (outcome) => this.#onAttempt(attempt, outcome),
    }
    return attempt
  })
  readonly #pendingCounts = new Uint32Array(CLIENT_COUNTERS)
  readonly #pendingWriteCounts = new Uint32Array(CLIENT_COUNTERS)
  /** Pending writes per slot. The last element counts writes that may touch any slot. */
  readonly #writeCounts = new Uint32Array(SLOT_COUNT + 1)
  /** Number of the latest frame with an abandoned write, or 0. */
  #abandonedFrame = 0
  /** When the permit of the latest fetch expires. Such a permit may cover a deferred write of any frame. */
  #fetchExpiresMs = 0

  constructor(ports: ForwardPorts) {
    this.#ports = ports
    const { clock, connectionOf, distanceMs, linkSerial, primaryId } = ports
    this.flow = new FlowControl({ connectionOf, distanceMs, monotonicMs: clock.monotonicMs })
    this.order = new ClientOrder({
      clock,
      connectionOf,
      primaryId,
      oldestInFlight: () => this.#oldestInFlight(),
      pendingCount: () => this.count,
    })
    this.fetcher = new ReplyFetcher({
      clock,
      connectionOf,
      distanceMs,
      linkSerial,
      fetchReplies: (peerId, client, bytes, lengthMax, callback) => {
        const permit = ports.fencing.issue(peerId, PERMIT_WINDOW_MS)
        this.#fetchExpiresMs = Math.max(this.#fetchExpiresMs, permit.expiresMs)
        ports.fetchReplies(peerId, client, bytes, lengthMax, callback, permit, this.#abandonedFrame)
      },
      frameOf: (number) => this.#sent.get(number),
      onReply: (frame, item, reply, isBorrowed) => {
        if (!this.#trySendDirect(item, reply, 0, reply.length))
          this.#fill(frame, item, isBorrowed ? Buffer.from(reply) : reply, 0, reply.length)
        this.#complete(item, frame)
        this.#finish(frame)
      },
      onLost: (frame, item, outcome) => {
        const needsFence = item.isWrite || this.#hasPendingWrites(item)
        if (outcome !== undefined && needsFence) return this.#abandonDeferred(frame, item, outcome)
        if (outcome === undefined) this.#fail(item, UNREACHABLE)
        else this.#onNoReply(frame, item, outcome)
        this.#complete(item, frame)
        this.#finish(frame)
      },
    })
  }

  /**
   * Whether there is capacity to forward a client request. Check this before starting the request, because `forward`
   * never refuses one. After a false result, `onCapacity` is called when capacity becomes available. Without
   * `session`, the result holds for any client.
   */
  hasCapacity(bytes: number, session?: Session): boolean {
    if (this.#hasCapacityFor(bytes, session)) return true
    this.#isCapacityAwaited = true
    this.counters.delayed++
    return false
  }

  #hasCapacityFor(bytes: number, session?: Session): boolean {
    const { countMax, bytesMax } = this.limits
    if (this.count >= countMax * DEEP_PIPELINES_SHARE && !this.#hasFewPending(session)) return false
    const isLong = bytes >= this.flow.limits.longBytes
    return this.count < countMax && this.bytes < bytesMax && (!isLong || this.flow.hasCapacity)
  }

  #hasFewPending(session: Session | undefined): boolean {
    if (session === undefined) return false
    return this.#pendingCounts[clientNumberOf(session.id) % CLIENT_COUNTERS]! < DEEP_PIPELINE_COUNT
  }

  /** Whether the client may have forwarded requests awaiting a reply. False positives are possible. */
  mayHavePending(client: number): boolean {
    return this.#pendingCounts[client % CLIENT_COUNTERS]! > 0 || this.order.holds(client)
  }

  /** Whether the client's connection is about to be closed, because one of its writes has an unknown outcome. */
  isDisconnecting(client: number): boolean {
    return this.#disconnected.has(client)
  }

  /** Whether an in-flight write may modify the slot. */
  isWriting(slot: number): boolean {
    return this.#writeCounts[slot] !== 0 || this.#writeCounts[SLOT_COUNT] !== 0
  }

  /**
   * Sends the request to `peerId` at the end of this event loop iteration. The reply fills the item's placeholder.
   * Takes ownership of `item`.
   */
  forward(peerId: string, args: Args, item: ForwardItem): void {
    this.counters.forwarded++
    this.#add(peerId, item, args.bytes, args.requestStart, args.requestEnd)
  }

  /** Like `forward`, for an internally generated request given as raw bytes. */
  forwardRaw(peerId: string, raw: Buffer, item: ForwardItem): void {
    this.counters.forwarded++
    this.#add(peerId, item, raw, 0, raw.length)
  }

  flush(): void {
    while (this.#openFrames.length > 0) this.#flushFrame(this.#openFrames[0]!)
  }

  #openFrameFor(peerId: string): Frame | undefined {
    const open = this.#openFrames
    for (let at = 0; at < open.length; at++) if (open[at]!.peerId === peerId) return open[at]
    return undefined
  }

  #flushFrame(frame: Frame): void {
    this.#close(frame)
    this.#send(frame)
  }

  #close(frame: Frame): void {
    if (this.#openFrames[0] === frame) this.#openFrames.shift()
    else this.#openFrames.splice(this.#openFrames.indexOf(frame), 1)
    if (frame.hasReply || frame.pendingCount !== 0) assertionFailed('A frame in flight is not reused.')
    this.counters.frames++
    const { body, items, peerId } = frame
    frame.pendingCount = items.length
    const hasAllVotes = this.#ports.votesForAllSlots(peerId)
    for (const { clientFlags, head, slot } of items) {
      const hasVote = hasAllVotes || this.#ports.votesFor(peerId, slot)
      writeHead(hasVote ? head | HAS_VOTE : head, clientFlags, body)
    }
  }

  #send(frame: Frame): void {
    const { body, peerId } = frame
    const number = ++this.lastFrameNumber
    frame.number = number
    // Sending now would overtake the in-doubt frames.
    const { resolver } = this.#ports
    if (resolver.isResolving(peerId)) return this.#onOutcome(peerId, frame, NOT_RUN)
    resolver.markCommits(frame)
    frame.previous = this.#lastFrameByPeer.get(peerId) ?? 0
    this.#lastFrameByPeer.set(peerId, number)
    this.#sent.add(number, frame)
    writePrefix(frame.items.length, number, body)
    this.#ports.tracer?.beforeSend(frame)
    const attempt = this.#attempts.take()
    attempt.frame = frame
    attempt.number = number
    const permit = this.#ports.fencing.issue(peerId, frame.permitWindowMs + body.length / slowestBytesPerMs)
    frame.permitExpiresMs = permit.expiresMs
    this.#ports.request(peerId, frame.previous, body.bytes, body.length, attempt.callback, permit)
  }

  #onAttempt(attempt: Attempt, outcome: ForwardOutcome): void {
    const { frame, number } = attempt
    if (frame === null) assertionFailed('A frame that was sent has one outcome.', { number })
    attempt.frame = null
    this.#attempts.release(attempt)
    // If the frame was sent again under another number, only the outcome of that attempt counts.
    if (frame.number !== number || this.#sent.get(number) !== frame) return
    const { peerId } = frame
    // The peer did not accept this frame, so the next frame must not name it as its predecessor. The exception is a
    // frame that is already being filled: it must be rejected too, or its requests would overtake these.
    const wasRejected = outcome.kind === 'failed' && !outcome.mayHaveRun
    if (
      wasRejected &&
      this.#lastFrameByPeer.get(peerId) === number &&
      this.#openFrameFor(peerId) === undefined
    )
      this.#lastFrameByPeer.set(peerId, frame.previous)
    if (outcome.kind === 'out-of-order') this.#resend(frame, outcome.lastAccepted)
    else if (outcome.kind !== 'failed' || !outcome.mayHaveRun) this.#onOutcome(peerId, frame, outcome)
    else this.#resolve(frame, outcome)
  }

  /** A read waits for the resolution too if its client has writes in flight, because it must not see a later one. */
  #resolve(frame: Frame, outcome: ForwardOutcome): void {
    const { resolver } = this.#ports
    const { items, number, peerId } = frame
    frame.isInDoubt = true
    for (const item of items) {
      if (item.isDone || this.#hasPendingWrites(item)) continue
      this.#onNoReply(frame, item, outcome)
      this.#complete(item, frame)
    }
    const pending = items.filter(({ isDone }) => !isDone)
    if (pending.length === 0) return this.#onOutcome(peerId, frame, outcome)
    const marks = frame.marks
      .slice(0, frame.markCount)
      .filter(({ slots }) => pending.some(({ slot }) => slots.has(slot)))
    let openCount = marks.length
    const askers = marks.map((mark) =>
      resolver.open(peerId, number, { ...mark }, (resolution) => {
        for (const [at, item] of items.entries())
          if (!item.isDone && mark.slots.has(item.slot)) this.#recover(resolution, frame, at)
        if (--openCount === 0) this.#onOutcome(peerId, frame, outcome)
      }),
    )
    this.#fence(frame, pending, () => {
      for (const ask of askers) ask()
    })
  }

  /** Whether the request's client has writes in flight. False positives are possible. */
  #hasPendingWrites({ clientFlags }: ForwardItem): boolean {
    return this.#pendingWriteCounts[clientOf(clientFlags) % CLIENT_COUNTERS]! > 0
  }

  /** Leaves the request pending if it is unresolved. */
  #recover(resolution: Resolution | undefined, frame: Frame, at: number): void {
    const { counters } = this.#ports.resolver
    const item = frame.items[at]!
    switch (recoveryActionOf(resolution, frame, at)) {
      case 'deliver':
        counters.delivered++
        item.receiver.fillReply(
          item.placeholder,
          Buffer.from(resolution!.receiptOf(frame.number, at)!.reply!),
        )
        break
      case 'resend':
        counters.resent++
        this.#retryItem(frame, { ...item, tries: { ...item.tries, lostById: frame.peerId } })
        break
      case 'refuse':
        this.#fail(item, STALE)
        break
      case 'unresolved':
        if (item.isWrite) counters.unknown++
        return
    }
    this.#complete(item, frame)
  }

  /** Settles a request that the primary deferred, after fetching its reply has failed. */
  #abandonDeferred(frame: Frame, item: ForwardItem, outcome: ForwardOutcome): void {
    const { resolver } = this.#ports
    const { order, slot } = item
    const mark = { ...frame.marks.slice(0, frame.markCount).find(({ slots }) => slots.has(slot))! }
    const { number } = frame
    const settle = (resolution?: Resolution): void => {
      // A late fetch may have delivered the reply in the meantime, and the item may have been reused for another
      // request.
      if (item.isDone || item.order !== order) return
      this.#recover(resolution, frame, item.index)
      if (!item.isDone) {
        this.#onNoReply(frame, item, outcome)
        this.#complete(item, frame)
      }
      this.#finish(frame)
    }
    frame.isInDoubt = true
    this.#fence(frame, [item], () => resolver.resolveDeferred(number, mark, settle))
  }

  /**
   * Calls `callback` once these writes can no longer start. Their clients are paused until then, so nothing overtakes
   * the writes.
   */
  #fence(frame: Frame, writes: readonly ForwardItem[], callback: () => void): void {
    this.#abandonedFrame = Math.max(this.#abandonedFrame, frame.number)
    for (const { clientFlags } of writes) this.order.holdUntilReplies(clientOf(clientFlags))
    const expiresMs = Math.max(frame.permitExpiresMs, this.#fetchExpiresMs)
    const areSlotsKnown = writes.every(({ isOneKey, isOneSlot }) => isOneKey || isOneSlot)
    const slots = areSlotsKnown ? writes.map(({ slot }) => slot) : ALL_SLOTS
    this.#ports.fencing.whenFenced(frame.peerId, expiresMs, slots, callback)
  }

  /** Resends all frames after `lastAccepted`, in order. The peer has not run any of them and never will. */
  #resend(refused: Frame, lastAccepted: number): void {
    if (++refused.resendCount > RESENDS_MAX) return this.#onOutcome(refused.peerId, refused, NOT_RUN)
    const toResend: Frame[] = []
    for (const frame of this.#sent.values()) {
      if (frame.peerId !== refused.peerId || frame.isInDoubt) continue
      if (frame.number > lastAccepted) toResend.push(frame)
    }
    const { peerId } = refused
    // Requests from the missing frame may be waiting for a retry, in which case all later ones must wait too.
    const mayOvertake = this.order.hasHeld
    const open = this.#openFrameFor(peerId)
    if (mayOvertake && open !== undefined) {
      this.#close(open)
      toResend.push(open)
    }
    this.#lastFrameByPeer.set(peerId, lastAccepted)
    this.counters.framesResent += toResend.length
    for (const frame of toResend) {
      if (mayOvertake && !frame.hasReply) this.#onOutcome(peerId, frame, NOT_RUN)
      else {
        this.#sent.take(frame.number)
        this.#send(frame)
      }
    }
    this.#ports.wake()
  }

  #add(peerId: string, item: ForwardItem, bytes: Uint8Array, start: number, end: number): void {
    let frame = this.#openFrameFor(peerId)
    if (frame !== undefined && frame.body.length + end - start > this.limits.frameBytes) {
      this.#flushFrame(frame)
      frame = undefined
    }
    if (frame === undefined) {
      frame = this.#framePool.take()
      frame.peerId = peerId
      frame.permitWindowMs = PERMIT_WINDOW_MS
      beginRequests(frame.body)
      this.#openFrames.push(frame)
      this.#ports.wake()
    }
    item.start = frame.body.length
    frame.body.raw(bytes, start, end)
    item.end = frame.body.length
    if (item.tries !== NO_TRIES) this.#prepareRetry(frame, item)
    else item.head = headOf(item.database, item.isWrite, false) | (item.isFill ? IS_FILL : 0)
    item.order = ++this.lastOrder
    item.index = frame.items.push(item) - 1
    this.#ports.tracer?.onAttempt(peerId, item)
    this.count++
    this.bytes += end - start
    const client = clientOf(item.clientFlags)
    this.#countPending(client, item, 1)
    this.flow.add(peerId, client, end - start)
  }

  /** Sets the head of a request that has been sent before, and widens its frame's permit if it was fenced. */
  #prepareRetry(frame: Frame, item: ForwardItem): void {
    const { database, isWrite, tries } = item
    const isFirstRetry = tries.order !== undefined && this.order.isFirstRetryTo(frame.peerId)
    item.head = headOf(database, isWrite, isFailover(tries, frame.peerId), isFirstRetry)
    frame.permitWindowMs = Math.max(frame.permitWindowMs, permitWindowOf(item))
  }

  #countPending(client: number, { isOneKey, isWrite, slot }: ForwardItem, change: number): void {
    this.#pendingCounts[client % CLIENT_COUNTERS]! += change
    if (!isWrite) return
    this.#writeCounts[isOneKey ? slot : SLOT_COUNT]! += change
    this.#pendingWriteCounts[client % CLIENT_COUNTERS]! += change
  }

  #onOutcome(peerId: string, frame: Frame, outcome: ForwardOutcome): void {
    const { items } = frame
    const ends =
      outcome.kind === 'reply'
        ? replyEndsOf(outcome.bytes, outcome.start, outcome.end, items.length, frame.replyEnds)
        : undefined
    frame.hasReply = true
    if (ends === undefined) {
      for (const item of items) {
        if (item.isDone) continue
        this.#onNoReply(frame, item, outcome)
        this.#complete(item, frame)
      }
      return this.#finish(frame)
    }
    const { bytes, start } = outcome as ForwardReply
    let copy: Buffer | undefined
    for (let at = 0; at < items.length; at++) {
      const item = items[at]!
      // A fetch has already delivered this reply, so ignore any duplicate.
      if (item.isDone) continue
      if (isDeferred(bytes, start, at)) {
        this.fetcher.add(peerId, clientOf(item.clientFlags), frame, item)
        continue
      }
      if (!this.#trySendDirect(item, bytes, ends[at]!, ends[at + 1]!)) {
        // This reply must wait behind earlier replies to its client. Others may have to as well, so copy them all in
        // one go.
        copy ??= Buffer.from(bytes.subarray(ends[0]!, ends[items.length]!))
        this.#fill(frame, item, copy, ends[at]! - ends[0]!, ends[at + 1]! - ends[0]!)
      }
      this.#complete(item, frame)
    }
    this.#finish(frame)
    this.fetcher.sendFetches()
  }

  /**
   * Tries to write the reply directly to the client's output, and returns whether it did. Errors that ask for a retry
   * (signals) are never written directly.
   */
  #trySendDirect(item: ForwardItem, replies: Buffer, start: number, end: number): boolean {
    if (item.trace !== undefined || isSignal(replies, start)) return false
    return item.receiver.sendSpan?.(item.placeholder, replies, start, end) === true
  }

  /** Releases the accounting for an item that has received its reply or been requeued. */
  #complete(item: ForwardItem, frame: Frame): void {
    if (item.isDone) assertionFailed('Each forwarded request gets one reply.', { slot: item.slot })
    item.isDone = true
    item.trace?.span?.end('no_reply')
    const bytes = item.end - item.start
    const client = clientOf(item.clientFlags)
    this.#countPending(client, item, -1)
    this.flow.remove(client, bytes)
    if (--frame.pendingCount < 0) assertionFailed('A frame gets no more replies than it has requests.')
    this.order.scheduleCheck()
    this.#remove(bytes)
  }

  #remove(bytes: number): void {
    this.count--
    this.bytes -= bytes
    if (this.count > 0 ? this.bytes < 0 : this.count < 0 || this.bytes !== 0)
      assertionFailed('The totals must match the pending requests.', { count: this.count, bytes: this.bytes })
    if (!this.#isCapacityAwaited || !this.#hasCapacityFor(this.flow.limits.longBytes)) return
    this.#isCapacityAwaited = false
    this.#ports.clock.after(0, () => this.#ports.onCapacity())
  }

  #finish(frame: Frame): void {
    if (frame.pendingCount > 0 || !frame.hasReply) return
    this.#sent.take(frame.number)
    for (const item of frame.items) {
      clearItem(item)
      this.items.release(item)
    }
    frame.clear()
    this.#framePool.release(frame)
  }

  #fill(frame: Frame, item: ForwardItem, replies: Buffer, start: number, end: number): void {
    const { receiver, placeholder } = item
    const wasSignal = takeSignal(replies, start)
    item.trace?.span?.end(errorOf(replies, start, end))
    if (replies[start] === PLUS && isOk(replies, start, end)) receiver.fillReply(placeholder, OK)
    else if (wasSignal && FENCED_REPLY.equals(replies.subarray(start, end))) this.#renewPermit(frame, item)
    else if (wasSignal && this.#shouldRetry(item, replies.subarray(start, end))) this.#retryItem(frame, item)
    else if (wasSignal && this.#tryResendWithScript(frame, item, replies.subarray(start, end))) return
    else if (receiver.fillSpan !== undefined) receiver.fillSpan(placeholder, replies, start, end)
    else receiver.fillReply(placeholder, replies.subarray(start, end))
  }

  /** If the primary replied NOSCRIPT and this node has the script, resends the request with the source and returns true. */
  #tryResendWithScript(frame: Frame, item: ForwardItem, reply: Buffer): boolean {
    if (!reply.equals(NO_SCRIPT_REPLY)) return false
    const raw = this.#ports.withScript(frame.body.bytes.subarray(item.start, item.end))
    if (raw !== undefined) this.#add(frame.peerId, newItem({ ...item, isDone: false }), raw, 0, raw.length)
    return raw !== undefined
  }

  /** A command that ran and changed nothing may run again only if its client has sent no request since. */
  #shouldRetry({ origin, request }: ForwardItem, reply: Buffer): boolean {
    return isNotPrimary(reply) || (origin !== null && origin.requestCount === request && STALE.equals(reply))
  }

  #onNoReply(frame: Frame, item: ForwardItem, outcome: ForwardOutcome): void {
    const mayHaveRun = outcome.kind === 'reply' || (outcome.kind === 'failed' && outcome.mayHaveRun)
    if (item.isWrite && mayHaveRun) return this.#failWithUnknownOutcome(item)
    if (mayHaveRun) {
      const isLong = item.end - item.start > RETRY_BYTES_MAX
      if (isLong || isFailover(item.tries, frame.peerId)) return this.#fail(item, NOT_RETRIED_REPLY)
      return this.#retryItem(frame, { ...item, tries: { ...item.tries, unresponsiveId: frame.peerId } })
    }
    // One long value of another client can fill the link, so an overload gets as much time as a failover. Meanwhile the client is
    // paused, and adds no load.
    const isOverloaded = outcome.kind === 'failed' && outcome.isOverloaded
    this.#retryItem(frame, item, isOverloaded ? OVERLOADED_REPLY : UNREACHABLE)
  }

  /** The write must be fenced by now. */
  #failWithUnknownOutcome(item: ForwardItem): void {
    const { placeholder, receiver } = item
    this.counters.failed++
    this.reportUnknownOutcome(clientOf(item.clientFlags), () =>
      receiver.fillReply(placeholder, OUTCOME_UNKNOWN),
    )
  }

  /**
   * Reports that a write from this client has an unknown outcome. `fillReply` is called, possibly synchronously, when
   * the -TIMEOUT reply may be filled in. Closing the connection makes the outcome of all the client's requests unknown,
   * so it stays open until each has completed or is fenced.
   */
  reportUnknownOutcome(client: number, fillReply: () => void): void {
    const connection = this.#ports.connectionToClose(client)
    if (connection === undefined) return fillReply()
    this.#disconnected.add(client)
    this.order.afterReplies(client, () => {
      this.#disconnected.delete(client)
      connection.closeWithReadyReplies()
      fillReply()
    })
  }

  /** The primary rejected the write's permit. A new token preceded that reply, so the write is retried immediately. */
  #renewPermit(frame: Frame, item: ForwardItem): void {
    const fencedCount = (item.tries.fencedCount ?? 0) + 1
    if (fencedCount > FENCED_TRIES_MAX) return this.#fail(item, UNREACHABLE)
    this.counters.fenced++
    const request = frame.body.bytes.subarray(item.start, item.end)
    this.#sendLater(item, { ...item.tries, fencedCount }, frame.peerId, request, 0)
  }

  #retryItem(frame: Frame, item: ForwardItem, error = UNREACHABLE): void {
    this.retry(item, frame.peerId, frame.body.bytes.subarray(item.start, item.end), error)
  }

  /**
   * Resends a request that had no effect on `triedId` to the slot's current primary, after a delay or as soon as the
   * primary changes. The bytes are copied. The client gets `error` if this was the last attempt.
   */
  retry(item: ForwardItem, triedId: string, request: Buffer, error = UNREACHABLE): void {
    const nowMs = this.#ports.pausableMs()
    const { count, sinceMs = nowMs } = item.tries
    const countMax = nowMs - sinceMs < RETRY_PERIOD_MS ? TRIES_MAX : TRIES_MIN
    if (count >= countMax) return this.#fail(item, error)
    this.counters.rerouted++
    // The first delay is skipped if another node appears to be the primary, so the backoff only starts after the
    // second.
    const delayMs = RETRY_DELAY_MS * 2 ** Math.min(Math.max(0, count - 1), RETRY_DOUBLINGS_MAX)
    this.#sendLater(item, { ...item.tries, count: count + 1, sinceMs }, triedId, request, delayMs)
  }

  #sendLater(item: ForwardItem, tries: Tries, triedId: string, request: Buffer, delayMs: number): void {
    const order = orderOf(item) || ++this.lastOrder
    const next = newItem({ ...item, tries: { ...tries, order }, isDone: false })
    const raw = Buffer.from(request)
    this.count++
    this.bytes += raw.length
    const send = (): void => this.#sendAgain(next, raw)
    this.order.add(clientOf(item.clientFlags), { order, slot: item.slot, triedId, send }, delayMs)
  }

  #sendAgain(item: ForwardItem, raw: Buffer): void {
    const peerId = this.#ports.primaryId(item.slot)
    const client = clientOf(item.clientFlags)
    // The error must follow the disconnection, or the client would report it instead of repeating the request.
    if (this.isDisconnecting(client)) this.order.afterReplies(client, () => this.#fail(item, UNREACHABLE))
    else if (item.receiver.reroute !== undefined) item.receiver.reroute(item.placeholder, item.tries, raw)
    else if (peerId === undefined) this.#fail(item, UNREACHABLE)
    else if (!this.#ports.divide(item, raw)) this.#add(peerId, item, raw, 0, raw.length)
    this.#remove(raw.length)
  }

  /** Called when this process resumes after a pause. A write in flight that turns out to be lost is then not sent again. */
  onProcessResumed(): void {
    for (const { items } of [...this.#sent.values(), ...this.#openFrames])
      for (const item of items)
        if (item.isWrite && !item.isDone) item.tries = { ...item.tries, wasSuspended: true }
  }

  #oldestInFlight(): Map<number, number> {
    const first = new Map<number, number>()
    for (const { items } of [...this.#sent.values(), ...this.#openFrames]) {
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
    item.receiver.fillReply(item.placeholder, error)
  }
}

/** Returns the sequence number of the request's first attempt, or 0 if it was never forwarded. */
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
