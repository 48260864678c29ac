/**
 * Importing slots [Machine]: slots on their way to this node: which slot is wanted from which owner, in which order, how many
 * at a time and how fast. The caller names an owner that has the slot, and is told once whether the slot has arrived.
 *
 *   wanted -> nothing, or next to nothing, is here: streamed, many in a row  -> done | failed
 *          -> the latest writes may be missing: those are streamed           -> done | failed
 *          -> nearly all is here: versions compared, differences pulled      -> done | failed
 *          -> too much may be here: removed entries dropped                  -> done | failed
 *
 * Slots that requests wait for come first: they have streams of their own, and no stream pauses while it brings one. Then come
 * slots of which this node is the primary, then its replicas. Streams give way to the clients of the node they come from. The
 * caller tries a failed slot again.
 */
import { assertionFailed } from '../../assertion.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { slowestBytesPerMs } from '../../transport/frame.ts'
import { type ExchangeParts, urgentSlotsMax } from '../owner-queries/key-pull.ts'
import type { ImportRoom } from './import-room.ts'
import { SlotCheck } from './slot-check.ts'
import { SlotPull } from './slot-pull.ts'
import { SlotStream } from './slot-stream.ts'

export interface ImportPorts extends Pick<Clock, 'monotonicMs' | 'after'> {
  /** Slots that requests wait for. */
  waitingSlots(): Iterable<number>
  readonly room?: ImportRoom
}

export interface ImportLimits {
  /** Streams at the same time; each has one frame on its way to this node. */
  streamsMax: number
  /** Additional streams, for slots that requests wait for. */
  hotStreamsMax: number
  slotsPerStream: number
  /** Slots being compared at the same time: each has at most one page, or its entries, on the way. */
  comparisonsMax: number
  /** A slot with more keys than this is compared, even if the caller says that it is new here. */
  streamedKeysMax: number
  /** False: only slots that requests wait for are fetched. */
  isOn: boolean
  /** Do streams give way to clients? */
  isYielding: boolean
}

/** One slot that is wanted from one owner. */
export interface Wanted {
  readonly slot: number
  readonly peerId: string
  /** This node is becoming the primary of the slot: requests are about to wait. */
  readonly isClaim: boolean
  /** Hardly anything of the slot is here. */
  readonly isNew: boolean
  /** Above 0: only entries and removals with a higher version are wanted. */
  readonly afterVersion?: number
  /** Nothing is fetched: the entries here are checked against the purge mark of that owner. */
  readonly isCheck?: boolean
  /** One more copy, without which the slot can be served: it fails while this node has no memory for it. */
  readonly needsRoom?: boolean
  /** False: the caller does not need the slot any more. */
  isNeeded(): boolean
  readonly done: (isDone: boolean) => void
}

/** The slots wanted from one owner. */
interface Lane {
  readonly peerId: string
  /** By slot. */
  readonly streamed: Map<number, Wanted>
  readonly compared: Map<number, Wanted>
  /** Streams under way. */
  streams: number
  readonly pace: Pacing
}

