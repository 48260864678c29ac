/**
 * A duration histogram with power-of-two buckets, starting at 1 ms. As in LATENCY HISTOGRAM, the reported counts are
 * cumulative and empty buckets are omitted.
 */

export interface DurationStep {
  readonly upToMs: number
  readonly count: number
}

const DURATION_STEPS = 24

export class DurationHistogram {
  readonly #counts = new Float64Array(DURATION_STEPS)

  add(ms: number): void {
    const step = Math.min(DURATION_STEPS - 1, Math.max(0, Math.ceil(Math.log2(Math.max(ms, 1)))))
    this.#counts[step]!++
  }

  steps(): DurationStep[] {
    const steps: DurationStep[] = []
    let count = 0
    for (let step = 0; step < DURATION_STEPS; step++) {
      if (this.#counts[step] === 0) continue
      count += this.#counts[step]!
      steps.push({ upToMs: 2 ** step, count })
    }
    return steps
  }
}
