/**
 * Batch ports [Data]: what batches (batches.ts) send and report, and their limits.
 */
import type { Clock } from '../../scheduling/clock.ts'
import type { Batch } from './batch.ts'
import type { Refusal } from './received-batches.ts'
import type { Barrier } from './reply-barrier.ts'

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
}

/** Marks the batches that replicas must apply as a whole (atomic/primary-tails.ts). */
export interface BatchMarker {
  /** Reads the latest effects of the open batches. */
  update(): void
  /** The batch is about to leave: writes its marks behind the effects. */
  mark(batch: Batch): void
}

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

export interface BatchLimits {
  /** A write not confirmed after this long is reported as unconfirmed. */
  confirmMs: number
  /** Bytes sent to one peer and not acknowledged; beyond, the peer gets hints instead. */
  unconfirmedBytesMax: number
}

export const BATCH_LIMITS: BatchLimits = { confirmMs: 2000, unconfirmedBytesMax: 64 * 2 ** 20 }
