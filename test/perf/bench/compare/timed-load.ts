/**
 * Samples a closed-loop load for a fixed time instead of a fixed number of requests.
 */
import { type Lane, openLanes, percentile } from '../closed-loop.ts'
import { type Sample, sampleOf } from '../sample.ts'
import type { Side } from '../sides.ts'

export interface Schedule {
  /** The number of rounds that are run first and discarded. */
  readonly warmUps: number
  readonly rounds: number
  readonly seconds: number
}

export const VALUE_BYTES = 100
/** Batches per lane between two checks of the clock. */
const STEP_BATCHES = 32

/**
 * Every group of lanes sends the same number of requests, so a fast node cannot take over the work of the others. The
 * p99 is that of the slowest step.
 */
export async function sampleFor(
  seconds: number,
  side: Side,
  groups: readonly (readonly Lane[])[],
  pipeline: number,
): Promise<Sample> {
  const opened = await Promise.all(groups.map(openLanes))
  const batches = STEP_BATCHES * groups[0]!.length
  try {
    return await sampleOf(side, async () => {
      const result = { operations: 0, seconds: 0, p99Ms: 0 }
      const startMs = performance.now()
      while (result.seconds < seconds) {
        for (const { latenciesMs } of await Promise.all(opened.map(({ run }) => run(batches)))) {
          result.operations += batches * pipeline
          result.p99Ms = Math.max(result.p99Ms, percentile(latenciesMs, 0.99))
        }
        result.seconds = (performance.now() - startMs) / 1000
      }
      return result
    })
  } finally {
    for (const { close } of opened) close()
  }
}
