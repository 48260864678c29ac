/*
 * Breaks down the soak test's request counters by phase: fault-free, during a fault, or recovering from one.
 *
 * The counters are monotonic, so each phase is credited with their increase while it was active.
 */

export type Counters = Readonly<Record<string, number>>

export interface Phase {
  readonly seconds: number
  readonly stats: Counters
}

export class Phases {
  readonly #readCounters: () => Counters
  readonly #phases = new Map<string, Phase>()
  #name: string
  #sinceMs: number
  #before: Counters

  constructor(name: string, nowMs: number, stats: () => Counters) {
    this.#name = name
    this.#sinceMs = nowMs
    this.#readCounters = stats
    this.#before = { ...stats() }
  }

  /** Ends the current phase and starts the named one. */
  enter(name: string, nowMs: number): void {
    const stats = { ...this.#readCounters() }
    const { stats: soFar, seconds } = this.#phases.get(this.#name) ?? { stats: {}, seconds: 0 }
    const totals = Object.entries(stats).map(([counter, value]) => {
      return [counter, (soFar[counter] ?? 0) + value - (this.#before[counter] ?? 0)] as const
    })
    const totalSeconds = seconds + (nowMs - this.#sinceMs) / 1000
    this.#phases.set(this.#name, { stats: Object.fromEntries(totals), seconds: totalSeconds })
    this.#name = name
    this.#sinceMs = nowMs
    this.#before = stats
  }

  /** Returns the totals of all completed phases, in order of first occurrence. */
  all(): Readonly<Record<string, Phase>> {
    return Object.fromEntries(this.#phases)
  }
}
