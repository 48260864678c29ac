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

/** Workloads that share their servers and keys. */
interface Group {
  readonly flags: readonly string[]
  readonly valueBytes: number
  readonly keyCount: number
  readonly workloads: readonly Workload[]
}

const SMALL_VALUES: Group = {
  flags: [],
  valueBytes: VALUE_BYTES,
  keyCount: KEY_SPACE,
  workloads: [
    { command: 'SET', connections: 1, pipeline: 1, target: 0.45, waitTarget: 1 },
    { command: 'SET', connections: 50, pipeline: 1, target: 0.7, waitTarget: 1 },
    { command: 'SET', connections: 50, pipeline: 16, target: 1 },
    { command: 'SET', connections: 1, pipeline: 1, isAtReplica: true },
    { command: 'SET', connections: 50, pipeline: 1, isAtReplica: true },
    { command: 'SET', connections: 50, pipeline: 16, isAtReplica: true, target: 0.7 },
    { command: 'GET', connections: 1, pipeline: 1, target: 0.85 },
    { command: 'GET', connections: 50, pipeline: 1, target: 0.75 },
    { command: 'GET', connections: 50, pipeline: 16, target: 1 },
    { command: 'GET', connections: 1, pipeline: 1, isAtReplica: true },
    { command: 'GET', connections: 50, pipeline: 1, isAtReplica: true },
    { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, target: 0.85 },
    { command: 'GET', connections: 50, pipeline: 16, isAtReplica: true, isFirstSecond: true, target: 0.85 },
  ],
}
const FULL_CACHE: Group = {
  ...SMALL_VALUES,
  flags: ['--maxmemory', '32mb', '--maxmemory-policy', 'allkeys-lru'],
  workloads: [{ command: 'SET', connections: 50, pipeline: 16, hasNewKeys: true, target: 0.8 }],
}
const LARGE_VALUES: Group = {
  flags: [],
  valueBytes: 20_000,
  keyCount: 2000,
  workloads: [
    { command: 'SET', connections: 1, pipeline: 1, target: 0.5 },
    { command: 'SET', connections: 50, pipeline: 1, target: 0.5 },
    { command: 'GET', connections: 50, pipeline: 1 },
  ],
}
/**
 * The length of a warm-up, in samples. V8 optimizes a function after thousands of calls, and much of a write runs once for each batch.
 * A single client makes the most batches, so each mesh first gets a long run of sequential writes.
 */
const WARM_UP_SAMPLES = { sequential: 15, eachWorkload: 2 }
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

type Shape = Workload & LoadShape

/** The rates of one workload, by round. */
type Rates = Record<'mesh' | 'valkey' | 'wait', number[]>

export async function measureThroughput(program: string, schedule: Schedule): Promise<string> {
  const rows: string[][] = []
  for (const group of [SMALL_VALUES, FULL_CACHE, LARGE_VALUES])
    rows.push(...(await measureRows(group, program, schedule)))
  return formatTable(HEADER, rows)
}

async function measureRows(
  group: Group,
  program: string,
  { rounds, seconds, warmUps }: Schedule,
): Promise<string[][]> {
  const { flags, keyCount, valueBytes, workloads } = group
  const mesh = await startDefaultMesh(flags)
  const valkey = await startRedis(flags, program)
  for (const side of [mesh, valkey]) await loadKeys(await primaryOf(side), keyCount, valueBytes)
  const shapes = workloads.map((workload): Shape => ({ ...workload, keyCount, valueBytes, routing: 'any' }))
  if (warmUps > 0) await warmUp(mesh, valkey, shapes, seconds)
  const rates = workloads.map((): Rates => ({ mesh: [], valkey: [], wait: [] }))
  for (let round = 0; round < rounds; round++) {
    for (const [at, shape] of shapes.entries()) {
      const names: (keyof Rates)[] = shape.command === 'SET' ? ['valkey', 'mesh', 'wait'] : ['valkey', 'mesh']
      for (const name of round % 2 === 0 ? names : names.toReversed()) {
        const waitEvery = name === 'wait' ? shape.pipeline : 0
        rates[at]![name].push(await rateOf(name === 'mesh' ? mesh : valkey, { ...shape, waitEvery }, seconds))
      }
    }
  }
  await Promise.all([mesh.kill(), valkey.kill()])
  return shapes.map((shape, at) => rowOf(shape, rates[at]!))
}

async function warmUp(mesh: Side, valkey: Side, shapes: readonly Shape[], seconds: number): Promise<void> {
  await rateOf(mesh, { ...shapes[0]!, connections: 1, pipeline: 1 }, WARM_UP_SAMPLES.sequential * seconds)
  for (const shape of shapes) await rateOf(mesh, shape, WARM_UP_SAMPLES.eachWorkload * seconds)
  // Valkey has no compiler, but its cache may have to fill.
  await rateOf(valkey, shapes[0]!, WARM_UP_SAMPLES.eachWorkload * seconds)
}

async function rateOf(side: Side, shape: Shape, seconds: number): Promise<number> {
  const { command, isAtReplica, isFirstSecond, pipeline } = shape
  const primary = await primaryOf(side)
  // Valkey exposes only the port of its primary.
  const replica = side.ports.find((port) => port !== primary) ?? primary
  const port = isAtReplica ? replica : primary
  const lanes = lanesOf([port], [], shape)
  if (isFirstSecond)
    await sampleFor(seconds, side, [lanesOf([port], [], { ...shape, command: 'SET' })], pipeline)
  else if (port !== primary && command === 'GET') await sampleFor(seconds, side, [lanes], pipeline)
  return (await sampleFor(isFirstSecond ? 1 : seconds, side, [lanes], pipeline)).perSecond
}

function rowOf(shape: Shape, { mesh, valkey, wait }: Rates): string[] {
  const { command, connections, pipeline, target, waitTarget } = shape
  const against = (baseline: readonly number[], ratioMin = 0): string[] => {
    const ratio = median(mesh.map((rate, round) => rate / baseline[round]!))
    return [format(median(baseline)), boldUnless(ratio >= ratioMin, formatRatio(ratio))]
  }
  const targets = [target && `${target}x`, waitTarget && `${waitTarget}x with \`WAIT\``]
  return [
    labelOf(shape),
    String(connections),
    String(pipeline),
    format(median(mesh)),
    ...against(valkey, target),
    ...(command === 'SET' ? against(wait, waitTarget) : ['-', '-']),
    targets.filter(Boolean).join(', ') || '-',
  ]
}

function labelOf({ command, hasNewKeys, isAtReplica, isFirstSecond, valueBytes }: Shape): string {
  if (valueBytes !== VALUE_BYTES) return `${command} of ${valueBytes! / 1000} KB`
  if (hasNewKeys) return `${command} with constant eviction`
  return `${command}${isAtReplica ? ' at a replica' : ''}${isFirstSecond ? ', first second after writes' : ''}`
}
