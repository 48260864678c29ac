/** The recent CPU usage of the process. */

/** Long enough that a garbage collection or one slow command does not make a node look busy. */
const WINDOW_MS = 10_000

interface CpuClock {
  readCpuTime(): { readonly cpuUserSeconds: number; readonly cpuSystemSeconds: number }
}

export class CpuUsage {
  /** Over the last complete window. 100 is one core. */
  percent = 0
  #windowStartMs: number | undefined
  #cpuMsAtStart = 0

  onCycle(monotonicMs: number, clock: CpuClock): void {
    const startMs = this.#windowStartMs
    if (startMs !== undefined && monotonicMs - startMs < WINDOW_MS) return
    const { cpuSystemSeconds, cpuUserSeconds } = clock.readCpuTime()
    const cpuMs = 1000 * (cpuSystemSeconds + cpuUserSeconds)
    if (startMs !== undefined)
      this.percent = Math.round((100 * (cpuMs - this.#cpuMsAtStart)) / (monotonicMs - startMs))
    this.#windowStartMs = monotonicMs
    this.#cpuMsAtStart = cpuMs
  }
}
