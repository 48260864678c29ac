/*
 * Breaks down the soak test's request counters by phase: fault-free, during a fault, or recovering from one.
 *
 * The counters are monotonic, so each phase is credited with their increase while it was active.
 */

export type Figures = Readonly<Record<string, number>>

export interface Phase {
  readonly seconds: number
  readonly figures: Figures
}

export class Phases {
  readonly #figures: () => Figures
  readonly #phases = new Map<string, Phase>()
  #name: string
  #sinceMs: number
  #before: Figures

  constructor(name: string, nowMs: number, figures: () => Figures) {
    this.#name = name
    this.#sinceMs = nowMs
    this.#figures = figures
    this.#before = { ...figures() }
  }

  /** Ends the current phase and starts the named one. */
  enter(name: string, nowMs: number): void {
    const figures = { ...this.#figures() }
    const { figures: soFar, seconds } = this.#phases.get(this.#name) ?? { figures: {}, seconds: 0 }
    const grown = Object.entries(figures).map(([figure, value]) => {
      return [figure, (soFar[figure] ?? 0) + value - (this.#before[figure] ?? 0)] as const
    })
    const lasted = seconds + (nowMs - this.#sinceMs) / 1000
    this.#phases.set(this.#name, { figures: Object.fromEntries(grown), seconds: lasted })
    this.#name = name
    this.#sinceMs = nowMs
    this.#before = figures
  }

  /** Returns the totals of all completed phases, in order of first occurrence. */
  all(): Readonly<Record<string, Phase>> {
    return Object.fromEntries(this.#phases)
  }
}
