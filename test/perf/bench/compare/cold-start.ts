/**
 * Compares the first sequential SETs of a new mesh with the rate that the same mesh reaches once V8 has optimized it.
 */
import { openLanes } from '../closed-loop.ts'
import { lanesOf } from '../lanes.ts'
import { boldUnless, formatRatio, formatTable } from '../latency/results.ts'
import { median } from '../measures.ts'
import { format } from '../report.ts'
import { primaryOf, withFreshMesh } from '../sides.ts'
import { type Schedule, VALUE_BYTES } from './timed-load.ts'

const REQUESTS = 2000
const TARGET = 0.5
/** In samples of the schedule. */
const WARM_UP_SAMPLES = 15
const WARM_RUNS = 5

async function measureRates(
  ports: readonly number[],
  seconds: number,
): Promise<{ cold: number; warm: number }> {
  const shape = {
    command: 'SET',
    connections: 1,
    pipeline: 1,
    routing: 'any',
    valueBytes: VALUE_BYTES,
  } as const
  const { close, run } = await openLanes(lanesOf([await primaryOf({ ports })], [], shape))
  const measureRate = async (): Promise<number> => REQUESTS / (await run(REQUESTS)).seconds
  try {
    const warmAtMs = performance.now() + WARM_UP_SAMPLES * seconds * 1000
    const cold = await measureRate()
    while (performance.now() < warmAtMs) await run(REQUESTS)
    const warmRates: number[] = []
    while (warmRates.length < WARM_RUNS) warmRates.push(await measureRate())
    return { cold, warm: median(warmRates) }
  } finally {
    close()
  }
}

export async function measureColdStart({ rounds, seconds }: Schedule): Promise<string> {
  const results: { cold: number; warm: number }[] = []
  while (results.length < rounds) results.push(await withFreshMesh((ports) => measureRates(ports, seconds)))
  const ratio = median(results.map(({ cold, warm }) => cold / warm))
  const row = [
    'SET, one client',
    format(median(results.map(({ cold }) => cold))),
    format(median(results.map(({ warm }) => warm))),
    boldUnless(ratio >= TARGET, formatRatio(ratio)),
    `${TARGET}x`,
  ]
  return formatTable(['Requests per second', `First ${format(REQUESTS)}`, 'Warm', 'Ratio', 'Target'], [row])
}
