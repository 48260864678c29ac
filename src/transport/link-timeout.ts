/**
 * Link timeout [Machine]: how long a link waits for a silent peer.
 *
 * Silence counts from the last byte received. Of the silence before a ping only a moment counts: idle peers
 * send little, and no link is closed before its peer was pinged. After this node has sent a long frame,
 * silence counts from when the peer had taken it. The limit grows by the time that the queued output needs
 * on a slow network. While a long frame is arriving, the link waits, whatever deadline has passed.
 */
import { slowestBytesPerMs } from './frame.ts'

/** More than the kernel buffers between two nodes hold. */
const longFrameBytes = 16 * 1024 * 1024

export class LinkTimeout {
  /** When the last byte of the peer arrived. */
  heardAtMs: number
  #takenAtMs: number
  #silenceSinceMs = Number.NEGATIVE_INFINITY

  constructor(nowMs: number) {
    this.heardAtMs = nowMs
    this.#takenAtMs = nowMs
  }

  /** The wire has taken this many bytes of our output. */
  onTaken(bytes: number, nowMs: number): void {
    if (bytes >= longFrameBytes) this.#takenAtMs = nowMs
  }

  /** The peer was pinged, or its heartbeats arrive. Of the silence before, at most `borneMs` count. */
  limitSilence(nowMs: number, borneMs: number): void {
    this.#silenceSinceMs = nowMs - borneMs
  }

  /** This process was paused for this long; the pause does not count against the peer. */
  onPause(gapMs: number): void {
    this.heardAtMs += gapMs
  }

  quietMs(nowMs: number): number {
    return nowMs - Math.max(this.heardAtMs, this.#takenAtMs, this.#silenceSinceMs)
  }

  isTooQuiet(nowMs: number, silenceMs: number, queuedBytes: number): boolean {
    return this.quietMs(nowMs) >= silenceMs + queuedBytes / slowestBytesPerMs
  }

  /** Is a long frame arriving? `pendingBytes` of it are here, and the last byte came less than `pauseMs` ago. */
  isReceivingLong(nowMs: number, pendingBytes: number, pauseMs: number): boolean {
    return pendingBytes >= longFrameBytes && nowMs - this.heardAtMs < pauseMs
  }
}
