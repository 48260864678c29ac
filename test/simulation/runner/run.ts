/*
 * Simulation runner: runs simulations that are too long for the tests, and prints the results as Markdown tables.
 *
 *   npm run sim -- membership [--sizes 10,100,1000,5000] [--seed 1] [--runs 20] [--topics size,loss,pause]
 *   npm run sim -- data [--from 1] [--seeds 20] [--size 3] [--copies 3] [--chaos 20] [--kinds split,clock]
 *                       [--scenario swizzle-clog] [--strategy keep-oldest] [--lasting] [--edges 4 [--balancer]] [--brief] [--json] [--workers 2] [--slots 1024]
 *                       [--placement single-primary|sharded] [--appendonly yes|no]    by default both are drawn from the seed
 *                       [--any-shape]    also draws 1 or 2 copies, and 7 to 12 nodes
 *   npm run sim -- data --operator --chaos 40 [the options of data]
 *   npm run sim -- bank|switches|forgetting|leases|tracking [the options of data]
 *   npm run sim -- power|lost-machine [--without RULE] [the options of data]
 *   npm run sim -- liveness|graphs|local-reads|hosts --slots 32 [the options of data]
 *   npm run sim -- isolation --slots 32 [--features swap,watch] [--limits none] [--pacing spaced] [the options of data]
 *   npm run sim -- rules --slots 32
 *   npm run sim -- progress [--from 1] [--seeds 1]
 *
 * Each measurement runs in a separate process, so that it does not pay for the garbage of others and a mesh of
 * thousands gets enough memory. Every table names its seed.
 */

import { execFileSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { isFaultKind, SLOW_PACING } from '../faults/random-faults.ts'
import { isScenario, scenarioOf, scenarioOptions } from '../faults/scenarios.ts'
import { deploymentOf } from '../harness/deployments.ts'
import { drawShape, isPlacementMode } from '../harness/run-configuration.ts'
import { isSimulatedStrategy } from '../harness/strategies.ts'
import { runBank, runSwitchingBank } from '../workloads/bank.ts'
import { type RunOptions, type RunReport, runData } from '../workloads/data.ts'
import { hotAndDeletedKeys, runForgetting } from '../workloads/forgetting.ts'
import { runHostFailures } from '../workloads/host-failures.ts'
import { HOT_KEY_WORKLOADS } from '../workloads/hot-key-workloads.ts'
import { parseSwarm, type Swarm } from '../workloads/isolation/swarm.ts'
import { runIsolation } from '../workloads/isolation/workload.ts'
import { runLeases } from '../workloads/leases.ts'
import { runGraph, runLiveness } from '../workloads/liveness.ts'
import { runLocalReads } from '../workloads/local-reads/workload.ts'
import { runLostMachines } from '../workloads/lost-machines.ts'
import {
  type FaultStats,
  measureLoss,
  measurePause,
  measureSize,
  type SizeStats,
} from '../workloads/membership.ts'
import { runPower } from '../workloads/power.ts'
import { type ProgressReport, runHotKey, runJoin } from '../workloads/progress.ts'
import { runTracking } from '../workloads/tracking.ts'
import { formatFailure, formatRun, formatSummary, runToJson, summaryOf, TABLE_HEADER } from './data-report.ts'
import { runRuleSeeds } from './rule-seeds.ts'

/** Enough for 5,000 members that each keep a list of 5,000 members. */
const HEAP_MEGABYTES_MAX = 14_000
const LOSS_SIZE = 100
const LOSS_MINUTES = 10
const PAUSE_MS = 5000

const MEASURES = { size: measureSize, loss: measureLoss, pause: measurePause }

function measureInSubprocess<Name extends keyof typeof MEASURES>(
  name: Name,
  ...args: Parameters<(typeof MEASURES)[Name]>
): ReturnType<(typeof MEASURES)[Name]> {
  const file = process.argv[1]!
  const flags = [`--max-old-space-size=${HEAP_MEGABYTES_MAX}`, '--import', 'tsx']
  const output = execFileSync(process.execPath, [...flags, file, 'measure', name, ...args.map(String)], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  // JSON has no Infinity: an event that never happened arrives as null.
  return JSON.parse(output, (_, value) => value ?? Number.POSITIVE_INFINITY)
}

function print(...lines: string[]): void {
  process.stdout.write(`${lines.join('\n')}\n`)
}

function row(...cells: readonly (string | number)[]): string {
  return `| ${cells.join(' | ')} |`
}

function printHeader(...cells: readonly string[]): void {
  print('', row(...cells), row(...cells.map(() => '---')))
}

const seconds = (ms: number): string => (Number.isFinite(ms) ? `${(ms / 1000).toFixed(1)} s` : 'never')

function printSizes(sizes: readonly number[], seed: number): void {
  print('', `### By size (seed ${seed})`)
  const times = ['crash: dead at all', 'removed at all', 'join: alive at all', 'up at all']
  const costs = ['datagram B/s', 'stream B/s', 'datagrams/s', 'virtual s per real s', 'heap']
  printHeader('members', ...times, ...costs)
  for (const size of sizes) {
    const values: SizeStats = measureInSubprocess('size', size, seed)
    const { crashKnownMs, crashRemovedMs, joinKnownMs, joinUpMs } = values
    print(
      row(
        size.toLocaleString('en'),
        ...[crashKnownMs, crashRemovedMs, joinKnownMs, joinUpMs].map(seconds),
        values.datagramBytesPerSecond.toFixed(0),
        values.streamBytesPerSecond.toFixed(1),
        values.datagramsPerSecond.toFixed(2),
        values.speed < 10 ? values.speed.toFixed(1) : values.speed.toFixed(0),
        `${values.heapMegabytes.toFixed(0)} MB`,
      ),
    )
  }
}

function printFaultRow(title: string, name: string, runs: readonly FaultStats[]): void {
  const total = (pick: (run: FaultStats) => number): number =>
    runs.reduce((sum, result) => sum + pick(result), 0)
  const worst = Math.max(...runs.map((result) => result.suspicionMsMax))
  const bad = runs
    .filter((result) => result.falseDeaths + result.falseEvictions > 0)
    .map((result) => result.seed)
  print(
    row(
      title,
      name,
      total((result) => result.probesFailed),
      total((result) => result.refutations),
      seconds(worst),
      total((result) => result.falseDeaths),
      total((result) => result.falseEvictions),
      bad.length === 0 ? 'none' : bad.join(' '),
    ),
  )
}

function printFaultTable(topics: readonly string[], seed: number, runsCount: number): void {
  const seeds = Array.from({ length: runsCount }, (_, run) => seed + run)
  const range = `${seeds[0]}-${seeds.at(-1)}`
  print('', `### Loss and pauses (${LOSS_SIZE} members)`)
  const failures = ['probes failed', 'refutations', 'longest doubt', 'false deaths', 'false evictions']
  printHeader('trouble', 'seeds', ...failures, 'seeds with either')
  if (topics.includes('loss')) {
    for (const lossRate of [0.1, 0.3]) {
      const runs = seeds.map((each) => measureInSubprocess('loss', LOSS_SIZE, lossRate, LOSS_MINUTES, each))
      printFaultRow(`${lossRate * 100} % loss for ${LOSS_MINUTES} minutes`, range, runs)
    }
  }
  if (topics.includes('pause')) {
    const runs = seeds.map((each) => measureInSubprocess('pause', LOSS_SIZE, PAUSE_MS, each))
    printFaultRow(`one process stands still for ${PAUSE_MS / 1000} s`, range, runs)
  }
}

function runMembership(args: readonly string[]): void {
  const { values } = parseArgs({
    args: [...args],
    options: {
      sizes: { type: 'string', default: '10,100,1000,5000' },
      seed: { type: 'string', default: '1' },
      runs: { type: 'string', default: '20' },
      topics: { type: 'string', default: 'size,loss,pause' },
    },
  })
  const topics = values.topics.split(',')
  const seed = Number(values.seed)
  if (topics.includes('size')) printSizes(values.sizes.split(',').map(Number), seed)
  if (topics.includes('loss') || topics.includes('pause')) {
    printFaultTable(topics, seed, Number(values.runs))
  }
}

function configurationOf(placement: string | undefined, appendonly: string | undefined): Partial<RunOptions> {
  if (placement !== undefined && !isPlacementMode(placement))
    throw new Error(`--placement must be single-primary or sharded, not ${placement}`)
  if (appendonly !== undefined && appendonly !== 'yes' && appendonly !== 'no')
    throw new Error(`--appendonly must be yes or no, not ${appendonly}`)
  return { placement, isPersistent: appendonly === undefined ? undefined : appendonly === 'yes' }
}

/** Prints one line of text or JSON per run. In text mode, failed runs also print their history. */
function runDataMany(args: readonly string[], runOne: (options: RunOptions) => RunReport): void {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string', default: '1' },
      runs: { type: 'string', default: '20' },
      seeds: { type: 'string' },
      from: { type: 'string' },
      kinds: { type: 'string' },
      size: { type: 'string' },
      copies: { type: 'string' },
      'any-shape': { type: 'boolean', default: false },
      chaos: { type: 'string', default: '20' },
      lasting: { type: 'boolean', default: false },
      placement: { type: 'string' },
      appendonly: { type: 'string' },
      operator: { type: 'boolean', default: false },
      balancer: { type: 'boolean', default: false },
      edges: { type: 'string', default: '0' },
      strategy: { type: 'string' },
      scenario: { type: 'string' },
      without: { type: 'string' },
      log: { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      brief: { type: 'boolean', default: false },
      // Interpreted by `swarmIn`.
      features: { type: 'string' },
      limits: { type: 'string' },
      pacing: { type: 'string' },
      'small-node': { type: 'string' },
      // Interpreted by many.ts, which spawns the workers and builds the bundle.
      workers: { type: 'string' },
      slots: { type: 'string' },
    },
  })
  const { copies, json, size, strategy } = values
  // --from continues a long run where it stopped.
  const first = Number(values.from ?? values.seed)
  const runsCount = Number(values.seeds ?? values.runs)
  const kinds = values.kinds?.split(',').filter(isFaultKind)
  const configuration = configurationOf(values.placement, values.appendonly)
  const startMs = performance.now()
  const runs: RunReport[] = []
  if (!json) print(TABLE_HEADER)
  for (let run = 0; run < runsCount; run++) {
    const seed = first + run
    const scenario = values.scenario === 'all' ? scenarioOf(seed) : values.scenario
    const report = runOne({
      seed,
      chaosMs: Number(values.chaos) * 1000,
      ...(isScenario(scenario) ? scenarioOptions(scenario) : {}),
      ...(isSimulatedStrategy(strategy) ? { strategy } : {}),
      ...(values.lasting ? { pace: SLOW_PACING } : {}),
      ...(values.operator ? { deployment: deploymentOf(seed) } : {}),
      ...(values.log ? { onLine: (node, line) => print(`${node} ${line.trimEnd()}`) } : {}),
      without: values.without,
      ...configuration,
      hasBalancer: values.balancer,
      edgeCount: Number(values.edges),
      ...(values['any-shape'] ? drawShape(seed) : {}),
      ...(size === undefined ? {} : { size: Number(size) }),
      ...(kinds === undefined ? {} : { kinds }),
      ...(copies === undefined ? {} : { replicationFactor: Number(copies) }),
    })
    if (!values.brief || report.violations.length > 0) print(json ? runToJson(report) : formatRun(report))
    if (!json && report.violations.length > 0) print(formatFailure(report))
    runs.push({ ...report, history: [] })
  }
  const summary = summaryOf(runs, performance.now() - startMs)
  if (!json) print(formatSummary(summary, first))
  print(JSON.stringify(summary))
  if (summary.failedSeeds.length > 0) process.exitCode = 1
}

