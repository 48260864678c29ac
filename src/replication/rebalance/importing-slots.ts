/**
 * Schedules slot imports: their order, concurrency and rate. The caller specifies a slot and an owner that has it, and
 * gets one callback with the result. The method depends on the local copy:
 *
 *   empty or nearly empty        stream the slot, many slots per stream
 *   may lack the latest writes   stream only those writes
 *   nearly complete              compare versions and pull the differences
 *   may hold deleted entries     check the entries and drop the deleted ones
 *
 * Slots that block client requests come first: they have dedicated streams, and no stream pauses while carrying one.
 * Next are slots for which this node is primary, then those it replicates. Streams yield to the source node's clients.
 * The caller retries failed slots.
 */

import { assertionFailed } from '../../assertion.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { TokenBucket } from '../../scheduling/token-bucket.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { slowestBytesPerMs } from '../../transport/frame.ts'
import { type ExchangeDeps, urgentSlotsMax } from '../owner-queries/key-pull.ts'
import type { ImportCapacity } from './import-capacity.ts'
import { ImportWindow } from './import-window.ts'
import { SlotExchange } from './slot-exchange.ts'
import { SlotStream } from './slot-stream.ts'

export interface ImportPorts extends Pick<Clock, 'monotonicMs' | 'after'> {
  /** Slots that requests wait for. */
  waitingSlots(): Iterable<number>
  /** The round trip to a distant peer, or 0 for a nearby one. */
  distanceMs(peerId: string): number
  readonly capacity: ImportCapacity
}

export interface ImportLimits {
  /** Maximum concurrent streams. Each has one frame in flight. Distant sources may get more (import-window.ts). */
  streamsMax: number
  /** Additional streams for "hot" slots, which are those that client requests are waiting for. */
  hotStreamsMax: number
  slotsPerStream: number
  /** Maximum concurrent slot comparisons. Each has at most one page, or its entries, in flight. */
  comparisonsMax: number
  /** A slot with more local keys than this is compared instead of streamed, even if `isNew` is set. */
  streamedKeysMax: number
  /** If false, only slots that block client requests are fetched. */
  isOn: boolean
  /** Whether streams yield to the source node's clients. */
  isYielding: boolean
}

/** A request to import one slot from one owner. */
export interface SlotImport {
  readonly slot: number
  readonly peerId: string
  /** This node is becoming the slot's primary, so client requests will soon block on it. */
  readonly isClaim: boolean
  /** The local copy is empty or nearly empty. */
  readonly isNew: boolean
  /** If positive, only entries and removals with a higher version are fetched. */
  readonly afterVersion?: number
  /** Fetch nothing. Instead, drop the local entries that the owner has deleted and no longer has tombstones for. */
  readonly isCheck?: boolean
  /** The slot can be served without this copy, so the import fails if this node is out of memory. */
  readonly needsCapacity?: boolean
  /** Returns false if the caller no longer needs the slot. */
  isNeeded(): boolean
  readonly done: (isDone: boolean) => void
}

/** The imports queued for one source owner. */
interface SourceQueue {
  readonly peerId: string
  /** By slot. */
  readonly streamed: Map<number, SlotImport>
  readonly compared: Map<number, SlotImport>
  /** Number of active streams. */
  streams: number
  readonly pace: Pacing
  readonly window: ImportWindow
}

/** When a stream sent its last request, and its pause before the next one. */
interface StreamTiming {
  sentMs: number
  pauseMs: number
}

/** Limits the total size of the slots being compared with a distant source, since all their keys may differ. */
const DISTANT_COMPARED_BYTES = 4 * 2 ** 20

export class ImportingSlots {
  limits: ImportLimits = {
    streamsMax: 4,
    hotStreamsMax: 4,
    slotsPerStream: 64,
    comparisonsMax: 32,
    streamedKeysMax: 256,
    isOn: true,
    isYielding: true,
  }
  readonly throttle = new TokenBucket(BURST_MS)
  /** Set when client requests are blocked on all queued slots. Disables throttling and yielding. */
  isUrgent = false
  /** Total time that streams have paused to yield to clients. */
  yieldedMs = 0
  readonly counters = { succeeded: 0, failed: 0, dropped: 0 }
  readonly #deps: ExchangeDeps
  readonly #ports: ImportPorts
  readonly #sources = new Map<string, SourceQueue>()
  /** Streams waiting for the throttle, and streams yielding to clients. */
  readonly #throttled = new Set<SlotStream>()
  readonly #yielding = new Set<SlotStream>()
  #streams = 0
  #hotStreams = 0
  #comparisons = 0
  #queued = 0
  #isPumping = false
  #isPumpDue = false

