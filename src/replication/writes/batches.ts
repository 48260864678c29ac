/**
 * Batches effects and replicates them to the other owners.
 *
 * The effects of one event loop iteration are collected per group (set of owners) and sent to each owner as one frame.
 * Peers acknowledge cumulatively ("all batches up to n") and list what they refused, so an ack costs a few bytes
 * however many writes it covers.
 *
 *   commands -> writerFor(slot) -> batch of the group --flush--> peer a  <- ack n
 *                                                     \--------> peer b  <- ack n
 *
 * Batch numbers are per node, so each peer sees gaps. Every frame therefore carries the number of the previous batch on
 * the same link (0 for the first). If an ack is overdue, an empty frame is sent to reveal lost batches and elicit one.
 * Effects that a peer did not receive, or did not acknowledge before its link closed, go to `onMissed` for hinted
 * handoff.
 */

import { ObjectPool } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { dropFirst, empty, retain } from '../../scheduling/reused-lists.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { hasCapacityFor, slowestBytesPerMs } from '../../transport/frame.ts'
import { type Group, RERANK_INTERVAL_MS } from '../ownership/owners-table.ts'
import { AcknowledgementReminder, Batch, floorOf, type SendWindow } from './batch.ts'
import type { Acknowledgement, Refusal } from './received-batches.ts'
import type { Barrier } from './reply-barrier.ts'

const WRITER_POOL_MAX = 64
/** Committed batches are pruned from the uncommitted list whenever its length reaches a multiple of this. */
const PRUNE_INTERVAL = 256
const NO_BATCHES: readonly Batch[] = []

/** Reused, and valid only during the `sendEffects` call. */
export interface EffectFrame {
  number: number
  previous: number
  floor: number
  /** A reply is waiting for acks of this batch. */
  isAwaited: boolean
  /** A reply is waiting for this peer's ack. Frames to other peers may be delayed briefly and coalesced. */
  isUrgent: boolean
  bytes: Buffer
  length: number
  /** Length of the marks after the effects, which describe uncommitted multi-key writes (atomic/tail-codec.ts). */
  marksLength: number
  /** All lease holders other than this peer have the batches up to this one. */
  stable: number
}

/** Marks the batches that replicas must apply atomically (atomic/primary-tails.ts). */
export interface BatchMarker {
  /** Reads the latest effects of the open batches. */
  update(): void
  /** Appends the batch's marks after its effects, just before it is sent. */
  mark(batch: Batch): void
}

/** The replicas that serve reads under a lease (leases/granted-leases.ts). */
export interface LeaseHolders {
  /** Last batch number per slot. */
  readonly batchOf: Float64Array
  /** Called before a frame is sent. Returns true if the peer holds a lease and a reply is waiting for its ack. */
  awaits(peerId: string, number: number): boolean
  /** Returns the stable batch number to report to this peer. `sending` is the batch currently being sent. */
  stableFor(peerId: string, sending?: number): number
  onAcknowledged(peerId: string, upTo: number): void
  revoke(peerId: string): void
}

/** The write-ahead log, if persistence is enabled (disk/write-ahead-log.ts). */
export interface BatchLog {
  /** The LSN that covers all changes so far, and the last LSN considered durable. */
  readonly lsn: number
  readonly committed: number
  /** Called just before the open batches are sent. */
  copyEffects(): void
  onChanged(): void
  whenCommitted(run: () => void): void
}

export interface BatchPorts extends Pick<Clock, 'monotonicMs'> {
  readonly marker: BatchMarker
  /** Returns false if the frame was not sent. Batches below `frame.floor` no longer need an ack. */
  sendEffects(peerId: string, frame: EffectFrame): boolean
  /** The peer refused to apply this effect. */
  onRefused(peerId: string, refusal: Refusal): void
  /** These effects did not reach the peer, or it is unknown whether they did. */
  onMissed(peerId: string, bytes: Buffer, length: number): void
  /** Too few peers will ack these effects. The handler must commit the writes another way or report an unknown outcome. */
  onUnconfirmed(barriers: readonly Barrier[], bytes: Buffer, length: number, deadlineMs: number): void
  /** These effects will never reach a quorum as sent. Called whether or not a reply is waiting. */
  onLost(bytes: Buffer, length: number): void
  /** Schedules a flush at the end of this event loop iteration. */
  wake(): void
  /** Immediately sends any frames that were delayed for coalescing. */
  expedite(): void
}

