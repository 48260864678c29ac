/*
 * Analyzes periodic node samples to decide whether memory or a queue is growing.
 *
 * A restart resets memory, so each process is compared only with itself, excluding its warm-up. Garbage and the young
 * generation fluctuate by tens of megabytes, so the analysis takes the lowest sample of each minute and then the median
 * of all pairwise slopes. Samples taken right after a GC contain no garbage, so fewer are needed. The breakdown into
 * heap, buffers and store shows where growth comes from.
 */

/** The first two are reported by the OS, the others by the process itself. All are in bytes. */
export const MEMORY_KINDS = ['resident', 'anonymous', 'heap', 'external', 'store'] as const
export type MemoryKind = (typeof MEMORY_KINDS)[number]

/** A limited resource: its current usage, its limit and the number of rejections. */
export interface LimitUsage {
  readonly now: number
  readonly most: number
  readonly shed: number
}

export interface Sample {
  /** Identifies the process. Changes when the node restarts. */
  readonly processId: string
  readonly atMs: number
  /** The sample was taken right after a garbage collection. */
  readonly isAfterGc: boolean
  readonly bytes: Readonly<Record<MemoryKind, number>>
  readonly handles: number
  readonly gauges: ReadonlyMap<string, number>
  readonly limits: ReadonlyMap<string, LimitUsage>
}

export interface Slope {
  readonly perHour: number
  /** Standard error: the true slope is within this distance about two times in three. */
  readonly error: number
  /** The number of minutes it is based on. */
  readonly minutes: number
}

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

/** Theil-Sen slope estimate over all processes, with the error from Kendall's variance. NaN if there is too little data. */
export function slopeOf(samples: readonly Sample[], warmUpMs: number, kind: MemoryKind = 'resident'): Slope {
  const slopes: number[] = []
  let [minutes, variance] = [0, 0]
  for (const series of groupByProcess(samples).values()) {
    const minima = minuteMinima(series, kind).filter(({ atMs }) => atMs - series[0]!.atMs >= warmUpMs)
    const count = minima.length
    minutes += count
    variance += (count * (count - 1) * (2 * count + 5)) / 18
    for (const [at, from] of minima.entries()) {
      for (const to of minima.slice(at + 1)) slopes.push(perHourBetween(from, to, kind))
    }
  }
  slopes.sort((a, b) => a - b)
  const at = (rank: number): number =>
    slopes[Math.max(0, Math.min(slopes.length - 1, Math.round(rank)))] ?? NaN
  const [middle, spread] = [(slopes.length - 1) / 2, Math.sqrt(variance) / 2]
  const perHour = (at(Math.floor(middle)) + at(Math.ceil(middle))) / 2
  return { perHour, error: (at(middle + spread) - at(middle - spread)) / 2, minutes }
}

/** Returns the peak of each gauge and of the open handle count. */
export function largestOf(samples: readonly Sample[]): Map<string, number> {
  const largest = new Map<string, number>()
  for (const { gauges, handles } of samples) {
    for (const [name, value] of [...gauges, ['handles', handles] as const]) {
      largest.set(name, Math.max(largest.get(name) ?? 0, value))
    }
  }
  return largest
}

/** Returns the peak usage of each limited resource on any node, and its rejections summed over all processes. */
export function peaksOf(samples: readonly Sample[]): Map<string, LimitUsage> {
  const peaks = new Map<string, LimitUsage>()
  for (const { limits } of samples) {
    for (const [name, { most, now }] of limits) {
      peaks.set(name, { now: Math.max(now, peaks.get(name)?.now ?? 0), most, shed: 0 })
    }
  }
  for (const series of groupByProcess(samples).values()) {
    for (const [name, { shed }] of series.at(-1)!.limits) {
      const peak = peaks.get(name)!
      peaks.set(name, { ...peak, shed: peak.shed + shed })
    }
  }
  return peaks
}

/** Returns each process's per-minute memory minimum in megabytes, to help locate growth. */
export function curvesOf(
  samples: readonly Sample[],
  kind: MemoryKind = 'resident',
): Record<string, number[]> {
  const curves: Record<string, number[]> = {}
  for (const [name, series] of groupByProcess(samples)) {
    curves[name] = minuteMinima(series, kind).map(({ bytes }) => Math.round(bytes[kind] / 1e5) / 10)
  }
  return curves
}

function groupByProcess(samples: readonly Sample[]): Map<string, Sample[]> {
  const byProcess = new Map<string, Sample[]>()
  for (const sample of samples) {
    const series = byProcess.get(sample.processId)
    if (series === undefined) byProcess.set(sample.processId, [sample])
    else series.push(sample)
  }
  return byProcess
}

function minuteOf({ atMs }: Sample, series: readonly Sample[]): number {
  return Math.floor((atMs - series[0]!.atMs) / MINUTE_MS)
}

/** Returns the lowest sample of each complete minute of a process. */
function minuteMinima(series: readonly Sample[], kind: MemoryKind): Sample[] {
  const lowest = new Map<number, Sample>()
  for (const sample of series) {
    const minute = minuteOf(sample, series)
    const before = lowest.get(minute)
    if (before === undefined || sample.bytes[kind] < before.bytes[kind]) lowest.set(minute, sample)
  }
  lowest.delete(minuteOf(series.at(-1)!, series))
  return [...lowest.values()]
}

function perHourBetween(from: Sample, to: Sample, kind: MemoryKind): number {
  return ((to.bytes[kind] - from.bytes[kind]) / (to.atMs - from.atMs)) * HOUR_MS
}