  constructor(deps: ExchangeDeps, ports: ImportPorts) {
    this.#deps = deps
    this.#ports = ports
  }

  get queuedCount(): number {
    return this.#queued
  }

  /** Estimated `maxmemory` shortfall for this node's slots. 0 if they fit or have all been imported. */
  get missingBytes(): number {
    return this.#ports.capacity.missingBytes
  }

  /** Records the mean slot size reported by another owner. */
  expect(meanSlotBytes: number): void {
    this.#ports.capacity.expect(meanSlotBytes)
  }

  /** The factor by which the most distant source raises the number of slots that can be imported at a time. */
  get windowScale(): number {
    let scale = 1
    for (const { window } of this.#sources.values()) scale = Math.max(scale, window.scale)
    return scale
  }

  #comparisonsMax({ window }: SourceQueue): number {
    const { comparisonsMax } = this.limits
    if (this.isUrgent) return urgentSlotsMax(this.#deps, comparisonsMax)
    if (window.scale === 1) return comparisonsMax
    const slotsInBudget = Math.floor((DISTANT_COMPARED_BYTES * SLOT_COUNT) / this.#deps.space.usedBytes())
    return Math.max(comparisonsMax, Math.min(comparisonsMax * window.scale, slotsInBudget))
  }

  get inFlightCount(): number {
    return this.#streams + this.#hotStreams + this.#comparisons
  }

  /**
   * Queues an import. `done` is called exactly once, asynchronously. It also receives false if the import becomes
   * unnecessary or is replaced by a newer one before it starts.
   */
  enqueue(slotImport: SlotImport): void {
    const source = this.#sourceOf(slotImport.peerId)
    const keys = this.#keysIn(slotImport.slot)
    const isStreamed =
      keys === 0 || !!slotImport.afterVersion || (slotImport.isNew && keys <= this.limits.streamedKeysMax)
    const queue = isStreamed && !slotImport.isCheck ? source.streamed : source.compared
    const former = queue.get(slotImport.slot)
    queue.set(slotImport.slot, slotImport)
    this.#queued++
    if (former !== undefined) this.#drop(former)
  }

  /**
   * Starts as many imports as the limits allow. Call it after a series of `enqueue` calls. A reentrant call from a
   * `done` callback is deferred until the current pass ends.
   */
  pump(): void {
    this.#isPumpDue = true
    if (this.#isPumping) return
    this.#isPumping = true
    while (this.#isPumpDue) {
      this.#isPumpDue = false
      if (this.#queued > 0) this.#beginAll()
    }
    this.#isPumping = false
    if (this.#queued < 0) assertionFailed('A slot leaves the import queue once.')
  }

  #beginAll(): void {
    const hot = new Set(this.#ports.waitingSlots())
    const mayBegin = this.isUrgent || (this.limits.isOn && this.throttle.refill(this.#ports.monotonicMs()))
    for (const source of this.#sources.values()) {
      if (hot.size > 0) this.#beginHot(source, hot)
      if (mayBegin) this.#beginComparisons(source)
    }
    if (mayBegin) this.#beginStreams()
  }

  onTick(): void {
    this.#ports.capacity.onTick()
    for (const stream of [...this.#throttled]) resume(this.#throttled, stream)
    for (const stream of [...this.#yielding]) if (this.#isAwaited(stream)) resume(this.#yielding, stream)
    this.pump()
  }

  #isAwaited(stream: SlotStream): boolean {
    return this.isUrgent || stream.hasAnyPending(this.#ports.waitingSlots())
  }

  #keysIn(slot: number): number {
    return this.#deps.space.index.countOf(slot)
  }

  #hasCapacity({ needsCapacity }: SlotImport): boolean {
    return !needsCapacity || this.#ports.capacity.admit()
  }

  #drop(slotImport: SlotImport): void {
    this.#queued--
    this.counters.dropped++
    slotImport.done(false)
  }

  /**
   * Dequeues an import. Returns undefined if it is no longer needed, does not fit in memory, or has been replaced by a
   * newer one.
   */
  #take(queue: Map<number, SlotImport>, slotImport: SlotImport): SlotImport | undefined {
    if (queue.get(slotImport.slot) !== slotImport) return undefined
    queue.delete(slotImport.slot)
    if (!slotImport.isNeeded() || !this.#hasCapacity(slotImport)) {
      this.#drop(slotImport)
      return undefined
    }
    this.#queued--
    return slotImport
  }

  #sourceOf(peerId: string): SourceQueue {
    let source = this.#sources.get(peerId)
    if (source === undefined) {
      const window = new ImportWindow(() => this.#ports.distanceMs(peerId))
      source = { peerId, streamed: new Map(), compared: new Map(), streams: 0, pace: new Pacing(), window }
      this.#sources.set(peerId, source)
    }
    return source
  }

  #beginHot(source: SourceQueue, hot: ReadonlySet<number>): void {
    const { compared, streamed } = source
    const batch: SlotImport[] = []
    for (const slot of hot) {
      const isFull = this.#hotStreams >= this.limits.hotStreamsMax
      const slotImport = isFull ? undefined : streamed.get(slot)
      if (slotImport !== undefined && batch.length < this.limits.slotsPerStream) batch.push(slotImport)
      const pulled = compared.get(slot)
      if (pulled !== undefined && this.#comparisons < this.#comparisonsMax(source))
        this.#compare(compared, pulled)
    }
    if (batch.length > 0) this.#stream(source, batch, true)
  }

  /** Balances streams across the source owners, since each also has clients to serve. */
  #beginStreams(): void {
    for (;;) {
      let leastBusy: SourceQueue | undefined
      for (const source of this.#sources.values()) {
        if (
          source.streamed.size > 0 &&
          this.#mayAddStream(source) &&
          source.streams < (leastBusy?.streams ?? Number.POSITIVE_INFINITY)
        )
          leastBusy = source
      }
      if (leastBusy === undefined) return
      this.#stream(leastBusy, this.#nextOf(leastBusy.streamed), false)
    }
  }

  /** The extra streams of distant sources do not count toward the limit for nearby ones. */
  #mayAddStream({ window }: SourceQueue): boolean {
    const { streamsMax } = this.limits
    if (window.extraStreams > 0) return this.#streams < streamsMax + window.extraStreams
    let baseCount = 0
    for (const source of this.#sources.values())
      baseCount += Math.max(0, source.streams - source.window.extraStreams)
    return baseCount < streamsMax
  }

  /** Picks the next batch, preferring slots for which this node is primary. */
  #nextOf(streamed: ReadonlyMap<number, SlotImport>): SlotImport[] {
    const { slotsPerStream } = this.limits
    const batch: SlotImport[] = []
    for (const isClaim of [true, false]) {
      for (const slotImport of streamed.values()) {
        if (batch.length >= slotsPerStream) return batch
        if (slotImport.isClaim === isClaim) batch.push(slotImport)
      }
      if (batch.length > 0) return batch
    }
    return batch
  }

  #stream(source: SourceQueue, batch: readonly SlotImport[], isHot: boolean): void {
    const needed = batch.filter((slotImport) => this.#take(source.streamed, slotImport) !== undefined)
    if (needed.length === 0) return
    const bySlot = new Map(needed.map((slotImport) => [slotImport.slot, slotImport]))
    this.#count(source, isHot, 1)
    const slots = [...bySlot.keys()]
    const timing = { sentMs: 0, pauseMs: 0 }
    const afterVersion = Math.min(...needed.map((slotImport) => slotImport.afterVersion ?? 0))
    const stream: SlotStream = new SlotStream(this.#deps, source.peerId, slots, afterVersion, {
      admitRequest: () => isHot || this.#admitRequest(stream, timing),
      hasCapacity: () => needed.some((slotImport) => this.#hasCapacity(slotImport)),
      onFrame: (bytes, isServing) => {
        this.throttle.spend(bytes)
        const tookMs = this.#ports.monotonicMs() - timing.sentMs
        if (isHot) return
        const shouldYield = isServing && this.limits.isYielding
        source.window.onReply(tookMs, this.limits.streamsMax, shouldYield)
        timing.pauseMs = source.pace.onReply(tookMs, bytes, shouldYield, source.window.distanceMs())
      },
      onSlot: (slot, isDone) => {
        if (!isDone) source.window.onFailure()
        this.#onDone(bySlot.get(slot)!, isDone)
      },
      onEnd: () => {
        this.#count(source, isHot, -1)
        this.pump()
      },
    })
    stream.requestNext()
  }

  #count(source: SourceQueue, isHot: boolean, change: 1 | -1): void {
    if (isHot) this.#hotStreams += change
    else {
      this.#streams += change
      source.streams += change
    }
    if (this.#hotStreams < 0 || source.streams < 0)
      assertionFailed('A slot stream must complete only once.', { isHot })
  }

  /** Returns true if the stream may send its next request now. Otherwise pauses it and schedules its resumption. */
  #admitRequest(stream: SlotStream, timing: StreamTiming): boolean {
    const { pauseMs } = timing
    timing.pauseMs = 0
    timing.sentMs = this.#ports.monotonicMs()
    if (this.#isAwaited(stream) || (pauseMs === 0 && this.throttle.refill(timing.sentMs))) return true
    this.yieldedMs += pauseMs
    if (pauseMs === 0) this.#throttled.add(stream)
    else {
      this.#yielding.add(stream)
      this.#ports.after(pauseMs, () => resume(this.#yielding, stream))
    }
    return false
  }

  #beginComparisons(source: SourceQueue): void {
    const { compared } = source
    // A new Map iterator has to skip all deleted entries, so start comparisons in bulk.
    if (this.isUrgent && 4 * this.#comparisons > 3 * this.#comparisonsMax(source)) return
    for (const slotImport of compared.values()) {
      if (this.#comparisons >= this.#comparisonsMax(source)) return
      this.#compare(compared, slotImport)
    }
  }

  #compare(queue: Map<number, SlotImport>, slotImport: SlotImport): void {
    if (this.#take(queue, slotImport) === undefined) return
    this.#comparisons++
    const { peerId, slot } = slotImport
    const done = (isDone: boolean): void => {
      if (--this.#comparisons < 0) assertionFailed('A slot pull must complete only once.', { slot })
      this.throttle.spend(exchange.bytes)
      this.#onDone(slotImport, isDone)
      this.pump()
    }
    const exchange = new SlotExchange(this.#deps, peerId, slot, done)
    if (slotImport.isCheck) exchange.check()
    else exchange.pull(() => this.#hasCapacity(slotImport))
  }

  #onDone(slotImport: SlotImport, isDone: boolean): void {
    if (isDone) this.counters.succeeded++
    else this.counters.failed++
    slotImport.done(isDone)
  }
}

function resume(paused: Set<SlotStream>, stream: SlotStream): void {
  if (paused.delete(stream)) stream.requestNext()
}

// Import rate control.

/** A reply should take at most this much longer than the fastest recent reply. */
const TARGET_DELAY_MS = 2
/** This fraction of a long round trip is added to the target, so that network jitter is not mistaken for client load. */
const JITTER_SHARE = 1 / 8
/** Bytes beyond this come from a large value. Their transfer time does not indicate client load, so it is subtracted. */
const TIMED_BYTES_MAX = 2 ** 20
/** The longest pause, however long replies take. */
const PAUSE_MS_MAX = 1000
/** Minimum duty cycle of a stream. */
const SHARE_MIN = 1 / 32
/** Maximum relative change of the duty cycle per reply. */
const GAIN = 1 / 4
/** Weight of one reply in the moving average, which smooths out garbage collection pauses. */
const WEIGHT = 1 / 4
/**
 * Each slower reply raises the baseline latency by this fraction of the difference, because the network path may get
 * longer.
 */
const SHORTEST_DRIFT = 1 / 256
/** Burst size for `rebalance-rate`, expressed as time at the configured rate. */
const BURST_MS = 100

/**
 * Computes how long a slot stream pauses between requests while its source node is serving clients. Rising stream
 * latency implies rising client latency, so the stream backs off like a background transfer (LEDBAT, RFC 6817), keeping
 * the delay above the fastest recent reply near a target. A stream never stops completely, so every migration finishes.
 * It does not pause if the source has no clients.
 */
export class Pacing {
  /** Duty cycle: the fraction of time that the stream is active. */
  share = 1
  #shortestMs = Number.POSITIVE_INFINITY
  #meanMs = 0

  /** Returns the pause before the next request. `isServing`: the node that replied has clients to serve. */
  onReply(totalMs: number, bytes: number, isServing: boolean, distanceMs = 0): number {
    const tookMs = Math.max(0, totalMs - Math.max(0, bytes - TIMED_BYTES_MAX) / slowestBytesPerMs)
    if (this.#shortestMs === Number.POSITIVE_INFINITY) this.#shortestMs = this.#meanMs = tookMs
    this.#shortestMs +=
      Math.min(0, tookMs - this.#shortestMs) + Math.max(0, tookMs - this.#shortestMs) * SHORTEST_DRIFT
    this.#meanMs += (tookMs - this.#meanMs) * WEIGHT
    const targetMs = TARGET_DELAY_MS + distanceMs * JITTER_SHARE
    const offTarget = Math.max(-1, 1 - (this.#meanMs - this.#shortestMs) / targetMs)
    this.share = isServing ? Math.min(1, Math.max(SHARE_MIN, this.share * (1 + GAIN * offTarget))) : 1
    return Math.min(PAUSE_MS_MAX, this.#meanMs * (1 / this.share - 1))
  }
}