interface BatchLimits {
  /** A write not committed within this time is reported with an unknown outcome. */
  confirmMs: number
  /** Limit on unacknowledged bytes per peer. Beyond it, the peer gets hints instead. */
  unconfirmedBytesMax: number
}

const BATCH_LIMITS: BatchLimits = { confirmMs: 2000, unconfirmedBytesMax: 64 * 2 ** 20 }

export class Batches {
  readonly counters = {
    batches: 0,
    bytes: 0,
    acknowledgements: 0,
    refusals: 0,
    missed: 0,
    overflowed: 0,
    expired: 0,
    reminders: 0,
  }
  limits: BatchLimits
  /** The slot of the latest effect. */
  lastSlot = 0
  /** Null while no replica holds a lease. */
  holders: LeaseHolders | null = null
  /** Null without a disk. */
  log: BatchLog | null = null
  readonly #ports: BatchPorts
  readonly #windows = new Map<string, SendWindow>()
  readonly #waiting: Batch[] = []
  /** Batches that were uncommitted at the last check, in send order. */
  readonly #uncommitted: Batch[] = []
  readonly #writerPool = new ObjectPool(WRITER_POOL_MAX, () => new ByteWriter())
  #groups: readonly Group[] = []
  #groupOf: Uint16Array = new Uint16Array(16384)
  /** Each group's open batch in this event loop iteration. */
  #open: (Batch | null)[] = []
  readonly #openGroups: number[] = []
  #touched: Batch[] = []
  #last = 0
  #lastSent = 0
  #flushExpectedUntilMs = Number.NEGATIVE_INFINITY
  #isUrgent = false
  #rerankedMs = 0
  /** When a batch last turned out to be unable to commit, unless another has been acknowledged since. */
  #lostMs = Number.NEGATIVE_INFINITY
  readonly #frame: EffectFrame = {
    number: 0,
    previous: 0,
    floor: 0,
    isAwaited: false,
    isUrgent: false,
    bytes: Buffer.alloc(0),
    length: 0,
    marksLength: 0,
    stable: 0,
  }

  constructor(ports: BatchPorts, limits: BatchLimits = { ...BATCH_LIMITS }) {
    this.#ports = ports
    this.limits = limits
  }

  /** Number of sent batches for which some peer is still outstanding. */
  get waitingCount(): number {
    return this.#waiting.length
  }

  /** Whether writes are failing for lack of a quorum: a batch is overdue, or the latest ones were refused or lost. */
  get isStalled(): boolean {
    const nowMs = this.#ports.monotonicMs()
    const oldest = this.#uncommitted.find((batch) => batch.isCommitPending)
    const isOverdue = oldest !== undefined && nowMs >= this.#deadlineOf(oldest)
    return isOverdue || nowMs - this.#lostMs < this.limits.confirmMs
  }

  get hasOpen(): boolean {
    return this.#openGroups.length > 0
  }

  get lastSent(): number {
    return this.#lastSent
  }

  /** Number of the latest batch, which may still be open. */
  get lastNumber(): number {
    return this.#last
  }

  /** Number of the last frame addressed to this peer on its current link, or 0 if none. */
  lastTo(peerId: string): number {
    return this.#windows.get(peerId)?.last ?? 0
  }

  /** Whether any batch up to `number` is still awaiting this peer's reply. */
  awaits(peerId: string, number: number): boolean {
    const window = this.#windows.get(peerId)
    if (window === undefined) return false
    return Math.min(window.batches[window.next]?.number ?? number + 1, ...window.late.keys()) <= number
  }

  /** The open batch of each group. */
  get open(): readonly (Batch | null)[] {
    return this.#open
  }

  /** Unacknowledged bytes of the slowest peer. */
  get unconfirmedBytes(): number {
    let bytes = 0
    for (const window of this.#windows.values()) bytes = Math.max(bytes, window.bytes)
    return bytes
  }

  /** The memory of the sent batches. A pooled buffer can be twice as large as its effects. */
  get bufferBytes(): number {
    return this.#waiting.reduce((bytes, { writer }) => bytes + writer.bytes.length, 0)
  }

  /** Handles an ownership change. Open batches are first sent to the old owners. */
  onGroups(groups: readonly Group[], groupOf: Uint16Array): void {
    for (const { acksForQuorum, peerIds } of groups)
      if (2 * acksForQuorum < peerIds.length) assertionFailed('A quorum is a majority.', { acksForQuorum })
    this.flush()
    this.#groups = groups
    this.#groupOf = groupOf
    this.#open = new Array<Batch | null>(groups.length).fill(null)
  }

  /** Gets or creates the open batch for the slot's owner group. */
  openFor(slot: number): Batch {
    const group = this.#groupOf[slot]!
    return this.#open[group] ?? this.#begin(group)
  }

  /** The writer for the next effect on this slot. */
  writerFor(slot: number): ByteWriter {
    const batch = this.openFor(slot)
    this.lastSlot = slot
    if (this.holders !== null) this.holders.batchOf[slot] = batch.number
    this.#touch(batch)
    return batch.writer
  }

  #touch(batch: Batch): void {
    const touched = this.#touched
    if (touched.length === 0 || touched[touched.length - 1] !== batch) touched.push(batch)
  }

  /**
   * Marks all uncommitted batches of the slot's owner group as touched, for a reply that may expose any of their
   * writes.
   */
  touchUncommitted(slot: number): void {
    const number = this.#groupOf[slot]!
    this.#dropCommitted()
    for (const batch of this.#uncommitted) if (batch.group === this.#groups[number]) this.#touch(batch)
    const open = this.#open[number]
    if (open) this.#touch(open)
  }

  haveSameOwners(slot: number, other: number): boolean {
    return this.#groupOf[slot] === this.#groupOf[other]
  }

  /**
   * Whether any batch was touched (written to, or depended on, by a request) since the last `joinTouched` or
   * `forgetTouched`.
   */
  get hasTouched(): boolean {
    return this.#touched.length > 0
  }

  /**
   * Returns the last touched batch if this peer and this node form a quorum for all touched batches, or 0 otherwise.
   * Always 0 with persistence.
   */
  lastSharedWith(peerId: string): number {
    if (this.log !== null) return 0
    let last = 0
    for (const { group, isMissed, number } of this.#touched) {
      if (isMissed || group.acksForQuorum > 1 || !group.peerIds.includes(peerId)) return 0
      last = Math.max(last, number)
    }
    return last
  }

  /** Makes the barrier wait for the touched batches. Pass `isLast` false if another barrier will join them too. */
  joinTouched(barrier: Barrier, isLast = true): void {
    for (const batch of this.#touched) batch.join(barrier)
    if (isLast) empty(this.#touched)
  }

  /** Makes the barrier wait for all sent but uncommitted batches, optionally of one group only. */
  joinWaiting(barrier: Barrier, group?: Group): void {
    // Avoid scanning `#waiting` if possible: a slow owner leaves thousands of long-committed batches in it.
    const batches = barrier.wantsAll ? this.#waiting : this.#uncommitted
    if (!barrier.wantsAll) this.#dropCommitted()
    for (const batch of batches) if (group === undefined || batch.group === group) batch.join(barrier)
  }

  /** Clears the touched batches when no barrier will wait for them. */
  forgetTouched(): void {
    empty(this.#touched)
  }

  skipCommit(): void {
    this.forgetTouched()
  }

  /**
   * Called when nodes are flushing a database in sequence and this node is next. Owners that have already flushed
   * refuse this node's earlier writes. Those refusals count as acks, because the flush deletes the writes anyway. Later
   * writes are unaffected, since the client gets its reply only after this node has flushed.
   */
  expectFlush(forMs: number): void {
    this.#flushExpectedUntilMs = this.#ports.monotonicMs() + forMs
  }

  /** Sends all open batches. Called at the end of an event loop iteration. */
  flush(): void {
    if (this.#openGroups.length > 0) this.#sendOpen()
    if (!this.#isUrgent) return
    this.#isUrgent = false
    this.#ports.expedite()
  }

  #sendOpen(): void {
    this.#ports.marker.update()
    this.log?.copyEffects()
    empty(this.#touched)
    const nowMs = this.#ports.monotonicMs()
    for (const group of this.#openGroups) {
      const batch = this.#open[group]!
      this.#open[group] = null
      this.#send(this.#groups[group]!, batch, nowMs)
    }
    empty(this.#openGroups)
  }

  /**
   * Makes the next flush send to all owners without delay, because another node's next command depends on these
   * effects.
   */
  expedite(): void {
    this.#isUrgent = true
  }

  /**
   * Handles a cumulative ack: the peer has applied all batches up to a number, apart from those listed as waiting,
   * refused or lost.
   */
  onAcknowledged(peerId: string, acknowledgement: Acknowledgement): void {
    this.counters.acknowledgements++
    const window = this.#windows.get(peerId)
    if (window === undefined) return
    const { upTo, waiting } = acknowledgement
    if (upTo !== window.acknowledged) window.arrival = this.counters.acknowledgements
    window.acknowledged = upTo
    const late = window.late.size === 0 ? NO_BATCHES : [...window.late.values()]
    for (const batch of late) {
      if (waiting.includes(batch.number)) continue
      window.late.delete(batch.number)
      window.bytes -= batch.writer.length
      this.#applyAck(peerId, batch, acknowledgement)
    }
    while (window.next < window.batches.length && window.batches[window.next]!.number <= upTo) {
      const batch = window.batches[window.next++]!
      if (waiting.length > 0 && waiting.includes(batch.number)) {
        window.late.set(batch.number, batch)
        continue
      }
      window.bytes -= batch.writer.length
      this.#applyAck(peerId, batch, acknowledgement)
    }
    if (window.next === window.batches.length || window.next >= 1024) {
      dropFirst(window.batches, window.next)
      window.next = 0
    }
    if (window.batches.length + window.late.size === 0 ? window.bytes !== 0 : window.bytes < 0)
      assertionFailed('The uncommitted byte count must match the batches in flight.', { bytes: window.bytes })
    this.holders?.onAcknowledged(peerId, upTo)
    this.#dropFinished()
  }

  /** Handles a closed link. The peer's unacknowledged batches may or may not have arrived. */
  onPeerGone(peerId: string): void {
    const window = this.#windows.get(peerId)
    if (window === undefined) return
    this.#windows.delete(peerId)
    for (const batch of window.late.values()) this.#miss(peerId, batch)
    for (let i = window.next; i < window.batches.length; i++) this.#miss(peerId, window.batches[i]!)
    this.#dropFinished()
  }

  /** Stops waiting for a peer whose link stays open. The next frame that it is sent reveals any gap. */
  onPeerWithdrawn(peerId: string): void {
    const last = this.lastTo(peerId)
    this.onPeerGone(peerId)
    this.#windowOf(peerId).last = last
  }

  /** Lets the batches in flight commit on the replicas alone, because this node's disk may never store them. */
  commitWithoutLog(): void {
    this.#dropCommitted()
    for (const batch of [...this.#uncommitted]) batch.commitWithoutLog()
  }

  /** Fails barriers that have waited too long. The batches stay: their peers may still acknowledge, or leave. */
  onTick(nowMs: number): void {
    if (this.#openGroups.length === 0)
      for (const [peerId, window] of this.#windows) this.#remind(peerId, window, nowMs)
    for (const batch of this.#waiting) {
      if (nowMs - batch.sentMs < this.limits.confirmMs) break
      if (!batch.hasBarriers || nowMs < this.#deadlineOf(batch)) continue
      this.counters.expired++
      batch.expire()
    }
    this.#dropAllFinished()
  }

  /** A batch or its acknowledgement may have been lost, with no later frame that would reveal it. */
  #remind(peerId: string, window: SendWindow, nowMs: number): void {
    const oldest = window.batches[window.next]
    if (oldest === undefined || !window.reminder.remindIfDue(oldest.sentMs, nowMs)) return
    this.remindNow(peerId)
    this.counters.reminders++
  }

  /** Sends an empty frame, which the peer acknowledges immediately. */
  remindNow(peerId: string): void {
    const window = this.#windowOf(peerId)
    const oldest = window.batches[window.next]
    // A reminder would be numbered above any open batch, so its ack would cover that batch before it arrived.
    if (oldest === undefined || this.#openGroups.length > 0) return
    const frame = this.#frame
    frame.number = this.#lastSent = ++this.#last
    frame.previous = window.last
    frame.floor = floorOf(window, oldest)
    frame.isAwaited = true
    frame.isUrgent = true
    frame.length = 0
    frame.marksLength = 0
    frame.stable = this.holders?.stableFor(peerId) ?? 0
    this.holders?.awaits(peerId, frame.number)
    if (this.#ports.sendEffects(peerId, frame)) window.last = frame.number
  }

  #begin(group: number): Batch {
    const writer = this.#writerPool.take()
    if (writer.length !== 0) assertionFailed('A batch begins without effects.', { bytes: writer.length })
    const batch = new Batch(++this.#last, writer, this.#groups[group]!)
    batch.isLogged = this.log === null
    this.#open[group] = batch
    this.#openGroups.push(group)
    if (this.#openGroups.length === 1) this.#ports.wake()
    return batch
  }

  #send(group: Group, batch: Batch, nowMs: number): void {
    if (batch.number <= this.#lastSent)
      assertionFailed('Batch numbers must increase.', { number: batch.number })
    if (batch.group !== group) assertionFailed('A batch goes to the owners for which it was opened.')
    this.#lastSent = batch.number
    batch.sentMs = nowMs
    this.counters.batches++
    this.counters.bytes += batch.writer.length
    const { isAwaited, writer } = batch
    const { length } = writer
    this.#ports.marker.mark(batch)
    const marksLength = writer.length - length
    writer.length = length
    const isReranking = isAwaited && nowMs - this.#rerankedMs >= RERANK_INTERVAL_MS
    if (isReranking) this.#rerankedMs = nowMs
    const isUrgentForAll = isReranking || batch.wantsAll
    for (const peerId of group.peerIds) {
      const window = this.#windowOf(peerId)
      const hasCapacity = hasCapacityFor(length, window.bytes, this.limits.unconfirmedBytesMax)
      if (!hasCapacity) this.counters.overflowed++
      const frame = this.#frame
      frame.number = batch.number
      frame.previous = window.last
      frame.floor = floorOf(window, batch)
      const isHolder = this.holders?.awaits(peerId, batch.number) === true
      frame.isAwaited = isAwaited || isHolder
      frame.isUrgent = isHolder || (isAwaited && (isUrgentForAll || this.#isInFastestQuorum(peerId, group)))
      frame.stable = this.holders?.stableFor(peerId, batch.number) ?? 0
      frame.bytes = writer.bytes
      frame.marksLength = marksLength
      frame.length = length
      if (hasCapacity && this.#ports.sendEffects(peerId, frame)) {
        window.batches.push(batch)
        window.bytes += length
        window.last = batch.number
      } else {
        // The next frame cites this batch as its predecessor, so the peer detects the gap.
        if (window.last !== 0) window.last = batch.number
        this.holders?.revoke(peerId)
        this.#miss(peerId, batch)
      }
    }
    if (batch.hasAllReplies) return this.#recycle(batch)
    if (this.log !== null) this.#awaitLog(this.log, batch)
    this.#waiting.push(batch)
    // The previous batch is usually committed by now. Drop it so that it does not survive young-generation GCs.
    while (this.#uncommitted.at(-1)?.isCommitPending === false) this.#uncommitted.pop()
    this.#uncommitted.push(batch)
    if (this.#uncommitted.length % PRUNE_INTERVAL === 0) this.#dropCommitted()
  }

  #awaitLog(log: BatchLog, batch: Batch): void {
    const isLogged = log.lsn <= log.committed
    if (isLogged && batch.group.acksForQuorum > 0) return batch.onLogged()
    // No barrier may be released synchronously here, because other open batches have not been sent yet.
    if (isLogged) log.onChanged()
    log.whenCommitted(() => {
      batch.onLogged()
      this.#dropFinished()
      this.#ports.wake()
    })
  }

  /**
   * Whether this peer belongs to the fastest quorum. Peers are ranked by their latest ack, so an unresponsive one soon
   * drops out, and then by the order in which those acks arrived. The others receive everything slightly later anyway.
   */
  #isInFastestQuorum(peerId: string, { acksForQuorum, peerIds }: Group): boolean {
    const { acknowledged, arrival } = this.#windowOf(peerId)
    let quickerCount = 0
    let isBefore = true
    for (const other of peerIds) {
      if (other === peerId) isBefore = false
      else {
        const window = this.#windowOf(other)
        const lead = window.acknowledged - acknowledged || arrival - window.arrival
        if (lead > 0 || (lead === 0 && isBefore)) quickerCount++
      }
    }
    return quickerCount < acksForQuorum
  }

  #dropCommitted(): void {
    retain(this.#uncommitted, isCommitPending)
  }

  #applyAck(peerId: string, batch: Batch, { refusals, lost }: Acknowledgement): void {
    const { number } = batch
    let isRefused = false
    for (const refusal of refusals) {
      if (refusal.batch !== number) continue
      if (refusal.reason === 'flushed' && this.#ports.monotonicMs() < this.#flushExpectedUntilMs) continue
      isRefused = true
      this.#ports.onRefused(peerId, refusal)
    }
    if (isRefused) {
      this.counters.refusals++
      this.#onNack(batch)
    } else if (isInRanges(number, lost)) {
      this.#miss(peerId, batch)
    } else {
      batch.onAck()
      if (batch.canCommit) this.#lostMs = Number.NEGATIVE_INFINITY
    }
  }

  #miss(peerId: string, batch: Batch): void {
    this.counters.missed++
    this.#ports.onMissed(peerId, batch.writer.bytes, batch.writer.length)
    this.#onNack(batch)
  }

  #onNack(batch: Batch): void {
    const { canCommit } = batch
    batch.onNack()
    const { bytes, length } = batch.writer
    if (canCommit && !batch.canCommit) {
      this.#lostMs = this.#ports.monotonicMs()
      this.#ports.onLost(bytes, length)
    }
    const uncommitted = batch.takeUncommitted()
    if (uncommitted.length === 0) return
    this.#ports.onUnconfirmed(uncommitted, bytes, length, this.#deadlineOf(batch))
  }

  /** Deadline for barriers waiting on this batch. Large batches get extra transfer time. */
  #deadlineOf(batch: Batch): number {
    return batch.sentMs + this.limits.confirmMs + Math.floor(batch.writer.length / slowestBytesPerMs)
  }

  #windowOf(peerId: string): SendWindow {
    let window = this.#windows.get(peerId)
    if (window === undefined) {
      const reminder = new AcknowledgementReminder()
      window = {
        batches: [],
        next: 0,
        bytes: 0,
        last: 0,
        acknowledged: 0,
        arrival: 0,
        late: new Map(),
        reminder,
      }
      this.#windows.set(peerId, window)
    }
    return window
  }

  #dropFinished(): void {
    let done = 0
    while (done < this.#waiting.length && this.#waiting[done]!.hasAllReplies)
      this.#recycle(this.#waiting[done++]!)
    dropFirst(this.#waiting, done)
  }

  /**
   * `#dropFinished` stops at the oldest batch that a slow peer has not acknowledged. Later batches that exceeded its
   * window are finished sooner, and no limit covers them.
   */
  #dropAllFinished(): void {
    for (const batch of this.#waiting) if (batch.hasAllReplies) this.#recycle(batch)
    retain(this.#waiting, lacksReplies)
  }

  #recycle(batch: Batch): void {
    batch.writer.release()
    this.#writerPool.release(batch.writer)
  }
}

function isCommitPending(batch: Batch): boolean {
  return batch.isCommitPending
}

function lacksReplies(batch: Batch): boolean {
  return !batch.hasAllReplies
}

function isInRanges(number: number, ranges: Acknowledgement['lost']): boolean {
  for (const { after, upTo } of ranges) if (number > after && number <= upTo) return true
  return false
}
