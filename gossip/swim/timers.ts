/**
 * Millisecond timers that can be canceled as a group and that detect process stalls.
 *
 * A very late timer means that the whole process was suspended (SIGSTOP, laptop sleep, a frozen serverless function).
 * `onPause` is called once per stall, before the first late timer runs.
 */
import type { Timing } from '../ports.ts'

export class Timers {
  readonly #ports: Timing
  readonly #onPause: (lateMs: number) => void
  #pauseMs: number
  #isStopped = false
  #resumedMs = Number.NEGATIVE_INFINITY

  constructor(ports: Timing, pauseMs: number, onPause: (lateMs: number) => void) {
    this.#ports = ports
    this.#pauseMs = pauseMs
    this.#onPause = onPause
  }

  set pauseMs(pauseMs: number) {
    this.#pauseMs = pauseMs
  }

  nowMs(): number {
    return Math.floor(this.#ports.monotonicMs())
  }

  after(delayMs: number, run: () => void): void {
    if (this.#isStopped) return
    const wholeMs = Math.ceil(delayMs)
    const dueMs = this.nowMs() + wholeMs
    this.#ports.after(wholeMs, () => {
      if (this.#isStopped) return
      this.#detectPause(dueMs)
      if (!this.#isStopped) run()
    })
  }

  /** Cancels all timers and ignores any set later. */
  end(): void {
    this.#isStopped = true
  }

  #detectPause(dueMs: number): void {
    const nowMs = this.nowMs()
    if (nowMs - dueMs <= this.#pauseMs || dueMs <= this.#resumedMs) return
    this.#resumedMs = nowMs
    this.#onPause(nowMs - dueMs)
  }
}
