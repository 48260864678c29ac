/**
 * Batches [Machine]: effects on their way to the other owners.
 *
 * The effects of one round of the event loop are collected per group (one set of owners) and leave as one frame to each
 * owner. Peers acknowledge cumulatively, "all batches up to n", and name what they refused. So a round costs a handful
 * of bytes to confirm, however many writes it holds.
 *
 *   commands -> writerFor(slot) -> batch of the group --flush--> peer a  <- ack n
 *                                                     \--------> peer b  <- ack n
 *
 * Numbers count per node and skip for each peer, so a frame names the batch sent before it on the same link; the first
 * names 0. Where no acknowledgement comes, an empty frame follows: it reveals lost batches, and is acknowledged.
 * Effects that a peer did not get, or did not confirm before its link ended, go to `onMissed`: a hint will follow.
 */

import { Spares } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { dropFirst, empty } from '../../scheduling/reused-lists.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { hasRoomFor, slowestBytesPerMs } from '../../transport/frame.ts'
import type { Group } from '../ownership/owners-table.ts'
import { AcknowledgementReminder, Batch, floorOf, type Lane } from './batch.ts'
import type { Acknowledgement, Refusal } from './received-batches.ts'
import type { Barrier } from './reply-barrier.ts'

const SPARE_WRITERS_MAX = 64
/** Each time this many more batches have left, the confirmed ones are dropped from the unconfirmed list. */
const CONFIRMED_KEPT = 256
const NO_BATCHES: readonly Batch[] = []

/** Valid during the call. */
export interface EffectFrame {
  number: number
  previous: number
  floor: number
  /** A reply waits for confirmations. */
  isAwaited: boolean
  /** A reply waits for this peer's confirmation. Other peers may get the frame a moment later, together with more. */
  isUrgent: boolean
  bytes: Buffer
  length: number
  /** Bytes of marks behind the effects (atomic/tail-codec.ts). */
  marksLength: number
  /** All holders of leases, except this peer, have the batches up to this one. */
  stable: number
}

/** Marks the batches that replicas must apply as a whole (atomic/primary-tails.ts). */
export interface BatchMarker {
  /** Reads the latest effects of the open batches. */
  update(): void
  /** The batch is about to leave: writes its marks behind the effects. */
  mark(batch: Batch): void
}

/** The replicas that answer reads (leases/granted-leases.ts). */
export interface LeaseHolders {
  /** By slot: its last batch. */
  readonly batchOf: Float64Array
  /** This frame is about to leave. True: the peer holds a lease, and a reply waits for its acknowledgement. */
  awaits(peerId: string, number: number): boolean
  /** `sending`: the batch that is leaving now. */
  stableFor(peerId: string, sending?: number): number
  onAcknowledged(peerId: string, upTo: number): void
  revoke(peerId: string): void
}

/** The log of a node with a disk (disk/write-ahead-log.ts). */
export interface BatchLog {
  /** The record that holds all changes so far, and the last one that counts as stored. */
  readonly ticket: number
  readonly confirmed: number
  /** The open batches are about to leave. */
  copyEffects(): void
  onChanged(): void
  whenConfirmed(run: () => void): void
}

/** What the batches send and report. */
export interface BatchPorts extends Pick<Clock, 'monotonicMs'> {
  marker?(): BatchMarker
  /** Sends a frame of effects; false: it was not sent. Batches below `floor` await no acknowledgement any more. */
  sendEffects(peerId: string, frame: EffectFrame): boolean
  /** The peer refused to apply this effect. */
  onRefused(peerId: string, refusal: Refusal): void
  /** These effects did not reach the peer, or it is unknown whether they did. */
  onMissed(peerId: string, bytes: Buffer, length: number): void
  /** Too few peers will confirm these effects: confirm the writes another way, or report the outcome as open. */
  onUnconfirmed(barriers: readonly Barrier[], bytes: Buffer, length: number, deadlineMs: number): void
  /** No quorum will confirm these effects as they are, whether a reply waits for them or not. */
  onLost(bytes: Buffer, length: number): void
  /** There is something to flush at the end of this round of the event loop. */
  wake(): void
  /** Frames that wait to be sent together with others leave now. */
  hurry(): void
}

interface BatchLimits {
  /** A write not confirmed after this long is reported as unconfirmed. */
  confirmMs: number
  /** Bytes sent to one peer and not acknowledged; beyond, the peer gets hints instead. */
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
  readonly #lanes = new Map<string, Lane>()
  readonly #waiting: Batch[] = []
  /** Batches that no quorum had confirmed at the last check, in the order they left. */
  readonly #unconfirmed: Batch[] = []
  readonly #spares = new Spares(SPARE_WRITERS_MAX, () => new ByteWriter())
  #groups: readonly Group[] = []
  #groupOf: Uint16Array = new Uint16Array(16384)
  /** The open batch of each group, in this round. */
  #open: (Batch | null)[] = []
  readonly #openGroups: number[] = []
  #touched: Batch[] = []
  #last = 0
  #lastSent = 0
  #flushExpectedUntilMs = Number.NEGATIVE_INFINITY
  #isUrgent = false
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

