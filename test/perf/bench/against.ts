/**
 * Performance regression check: compares this checkout with another compiled checkout.
 *
 *   npm run bench -- --against DIRECTORY [--only set,mesh,start,memory] [--rounds 9] [--json file]
 *
 * --only takes row name prefixes. Both checkouts run the same load in short rounds, alternating which goes first. The
 * check uses CPU time, because other processes on the machine can shift throughput by 20%. Rows that appear slower are
 * remeasured in new processes up to four times, because V8 optimizes each process slightly differently. Exits with 1 if
 * this checkout is still slower than allowed.
 */
import { RespSocket } from '../../support/resp-socket.ts'
import { closedLoopContestant, compareNodes, contest, type Stats } from './contest.ts'
import { type LoadShape, slotMapOf } from './lanes.ts'
import { CONNECTIONS, KEY_SPACE } from './load.ts'
import { bytesPerKey, geometricMean, measureAlternating, median, medianBy, startMs } from './measures.ts'
import type { Report } from './report.ts'
import {
  fill,
  OUR_PROGRAM,
  primaryOf,
  programIn,
  startDefaultMesh,
  startNode,
  startShardedMesh,
  withFreshMesh,
} from './sides.ts'
import { nameOf, requestsOf, runsOf } from './workloads.ts'

export interface AgainstOptions {
  readonly rounds: number
  /** Row name prefixes. An empty list selects all rows. */
  readonly only: readonly string[]
}

interface Task {
  /** Path of the other checkout's compiled entry point. */
  readonly theirs: string
  readonly rounds: number
  readonly isWanted: (row: string) => boolean
}

/** One measurement of a row. */
interface Measurement {
  readonly row: string
  readonly unit: string
  /** Lower is better. */
  readonly ours: number
  readonly theirs: number
  /** Requests per second (load tests only). */
  readonly rates?: readonly [ours: number, theirs: number]
}

const MEAN_MAX = 1.03
const ROW_MAX = 1.1
const REPEATS = 4
/** Warm-up rounds per mesh load. The nodes keep speeding up for this long while V8 optimizes them. */
const WARM_UP_ROUNDS = 3
const COMMANDS = ['set', 'get', 'incr', 'hset', 'lpush', 'zadd', 'mset']
const PIPELINES = [1, 16]
const MESH_REQUESTS: Readonly<Record<number, number>> = { 1: 4000, 16: 40_000 }
const AT_QUORUM = ['MESH', 'CONSISTENCY', 'READ', 'QUORUM', 'WRITE', 'QUORUM']
const NODE_STARTS = 9
const MESH_STARTS = 5
const KEYS = 1_000_000
const RETRY_MS = 5

/** Resolves with false when this checkout is slower than allowed. */
export async function measureAgainst(
  report: Report,
  directory: string,
  { only, rounds }: AgainstOptions,
): Promise<boolean> {
  const theirs = programIn(directory)
  const results = new Map<string, Measurement[]>()
  const measure = async (isWanted: Task['isWanted']): Promise<void> => {
    for await (const finding of measureAll({ theirs, rounds, isWanted })) {
      if (!isWanted(finding.row)) continue
      results.getOrInsert(finding.row, []).push(finding)
      console.error(`  ${finding.row}: ${ratioOf(finding).toFixed(3)}`)
    }
  }
  const hasPrefix = (row: string, prefix: string): boolean =>
    row.toLowerCase().startsWith(prefix.toLowerCase())
  await measure((row) => only.length === 0 || only.some((prefix) => hasPrefix(row, prefix)))
  if (results.size === 0) throw new Error(`no row begins with ${only.join(' or ')}`)
  const medians = (): Measurement[] => [...results.values()].map(medianAttempt)
  for (let repeat = 0; repeat < REPEATS && !isFastEnough(medians()); repeat++) {
    const slow = new Set(medians().flatMap((one) => (ratioOf(one) > MEAN_MAX ? [one.row] : [])))
    await measure((row) => slow.has(row))
  }
  print(report, medians())
  return isFastEnough(medians())
}