/** When a stream sent its last request, and its pause before the next one. */
interface StreamTiming {
  sentMs: number
  restMs: number
}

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
  readonly throttle = new Throttle()
  /** Requests wait for all wanted slots: none is throttled, and none gives way to clients. */
  isUrgent = false
  /** Total time that streams have paused for the sake of clients. */
  yieldedMs = 0
  readonly counters = { succeeded: 0, failed: 0, dropped: 0 }
  readonly #parts: ExchangeParts
  readonly #ports: ImportPorts
  readonly #lanes = new Map<string, Lane>()
  /** Streams that wait for the throttle, and those that give way to clients. */
  readonly #throttled = new Set<SlotStream>()
  readonly #yielding = new Set<SlotStream>()
  #streams = 0
  #hotStreams = 0
  #comparisons = 0
  #queued = 0
  #isPumping = false
  #isPumpDue = false

  constructor(parts: ExchangeParts, ports: ImportPorts) {
    this.#parts = parts
    this.#ports = ports
  }

  /** Slots that wait for their turn. */
  get queuedCount(): number {
    return this.#queued
  }

  /** By about how much `maxmemory` is too small for the slots of this node. 0: they fit, or are all here. */
  get missingBytes(): number {
    return this.#ports.room?.missingBytes ?? 0
  }

  /** Another owner has told how much memory a slot takes there. */
  expect(meanSlotBytes: number): void {
    this.#ports.room?.expect(meanSlotBytes)
  }

  get #comparisonsMax(): number {
    const { comparisonsMax } = this.limits
    return this.isUrgent ? urgentSlotsMax(this.#parts, comparisonsMax) : comparisonsMax
  }

  get underWayCount(): number {
    return this.#streams + this.#hotStreams + this.#comparisons
  }

  /**
   * `done` follows exactly once, not within the call. False also if the slot was not needed any more, or was wanted anew,
   * before its turn.
   */
  want(wanted: Wanted): void {
    const lane = this.#laneOf(wanted.peerId)
    const keys = this.#keysIn(wanted.slot)
    const isStreamed =
      keys === 0 || !!wanted.afterVersion || (wanted.isNew && keys <= this.limits.streamedKeysMax)
    const queue = isStreamed && !wanted.isCheck ? lane.streamed : lane.compared
    const former = queue.get(wanted.slot)
    queue.set(wanted.slot, wanted)
    this.#queued++
    if (former !== undefined) this.#letGo(former)
  }

  /**
   * Begins as much as the limits allow; call it after a series of `want`. A `done` callback may call it again: that call
   * takes effect after this round, not within it.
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
    const mayBegin = this.isUrgent || (this.limits.isOn && this.throttle.earn(this.#ports.monotonicMs()))
    for (const lane of this.#lanes.values()) {
      if (hot.size > 0) this.#beginHot(lane, hot)
      if (mayBegin) this.#beginComparisons(lane)
    }
    if (mayBegin) this.#beginStreams()
  }

  onTick(): void {
    this.#ports.room?.onTick()
    for (const stream of [...this.#throttled]) resume(this.#throttled, stream)
    for (const stream of [...this.#yielding]) if (this.#isAwaited(stream)) resume(this.#yielding, stream)
    this.pump()
  }

  #isAwaited(stream: SlotStream): boolean {
    return this.isUrgent || stream.bringsAny(this.#ports.waitingSlots())
  }

  #keysIn(slot: number): number {
    return this.#parts.space.index.countOf(slot)
  }

  #hasRoom({ needsRoom }: Wanted): boolean {
    return !needsRoom || (this.#ports.room?.admit() ?? true)
  }

  #letGo(wanted: Wanted): void {
    this.#queued--
    this.counters.dropped++
    wanted.done(false)
  }

  /** Takes a slot out of its queue. Undefined: it is not needed any more, has no room, or a newer request has replaced this one. */
  #take(queue: Map<number, Wanted>, wanted: Wanted): Wanted | undefined {
    if (queue.get(wanted.slot) !== wanted) return undefined
    queue.delete(wanted.slot)
    if (!wanted.isNeeded() || !this.#hasRoom(wanted)) {
      this.#letGo(wanted)
      return undefined
    }
    this.#queued--
    return wanted
  }

  #laneOf(peerId: string): Lane {
    let lane = this.#lanes.get(peerId)
    if (lane === undefined) {
      lane = { peerId, streamed: new Map(), compared: new Map(), streams: 0, pace: new Pacing() }
      this.#lanes.set(peerId, lane)
    }
    return lane
  }

  #beginHot(lane: Lane, hot: ReadonlySet<number>): void {
    const { compared, streamed } = lane
    const batch: Wanted[] = []
    for (const slot of hot) {
      const isFull = this.#hotStreams >= this.limits.hotStreamsMax
      const wanted = isFull ? undefined : streamed.get(slot)
      if (wanted !== undefined && batch.length < this.limits.slotsPerStream) batch.push(wanted)
      const pulled = compared.get(slot)
      if (pulled !== undefined && this.#comparisons < this.#comparisonsMax) this.#compare(compared, pulled)
    }
    if (batch.length > 0) this.#stream(lane, batch, true)
  }

  /** Spreads the streams over all owners: each of them has clients to serve as well. */
  #beginStreams(): void {
    while (this.#streams < this.limits.streamsMax) {
      let idlest: Lane | undefined
      for (const lane of this.#lanes.values()) {
        if (lane.streamed.size > 0 && lane.streams < (idlest?.streams ?? Number.POSITIVE_INFINITY))
          idlest = lane
      }
      if (idlest === undefined) return
      this.#stream(idlest, this.#nextOf(idlest.streamed), false)
    }
  }

  /** Slots of which this node is the primary come before its replicas. */
  #nextOf(streamed: ReadonlyMap<number, Wanted>): Wanted[] {
    const { slotsPerStream } = this.limits
    const batch: Wanted[] = []
    for (const isClaim of [true, false]) {
      for (const wanted of streamed.values()) {
        if (batch.length >= slotsPerStream) return batch
        if (wanted.isClaim === isClaim) batch.push(wanted)
      }
      if (batch.length > 0) return batch
    }
    return batch
  }

  #stream(lane: Lane, batch: readonly Wanted[], isHot: boolean): void {
    const needed = batch.filter((wanted) => this.#take(lane.streamed, wanted) !== undefined)
    if (needed.length === 0) return
    const bySlot = new Map(needed.map((wanted) => [wanted.slot, wanted]))
    this.#count(lane, isHot, 1)
    const slots = [...bySlot.keys()]
    const timing = { sentMs: 0, restMs: 0 }
    const afterVersion = Math.min(...needed.map((wanted) => wanted.afterVersion ?? 0))
    const stream: SlotStream = new SlotStream(this.#parts, lane.peerId, slots, afterVersion, {
      admitRequest: () => isHot || this.#admitRequest(stream, timing),
      hasRoom: () => needed.some((wanted) => this.#hasRoom(wanted)),
      onFrame: (bytes, isServing) => {
        this.throttle.onMoved(bytes)
        const tookMs = this.#ports.monotonicMs() - timing.sentMs
        if (!isHot) timing.restMs = lane.pace.onAnswer(tookMs, bytes, isServing && this.limits.isYielding)
      },
      onSlot: (slot, isDone) => this.#onDone(bySlot.get(slot)!, isDone),
      onEnd: () => {
        this.#count(lane, isHot, -1)
        this.pump()
      },
    })
    stream.goOn()
  }

  #count(lane: Lane, isHot: boolean, change: 1 | -1): void {
    if (isHot) this.#hotStreams += change
    else {
      this.#streams += change
      lane.streams += change
    }
    if (this.#hotStreams < 0 || lane.streams < 0)
      assertionFailed('A slot stream must complete only once.', { isHot })
  }

  /** True: the stream sends its next request now. False: it pauses, and goes on by itself. */
  #admitRequest(stream: SlotStream, timing: StreamTiming): boolean {
    const { restMs } = timing
    timing.restMs = 0
    timing.sentMs = this.#ports.monotonicMs()
    if (this.#isAwaited(stream) || (restMs === 0 && this.throttle.earn(timing.sentMs))) return true
    this.yieldedMs += restMs
    if (restMs === 0) this.#throttled.add(stream)
    else {
      this.#yielding.add(stream)
      this.#ports.after(restMs, () => resume(this.#yielding, stream))
    }
    return false
  }

  #beginComparisons({ compared }: Lane): void {
    // An iterator passes over all places of deleted entries, so begin many at once.
    if (this.isUrgent && 4 * this.#comparisons > 3 * this.#comparisonsMax) return
    for (const wanted of compared.values()) {
      if (this.#comparisons >= this.#comparisonsMax) return
      this.#compare(compared, wanted)
    }
  }

  #compare(queue: Map<number, Wanted>, wanted: Wanted): void {
    if (this.#take(queue, wanted) === undefined) return
    this.#comparisons++
    const { peerId, slot } = wanted
    const done = (isDone: boolean): void => {
      if (--this.#comparisons < 0) assertionFailed('A slot pull must complete only once.', { slot })
      this.throttle.onMoved(pull.bytes)
      this.#onDone(wanted, isDone)
      this.pump()
    }
    const pull: SlotCheck | SlotPull = wanted.isCheck
      ? new SlotCheck(this.#parts, peerId, slot, done)
      : new SlotPull(this.#parts, peerId, slot, done, () => this.#hasRoom(wanted))
    pull.start()
  }

  #onDone(wanted: Wanted, isDone: boolean): void {
    if (isDone) this.counters.succeeded++
    else this.counters.failed++
    wanted.done(isDone)
  }
}

function resume(paused: Set<SlotStream>, stream: SlotStream): void {
  if (paused.delete(stream)) stream.goOn()
}

// Limits how fast slots are imported. `Pacing` gives way to the clients of the source node, and `Throttle` keeps to the rate that
// the operator allows (`rebalance-rate`).

/** A reply should take at most this much longer than the fastest recent reply. */
const TARGET_DELAY_MS = 2
/** Bytes beyond this belong to a long value: their time on a slow network says nothing about clients, and is left out. */
const TIMED_BYTES_MAX = 2 ** 20
/** The longest pause, however long replies take. */
const PAUSE_MS_MAX = 1000
/** The least share of its time that a stream is at work. */
const SHARE_MIN = 1 / 32
/** How far one reply moves the share, up or down. */
const GAIN = 1 / 4
/** Weight of one reply in the mean: a single reply may have met a garbage collection. */
const WEIGHT = 1 / 4
/** Each slower reply raises the shortest time by this share of the difference, because a network path may become longer. */
const SHORTEST_DRIFT = 1 / 256
/** Bytes that `Throttle` lets through at once after a pause: as many as the rate allows in this time. */
const BURST_MS = 100

/**
 * Decides how long a slot stream pauses between two requests while its source node serves clients. If the replies to the stream
 * become slower, the replies to those clients do too. So a stream gives way like a background transfer (LEDBAT, RFC 6817): it
 * keeps the delay beyond the fastest recent reply near a target. A stream never stops completely, so every migration ends. If
 * the source node serves no clients, the stream does not pause.
 */
export class Pacing {
  /** The share of its time that a stream is at work. */
  share = 1
  #shortestMs = Number.POSITIVE_INFINITY
  #meanMs = 0

  /** Returns the pause before the next request. `isServing`: the node that replied has clients to serve. */
  onAnswer(totalMs: number, bytes: number, isServing: boolean): number {
    const tookMs = Math.max(0, totalMs - Math.max(0, bytes - TIMED_BYTES_MAX) / slowestBytesPerMs)
    if (this.#shortestMs === Number.POSITIVE_INFINITY) this.#shortestMs = this.#meanMs = tookMs
    this.#shortestMs +=
      Math.min(0, tookMs - this.#shortestMs) + Math.max(0, tookMs - this.#shortestMs) * SHORTEST_DRIFT
    this.#meanMs += (tookMs - this.#meanMs) * WEIGHT
    const offTarget = Math.max(-1, 1 - (this.#meanMs - this.#shortestMs) / TARGET_DELAY_MS)
    this.share = isServing ? Math.min(1, Math.max(SHARE_MIN, this.share * (1 + GAIN * offTarget))) : 1
    return Math.min(PAUSE_MS_MAX, this.#meanMs * (1 / this.share - 1))
  }
}

/**
 * A token bucket. The size of a transfer is known only when it is here. So transfers under way may overdraw the balance, and no
 * new one begins before it is back at zero. Idle time adds to the balance for a moment only.
 */
class Throttle {
  /** 0: no limit. */
  bytesPerSecond = 0
  /** Total time that transfers waited for the balance to reach zero again. */
  waitedMs = 0
  #balance = 0
  #lastMs = Number.NEGATIVE_INFINITY

  /** Adds what the time since the last call has earned. True: a transfer may begin. */
  earn(nowMs: number): boolean {
    if (this.bytesPerSecond === 0) return true
    const burstBytes = (this.bytesPerSecond * BURST_MS) / 1000
    const earned = ((nowMs - this.#lastMs) * this.bytesPerSecond) / 1000
    const wasOverdrawn = this.#balance < 0
    if (wasOverdrawn && Number.isFinite(earned)) this.waitedMs += nowMs - this.#lastMs
    this.#balance = Math.min(burstBytes, this.#balance + earned)
    this.#lastMs = nowMs
    return this.#balance >= 0
  }

  onMoved(bytes: number): void {
    if (this.bytesPerSecond !== 0) this.#balance -= bytes
  }
}
