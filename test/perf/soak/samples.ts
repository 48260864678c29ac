/*
 * Analyzes periodic node samples to decide whether memory or a queue is growing.
 *
 * A restart resets memory, so each process is compared only with itself. The breakdown into heap, buffers and store shows
 * where growth comes from.
 */

/** The first two are reported by the OS, the others by the process itself. All are in bytes. */
export const MEMORY_KINDS = ['resident', 'anonymous', 'heap', 'external', 'store'] as const
export type MemoryKind = (typeof MEMORY_KINDS)[number]

/** A limited resource: its current usage, its limit and the number of rejections. */
export interface LimitUsage {
  readonly used: number
  readonly max: number
  readonly exceeded: number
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

const MINUTE_MS = 60_000

/**
 * Returns the largest relative growth of any process between `baselineMs` after the start of the run and the end. Processes that did
 * not run for that whole time are ignored. NaN if there is none.
 */
export function growthOf(
  samples: readonly Sample[],
  baselineMs: number,
  kind: MemoryKind = 'resident',
): number {
  const growths: number[] = []
  for (const series of groupByProcess(samples).values()) {
    const baseline = series.findLast(({ atMs }) => atMs - samples[0]!.atMs <= baselineMs)
    const last = series.at(-1)!
    const ranToEnd = samples.at(-1)!.atMs - last.atMs <= MINUTE_MS
    if (baseline !== undefined && baseline !== last && ranToEnd)
      growths.push(last.bytes[kind] / baseline.bytes[kind] - 1)
  }
  return growths.length === 0 ? Number.NaN : Math.max(...growths)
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
    for (const [name, { max, used }] of limits) {
      peaks.set(name, { used: Math.max(used, peaks.get(name)?.used ?? 0), max, exceeded: 0 })
    }
  }
  for (const series of groupByProcess(samples).values()) {
    for (const [name, { exceeded }] of series.at(-1)!.limits) {
      const peak = peaks.get(name)!
      peaks.set(name, { ...peak, exceeded: peak.exceeded + exceeded })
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