async function* measureAll(task: Task): AsyncGenerator<Measurement> {
  yield* measureNodeLoads(task)
  yield* measureMeshLoads(task)
  yield* measureDefaultMeshLoads(task)
  yield* measureStartup(task)
  yield* memory(task)
}

async function* measureNodeLoads({ isWanted, rounds, theirs }: Task): AsyncGenerator<Measurement> {
  const runs = runsOf(false, COMMANDS).filter((run) => {
    return run.valueSize === 3 && PIPELINES.includes(run.pipeline) && isWanted(nameOf(run))
  })
  if (runs.length === 0) return
  const servers = [await startNode(), await startNode(theirs)]
  try {
    // Discard the first run, which includes JIT warm-up of the code shared by all commands.
    await compareNodes(servers, runs[0]!, requestsOf(runs[0]!, false), 1)
    for (const run of runs)
      yield load(nameOf(run), await compareNodes(servers, run, requestsOf(run, true), rounds))
  } finally {
    await Promise.all(servers.map((server) => server.kill()))
  }
}

async function* measureMeshLoads({ isWanted, rounds, theirs }: Task): AsyncGenerator<Measurement> {
  const wanted = meshLoads().filter(({ row }) => isWanted(row))
  if (wanted.length === 0) return
  const sides = [await startShardedMesh(), await startShardedMesh([], [], theirs)]
  try {
    const maps = await Promise.all(sides.map(({ ports }) => slotMapOf(ports[0]!)))
    for (const side of sides) await fill(side, KEY_SPACE, ['key:'])
    const loads = wanted.map(({ shape, row }) => ({
      row,
      requests: MESH_REQUESTS[shape.pipeline]!,
      contestants: sides.map((side, i) => closedLoopContestant(side, maps[i]!, shape)),
    }))
    for (const { contestants, requests } of loads)
      for (const { run } of contestants) await run(requests * WARM_UP_ROUNDS)
    for (const { contestants, requests, row } of loads)
      yield load(row, await contest(contestants, requests, rounds))
  } finally {
    await Promise.all(sides.map((side) => side.kill()))
  }
}

/** The default mesh at the default levels. */
async function* measureDefaultMeshLoads({ isWanted, rounds, theirs }: Task): AsyncGenerator<Measurement> {
  const wanted = PIPELINES.flatMap((pipeline) =>
    (['SET', 'GET'] as const).flatMap((command) =>
      ['at the primary', 'through a replica'].map((entry) => ({
        row: `default mesh: ${command} ${entry}, pipeline ${pipeline}`,
        isAtPrimary: entry === 'at the primary',
        shape: { command, connections: CONNECTIONS, pipeline, routing: 'any' } as const,
      })),
    ),
  ).filter(({ row }) => isWanted(row))
  if (wanted.length === 0) return
  const sides = [await startDefaultMesh(), await startDefaultMesh([], theirs)]
  try {
    const primaries = await Promise.all(sides.map(primaryOf))
    const maps = await Promise.all(primaries.map(slotMapOf))
    for (const side of sides) await fill(side, KEY_SPACE, ['key:'])
    const loads = wanted.map(({ isAtPrimary, row, shape }) => ({
      row,
      requests: 2 * MESH_REQUESTS[shape.pipeline]!,
      contestants: sides.map((side, i) => {
        const port = side.ports.find((one) => (one === primaries[i]) === isAtPrimary)!
        return closedLoopContestant(side, maps[i]!, shape, [port])
      }),
    }))
    for (const { contestants, requests } of loads)
      for (const { run } of contestants) await run(requests * WARM_UP_ROUNDS)
    for (const { contestants, requests, row } of loads)
      yield load(row, await contest(contestants, requests, rounds))
  } finally {
    await Promise.all(sides.map((side) => side.kill()))
  }
}

