/**
 * Batch [Machine]: the effects of one round of the event loop for one group of owners, and which peers have confirmed them.
 *
 *   open -> sent -> confirmed by a quorum -> confirmed by all
 *                   |                        |
 *                   barriers that need a quorum, barriers that need all
 *
 * Each peer counts once for a batch: applied, refused, or lost with its link. When the outstanding peers can no longer
 * satisfy a barrier, the write is unconfirmed (unconfirmed-writes.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { Group } from '../ownership/owners-table.ts'
import type { Barrier } from './reply-barrier.ts'

const NOBODY: readonly Barrier[] = []

export class Batch {
  readonly number: number
  readonly writer: ByteWriter
  readonly group: Group
  sentMs = 0
  /** For the marker (batches.ts): how far it has read the effects, and its callback for when a quorum holds them. */
  readBytes = 0
  onCommitted: (() => void) | null = null
  /** For tracing: called when no peer is outstanding any more. */
  onAllReplies: ((acks: number) => void) | null = null
  /** The copy of the primary counts as one of the quorum only when its own disk has the batch. */
  isLogged = true
  #acks = 0
  #nays = 0
  #quorumBarriers: Barrier[] = []
  #allBarriers: Barrier[] = []
  #unconfirmed: Barrier[] = []

  constructor(number: number, writer: ByteWriter, group: Group) {
    this.number = number
    this.writer = writer
    this.group = group
  }

  /** No peer is outstanding: each has confirmed, refused or missed the batch. */
  get hasAllReplies(): boolean {
    return this.#acks + this.#nays >= this.group.peerIds.length && this.isLogged
  }

  /** A peer has refused or missed the batch. */
  get isMissed(): boolean {
    return this.#nays > 0
  }

  /** Can a quorum still confirm this batch, or has it already? */
  get mayBeConfirmed(): boolean {
    return this.group.peerIds.length - this.#nays >= this.group.acksForQuorum
  }

  /** No quorum has confirmed this batch, and one still can. */
  get isInQuestion(): boolean {
    return (this.#acks < this.group.acksForQuorum || !this.isLogged) && this.mayBeConfirmed
  }

  /** Does a reply wait for confirmations? */
  get isAwaited(): boolean {
    return this.#quorumBarriers.some(isAwaited) || this.#allBarriers.some(isAwaited)
  }

  get wantsAll(): boolean {
    return this.#allBarriers.length > 0
  }

  get isWaitedFor(): boolean {
    return this.#quorumBarriers.length > 0 || this.#allBarriers.length > 0
  }

  /** The barrier's turn wrote into this batch. A turn writes many times, and counts once. */
  join(barrier: Barrier): void {
    const needed = barrier.wantsAll ? this.group.peerIds.length : this.group.acksForQuorum
    if (this.#acks >= needed && this.isLogged) return
    const barriers = barrier.wantsAll ? this.#allBarriers : this.#quorumBarriers
    if (barriers.length > 0 && barriers[barriers.length - 1] === barrier) return
    barrier.expectOneMore()
    // A peer has missed the batch, so all owners will never confirm it.
    if (barrier.wantsAll && this.#nays > 0) barrier.onBatchFailed()
    else barriers.push(barrier)
  }

  onAck(): void {
    if (++this.#acks === this.group.acksForQuorum && this.isLogged) this.onCommitted?.()
    this.#judge()
  }

  onLogged(): void {
    this.isLogged = true
    if (this.#acks >= this.group.acksForQuorum) this.onCommitted?.()
    this.#judge()
  }

  /** This peer's confirmation will not come: the batch was refused or not sent, or its link has ended. */
  onNay(): void {
    this.#nays++
    this.#judge()
  }

  /** Time is up: fails all barriers that still wait. */
  expire(): void {
    for (const barrier of [...this.#take('quorum'), ...this.#take('all')]) barrier.onBatchFailed()
  }

  /** Removes and returns the barriers that the outstanding peers can no longer satisfy. */
  takeUnconfirmed(): readonly Barrier[] {
    if (this.#unconfirmed.length === 0) return NOBODY
    const unconfirmed = this.#unconfirmed
    this.#unconfirmed = []
    return unconfirmed
  }

  #judge(): void {
    const peers = this.group.peerIds.length
    if (this.#acks + this.#nays > peers)
      assertionFailed('A peer must be counted only once per batch.', { peers })
    if (this.onAllReplies !== null && this.hasAllReplies) this.onAllReplies(this.#acks)
    if (this.#acks >= this.group.acksForQuorum && this.isLogged) this.#confirm('quorum')
    else if (!this.mayBeConfirmed) this.#markUnconfirmed('quorum')
    if (this.#acks >= peers && this.isLogged) this.#confirm('all')
    else if (this.#nays > 0) this.#markUnconfirmed('all')
  }

  #confirm(level: 'quorum' | 'all'): void {
    const copies = this.#acks + 1
    const owners = this.group.peerIds.length + 1
    if (level === 'all' ? copies < owners : 2 * copies <= owners)
      assertionFailed('A write is committed only when enough owners hold it.', { level, copies, owners })
    for (const barrier of this.#take(level)) barrier.onBatchConfirmed()
  }

  #markUnconfirmed(level: 'quorum' | 'all'): void {
    this.#unconfirmed.push(...this.#take(level))
  }

  #take(level: 'quorum' | 'all'): readonly Barrier[] {
    const taken = level === 'all' ? this.#allBarriers : this.#quorumBarriers
    if (taken.length === 0) return taken
    if (level === 'all') this.#allBarriers = []
    else this.#quorumBarriers = []
    return taken
  }
}

function isAwaited(barrier: Barrier): boolean {
  return barrier.isAwaited
}

/** Batches on their way to one peer, oldest first. */
export interface Lane {
  readonly batches: Batch[]
  next: number
  bytes: number
  /** The number sent last over this link, and the number acknowledged last. */
  last: number
  acknowledged: number
  /** Acknowledged, except for effects that wait for a whole entry at the peer. */
  readonly late: Map<number, Batch>
  readonly reminder: AcknowledgementReminder
}

/** The lowest number for which the lane still awaits an acknowledgement. */
export function floorOf(lane: Lane, batch: Batch): number {
  let floor = lane.next < lane.batches.length ? lane.batches[lane.next]!.number : batch.number
  if (lane.late.size > 0) for (const number of lane.late.keys()) floor = Math.min(floor, number)
  return floor
}

const FIRST_MS = 100
const MOST_MS = 800

/**
 * When to ask a peer for an acknowledgement that does not come. Soon at first, then at growing intervals, as the peer may only be
 * slow. Once the peer has acknowledged something, the intervals start anew.
 */
export class AcknowledgementReminder {
  #oldestMs = Number.NaN
  #dueMs = 0
  #gapMs = FIRST_MS

  /** `oldestMs`: when the oldest unacknowledged batch was sent. True: the caller sends a reminder now, and the next one is later. */
  remindIfDue(oldestMs: number, nowMs: number): boolean {
    if (oldestMs !== this.#oldestMs) {
      this.#oldestMs = oldestMs
      this.#gapMs = FIRST_MS
      this.#dueMs = oldestMs + FIRST_MS
    }
    if (nowMs < this.#dueMs) return false
    this.#gapMs = Math.min(MOST_MS, 2 * this.#gapMs)
    this.#dueMs = nowMs + this.#gapMs
    return true
  }
}
