/**
 * Timing and formatting helpers of the latency benchmark.
 */
import { percentile } from '../closed-loop.ts'
import { format } from '../report.ts'

export type TableRow = readonly string[]

export async function elapsedMs(run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await run()
  return performance.now() - startMs
}

/** Times `count` calls, one after the other. */
export async function timeEach(count: number, run: (index: number) => Promise<unknown>): Promise<number[]> {
  const timesMs: number[] = []
  for (let index = 0; index < count; index++) timesMs.push(await elapsedMs(() => run(index)))
  return timesMs
}

export function percentileOf(values: readonly number[], fraction: number): number {
  return percentile(Float64Array.from(values).sort(), fraction)
}

export const formatMs = (ms: number): string => `${ms < 1 ? ms.toFixed(2) : format(ms)} ms`
export const formatRatio = (ratio: number): string => `${ratio.toFixed(2)}x`
export const formatPercent = (fraction: number): string => `${(100 * fraction).toFixed(1)} %`

/** docs/benchmarks.md shows missed targets in bold. */
export const boldUnless = (isMet: boolean, text: string): string => (isMet ? text : `**${text}**`)

export function formatTable(header: TableRow, rows: readonly TableRow[]): string {
  const line = (cells: TableRow): string => `| ${cells.join(' | ')} |`
  return [line(header), `|${'---|'.repeat(header.length)}`, ...rows.map(line)].join('\n')
}
