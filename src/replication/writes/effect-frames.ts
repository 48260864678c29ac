/**
 * Sends and receives the frames that replicate writes as effects.
 *
 *   primary   batches.ts -> `effects` -> replica   applies the batch (replica.ts)
 *             batches.ts <- `acknowledge` <-       at the end of the loop iteration, or later if no reply waits
 *
 * Only batches marked as part of a tail, or that arrive behind a queued batch, take the slow path through
 * atomic/replica-tails.ts.
 */

import type { Replay } from '../../commands/replay.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Eviction } from '../../store/eviction/eviction.ts'
import type { Span } from '../../tracing/spans.ts'
import type { Callback, FrameOf } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerContext } from '../ownership/context.ts'
import { ELSEWHERE } from '../ownership/slot-roles.ts'
import { READ_AUTHORITATIVE, READ_ENTRIES, writeKeyName } from '../peer-port.ts'
import { decodeAcknowledgement, encodeExceptions } from './acknowledgement-codec.ts'
import { Batches, type BatchLog, type BatchMarker, type EffectFrame } from './batches.ts'
import type { Hints } from './hinted-handoff.ts'
import type { Acknowledgement, Refusal } from './received-batches.ts'
import { type ApplyResult, type EffectBatch, Replica } from './replica.ts'
import type { TailHooks } from './tail-hooks.ts'
import type { UncommittedWrites } from './uncommitted-writes.ts'

export interface ArrivedBatch extends EffectBatch {
  /** A reply at the sender waits for the acknowledgement. */
  readonly isAwaited: boolean
}

export interface EffectFramesDeps extends OwnerContext {
  readonly pool: Pool
  readonly replay: Replay
  readonly eviction: Eviction
}

/** Calls to the components that are built on the batches and the replica. None is made before the first write. */
export interface WriteListeners {
  readonly atomic: TailHooks & BatchHooks
  readonly onMissed: Hints['remember']
  readonly onKeyMissed: Hints['rememberKey']
  readonly onUncommitted: UncommittedWrites['open']
  onLost(bytes: Buffer, length: number): void
  onBatchProgress(primaryId: string, stable: number): void
  beforeSend(peerId: string, batch: number): void
  /** Returns the spans to end once the batch is applied, if it is traced. */
  beforeApply(peerId: string, batch: number): readonly Span[] | undefined
}

/** Hooks that keep uncommitted multi-key writes atomic during replication (atomic/atomic-writes.ts). */
export interface BatchHooks {
  readonly marker: BatchMarker
  /** Whether an earlier batch from this primary is waiting for its tail. */
  isWaiting(sender: string): boolean
  /** Calls `apply` or `reportLost`, now or later. The marks follow the effects. Does not retain the buffer. */
  onBatch(batch: ArrivedBatch, marksEnd: number): void
  /** An effect is about to be applied. */
  onEffect(slot: number, term: number): void
  /** In single-primary mode, whether `onEffect` has already seen this term. */
  hasServed(term: number): boolean
  /** A batch is lost, or was not applied in full. */
  onGap(): void
}

/**
 * Effects and acks that no client is waiting for are piggybacked on the next frame to the peer, or sent after this
 * delay.
 */
const FLUSH_DELAY_MS = 5
const PULL_DEADLINE_MS = 1500

export class EffectFrames {
  readonly batches: Batches
  readonly replica: Replica
  /** Total length of the effects received. */
  receivedBytes = 0
  readonly #deps: EffectFramesDeps
  readonly #listeners: WriteListeners
  readonly #names = new ByteWriter()
  readonly #exceptions = new ByteWriter()
  /** Peers to ack at the next flush. These are arrays because clearing a Set reallocates its table. */
  readonly #acksDue: string[] = []
  /** Peers with delayed output: acknowledgements not yet written, and (`#unsent`) effects queued on their links. */
  readonly #delayedAcks: string[] = []
  readonly #unsent: string[] = []
  /** By sender: the latest acknowledgement that waits for the disk. */
  readonly #deferred = new Map<string, { readonly lsn: number }>()
  #hasTimer = false
  /** State of the batch being applied. */
  #sender = ''
  #isRefused: ((slot: number) => boolean) | null = null

