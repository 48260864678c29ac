/**
 * Notices that this process has not run for a while: it was stopped, got no CPU time, ran a long command, or its virtual machine
 * was suspended. Such time must not count against the peers, and whatever the node knew before it may be outdated.
 *
 * There are two ways to ask, because requests that arrived during a pause are read before the next timer fires:
 *
 * - At each tick, `lateMs` is the time since the tick was due. It is exact, and serves for timeouts and statistics.
 * - `check` is called before anything that relies on recent knowledge. It tells the listeners of a long gap since the last call.
 */

import type { Clock } from './clock.ts'
import { PAUSE_MS, SUSPENSION_MS } from './timings.ts'

export interface PauseListener {
  /** The whole process has stood still for longer than PAUSE_MS, so its peers may have given it up. */
  onResumed?(pauseMs: number): void
  /** The wall clock has gained on the monotonic clock, so deadlines on the latter may have passed unnoticed. */
  onSuspended?(): void
}

export class PauseDetector {
  /** The earliest time for which the next tick was scheduled. Undefined until there is one. */
  tickDueMs: number | undefined
  /** How late the current tick is. */
  lateMs = 0
  /** The monotonic time of the last `check`. */
  checkedMs: number
  /** For how long this node has told its peers that it is busy, since the tick before the last. */
  busyMs: () => number = () => 0
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly #listeners: PauseListener[] = []
  #checkedWallMs: number

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>) {
    this.#clock = clock
    this.checkedMs = clock.monotonicMs()
    this.#checkedWallMs = clock.wallMs()
  }

  subscribe(listener: PauseListener): void {
    this.#listeners.push(listener)
  }

  /** Whether a pause of this length was a long command, during most of which the peers were told to wait. */
  wasBusy(pauseMs: number): boolean {
    return this.busyMs() >= pauseMs / 2
  }

  /** Must be called first in each tick. */
  onTick(nowMs: number): void {
    this.lateMs = Math.max(0, nowMs - (this.tickDueMs ?? nowMs))
    this.tickDueMs = undefined
  }

  /** A tick may be rescheduled for later. Any delay beyond the earliest time is still local, and must not count against peers. */
  expectTick(dueMs: number): number {
    this.tickDueMs = Math.min(this.tickDueMs ?? dueMs, dueMs)
    return this.tickDueMs
  }

  check(): void {
    const nowMs = this.#clock.monotonicMs()
    const wallMs = this.#clock.wallMs()
    const gapMs = nowMs - this.checkedMs
    // In a suspended virtual machine the monotonic clock stops, and only the wall clock reveals the pause.
    const suspendedMs = wallMs - this.#checkedWallMs - gapMs
    this.checkedMs = nowMs
    this.#checkedWallMs = wallMs
    if (suspendedMs > SUSPENSION_MS) for (const listener of this.#listeners) listener.onSuspended?.()
    const pauseMs = (gapMs > PAUSE_MS && this.wasBusy(gapMs) ? 0 : gapMs) + Math.max(0, suspendedMs)
    if (pauseMs > PAUSE_MS) for (const listener of this.#listeners) listener.onResumed?.(pauseMs)
  }
}
