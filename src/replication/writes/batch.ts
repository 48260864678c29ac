/**
 * A batch holds the effects of one event loop iteration for one set of owners, and counts the peers' acks. Barriers
 * hold back client replies until there are enough acks.
 *
 *   open -> sent -> acked by a quorum -> acked by all
 *                   |                    |
 *                   releases QUORUM      releases ALL barriers
 *
 * Each peer is counted once per batch: as an ack, or as a nack if it refused the batch or its link closed. When the
 * outstanding peers can no longer satisfy a barrier, the write is handled as uncommitted (uncommitted-writes.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { Group } from '../ownership/owners-table.ts'
import type { Barrier } from './reply-barrier.ts'

const NO_BARRIERS: readonly Barrier[] = []

export class Batch {
  readonly number: number
  readonly writer: ByteWriter
  readonly group: Group
  sentMs = 0
  /** Used by the `BatchMarker` (batches.ts): how far it has scanned the effects, and its commit callback. */
  readBytes = 0
  onCommitted: (() => void) | null = null
  /** Tracing hook, called once no peer is outstanding. */
  onAllReplies: ((acks: number) => void) | null = null
  /** The primary's copy counts toward the quorum only once the batch is on its disk. */
  isLogged = true
  /** The primary's disk is bad, so a quorum that consists only of replicas is accepted too. */
  #isLogOptional = false
  #acks = 0
  #nacks = 0
  #quorumBarriers: Barrier[] = []
  #allBarriers: Barrier[] = []
  #uncommitted: Barrier[] = []

  constructor(number: number, writer: ByteWriter, group: Group) {
    this.number = number
    this.writer = writer
    this.group = group
  }

  /** Whether every peer has acknowledged, refused or missed the batch, and it is logged locally. */
  get hasAllReplies(): boolean {
    return this.#acks + this.#nacks >= this.group.peerIds.length && this.isLogged
  }

  /** A peer has refused or missed the batch. */
  get isMissed(): boolean {
    return this.#nacks > 0
  }

  /** Whether the batch has reached a quorum or still can. */
  get canCommit(): boolean {
    return this.group.peerIds.length - this.#nacks >= this.group.acksForQuorum
  }

  /** Whether the batch is not committed yet but still can be. */
  get isCommitPending(): boolean {
    return !this.#hasQuorum && this.canCommit
  }

  get #hasQuorum(): boolean {
    const { acksForQuorum } = this.group
    return this.isLogged ? this.#acks >= acksForQuorum : this.#isLogOptional && this.#acks > acksForQuorum
  }

  /** Whether a reply is waiting for this batch's acks. */
  get isAwaited(): boolean {
    return this.#quorumBarriers.some(isAwaited) || this.#allBarriers.some(isAwaited)
  }

  get wantsAll(): boolean {
    return this.#allBarriers.length > 0
  }

  get hasBarriers(): boolean {
    return this.#quorumBarriers.length > 0 || this.#allBarriers.length > 0
  }

  /** Makes the barrier wait for this batch. Consecutive joins by the same barrier count once. */
  join(barrier: Barrier): void {
    if (barrier.wantsAll ? this.#acks >= this.group.peerIds.length && this.isLogged : this.#hasQuorum) return
    const barriers = barrier.wantsAll ? this.#allBarriers : this.#quorumBarriers
    if (barriers.length > 0 && barriers[barriers.length - 1] === barrier) return
    barrier.expectOneMore()
    // A peer has missed the batch, so it can never be acknowledged by all owners.
    if (barrier.wantsAll && this.#nacks > 0) barrier.onBatchFailed()
    else barriers.push(barrier)
  }

  onAck(): void {
    const hadQuorum = this.#hasQuorum
    this.#acks++
    this.#onProgress(hadQuorum)
  }

  onLogged(): void {
    const hadQuorum = this.#hasQuorum
    this.isLogged = true
    this.#onProgress(hadQuorum)
  }

  /** Commits the batch as soon as the replicas alone are a quorum. */
  commitWithoutLog(): void {
    if (this.isLogged || this.#isLogOptional) return
    this.#isLogOptional = true
    this.#onProgress(false)
  }

  #onProgress(hadQuorum: boolean): void {
    if (!hadQuorum && this.#hasQuorum) this.onCommitted?.()
    this.#settleBarriers()
  }

  /** Records that a peer will not ack: the batch was refused or not sent, or the link closed. */
  onNack(): void {
    this.#nacks++
    this.#settleBarriers()
  }

  /** Fails all waiting barriers on timeout. */
  expire(): void {
    for (const barrier of [...this.#take('quorum'), ...this.#take('all')]) barrier.onBatchFailed()
  }

  /** Removes and returns the barriers that the outstanding peers can no longer satisfy. */
  takeUncommitted(): readonly Barrier[] {
    if (this.#uncommitted.length === 0) return NO_BARRIERS
    const uncommitted = this.#uncommitted
    this.#uncommitted = []
    return uncommitted
  }

  #settleBarriers(): void {
    const peers = this.group.peerIds.length
    if (this.#acks + this.#nacks > peers)
      assertionFailed('A peer must be counted only once per batch.', { peers })
    if (this.onAllReplies !== null && this.hasAllReplies) this.onAllReplies(this.#acks)
    if (this.#hasQuorum) this.#confirm('quorum')
    else if (!this.canCommit) this.#markUncommitted('quorum')
    if (this.#acks >= peers && this.isLogged) this.#confirm('all')
    else if (this.#nacks > 0) this.#markUncommitted('all')
  }

  #confirm(level: 'quorum' | 'all'): void {
    const copies = this.#acks + Number(this.isLogged)
    const owners = this.group.peerIds.length + 1
    if (level === 'all' ? copies < owners : 2 * copies <= owners)
      assertionFailed('A write is committed only when enough owners hold it.', { level, copies, owners })
    for (const barrier of this.#take(level)) barrier.onBatchConfirmed()
  }

  #markUncommitted(level: 'quorum' | 'all'): void {
    this.#uncommitted.push(...this.#take(level))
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

/** Batches in flight to one peer, oldest first. */
export interface SendWindow {
  readonly batches: Batch[]
  next: number
  bytes: number
  /** The last batch number sent on this link, and the last one acknowledged. */
  last: number
  acknowledged: number
  /** The position of that ack among all acks that this node has received. */
  arrival: number
  /** Batches acknowledged except for effects that are waiting for a full entry at the peer. */
  readonly late: Map<number, Batch>
  readonly reminder: AcknowledgementReminder
}

/** The lowest batch number that is still awaiting an ack from this peer. */
export function floorOf(window: SendWindow, batch: Batch): number {
  let floor = window.next < window.batches.length ? window.batches[window.next]!.number : batch.number
  if (window.late.size > 0) for (const number of window.late.keys()) floor = Math.min(floor, number)
  return floor
}

const REMINDER_MS_MIN = 100
const REMINDER_MS_MAX = 800

/**
 * Schedules probes for an overdue ack with exponential backoff, since the peer may just be slow. The backoff resets
 * when the peer acknowledges something.
 */
export class AcknowledgementReminder {
  #oldestMs = Number.NaN
  #dueMs = 0
  #gapMs = REMINDER_MS_MIN

  /**
   * Returns true if the caller should send a reminder now, and backs off. `oldestMs` is when the oldest unacknowledged
   * batch was sent.
   */
  remindIfDue(oldestMs: number, nowMs: number): boolean {
    if (oldestMs !== this.#oldestMs) {
      this.#oldestMs = oldestMs
      this.#gapMs = REMINDER_MS_MIN
      this.#dueMs = oldestMs + REMINDER_MS_MIN
    }
    if (nowMs < this.#dueMs) return false
    this.#gapMs = Math.min(REMINDER_MS_MAX, 2 * this.#gapMs)
    this.#dueMs = nowMs + this.#gapMs
    return true
  }
}
