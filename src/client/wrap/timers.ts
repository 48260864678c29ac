/** The time source of `wrap`. The Node.js client passes the real timers, which an application's tests cannot replace with fakes. */
export interface Timers {
  monotonicMs(): number
  /** Both return a function that cancels the timer. */
  after(ms: number, run: () => void): () => void
  every(ms: number, run: () => void): () => void
}

interface TimerFunctions<Handle> {
  readonly performance: { now(): number }
  setTimeout(run: () => void, ms: number): Handle
  setInterval(run: () => void, ms: number): Handle
  clearTimeout(handle: Handle): void
  clearInterval(handle: Handle): void
}

export function timersOf<Handle>(source: TimerFunctions<Handle>): Timers {
  return {
    monotonicMs: () => source.performance.now(),
    after(ms, run) {
      const handle = source.setTimeout(run, ms)
      return () => source.clearTimeout(handle)
    },
    every(ms, run) {
      const handle = source.setInterval(run, ms)
      return () => source.clearInterval(handle)
    },
  }
}
