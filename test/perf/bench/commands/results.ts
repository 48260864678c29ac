/**
 * Formats the results of the command benchmark as Markdown, with the highest ratio first.
 */
import { boldUnless, formatRatio, formatTable } from '../latency/results.ts'
import { geometricMean } from '../measures.ts'
import type { Cost } from './sampler.ts'

const ROW_RATIO_MAX = 3
const MEAN_RATIO_MAX = 1.6

export interface Result {
  readonly name: string
  readonly ours: Cost
  /** Undefined if Valkey lacks the command. */
  readonly theirs: Cost | undefined
}

export function ratioOf({ ours, theirs }: Result, measure: keyof Cost = 'elapsedUs'): number {
  return theirs === undefined ? 0 : ours[measure] / theirs[measure]
}

const formatUs = (us: number | undefined): string => us?.toFixed(us < 100 ? 1 : 0) ?? ''

function rowOf(result: Result): string[] {
  const { name, ours, theirs } = result
  const ratio = ratioOf(result)
  return [
    name,
    theirs === undefined ? 'not in Valkey' : boldUnless(ratio <= ROW_RATIO_MAX, formatRatio(ratio)),
    ...[ours.elapsedUs, theirs?.elapsedUs, ours.cpuUs, theirs?.cpuUs].map(formatUs),
  ]
}

export function formatResults(results: readonly Result[]): string {
  const header = ['Workload', 'Time ratio', 'Mesh, µs', 'Valkey, µs', 'Mesh CPU, µs', 'Valkey CPU, µs']
  const table = formatTable(header, results.toSorted((a, b) => ratioOf(b) - ratioOf(a)).map(rowOf))
  const compared = results.filter(({ theirs }) => theirs !== undefined)
  if (compared.length === 0) return table
  const mean = geometricMean(compared.map((result) => ratioOf(result)))
  const cpuMean = geometricMean(compared.map((result) => ratioOf(result, 'cpuUs')))
  const slowCount = compared.filter((result) => ratioOf(result) > ROW_RATIO_MAX).length
  return [
    `- Geometric mean of the time ratios: ${boldUnless(mean <= MEAN_RATIO_MAX, formatRatio(mean))} (target: ${MEAN_RATIO_MAX}x)`,
    `- Geometric mean of the CPU time ratios: ${formatRatio(cpuMean)}`,
    `- Rows above ${ROW_RATIO_MAX}x: ${boldUnless(slowCount === 0, `${slowCount} of ${compared.length}`)} (target: none)`,
    '',
    table,
  ].join('\n')
}
