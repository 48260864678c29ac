/**
 * Implements mesh time, the cluster-wide clock used for versions and for the age of tombstones and removal records. See
 * docs/internals/clocks.md for the design.
 *
 *   1. It starts at the wall time of the first node that serves a slot. Every other node learns it from its peers.
 *   2. It advances with the monotonic clock, slewed by up to 10% toward the wall clock. It never follows a clock step.
 *   3. It is never behind the time that a peer reports, nor far behind a version that this node has seen.
 *
 * Connected nodes therefore agree on it regardless of their wall clocks, and it equals wall time while those are
 * correct.
 */
import type { Clock } from '../../runtime/scheduling/clock.ts'
import { EPOCH_MS, type Hlc, WINDOW_MS, wallMsOf } from '../../store/hybrid-logical-clock.ts'

const SLEW_RATE = 0.1
/**
 * Caps the start time, so that even with an absurd wall clock the physical part of versions has ten years of range
 * left.
 */
const START_MS_MAX = Date.UTC(2080, 0, 1)

export class MeshTime {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly #hlc: Hlc
  #isKnown = false
  #timeMs = EPOCH_MS
  #advancedAtMs: number

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, hlc: Hlc) {
    this.#clock = clock
    this.#hlc = hlc
    this.#advancedAtMs = clock.monotonicMs()
    this.advance()
  }

  get isKnown(): boolean {
    return this.#isKnown
  }

  /** Returns undefined until this node has served a slot or received the time from a peer. */
  nowMs(): number | undefined {
    this.advance()
    return this.#isKnown ? Math.floor(this.#timeMs) : undefined
  }

  /** Sets the time from the wall clock, unless it is known already. */
  start(): void {
    if (!this.#isKnown) this.observe(Math.min(this.#clock.wallMs(), START_MS_MAX))
  }

  observe(timeMs: number): void {
    this.advance()
    this.#isKnown = true
    this.#raiseTo(timeMs)
  }

  /** Called at least once per tick, so that new versions track the current time. */
  advance(): void {
    const monotonicMs = this.#clock.monotonicMs()
    const elapsedMs = monotonicMs - this.#advancedAtMs
    this.#advancedAtMs = monotonicMs
    if (this.#isKnown) {
      const slowestMs = this.#timeMs + elapsedMs * (1 - SLEW_RATE)
      const fastestMs = this.#timeMs + elapsedMs * (1 + SLEW_RATE)
      this.#raiseTo(Math.min(Math.max(this.#clock.wallMs(), slowestMs), fastestMs))
    }
    // Versions may run up to WINDOW_MS ahead of mesh time. Adopting that lead would push the time further ahead with
    // every write.
    this.#raiseTo(wallMsOf(this.#hlc.last) - WINDOW_MS)
  }

  #raiseTo(timeMs: number): void {
    this.#timeMs = Math.max(this.#timeMs, timeMs)
    this.#hlc.follow(Math.floor(this.#timeMs))
  }
}
