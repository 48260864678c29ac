/**
 * Wraps Node.js timers, coalescing those due in the same millisecond. Periodic work is due at multiples of its interval
 * (gossip/rounds.ts). Without coalescing, timers set with different delays would each wake the process, a millisecond
 * apart. No timer keeps the process alive.
 */
import { monotonicMs } from '../../../gossip/index.ts'
import { type Guard, unguarded } from '../assertion.ts'

interface TimerBucket {
  readonly timeout: NodeJS.Timeout
  readonly timers: Set<Timer>
}

export interface Timer {
  readonly dueMs: number
  readonly run: () => void
}

const buckets = new Map<number, TimerBucket>()

function after(delayMs: number, run: () => void): Timer {
  const dueMs = Math.round(monotonicMs() + delayMs)
  const timer = { dueMs, run }
  const bucket = buckets.get(dueMs)
  if (bucket !== undefined) bucket.timers.add(timer)
  else {
    const timeout = setTimeout(() => fireBucket(dueMs), delayMs).unref()
    buckets.set(dueMs, { timeout, timers: new Set([timer]) })
  }
  return timer
}

/** Cancels the timer, if it has not run yet. */
function cancel(timer: Timer): void {
  const bucket = buckets.get(timer.dueMs)
  if (bucket === undefined || !bucket.timers.delete(timer) || bucket.timers.size > 0) return
  clearTimeout(bucket.timeout)
  buckets.delete(timer.dueMs)
}

function fireBucket(dueMs: number): void {
  const { timers } = buckets.get(dueMs)!
  buckets.delete(dueMs)
  for (const { run } of timers) run()
}

/**
 * The timers of one node. They are canceled together, because a pending timer would keep a closed node and its data in
 * memory.
 */
export class TimerGroup {
  readonly #waiting = new Set<Timer>()
  #isClosed = false
  /** Calls of `soon` whose callbacks have not started yet. */
  soonCount = 0
  /** The error guard, exposed for wrapping the node's other callbacks. */
  readonly guard: Guard
  /** Never read. If a full collection finds no immediate, V8 frees their hidden class and discards the optimized code that makes them. */
  keptImmediate: NodeJS.Immediate | undefined
  readonly #run: (run: () => void) => void

  constructor(guard = unguarded) {
    this.guard = guard
    this.#run = guard((run: () => void) => run())
  }

  /** Calls `run` at the end of this event loop iteration. */
  readonly soon = (run: () => void): void => {
    this.soonCount++
    this.keptImmediate = setImmediate(this.#runSoon, run)
  }

  readonly #runSoon = (run: () => void): void => {
    this.soonCount--
    this.#run(run)
  }

  readonly after = (delayMs: number, run: () => void): Timer => {
    const timer = after(delayMs, () => this.#waiting.delete(timer) && this.#run(run))
    if (this.#isClosed) cancel(timer)
    else this.#waiting.add(timer)
    return timer
  }

  cancel(timer: Timer): void {
    if (this.#waiting.delete(timer)) cancel(timer)
  }

  close(): void {
    this.#isClosed = true
    for (const timer of this.#waiting) this.cancel(timer)
  }
}