/** A plain client sends a request to any node, a cluster-aware client to the primary of the key. */
function meshLoads(): { readonly row: string; readonly shape: LoadShape }[] {
  return PIPELINES.flatMap((pipeline) =>
    (['SET', 'GET'] as const).flatMap((command) =>
      (['any', 'direct'] as const).map((routing) => ({
        row: `mesh: ${command} at QUORUM, ${routing === 'any' ? 'plain' : 'aware'} client, pipeline ${pipeline}`,
        shape: { command, connections: CONNECTIONS, pipeline, routing, greeting: AT_QUORUM },
      })),
    ),
  )
}

async function* measureStartup({ isWanted, theirs }: Task): AsyncGenerator<Measurement> {
  const rows = [
    {
      row: 'start to first PONG',
      times: NODE_STARTS,
      measure: (one: string) => startMs(() => startNode(one)),
    },
    { row: 'start of a mesh to first OK', times: MESH_STARTS, measure: firstOkMs },
  ]
  for (const { measure, row, times } of rows.filter((one) => isWanted(one.row))) {
    const results = await measureAlternating(times, OUR_PROGRAM, theirs, measure)
    yield { row, unit: 'ms', ours: median(results.ours), theirs: median(results.theirs) }
  }
}

/** Time from launching `hypercache mesh` (as `npm start` does) to the first acknowledged write. */
async function firstOkMs(program: string): Promise<number> {
  const startedMs = performance.now()
  return withFreshMesh(async ([port]) => {
    const client = await RespSocket.connect(port!)
    while ((await client.call('SET', 'first', 'x')).value !== 'OK')
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
    client.destroy()
    return performance.now() - startedMs
  }, program)
}

async function* memory({ isWanted, theirs }: Task): AsyncGenerator<Measurement> {
  const [idle, full] = ['memory of an idle node', 'memory with a million keys'] as const
  if (!isWanted(idle) && !isWanted(full)) return
  const results = await measureAlternating(1, OUR_PROGRAM, theirs, (one) =>
    bytesPerKey(() => startNode(one), KEYS),
  )
  const [ours, other] = [results.ours[0]!, results.theirs[0]!]
  yield { row: idle, unit: 'MB', ours: ours.idleBytes / 1e6, theirs: other.idleBytes / 1e6 }
  yield { row: full, unit: 'MB', ours: ours.fullBytes / 1e6, theirs: other.fullBytes / 1e6 }
}

function load(row: string, [ours, theirs]: readonly Stats[]): Measurement {
  const rates = [ours!.perSecond!, theirs!.perSecond!] as const
  return { row, unit: 's per million', ours: ours!.cpuPerMillion!, theirs: theirs!.cpuPerMillion!, rates }
}

const ratioOf = ({ ours, theirs }: Measurement): number => ours / theirs

/** The attempt with the median ratio. With an even count, the slower of the two in the middle. */
function medianAttempt(attempts: readonly Measurement[]): Measurement {
  return medianBy(attempts, ratioOf)
}

function isFastEnough(results: readonly Measurement[]): boolean {
  const ratios = results.map(ratioOf)
  return geometricMean(ratios) <= MEAN_MAX && Math.max(...ratios) <= ROW_MAX
}

function print(report: Report, results: readonly Measurement[]): void {
  for (const { ours, rates, row, theirs, unit } of results) {
    if (rates !== undefined)
      report.add({ what: row, unit: 'requests/s', ours: rates[0], theirs: rates[1], isRate: true })
    report.add({ what: rates === undefined ? row : `${row}: CPU`, unit, ours, theirs, isRate: false })
  }
  const slowest = results.reduce((a, b) => (ratioOf(a) >= ratioOf(b) ? a : b))
  const rates = results.flatMap((one) => (one.rates === undefined ? [] : [one.rates[0] / one.rates[1]]))
  console.log(
    `\ngeometric mean of costs: ${geometricMean(results.map(ratioOf)).toFixed(3)} (at most ${MEAN_MAX})`,
  )
  if (rates.length > 0)
    console.log(`geometric mean of requests/s: ${geometricMean(rates).toFixed(3)} (not judged)`)
  console.log(`slowest row: ${slowest.row}, ${ratioOf(slowest).toFixed(3)} (at most ${ROW_MAX})`)
}
