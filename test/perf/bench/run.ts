/**
 * Benchmark entry point. By default, compares one node with redis-server on this machine and prints Markdown.
 *
 * `npm run bench -- --help` lists the other benchmarks.
 *
 * A result is meaningful only relative to redis-server measured in the same minute. Both servers stay up, but only one
 * is under load at a time. The order alternates every round, and the round with the median ratio is reported. Exits
 * with 1 on an error, or if the node is so slow that something must be broken.
 */

import { cpus, totalmem } from 'node:os'
import { Command } from 'commander'
import type { ChildServer } from '../../support/child-server.ts'
import { programOf, startRealRedis } from '../../support/real-redis.ts'
import { measureAgainst } from './against.ts'
import { measureBrowsing } from './browsing.ts'
import { measureCommands } from './commands/run.ts'
import { measureComparisons } from './compare/run.ts'
import { compareNodes } from './contest.ts'
import { measureDisk, measureSnapshot } from './disk.ts'
import { measureEmbedded } from './embedded.ts'
import { measureFamilies } from './families.ts'
import { measureLatency } from './latency/run.ts'
import {
  bytesPerKey,
  idleResidentBytes,
  measureAlternating,
  median,
  type Starter,
  stallWhileLoading,
  startMs,
} from './measures.ts'
import { measureMesh } from './mesh.ts'
import { parseList, parseNumber } from './option-values.ts'
import { measurePackage } from './package.ts'
import { measurePeers } from './peers.ts'
import { Report } from './report.ts'
import { measureRest } from './rest.ts'
import { measureScripts } from './scripts.ts'
import { measureSdk } from './sdk.ts'
import { startNode } from './sides.ts'
import { bytesPerEntry, STREAM_ENTRIES, STREAM_RUNS } from './streams.ts'
import { measureTls } from './tls.ts'
import { measureWorkers } from './workers.ts'
import { nameOf, type Run, requestsOf, runsOf } from './workloads.ts'

/** Throughput below this fraction of redis-server's indicates a bug rather than machine noise. */
const BROKEN_RATIO = 0.05

/** Suites with their own targets, selected with --only. The sdk suite also runs at the end of the full benchmark. */
const SUITES: Readonly<Record<string, (report: Report, rounds: number) => unknown>> = {
  browsing: measureBrowsing,
  disk: measureDisk,
  snapshot: measureSnapshot,
  embedded: measureEmbedded,
  families: measureFamilies,
  package: (report, rounds) => measurePackage(report, rounds, options.nodes),
  rest: measureRest,
  scripts: measureScripts,
  sdk: measureSdk,
  tls: measureTls,
  workers: measureWorkers,
}

interface Options {
  readonly mesh?: true
  readonly peers?: true
  readonly compare?: true
  readonly latency?: true
  readonly commands?: true
  readonly against?: string
  readonly only?: string[]
  readonly quick?: true
  readonly rounds?: number
  readonly seconds?: number
  readonly valkey?: string
  readonly redis?: string
  readonly write?: true
  readonly json?: string
  readonly chart?: string
  readonly sides?: string[]
  readonly clients?: string[]
  readonly idle?: number
  readonly nodes?: string[]
}

const options = new Command('npm run bench --')
  .description('By default, compares one node with redis-server. docs/benchmarks.md describes the methods.')
  .option('--mesh', 'measure three sharded nodes')
  .option('--peers', 'compare three nodes with Redis and Valkey, in application patterns')
  .option('--compare', 'compare with WAIT, Sentinel and Valkey Cluster')
  .option('--latency', 'measure across delayed links')
  .option('--commands', 'compare every data command with Valkey')
  .option('--against <directory>', 'compare with another built checkout')
  .option('--only <list>', `parts of a benchmark, or these: ${Object.keys(SUITES).join(', ')}`, parseList)
  .option('--quick', 'run a smoke test, whose times mean nothing')
  .option('--rounds <n>', 'how many interleaved rounds to run', parseNumber)
  .option('--seconds <n>', 'the duration of a sample', parseNumber)
  .option('--valkey <path>', 'valkey-server')
  .option('--redis <path>', 'redis-server, for --compare')
  .option('--write', 'update the tables in docs/, for --compare, --latency and --commands')
  .option('--json <file>', 'also write the results to this file')
  .option('--chart <file>', 'draw the results of --peers')
  .option('--sides <list>', 'the systems that --peers compares', parseList)
  .option('--clients <list>', 'where the clients of --peers connect: primary, all', parseList)
  .option('--idle <seconds>', 'how long --peers leaves new servers idle', parseNumber)
  .option('--nodes <list>', 'the Node.js programs that --only package compares', parseList)
  .parse()
  .opts<Options>()
const { against: other, json, only = [], seconds } = options
const isQuick = options.quick === true
const shouldWrite = options.write === true
const suites = only.filter((name) => name in SUITES)
const rounds = options.rounds ?? (options.peers ? 5 : other === undefined ? 3 : 9)
const isWanted = (name: string): boolean => only.length === 0 || only.includes(name)
const hasStreams = isQuick ? only.includes('streams') : isWanted('streams')

const startOurs: Starter = () => startNode()
const startTheirs: Starter = () => startRealRedis()

function add(what: string, unit: string, ours: number, theirs: number, isRate = false): void {
  report.add({ what, unit, ours, theirs, isRate })
}

async function compareThroughput(ours: ChildServer, theirs: ChildServer, run: Run): Promise<void> {
  const [a, b] = await compareNodes([ours, theirs], run, requestsOf(run, isQuick), rounds)
  const what = nameOf(run)
  add(what, 'requests/s', a!.perSecond!, b!.perSecond!, true)
  add(`${what}: CPU`, 's per million', a!.cpuPerMillion!, b!.cpuPerMillion!)
}