  /** Batches sent and not yet confirmed, refused or missed by every peer. */
  get waitingCount(): number {
    return this.#waiting.length
  }

  get hasOpen(): boolean {
    return this.#openGroups.length > 0
  }

  get lastSent(): number {
    return this.#lastSent
  }

  /** Of the latest batch, which may still be open. */
  get lastNumber(): number {
    return this.#last
  }

  /** The last frame that was meant for this peer on its present link; 0: none. */
  lastTo(peerId: string): number {
    return this.#lanes.get(peerId)?.last ?? 0
  }

  /** Has the peer yet to reply to a batch up to this one? */
  awaits(peerId: string, number: number): boolean {
    const lane = this.#lanes.get(peerId)
    if (lane === undefined) return false
    return Math.min(lane.batches[lane.next]?.number ?? number + 1, ...lane.late.keys()) <= number
  }

  /** By group: the batch of this round. */
  get open(): readonly (Batch | null)[] {
    return this.#open
  }

  /** Bytes that the slowest peer has yet to confirm. */
  get unconfirmedBytes(): number {
    let bytes = 0
    for (const lane of this.#lanes.values()) bytes = Math.max(bytes, lane.bytes)
    return bytes
  }

  /** The owners have changed: open batches still leave to the old ones. */
  onGroups(groups: readonly Group[], groupOf: Uint16Array): void {
    for (const { acksForQuorum, peerIds } of groups)
      if (2 * acksForQuorum < peerIds.length) assertionFailed('A quorum is a majority.', { acksForQuorum })
    this.flush()
    this.#groups = groups
    this.#groupOf = groupOf
    this.#open = new Array<Batch | null>(groups.length).fill(null)
  }

  /** The batch of this round for the owners of the slot. */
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

  /** A reply may show any write to the owners of this slot: all batches that no quorum has confirmed yet count as touched. */
  touchUnconfirmed(slot: number): void {
    const number = this.#groupOf[slot]!
    this.#dropConfirmed()
    for (const batch of this.#unconfirmed) if (batch.group === this.#groups[number]) this.#touch(batch)
    const open = this.#open[number]
    if (open) this.#touch(open)
  }

  haveSameOwners(slot: number, other: number): boolean {
    return this.#groupOf[slot] === this.#groupOf[other]
  }

  /** Has anything been written since touched batches were last joined or forgotten? */
  get hasTouched(): boolean {
    return this.#touched.length > 0
  }

  /** The last touched batch, if this peer's copy of all touched batches and this node's own are a quorum; else 0. Not so with a disk. */
  lastSharedWith(peerId: string): number {
    if (this.log !== null) return 0
    let last = 0
    for (const { group, isMissed, number } of this.#touched) {
      if (isMissed || group.acksForQuorum > 1 || !group.peerIds.includes(peerId)) return 0
      last = Math.max(last, number)
    }
    return last
  }

  /** The barrier waits for the touched batches; `isLast`: no other barrier will. */
  joinTouched(barrier: Barrier, isLast = true): void {
    for (const batch of this.#touched) batch.join(barrier)
    if (isLast) empty(this.#touched)
  }

  /** The barrier waits for all unconfirmed batches that were sent, to one group or to all. */
  joinWaiting(barrier: Barrier, group?: Group): void {
    // A slow owner leaves thousands of batches unanswered that a quorum has confirmed long ago.
    const batches = barrier.wantsAll ? this.#waiting : this.#unconfirmed
    if (!barrier.wantsAll) this.#dropConfirmed()
    for (const batch of batches) if (group === undefined || batch.group === group) batch.join(barrier)
  }

  /** No barrier will wait for the touched batches. */
  forgetTouched(): void {
    empty(this.#touched)
  }

  /**
   * All nodes flush a database one after the other, and this node is next. Owners that have already flushed refuse this
   * node's earlier writes. Such a refusal counts as a confirmation: the flush deletes these writes anyway. The client
   * gets its reply to the flush only after this node has flushed, so later writes are not affected.
   */
  expectFlush(forMs: number): void {
    this.#flushExpectedUntilMs = this.#ports.monotonicMs() + forMs
  }

  /** The end of a round of the event loop: all open batches leave. */
  flush(): void {
    if (this.#openGroups.length > 0) this.#sendOpen()
    if (!this.#isUrgent) return
    this.#isUrgent = false
    this.#ports.hurry()
  }

  #sendOpen(): void {
    this.#ports.marker?.().update()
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

  /** At the next flush all owners get their frames at once: another node's next command builds on these effects. */
  hurry(): void {
    this.#isUrgent = true
  }

  /** The peer has applied all batches up to a number, except those it names. */
  onAcknowledged(peerId: string, acknowledgement: Acknowledgement): void {
    this.counters.acknowledgements++
    const lane = this.#lanes.get(peerId)
    if (lane === undefined) return
    const { upTo, waiting } = acknowledgement
    lane.acknowledged = upTo
    const late = lane.late.size === 0 ? NO_BATCHES : [...lane.late.values()]
    for (const batch of late) {
      if (waiting.includes(batch.number)) continue
      lane.late.delete(batch.number)
      lane.bytes -= batch.writer.length
      this.#answer(peerId, batch, acknowledgement)
    }
    while (lane.next < lane.batches.length && lane.batches[lane.next]!.number <= upTo) {
      const batch = lane.batches[lane.next++]!
      if (waiting.length > 0 && waiting.includes(batch.number)) {
        lane.late.set(batch.number, batch)
        continue
      }
      lane.bytes -= batch.writer.length
      this.#answer(peerId, batch, acknowledgement)
    }
    if (lane.next === lane.batches.length || lane.next >= 1024) {
      dropFirst(lane.batches, lane.next)
      lane.next = 0
    }
    if (lane.batches.length + lane.late.size === 0 ? lane.bytes !== 0 : lane.bytes < 0)
      assertionFailed('The uncommitted byte count must match the batches in flight.', { bytes: lane.bytes })
    this.holders?.onAcknowledged(peerId, upTo)
    this.#dropFinished()
  }

  /** The link to the peer has ended: its unconfirmed batches may or may not have arrived. */
  onPeerGone(peerId: string): void {
    const lane = this.#lanes.get(peerId)
    if (lane === undefined) return
    this.#lanes.delete(peerId)
    for (const batch of lane.late.values()) this.#miss(peerId, batch)
    for (let i = lane.next; i < lane.batches.length; i++) this.#miss(peerId, lane.batches[i]!)
    this.#dropFinished()
  }

  /** Fails barriers that have waited too long. The batches stay: their peers may still acknowledge, or leave. */
  onTick(nowMs: number): void {
    if (this.#openGroups.length === 0)
      for (const [peerId, lane] of this.#lanes) this.#remind(peerId, lane, nowMs)
    for (const batch of this.#waiting) {
      if (nowMs - batch.sentMs < this.limits.confirmMs) break
      if (!batch.isWaitedFor || nowMs < this.#deadlineOf(batch)) continue
      this.counters.expired++
      batch.expire()
    }
    this.#dropFinished()
  }

  /** A batch or its acknowledgement may have been lost, with no later frame that would reveal it. */
  #remind(peerId: string, lane: Lane, nowMs: number): void {
    const oldest = lane.batches[lane.next]
    if (oldest === undefined || !lane.reminder.remindIfDue(oldest.sentMs, nowMs)) return
    this.remindNow(peerId)
    this.counters.reminders++
  }

  /** Sends an empty frame, which the peer acknowledges at once. */
  remindNow(peerId: string): void {
    const lane = this.#laneOf(peerId)
    const oldest = lane.batches[lane.next]
    // A reminder has a higher number than an open batch. Its acknowledgement would confirm that batch before it has arrived.
    if (oldest === undefined || this.#openGroups.length > 0) return
    const frame = this.#frame
    frame.number = this.#lastSent = ++this.#last
    frame.previous = lane.last
    frame.floor = floorOf(lane, oldest)
    frame.isAwaited = true
    frame.isUrgent = true
    frame.length = 0
    frame.marksLength = 0
    frame.stable = this.holders?.stableFor(peerId) ?? 0
    this.holders?.awaits(peerId, frame.number)
    if (this.#ports.sendEffects(peerId, frame)) lane.last = frame.number
  }

  #begin(group: number): Batch {
    const writer = this.#spares.take()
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
    this.#ports.marker?.().mark(batch)
    const marksLength = writer.length - length
    writer.length = length
    for (const peerId of group.peerIds) {
      const lane = this.#laneOf(peerId)
      const hasRoom = hasRoomFor(length, lane.bytes, this.limits.unconfirmedBytesMax)
      if (!hasRoom) this.counters.overflowed++
      const frame = this.#frame
      frame.number = batch.number
      frame.previous = lane.last
      frame.floor = floorOf(lane, batch)
      const isHolder = this.holders?.awaits(peerId, batch.number) === true
      frame.isAwaited = isAwaited || isHolder
      frame.isUrgent = isHolder || (isAwaited && (batch.wantsAll || this.#isQuick(peerId, group)))
      frame.stable = this.holders?.stableFor(peerId, batch.number) ?? 0
      frame.bytes = writer.bytes
      frame.marksLength = marksLength
      frame.length = length
      if (hasRoom && this.#ports.sendEffects(peerId, frame)) {
        lane.batches.push(batch)
        lane.bytes += length
        lane.last = batch.number
      } else {
        // The next frame names this batch, so the peer learns that its copy has a hole.
        if (lane.last !== 0) lane.last = batch.number
        this.holders?.revoke(peerId)
        this.#miss(peerId, batch)
      }
    }
    if (batch.hasAllReplies) return this.#recycle(batch)
    if (this.log !== null) this.#awaitLog(this.log, batch)
    this.#waiting.push(batch)
    // Mostly the batch before is confirmed by now. Kept here, it would outlive collections of young objects.
    while (this.#unconfirmed.at(-1)?.isInQuestion === false) this.#unconfirmed.pop()
    this.#unconfirmed.push(batch)
    if (this.#unconfirmed.length % CONFIRMED_KEPT === 0) this.#dropConfirmed()
  }

  #awaitLog(log: BatchLog, batch: Batch): void {
    const isLogged = log.ticket <= log.confirmed
    if (isLogged && batch.group.acksForQuorum > 0) return batch.onLogged()
    // No barrier may open within this call, while other batches of the round have not left.
    if (isLogged) log.onChanged()
    log.whenConfirmed(() => {
      batch.onLogged()
      this.#dropFinished()
      this.#ports.wake()
    })
  }

  /**
   * Is this peer one of the few whose confirmations make a quorum? The peers that acknowledged the latest batches are
   * chosen: a peer that falls silent soon drops behind. All others get everything a moment later anyway.
   */
  #isQuick(peerId: string, { acksForQuorum, peerIds }: Group): boolean {
    const { acknowledged } = this.#laneOf(peerId)
    let quickerCount = 0
    let isBefore = true
    for (const other of peerIds) {
      if (other === peerId) isBefore = false
      else {
        const theirs = this.#laneOf(other).acknowledged
        if (theirs > acknowledged || (theirs === acknowledged && isBefore)) quickerCount++
      }
    }
    return quickerCount < acksForQuorum
  }

  #dropConfirmed(): void {
    const batches = this.#unconfirmed
    let kept = 0
    for (const batch of batches) if (batch.isInQuestion) batches[kept++] = batch
    while (batches.length > kept) batches.pop()
  }

  #answer(peerId: string, batch: Batch, { refusals, lost }: Acknowledgement): void {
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
      this.#onNay(batch)
    } else if (isAmong(number, lost)) {
      this.#miss(peerId, batch)
    } else {
      batch.onAck()
    }
  }

  #miss(peerId: string, batch: Batch): void {
    this.counters.missed++
    this.#ports.onMissed(peerId, batch.writer.bytes, batch.writer.length)
    this.#onNay(batch)
  }

  #onNay(batch: Batch): void {
    const { mayBeConfirmed } = batch
    batch.onNay()
    const { bytes, length } = batch.writer
    if (mayBeConfirmed && !batch.mayBeConfirmed) this.#ports.onLost(bytes, length)
    const unconfirmed = batch.takeUnconfirmed()
    if (unconfirmed.length === 0) return
    this.#ports.onUnconfirmed(unconfirmed, bytes, length, this.#deadlineOf(batch))
  }

  /** Until when barriers wait for this batch. Long batches get more time, for the transfer. */
  #deadlineOf(batch: Batch): number {
    return batch.sentMs + this.limits.confirmMs + Math.floor(batch.writer.length / slowestBytesPerMs)
  }

  #laneOf(peerId: string): Lane {
    let lane = this.#lanes.get(peerId)
    if (lane === undefined) {
      const reminder = new AcknowledgementReminder()
      lane = { batches: [], next: 0, bytes: 0, last: 0, acknowledged: 0, late: new Map(), reminder }
      this.#lanes.set(peerId, lane)
    }
    return lane
  }

  #dropFinished(): void {
    let done = 0
    while (done < this.#waiting.length && this.#waiting[done]!.hasAllReplies)
      this.#recycle(this.#waiting[done++]!)
    dropFirst(this.#waiting, done)
  }

  #recycle(batch: Batch): void {
    batch.writer.release()
    this.#spares.give(batch.writer)
  }
}

function isAmong(number: number, ranges: Acknowledgement['lost']): boolean {
  for (const { after, upTo } of ranges) if (number > after && number <= upTo) return true
  return false
}
