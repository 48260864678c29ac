/**
 * Pacing [Machine]: limits how fast slots are imported. `Pacing` gives way to the clients of the source node, and `Throttle`
 * keeps to the rate that the operator allows (`rebalance-rate`).
 */
import { slowestBytesPerMs } from '../../transport/frame.ts'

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
export class Throttle {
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
