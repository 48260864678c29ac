/**
 * Checks whether heavy but ordinary use of a healthy mesh causes errors or delays that redis-server does not have.
 *
 * Each scenario runs on a new mesh and on a new redis-server with two replicas, alongside lightweight clients
 * (bystanders.ts). Errors and maximum latencies are compared. `SCENES=rename,unlink` runs only the named scenarios.
 */
import { countError, type Errors, formatErrors } from '../bench/errors.ts'
import { type Side, startRedis, startShardedMesh } from '../bench/sides.ts'
import { Bystanders } from './bystanders.ts'
import { type Harness, SCENARIOS, type Scenario } from './collapse-scenarios.ts'
import { MEMORY_SCENARIOS } from './memory-scenarios.ts'
import { compareSpeed, SPEED_COMPARISONS } from './races.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

/** Maximum bystander latency, as a multiple of that with redis-server. */
const LATENCY_RATIO_MAX = 2
/** Lower latencies are rounded up to this value before comparing. */
const LATENCY_FLOOR_MS = 50
const SCALE_QUICK = 0.1

interface Outcome {
  readonly errors: Errors
  readonly longestMs: number
  readonly tookMs: ReadonlyMap<string, number>
  readonly notes: readonly string[]
}

async function runScenario(scenario: Scenario, side: Side, scale: number): Promise<Outcome> {
  const errors: Errors = new Map()
  const tookMs = new Map<string, number>()
  const notes: string[] = []
  const ports = [0, 1, 2].map((i) => side.ports[i % side.ports.length]!) as [number, number, number]
  const harness: Harness = {
    ports,
    scale,
    fail: (text) => countError(errors, text),
    note: (text) => void notes.push(text),
    residentBytes: () => side.residentBytes,
    recordDuration: (what, ms) => void tookMs.set(what, Math.max(ms, tookMs.get(what) ?? 0)),
  }
  await scenario.prepare?.(harness)
  const bystanders = new Bystanders(ports, errors)
  await scenario.run(harness)
  const latenciesMs = await bystanders.end()
  return { errors, longestMs: latenciesMs.at(-1) ?? 0, tookMs, notes }
}

async function startAndRun(
  start: (flags?: readonly string[]) => Promise<Side>,
  scenario: Scenario,
  scale: number,
): Promise<Outcome> {
  const side = await start(scenario.flags)
  try {
    return await runScenario(scenario, side, scale)
  } finally {
    await side.kill()
  }
}

async function measure({ isQuick, log }: Task): Promise<KpiResult> {
  const wanted = (process.env.SCENES ?? '').split(',').filter((name) => name !== '')
  const isWanted = ({ name }: { name: string }): boolean => wanted.length === 0 || wanted.includes(name)
  const scenarios = [...SCENARIOS, ...MEMORY_SCENARIOS].filter(isWanted)
  const races = SPEED_COMPARISONS.filter(isWanted)
  const scale = isQuick ? SCALE_QUICK : 1
  let [failed, worst, slow] = [0, 0, 0]
  for (const scenario of scenarios) {
    const ours = await startAndRun(startShardedMesh, scenario, scale)
    const theirs = await startAndRun(startRedis, scenario, scale)
    const ratio = Math.max(ours.longestMs, LATENCY_FLOOR_MS) / Math.max(theirs.longestMs, LATENCY_FLOOR_MS)
    worst = Math.max(worst, ratio)
    // An error does not count if redis-server gives the same error.
    for (const [text, count] of ours.errors) if (!theirs.errors.has(text)) failed += count
    log(`${scenario.name}: ours ${lineOf(ours)}; redis-server ${lineOf(theirs)}`)
  }
  for (const comparison of races) {
    const { oursMs, theirsMs } = await compareSpeed(comparison, scale)
    if (oursMs > (comparison.maxSlowdown ?? Number.POSITIVE_INFINITY) * theirsMs) slow++
    log(`${comparison.name}: ours ${Math.round(oursMs)} ms; redis-server ${Math.round(theirsMs)} ms`)
  }
  return {
    values: {
      errors: failed,
      'maximum latency of other clients / redis-server': worst,
      'slower than allowed': slow,
      scenes: scenarios.length + races.length,
    },
    holds: failed === 0,
    isFastEnough: worst <= LATENCY_RATIO_MAX && slow === 0,
  }
}

function lineOf({ errors, longestMs, notes, tookMs }: Outcome): string {
  const took = [...tookMs].map(([what, ms]) => `${what} ${Math.round(ms)} ms`)
  return [
    `others wait ${Math.round(longestMs)} ms`,
    ...took,
    ...notes,
    formatErrors(errors, errors.size),
  ].join(', ')
}

export const rows: readonly Kpi[] = [
  {
    name: 'collapses',
    question:
      'Large values, long commands, full memory on a healthy mesh: errors that redis-server does not give, and latency for other clients',
    target: '0; <= 2x',
    placements: ['sharded'],
    measure,
  },
]