/** Liveness runs have fault kinds of their own. */
function kindNamesIn(args: string[]): string[] | undefined {
  const { kinds } = parseArgs({ args, strict: false, options: { kinds: { type: 'string' } } }).values
  return kinds?.toString().split(',')
}

/** An isolation run draws from its seed whatever these options leave open, so their defaults must not apply. */
function swarmIn(args: string[]): Partial<Swarm> {
  const names = ['features', 'kinds', 'limits', 'pacing', 'edges', 'chaos', 'small-node']
  const options = Object.fromEntries(names.map((name) => [name, { type: 'string' } as const]))
  return parseSwarm(parseArgs({ args, strict: false, options }).values)
}

/** Prints one table row. Returns the violations to print below the table. */
function printProgress(workload: string, pipelineDepth: string, report: ProgressReport): string[] {
  const { bytes, violations, errors, frames, operations, seed, slowestMs, undecided } = report
  const failures = Object.entries(errors).map(([errorCode, count]) => `${count} ${errorCode}`)
  const outcome = violations.length > 0 ? 'FAILED' : 'kept'
  print(
    row(
      ...[seed, workload, pipelineDepth, operations, failures.join(', ') || 'none', slowestMs.toFixed(1)],
      ...[frames.toFixed(1), bytes.toFixed(0)],
      undecided.length === 0 ? outcome : `${outcome}, not decided for ${undecided.join(' ')}`,
    ),
  )
  return violations.map((violation) => `seed ${seed}, ${workload}, ${pipelineDepth} at once: ${violation}`)
}