  constructor(deps: EffectFramesDeps, listeners: WriteListeners) {
    const { claims, clock, completeSlots, eviction, handlers, noteTerm, replay, space, wake } = deps
    this.#deps = deps
    this.#listeners = listeners
    this.batches = new Batches({
      monotonicMs: clock.pausableMs,
      wake,
      marker: listeners.atomic.marker,
      sendEffects: (peerId, frame) => this.#send(peerId, frame),
      expedite: () => this.#sendUnsent(),
      onRefused: (peerId, refusal) => this.onRefused(peerId, refusal),
      onMissed: listeners.onMissed,
      onUnconfirmed: listeners.onUncommitted,
      onLost: listeners.onLost,
    })
    this.replica = new Replica(space, replay, {
      noteTerm,
      tails: listeners.atomic,
      pull: (owner, _slot, database, key) => this.#pull(owner, database, key),
      acknowledge: (sender) => this.#scheduleAck(sender),
      promisedTerm: (slot) => claims.termOf(slot),
      isInformed: (slot) => claims.isInformed(slot),
      isComplete: (slot) => completeSlots.isComplete(slot),
      isFull: () => eviction.isOverCeiling(),
    })
    handlers.bind('effects', (from, frame) => this.#onEffects(from.peer.id, frame))
    handlers.bind('acknowledge', (from, { bytes, end, fields, start }) => {
      const upTo = fields[0]
      const acknowledgement = decodeAcknowledgement(upTo, bytes, start, end)
      if (acknowledgement !== undefined) this.batches.onAcknowledged(from.peer.id, acknowledgement)
    })
  }

  #onEffects(sender: string, { bytes, end: marksEnd, fields, start }: FrameOf<'effects'>): void {
    // Array destructuring would create an iterator for every batch.
    const { 0: number, 1: previous, 2: floor, 3: isAwaited, 4: length, 5: stable } = fields
    const end = start + length
    // Skip a malformed batch. The next one reveals the gap.
    if (end > marksEnd) return
    this.receivedBytes += length
    const batch = {
      sender,
      number,
      previous,
      floor,
      isAwaited,
      bytes,
      start,
      end,
    }
    const { atomic, onBatchProgress } = this.#listeners
    onBatchProgress(sender, stable)
    if (end === marksEnd && !atomic.isWaiting(sender)) this.apply(batch, null)
    else atomic.onBatch(batch, marksEnd)
  }

  readonly #admit = (slot: number, term: number): boolean => {
    const { admitEffects, roles } = this.#deps
    if (this.#isRefused?.(slot) || !roles.owns(slot) || !admitEffects(slot, this.#sender, term)) return false
    this.#listeners.atomic.onEffect(slot, term)
    return true
  }

  /**
   * Returns the term under which `#admit` would accept the sender for every slot without side effects, or 0 if there is
   * none.
   */
  admittedTermOf(sender: string): number {
    const { claims, roles } = this.#deps
    if (!roles.isSinglePrimary || !roles.ownsAll || roles.roles[0] !== ELSEWHERE) return 0
    const term = claims.allSlotsTermOf(sender)
    return this.#listeners.atomic.hasServed(term) ? term : 0
  }

