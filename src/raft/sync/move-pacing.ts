/**
 * Paces the syncs that merely move a copy, across all shards that a node leads. Syncs that restore a missing copy are exempt.
 *
 * Only the data frames of a move wait. Its entries keep flowing, or a slow move would fall behind the log and start again.
 */
import { TIMINGS } from '../../runtime/scheduling/timings.ts'
import { TokenBucket } from '../../runtime/scheduling/token-bucket.ts'
import type { Host } from '../host.ts'

export class MovePacing {
  /** A frame is waiting for tokens, so the node should flush again soon. The node clears this. */
  isWaiting = false
  readonly #host: Host
  readonly #countMoves: () => number
  readonly #bytes = new TokenBucket(TIMINGS.moveRateBurstMs)
  /** Its tokens are milliseconds. */
  readonly #time = new TokenBucket(TIMINGS.moveTimeBurstMs)
  /** Counted once per flush, because hundreds of moves wait at the founder of a large mesh, and each of them asks. */
  #moveCount: number | undefined

  /** `countMoves` leaves out those that have stalled, so that a frozen node cannot hold up the moves to others. */
  constructor(host: Host, countMoves: () => number) {
    this.#host = host
    this.#countMoves = countMoves
  }

  /** Call before each flush of the shards. */
  beforeFlush(): void {
    this.#moveCount = undefined
  }

  /** If this returns true, the move must begin. */
  admitMove(): boolean {
    this.#moveCount ??= this.#countMoves()
    if (this.#moveCount >= this.#host.limits.movesMax) return false
    this.#moveCount++
    return true
  }

  /** If this returns true, call `onFrame` once the frame is built. */
  admitFrame(nowMs: number): boolean {
    const { counters, limits } = this.#host
    this.#bytes.tokensPerSecond = limits.moveBytesPerSecond
    this.#time.tokensPerSecond = limits.moveMsPerSecond
    const isAdmitted = this.#bytes.refill(nowMs) && this.#time.refill(nowMs)
    counters.moveThrottledMs += this.#bytes.takeWaitedMs()
    counters.moveYieldedMs += this.#time.takeWaitedMs()
    this.isWaiting ||= !isAdmitted
    return isAdmitted
  }

  onFrame(bytes: number, tookMs: number): void {
    this.#bytes.spend(bytes)
    this.#time.spend(tookMs)
  }
}
