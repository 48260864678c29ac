/**
 * Runs a node's periodic tasks on a single timer, each at its own interval. Waking an idle process costs more than most
 * of these steps, so steps that are due at about the same time share a wake-up.
 */
import { nextRoundMs } from '../../../gossip/index.ts'

export interface BackgroundStep {
  /** Read after each run, so a step can shorten its interval while it has a backlog. */
  intervalMs(): number
  run(): void
}

/** A step that is due within this time runs now. */
const TIMER_SLACK_MS = 2
/**
 * Steps with shorter intervals are working off a backlog. They are not aligned, so that other work can run between
 * them.
 */
const ALIGNED_INTERVAL_MS_MIN = 50

export class BackgroundSteps {
  readonly #steps: readonly BackgroundStep[]
  readonly #dueMs: number[]
  readonly #monotonicMs: () => number

  constructor(steps: readonly BackgroundStep[], monotonicMs: () => number) {
    this.#steps = steps
    this.#monotonicMs = monotonicMs
    this.#dueMs = steps.map((step) => dueMs(monotonicMs(), step.intervalMs()))
  }

  /** Time until the next step is due. */
  nextDelayMs(): number {
    return Math.max(0, Math.min(...this.#dueMs) - this.#monotonicMs())
  }

  /** Recomputes when each step is due. Call after intervals have become shorter. */
  reschedule(): void {
    for (const [i, step] of this.#steps.entries()) {
      this.#dueMs[i] = Math.min(this.#dueMs[i]!, dueMs(this.#monotonicMs(), step.intervalMs()))
    }
  }

  run(): void {
    const nowMs = this.#monotonicMs()
    for (const [i, step] of this.#steps.entries()) {
      if (this.#dueMs[i]! - nowMs > TIMER_SLACK_MS) continue
      step.run()
      this.#dueMs[i] = dueMs(this.#monotonicMs(), step.intervalMs())
    }
  }
}

/** Returns the next due time, aligned to a multiple of the interval so that equal intervals share a wake-up. */
export function dueMs(nowMs: number, intervalMs: number): number {
  if (intervalMs < ALIGNED_INTERVAL_MS_MIN) return nowMs + intervalMs
  return nextRoundMs(nowMs, intervalMs)
}
