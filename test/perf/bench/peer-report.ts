/**
 * Prints the results and targets of `npm run bench -- --peers` as Markdown tables.
 *
 * A warm value is the median across rounds. A ratio is the median of the per-round ratios, because two samples from the
 * same round ran under similar machine conditions.
 */
import { geometricMean, median } from './measures.ts'
import { METRICS, type Metric, NO_LEASES, REDIS, TARGETS, type Target, VALKEY } from './peer-targets.ts'
import { format } from './report.ts'
import type { Series, SeriesName } from './sample.ts'

/** A table row, keyed by column header. */
type Cells = Readonly<Record<string, string | undefined>>

const COLUMNS = [
  ['operations/s', 'perSecond'],
  ['p99 ms', 'p99Ms'],
  ['us of all', 'allUs'],
  ['us of busiest', 'busiestUs'],
] as const
const BASELINES = [REDIS, VALKEY, NO_LEASES, { side: 'other' }]

export function printSeries(title: string, all: readonly Series[]): void {
  console.log(`## ${title}\n\nFigures are warm (cold). Ratios are: ${Object.values(METRICS).join(' / ')}.\n`)
  printTable(
    all.map((series) => {
      const { clients, cold, load, rounds, side } = series
      const metrics = COLUMNS.map(([header, metric]) => {
        const warm = format(median(rounds.map((sample) => sample[metric])))
        return [header, cold === undefined ? warm : `${warm} (${format(cold[metric])})`]
      })
      const ratios = BASELINES.map((against) => {
        const found = (Object.keys(METRICS) as Metric[]).flatMap(
          (metric) => ratioOf(all, series, against, metric)?.toFixed(2) ?? [],
        )
        return [`against ${against.side}`, found.join(' / ')]
      })
      return { load, side, clients, ...Object.fromEntries([...metrics, ...ratios]) }
    }),
  )
}

/** Prints the targets that have at least one measurement, and returns those rows. */
export function printTargets(all: readonly Series[]): Cells[] {
  const rows = TARGETS.flatMap((target): Cells[] => {
    const [what, , clients, metric, against, bound] = target
    const [mesh, encrypted, other] = ['mesh', 'encrypted', 'other'].map((side) =>
      // Only plain links are measured without leases.
      side !== 'mesh' && against === NO_LEASES ? undefined : outcomeOf(all, target, side),
    )
    if ((mesh ?? encrypted ?? other) === undefined) return []
    return [
      {
        ...{ what, clients, figure: METRICS[metric], against: against.side ?? against.load },
        ...{ mesh: mesh?.text, encrypted: encrypted?.text, other: other?.text },
        ...{ target: `${metric === 'perSecond' ? '>=' : '<='} ${bound}`, holds: mesh?.holds },
      },
    ]
  })
  if (rows.length > 0) console.log('## Targets\n')
  printTable(rows)
  return rows
}

function outcomeOf(
  all: readonly Series[],
  target: Target,
  side: string,
): { text: string; holds: string } | undefined {
  const [, [combine, ...loads], clients, metric, against, bound] = target
  const sign = metric === 'perSecond' ? 1 : -1
  const found = loads.flatMap((load) => {
    const ratio = ratioOf(all, { load, side, clients }, against, metric)
    return ratio === undefined ? [] : [{ load, ratio }]
  })
  const [worst] = found.sort((a, b) => sign * (a.ratio - b.ratio))
  if (worst === undefined) return undefined
  const ratio = combine === 'mean' ? geometricMean(found.map((entry) => entry.ratio)) : worst.ratio
  const text = ratio.toFixed(2) + (combine === 'worst' && loads.length > 1 ? ` (${worst.load})` : '')
  if (found.length < loads.length) return { text, holds: `only ${found.length} of ${loads.length} loads ran` }
  return { text, holds: sign * (ratio - bound) >= 0 ? 'yes' : '**no**' }
}

/** Undefined if one of the two series was not measured, or if they are the same. */
export function ratioOf(
  all: readonly Series[],
  name: SeriesName,
  against: Partial<SeriesName>,
  metric: Metric,
): number | undefined {
  const [ours, theirs] = [name, { ...name, ...against }].map(({ clients, load, side }) =>
    all.find((entry) => entry.load === load && entry.side === side && entry.clients === clients),
  )
  if (ours === undefined || theirs === undefined || ours === theirs) return undefined
  return median(ours.rounds.map((sample, round) => sample[metric] / theirs.rounds[round]![metric]))
}

/** Omits empty columns. */
function printTable(rows: readonly Cells[]): void {
  if (rows.length === 0) return
  const headers = Object.keys(rows[0]!).filter((header) => rows.some((row) => row[header]))
  const lines = [
    headers,
    headers.map(() => '---'),
    ...rows.map((row) => headers.map((header) => row[header] ?? '')),
  ]
  console.log(`${lines.map((cells) => `| ${cells.join(' | ')} |`).join('\n')}\n`)
}