async function throughput(): Promise<void> {
  const runs = [...runsOf(isQuick, only), ...(hasStreams ? STREAM_RUNS : [])]
  if (runs.length === 0) return
  const [ours, theirs] = [await startOurs(), await startTheirs()]
  try {
    for (const run of runs) await compareThroughput(ours, theirs, run)
  } finally {
    await Promise.all([ours.kill(), theirs.kill()])
  }
}

async function streamMemory(): Promise<void> {
  const count = isQuick ? 1_000_000 : 3_000_000
  for (const [name, fields] of Object.entries(STREAM_ENTRIES)) {
    const { ours, theirs } = await measureAlternating(1, startOurs, startTheirs, (start) =>
      bytesPerEntry(start, fields, count),
    )
    add(`stream entry of ${name}: resident`, 'bytes per entry', ours[0]!.resident, theirs[0]!.resident)
    add(`stream entry of ${name}: used_memory`, 'bytes per entry', ours[0]!.used, theirs[0]!.used)
  }
}

async function otherMeasurements(): Promise<void> {
  if (isWanted('startup')) {
    const { ours, theirs } = await measureAlternating(5, startOurs, startTheirs, startMs)
    add('start to first PONG', 'ms', median(ours), median(theirs))
  }
  if (isWanted('idle')) {
    const { ours, theirs } = await measureAlternating(1, startOurs, startTheirs, idleResidentBytes)
    add('idle resident memory', 'MB', ours[0]! / 1e6, theirs[0]! / 1e6)
  }
  if (isWanted('memory') && (!isQuick || only.includes('memory'))) {
    const count = isQuick ? 200_000 : 1_000_000
    const { ours, theirs } = await measureAlternating(1, startOurs, startTheirs, (start) =>
      bytesPerKey(start, count),
    )
    const what = `${count.toLocaleString('en-US')} keys of 16+100 B`
    add(`${what}: resident`, 'bytes per key', ours[0]!.resident, theirs[0]!.resident)
    add(`${what}: used_memory`, 'bytes per key', ours[0]!.used, theirs[0]!.used)
  }
  if (isWanted('stall') && (!isQuick || only.includes('stall'))) {
    const count = isQuick ? 500_000 : 2_000_000
    const { ours, theirs } = await measureAlternating(isQuick ? 1 : 3, startOurs, startTheirs, (start) =>
      stallWhileLoading(start, count),
    )
    const what = `PING while ${count.toLocaleString('en-US')} keys load`
    const pick = (
      name: 'longestMs' | 'p999Ms' | 'p99Ms' | 'ownLatenessMs' | 'loadSeconds',
      unit = 'ms',
    ): void => {
      const of = (list: typeof ours): number => median(list.map((one) => one[name]))
      add(`${what}: ${name}`, unit, of(ours), of(theirs))
    }
    pick('longestMs')
    pick('p999Ms')
    pick('p99Ms')
    pick('ownLatenessMs', 'ms (noise of the prober itself)')
    pick('loadSeconds', 's')
  }
}

// The exit handlers kill all servers, so SIGTERM must go through process.exit.
process.once('SIGTERM', () => process.exit(143))
const version = process.version
console.log(
  `${cpus().length} cores, ${Math.round(totalmem() / 1e9)} GB, Node ${version}, ${rounds} rounds, medians\n`,
)
if (options.latency) {
  const valkey = options.valkey ?? programOf('valkey-9')
  await measureLatency({ only, isQuick, seconds, valkey, shouldWrite })
  process.exit(0)
}
if (options.commands) {
  const valkey = options.valkey ?? programOf('valkey-9')
  const isComplete = await measureCommands({ only, isQuick, rounds, seconds, valkey, shouldWrite })
  process.exit(isComplete ? 0 : 1)
}
if (options.peers) {
  const { chart, clients, idle: idleSeconds = 0, sides, valkey } = options
  await measurePeers({
    rounds,
    isQuick,
    only,
    other,
    json,
    seconds,
    sides,
    clients,
    chart,
    valkey,
    idleSeconds,
  })
  process.exit(0)
}
if (options.compare) {
  const { redis = programOf('redis-7'), valkey = programOf('valkey-9') } = options
  await measureComparisons({ only, rounds, isQuick, seconds, valkey, redis, shouldWrite })
  process.exit(0)
}
const report = new Report(
  other !== undefined
    ? 'ours and the other checkout'
    : options.mesh || suites.length > 0
      ? 'ours and targets'
      : 'ours and redis',
)
if (other !== undefined) {
  const passed = await measureAgainst(report, other, { rounds, only })
  process.exitCode = passed ? 0 : 1
} else if (options.mesh) await measureMesh(report, { isQuick, rounds, isWanted })
else if (suites.length > 0) for (const name of suites) await SUITES[name]!(report, rounds)
else {
  await throughput()
  await otherMeasurements()
  if (hasStreams) await streamMemory()
  const broken = report.rows.filter(({ isRate, ours, theirs }) => isRate && ours < theirs * BROKEN_RATIO)
  for (const { what } of broken) console.error(`${what}: too slow to be noise`)
  if (broken.length > 0) process.exitCode = 1
  if (only.length === 0 && !isQuick) {
    console.log()
    const withTargets = new Report('ours and targets')
    await measureSdk(withTargets, rounds)
    report.rows.push(...withTargets.rows)
  }
}
if (json !== undefined) report.write(json, { node: version, rounds, isQuick })