  /**
   * Applies and acknowledges the batch. Effects in slots matching `isRefused` are refused as `outranked` (stale
   * primary).
   */
  apply(batch: ArrivedBatch, isRefused: ((slot: number) => boolean) | null): ApplyResult {
    const { atomic, beforeApply } = this.#listeners
    this.#sender = batch.sender
    this.#isRefused = isRefused
    const admittedTerm = isRefused === null ? this.admittedTermOf(batch.sender) : 0
    const { counters } = this.replica
    const { lostBatches } = counters
    const spans = beforeApply(batch.sender, batch.number)
    const result = this.replica.onEffects(batch, this.#admit, this.#deps.clock.wallMs(), admittedTerm)
    const { refusals, waiting } = result
    if (spans !== undefined) for (const span of spans) span.end(refusals[0]?.reason)
    const isInOrder = batch.previous !== 0 && counters.lostBatches === lostBatches
    if (!isInOrder || waiting > 0 || refusals.length > 0) atomic.onGap()
    atomic.onApplied()
    if (batch.isAwaited) this.#scheduleAck(batch.sender)
    else this.#scheduleDelayedAck(batch.sender)
    return result
  }

  /** Reports the batch as lost in the next ack. */
  reportLost(batch: ArrivedBatch): void {
    this.#listeners.atomic.onGap()
    this.replica.onLost(batch)
    this.#scheduleAck(batch.sender)
  }

  /**
   * Handles a replica's refusal of an effect. 'full': it is out of memory. 'skewed': the version or term is impossible.
   * 'gap': it lacks the effect's base version. Any other reason suggests that this primary is stale.
   */
  onRefused(peerId: string, { database, key, reason, slot }: Refusal): void {
    if (reason === 'full') return void this.#deps.eviction.relievePressure()
    if (slot < 0 || reason === 'skewed') return
    // A hint is always safe: it sends the entry's state at replay time, and the newer version wins.
    this.#listeners.onKeyMissed(peerId, database, key)
    if (reason !== 'gap') this.#deps.roles.demote(slot)
  }

  /** Fetches the full entry from the sender of an effect whose base version this replica lacks. */
  #pull(owner: string, database: number, key: Buffer): void {
    const { clock, peers } = this.#deps
    const names = this.#names
    names.clear()
    writeKeyName({ database, key }, names)
    const fields = [READ_ENTRIES | READ_AUTHORITATIVE] as const
    const done: Callback = (outcome) =>
      this.replica.onPulled(database, key, outcome.kind === 'reply' ? outcome.body : null, clock.wallMs())
    peers.request(owner, verbs.read, fields, names.bytes, PULL_DEADLINE_MS, done, 0, names.length)
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    this.batches.flush()
    for (const sender of this.#delayedAcks) if (this.#isWritingTo(sender)) addOnce(this.#acksDue, sender)
    for (const sender of this.#acksDue) this.acknowledge(sender)
    empty(this.#acksDue)
  }

  #send(peerId: string, frame: EffectFrame): boolean {
    if (this.#deps.roles.isWithdrawn(peerId)) return false
    const { bytes, floor, isAwaited, isUrgent, length, marksLength, number, previous } = frame
    const { context } = this.#deps.pool
    const link = this.#deps.pool.to(peerId)
    context.isFlushDelayed = !isUrgent
    this.#listeners.beforeSend(peerId, number)
    const fields = [number, previous, floor, isAwaited, length, frame.stable] as const
    const isSent = link?.send(verbs.effects, fields, bytes, 0, length + marksLength) ?? false
    context.isFlushDelayed = false
    if (isSent && !isUrgent) {
      addOnce(this.#unsent, peerId)
      this.#scheduleFlush()
    }
    return isSent
  }

  #scheduleAck(sender: string): void {
    addOnce(this.#acksDue, sender)
    this.#deps.wake()
  }

  #scheduleDelayedAck(sender: string): void {
    addOnce(this.#delayedAcks, sender)
    this.#scheduleFlush()
  }

  /** Starts the timer that sends delayed effects and acks if no other frame carries them. */
  #scheduleFlush(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#deps.clock.after(FLUSH_DELAY_MS, () => {
      this.#hasTimer = false
      for (const sender of this.#delayedAcks) this.#scheduleAck(sender)
      this.#sendUnsent()
    })
  }

  #sendUnsent(): void {
    for (const peerId of this.#unsent) {
      const link = this.#deps.pool.to(peerId)
      if (link !== undefined && link.queuedBytes > 0) this.#deps.pool.context.onOutput(link)
    }
    empty(this.#unsent)
  }

  /** Whether this event loop iteration sends anything to the peer, not counting delayed effects. */
  #isWritingTo(peerId: string): boolean {
    return !this.#unsent.includes(peerId) && (this.#deps.pool.to(peerId)?.queuedBytes ?? 0) > 0
  }

  acknowledge(sender: string): void {
    removeFrom(this.#delayedAcks, sender)
    const acknowledgement = this.replica.acknowledgementFor(sender)
    const { log } = this.batches
    if (log === null || log.lsn <= log.committed) this.#sendAcknowledgement(sender, acknowledgement)
    else this.#defer(log, sender, acknowledgement)
  }

  /**
   * Defers the ack until the WAL is synced, with one ack per sync. The ack is dropped if the link has changed, because
   * batch numbers may then belong to another process.
   */
  #defer(log: BatchLog, sender: string, acknowledgement: Acknowledgement): void {
    const { pool } = this.#deps
    const deferred = { acknowledgement, lsn: log.lsn, link: pool.to(sender) }
    const last = this.#deferred.get(sender)
    if (last?.lsn === deferred.lsn) return void Object.assign(last, deferred)
    this.#deferred.set(sender, deferred)
    log.whenCommitted(() => {
      if (this.#deferred.get(sender) === deferred) this.#deferred.delete(sender)
      if (deferred.link !== undefined && pool.to(sender) === deferred.link)
        this.#sendAcknowledgement(sender, deferred.acknowledgement)
    })
  }

  #sendAcknowledgement(sender: string, acknowledgement: Acknowledgement): void {
    encodeExceptions(acknowledgement, this.#exceptions)
    const { bytes, length } = this.#exceptions
    this.#deps.pool.send(sender, verbs.acknowledge, [acknowledgement.upTo], bytes, 0, length)
  }
}

function addOnce(ids: string[], id: string): void {
  if (!ids.includes(id)) ids.push(id)
}

/** Swap-removes the ID, without preserving order. */
function removeFrom(ids: string[], id: string): void {
  const at = ids.indexOf(id)
  if (at === -1) return
  const last = ids.pop()!
  if (at < ids.length) ids[at] = last
}
