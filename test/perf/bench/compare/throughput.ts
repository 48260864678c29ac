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

interface Workload extends Pick<LoadShape, 'command' | 'connections' | 'pipeline'> {
  readonly isAtReplica?: true
  /** Measures the first second after a run of writes, when a replica has no read lease yet. */
  readonly isFirstSecond?: true
  /** The minimum ratio: to Valkey with WAIT for writes, and to Valkey for reads. */
  readonly target?: number
}

const WORKLOADS: readonly Workload[] = [
  { command: 'SET', connections: 1, pipeline: 1, target: 1 },
  { command: 'SET', connections: 50, pipeline: 1, target: 1 },
  { command: 'SET', connections: 50, pipeline: 16 },
  { command: 'SET', connections: 50, pipeline: 16, isAtReplica: true },
  { command: 'GET', connections: 1, pipeline: 1 },
  { command: 'GET', connections: 50, pipeline: 1 },
  { command: 'GET', connections: 50, pipeline: 16 },
  { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, isFirstSecond: true, target: 0.85 },
  { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, target: 0.85 },
]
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

export async function measureThroughput(
  program: string,
  { rounds, seconds, warmUps }: Schedule,
): Promise<string> {
  const mesh = await startDefaultMesh()
  const valkey = await startRedis([], program)
  for (const side of [mesh, valkey]) await loadKeys(await primaryOf(side), KEY_SPACE, VALUE_BYTES)
  const rates = WORKLOADS.map((): Rates => ({ mesh: [], valkey: [], wait: [] }))
  for (let round = -warmUps; round < rounds; round++) {
    for (const [at, workload] of WORKLOADS.entries()) {
      const names: (keyof Rates)[] =
        workload.command === 'SET' ? ['valkey', 'mesh', 'wait'] : ['valkey', 'mesh']
      for (const name of round % 2 === 0 ? names : names.toReversed()) {
        const rate = await rateOf(name === 'mesh' ? mesh : valkey, workload, name === 'wait', seconds)
        if (round >= 0) rates[at]![name].push(rate)
      }
    }
  }
  await Promise.all([mesh.kill(), valkey.kill()])
  return formatTable(
    HEADER,
    WORKLOADS.map((workload, at) => rowOf(workload, rates[at]!)),
  )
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
  const { command, connections, isAtReplica, isFirstSecond, pipeline, target } = workload
  const against = (baseline: readonly number[], ratioMin = 0): string[] => {
    const ratio = median(mesh.map((rate, round) => rate / baseline[round]!))
    return [format(median(baseline)), boldUnless(ratio >= ratioMin, formatRatio(ratio))]
  }
  const isWrite = command === 'SET'
  return [
    `${command}${isAtReplica ? ' at a replica' : ''}${isFirstSecond ? ', first second after writes' : ''}`,
    String(connections),
    String(pipeline),
    format(median(mesh)),
    ...(isWrite ? [...against(valkey), ...against(wait, target)] : [...against(valkey, target), '-', '-']),
    target === undefined ? '-' : `${target}x${isWrite ? ' with `WAIT`' : ''}`,
  ]
}
