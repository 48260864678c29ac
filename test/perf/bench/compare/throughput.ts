/**
 * Compares the throughput of a default mesh with Valkey and two replicas, both without and with WAIT.
 */
import { type LoadShape, lanesOf } from '../lanes.ts'
import { boldUnless, formatRatio, formatTable } from '../latency/results.ts'
import { KEY_SPACE, loadKeys } from '../load.ts'
import { median } from '../measures.ts'
import { format } from '../report.ts'
import { primaryOf, type Side, startDefaultMesh, startRedis } from '../sides.ts'
import { type Schedule, sampleFor, VALUE_BYTES } from './timed-load.ts'

interface Workload extends Pick<LoadShape, 'command' | 'connections' | 'hasNewKeys' | 'pipeline'> {
  readonly isAtReplica?: true
  /** Measures the first second after a run of writes, when a replica has no read lease yet. */
  readonly isFirstSecond?: true
  /** The minimum ratio to Valkey, or to Valkey with WAIT. */
  readonly target?: number
  readonly waitTarget?: number
}

const WORKLOADS: readonly Workload[] = [
  { command: 'SET', connections: 1, pipeline: 1, waitTarget: 1 },
  { command: 'SET', connections: 50, pipeline: 1, waitTarget: 1 },
  { command: 'SET', connections: 50, pipeline: 16 },
  { command: 'SET', connections: 50, pipeline: 16, isAtReplica: true },
  { command: 'GET', connections: 1, pipeline: 1 },
  { command: 'GET', connections: 50, pipeline: 1 },
  { command: 'GET', connections: 50, pipeline: 16 },
  { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, isFirstSecond: true, target: 0.85 },
  { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, target: 0.85 },
]
/** These run on servers of their own, which are full. */
const EVICTING_WORKLOADS: readonly Workload[] = [
  { command: 'SET', connections: 50, pipeline: 16, hasNewKeys: true, target: 0.8 },
]
const EVICTING_FLAGS = ['--maxmemory', '32mb', '--maxmemory-policy', 'allkeys-lru']
const HEADER = [
  'Requests per second',
  'Clients',
  'Pipeline',
  'Mesh',
  'Valkey',
  'Ratio',
  'Valkey with `WAIT 1`',
  'Ratio',
  'Target',
]

/** The rates of one workload, by round. */
type Rates = Record<'mesh' | 'valkey' | 'wait', number[]>

export async function measureThroughput(program: string, schedule: Schedule): Promise<string> {
  return formatTable(HEADER, [
    ...(await measureRows(WORKLOADS, [], program, schedule)),
    ...(await measureRows(EVICTING_WORKLOADS, EVICTING_FLAGS, program, schedule)),
  ])
}

async function measureRows(
  workloads: readonly Workload[],
  flags: readonly string[],
  program: string,
  { rounds, seconds, warmUps }: Schedule,
): Promise<string[][]> {
  const mesh = await startDefaultMesh(flags)
  const valkey = await startRedis(flags, program)
  for (const side of [mesh, valkey]) await loadKeys(await primaryOf(side), KEY_SPACE, VALUE_BYTES)
  const rates = workloads.map((): Rates => ({ mesh: [], valkey: [], wait: [] }))
  for (let round = -warmUps; round < rounds; round++) {
    for (const [at, workload] of workloads.entries()) {
      const names: (keyof Rates)[] =
        workload.command === 'SET' ? ['valkey', 'mesh', 'wait'] : ['valkey', 'mesh']
      for (const name of round % 2 === 0 ? names : names.toReversed()) {
        const rate = await rateOf(name === 'mesh' ? mesh : valkey, workload, name === 'wait', seconds)
        if (round >= 0) rates[at]![name].push(rate)
      }
    }
  }
  await Promise.all([mesh.kill(), valkey.kill()])
  return workloads.map((workload, at) => rowOf(workload, rates[at]!))
}

async function rateOf(side: Side, workload: Workload, waits: boolean, seconds: number): Promise<number> {
  const { isAtReplica, isFirstSecond, pipeline } = workload
  const primary = await primaryOf(side)
  // Valkey exposes only the port of its primary.
  const replica = side.ports.find((port) => port !== primary) ?? primary
  const shape: LoadShape = {
    ...workload,
    routing: 'any',
    valueBytes: VALUE_BYTES,
    waitEvery: waits ? pipeline : 0,
  }
  const port = isAtReplica ? replica : primary
  const lanes = lanesOf([port], [], shape)
  if (isFirstSecond)
    await sampleFor(seconds, side, [lanesOf([port], [], { ...shape, command: 'SET' })], pipeline)
  else if (isAtReplica && workload.command === 'GET') await sampleFor(seconds, side, [lanes], pipeline)
  return (await sampleFor(isFirstSecond ? 1 : seconds, side, [lanes], pipeline)).perSecond
}

function rowOf(workload: Workload, { mesh, valkey, wait }: Rates): string[] {
  const { command, connections, pipeline, target, waitTarget } = workload
  const against = (baseline: readonly number[], ratioMin = 0): string[] => {
    const ratio = median(mesh.map((rate, round) => rate / baseline[round]!))
    return [format(median(baseline)), boldUnless(ratio >= ratioMin, formatRatio(ratio))]
  }
  const targets = [target && `${target}x`, waitTarget && `${waitTarget}x with \`WAIT\``]
  return [
    labelOf(workload),
    String(connections),
    String(pipeline),
    format(median(mesh)),
    ...against(valkey, target),
    ...(command === 'SET' ? against(wait, waitTarget) : ['-', '-']),
    targets.filter(Boolean).join(', ') || '-',
  ]
}

function labelOf({ command, hasNewKeys, isAtReplica, isFirstSecond }: Workload): string {
  if (hasNewKeys) return `${command} with constant eviction`
  return `${command}${isAtReplica ? ' at a replica' : ''}${isFirstSecond ? ', first second after writes' : ''}`
}