function runProgressMany(args: readonly string[]): void {
  const { values } = parseArgs({
    args: [...args],
    options: {
      from: { type: 'string', default: '1' },
      seeds: { type: 'string', default: '1' },
      slots: { type: 'string' },
    },
  })
  const costs = ['slowest ms', 'frames each', 'bytes each']
  printHeader('seed', 'workload', 'at once', 'operations', 'errors', ...costs, 'result')
  const first = Number(values.from)
  const violations: string[] = []
  for (let seed = first; seed < first + Number(values.seeds); seed++) {
    for (const [name, load] of Object.entries(HOT_KEY_WORKLOADS)) {
      for (const pipeline of [1, 4]) {
        violations.push(...printProgress(name, String(pipeline), runHotKey(seed, load, pipeline)))
      }
    }
    violations.push(...printProgress('all of them while a fourth node joins', 'some', runJoin(seed)))
  }
  if (violations.length === 0) return
  print('', ...violations)
  process.exitCode = 1
}

const [command, ...args] = process.argv.slice(2)
if (command === 'membership') runMembership(args)
else if (command === 'data')
  runDataMany(args, (options) => runData(options, options.deployment && hotAndDeletedKeys(options.seed)))
else if (command === 'bank') runDataMany(args, runBank)
else if (command === 'switches') runDataMany(args, runSwitchingBank)
else if (command === 'forgetting') runDataMany(args, runForgetting)
else if (command === 'power') runDataMany(args, runPower)
else if (command === 'hosts') runDataMany(args, runHostFailures)
else if (command === 'lost-machine') runDataMany(args, runLostMachines)
else if (command === 'liveness') runDataMany(args, (options) => runLiveness(options, kindNamesIn(args)))
else if (command === 'graphs') runDataMany(args, runGraph)
else if (command === 'isolation') runDataMany(args, (options) => runIsolation(options, swarmIn(args)))
else if (command === 'rules') runRuleSeeds(print)
else if (command === 'leases') runDataMany(args, runLeases)
else if (command === 'local-reads') runDataMany(args, runLocalReads)
else if (command === 'tracking') runDataMany(args, runTracking)
else if (command === 'progress') runProgressMany(args)
else if (command === 'measure') {
  const [name, ...values] = args
  const measure = MEASURES[name as keyof typeof MEASURES] as (...args: number[]) => unknown
  print(JSON.stringify(measure(...values.map(Number))))
} else {
  print(
    'npm run sim -- membership [--sizes 10,100,1000,5000] [--seed 1] [--runs 20] [--topics size,loss,pause]\n' +
      'npm run sim -- data [--from 1] [--seeds 20] [--size 3] [--copies 3] [--chaos 20] [--kinds split,clock]\n' +
      '                      [--scenario swizzle-clog] [--edges 4 [--balancer]] [--brief] [--json] [--workers 2] [--slots 1024]\n' +
      '                      [--placement single-primary|sharded] [--appendonly yes|no]\n' +
      'npm run sim -- bank|switches|forgetting|leases|tracking [the options of data]\n' +
      'npm run sim -- power|lost-machine [--without RULE] [the options of data]\n' +
      'npm run sim -- liveness|graphs|local-reads|hosts --slots 32 [the options of data]\n' +
      'npm run sim -- isolation --slots 32 [--features swap,watch] [--limits none] [--pacing spaced] [the options of data]\n' +
      'npm run sim -- rules --slots 32\n' +
      'npm run sim -- progress [--from 1] [--seeds 1]',
  )
  process.exitCode = 1
}
