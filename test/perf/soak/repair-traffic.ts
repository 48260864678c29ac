/*
 * Decides from samples whether repair traffic has ended.
 *
 * Readiness does not show that: a mesh is ready, and serves, while it sends the same keys to a replica again and again.
 */
import type { Sample } from './samples.ts'

/**
 * Returns for how long all of `nodes` have been seen without repair traffic, up to their latest samples. Samples from
 * before `sinceMs` are ignored.
 */
export function quietMsOf(samples: readonly Sample[], nodes: readonly string[], sinceMs: number): number {
  const recent = samples.filter(({ atMs }) => atMs >= sinceMs)
  let [fromMs, untilMs] = [sinceMs, Number.POSITIVE_INFINITY]
  for (const name of nodes) {
    const quiet = quietTailOf(recent.filter(({ node }) => node === name))
    if (quiet.length === 0) return 0
    fromMs = Math.max(fromMs, quiet[0]!.atMs)
    untilMs = Math.min(untilMs, quiet.at(-1)!.atMs)
  }
  return Math.max(0, untilMs - fromMs)
}

/** Returns the latest samples of one node between which no sync has advanced. Hints reveal a sync that is stuck. */
function quietTailOf(series: readonly Sample[]): Sample[] {
  const last = series.at(-1)
  const isActive = ({ counters, hintCount, pid }: Sample): boolean =>
    hintCount !== 0 || pid !== last!.pid || counters.syncActivity !== last!.counters.syncActivity
  return series.slice(series.findLastIndex(isActive) + 1)
}
