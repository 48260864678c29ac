/*
 * Replaces the clocks and timers of this process with ones that move only when they are told to.
 */

class ManualTimeout {
  dueMs: number
  readonly run: () => void
  readonly intervalMs: number | undefined

  constructor(dueMs: number, run: () => void, intervalMs?: number) {
    this.dueMs = dueMs
    this.run = run
    this.intervalMs = intervalMs
  }

  unref(): this {
    return this
  }
}

const HOUR_SECONDS = 3600

/** Call it before the node is loaded. Returns a function that moves the clocks to a wall time, and runs the timers that are due. */
export function installManualClock(): (wallMs: number) => void {
  const { timeOrigin } = performance
  const { hrtime } = process
  const timeouts = new Set<ManualTimeout>()
  let nowMs = Date.now()

  const schedule = (run: () => void, delayMs = 0, intervalMs?: number): ManualTimeout => {
    const timeout = new ManualTimeout(nowMs + Math.max(1, Math.round(delayMs)), run, intervalMs)
    timeouts.add(timeout)
    return timeout
  }
  const cancel = (timeout: ManualTimeout): void => void timeouts.delete(timeout)
  const runIfDue = (timeout: ManualTimeout): void => {
    if (timeout.dueMs > nowMs) return
    if (timeout.intervalMs === undefined) timeouts.delete(timeout)
    else timeout.dueMs = nowMs + timeout.intervalMs
    timeout.run()
  }

  Date.now = () => nowMs
  performance.now = () => nowMs - timeOrigin
  Object.assign(globalThis, {
    setTimeout: (run: () => void, delayMs?: number) => schedule(run, delayMs),
    setInterval: (run: () => void, intervalMs: number) => schedule(run, intervalMs, intervalMs),
    clearTimeout: cancel,
    clearInterval: cancel,
  })
  // The watchdog thread keeps the real clock. With ticks that are due in an hour, it never reports this node as busy.
  Object.assign(process, { hrtime: () => [hrtime()[0] + HOUR_SECONDS, 0] })

  return (wallMs) => {
    if (wallMs <= nowMs) return
    nowMs = wallMs
    timeouts.forEach(runIfDue)
  }
}
