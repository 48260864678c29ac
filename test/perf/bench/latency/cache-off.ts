/**
 * Measures what the reply cache costs when it is off, by comparing a default mesh with that of a checkout without the
 * cache. This runs on loopback, where CPU time is the bottleneck.
 */
import { redisBenchmark } from '../load.ts'
import { measureAlternating, median } from '../measures.ts'
import { primaryOf, programIn, type Side, startDefaultMesh } from '../sides.ts'
import { boldUnless, formatRatio, formatTable, type TableRow } from './results.ts'

const ROUNDS = 7
const REQUESTS = 60_000
/** Smaller differences are within the noise of runs this short. */
const CPU_RATIO_MAX = 1.05

export async function measureCacheOff(checkout: string, scale: number): Promise<string> {
  const current = await startDefaultMesh()
  const baseline = await startDefaultMesh([], programIn(checkout))
  const rows: TableRow[] = []
  for (const command of ['SET', 'GET']) {
    for (const isAtPrimary of [true, false]) {
      const run = async (side: Side) => {
        const primary = await primaryOf(side)
        const port = isAtPrimary ? primary : side.ports.find((other) => other !== primary)!
        const cpuBefore = side.cpuSeconds
        const perSecond = await redisBenchmark(port, REQUESTS * scale, { P: 16, d: 100, r: 10_000 }, [
          '-t',
          command,
        ])
        await side.quiesce()
        return { perSecond, cpuSeconds: side.cpuSeconds - cpuBefore }
      }
      await measureAlternating(2, current, baseline, run)
      const { ours, theirs } = await measureAlternating(ROUNDS, current, baseline, run)
      const ratioOf = (metric: 'perSecond' | 'cpuSeconds'): number =>
        median(ours.map((sample, round) => sample[metric] / theirs[round]![metric]))
      rows.push([
        `${command} at ${isAtPrimary ? 'the primary' : 'a replica'}, pipeline 16`,
        formatRatio(ratioOf('perSecond')),
        boldUnless(ratioOf('cpuSeconds') <= CPU_RATIO_MAX, formatRatio(ratioOf('cpuSeconds'))),
      ])
    }
  }
  await Promise.all([current.kill(), baseline.kill()])
  return formatTable(['Workload', 'Throughput', 'CPU time (target: 1x, within 5 %)'], rows)
}
