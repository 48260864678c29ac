/*
 * Defines what `.ci/run` runs.
 *
 * The full run has every job outside of the long tier, which takes too long for each commit. The gate therefore has a
 * fixed set of jobs, plus one share of the others. The share rotates with the commit.
 */
import { git } from '../repository.ts'
import { basePathOf, type Job, jobsOf, NODE_WITH_TSX } from './jobs.ts'
import type { Scheduling } from './scheduler.ts'
import { seedOfSources, TIERS } from './table.ts'
import { toolsOf } from './tools.ts'

/** Raise this when the gate grows beyond 20 minutes on two cores. */
export const SHARE_COUNT = 10

/** The jobs that the gate always runs, by what they cover. */
export const GATE: Readonly<Record<string, RegExp>> = {
  'npm test': /^quick$/,
  'the checks': /^check$/,
  'new seeds': /^seeds:/,
  'lost and resurrected writes': /^test\/system\/simulation\/\w+\/(?:data|deleted-keys|blocking-pops)\./,
  'conformance on one node': /^test\/system\/conformance\/(?!(?:mesh|single-primary)\.)/,
  'conformance through a replica': /^test\/system\/conformance\/single-primary\./,
  "the README's steps": /^test\/system\/namespaces\/readme\./,
  'npm start and the packed package': /^test\/system\/smoke\//,
  BullMQ: /^test\/system\/libraries\/libraries\./,
  'the request budgets': /^test\/system\/mesh\/request-budgets\./,
  'a kill': /^test\/system\/failures\/mesh-failures\./,
  'a freeze': /^test\/system\/failures\/frozen-primary\./,
  'a partition': /^test\/system\/failures\/mesh-chaos\./,
  'a disk': /^test\/system\/failures\/bad-disk\./,
}

function commandJob(name: string, scheduling: Scheduling, command: readonly string[]): Job {
  return {
    name,
    basePath: basePathOf('ci', name),
    command,
    files: command.filter((word) => word.endsWith('.ts')),
    rerunCommand: `.ci/run ${name}`,
    minutesMax: TIERS.quick.jobMinutesMax,
    isScript: true,
    scheduling,
  }
}

const NPM_TEST = commandJob('quick', 'foreground', ['npm', 'test'])

export function fullRunJobs(): Job[] {
  return [
    NPM_TEST,
    commandJob('check', 'background', ['npm', 'run', 'check']),
    ...jobsOf('seeds'),
    ...jobsOf('system'),
    // A short check of the fallbacks for src/runtime/tuning. The GitHub workflow also runs everything with tuning off.
    testsWith('without-tuning', 'HYPERCACHE_TUNING=no', [
      'test/unit/resp/server.test.ts',
      'test/unit/process/three-nodes.test.ts',
    ]),
    benchmarkSmokeTest('bench', '--only get,startup'),
    benchmarkSmokeTest('bench:mesh', '--mesh --only latency'),
  ]
}

const isAlwaysRun = ({ name }: Job): boolean => Object.values(GATE).some((pattern) => pattern.test(name))

/** `share` is between 1 and SHARE_COUNT. Jobs are dealt out in turn, as by `--test-shard`, which only takes files. */
export function gateJobs(share: number, all = fullRunJobs()): Job[] {
  const rotating = all.filter((job) => !isAlwaysRun(job))
  return [...all.filter(isAlwaysRun), ...rotating.filter((_, index) => index % SHARE_COUNT === share - 1)]
}

/** Consecutive commits get consecutive shares. Without the whole history, the sources decide. */
export function shareOfCommit(runGit = git): number {
  const hasHistory = runGit('rev-parse', '--is-shallow-repository') === 'false'
  const number = hasHistory
    ? Number(runGit('rev-list', '--count', '--first-parent', 'HEAD'))
    : seedOfSources()
  return (number % SHARE_COUNT) + 1
}

/** `npm test` needs no tools, so it runs while those of the other jobs are installed. */
export function stagesOf(jobs: readonly Job[]): Job[][] {
  const others = jobs.filter((job) => job !== NPM_TEST)
  const tools = toolsOf(others.flatMap(({ files }) => files)).map(({ name }) => name)
  const argv = ['test/support/tiers/install.ts', ...tools]
  const install: Job = {
    ...commandJob('install', 'foreground', [...NODE_WITH_TSX, ...argv]),
    rerunCommand: `node --import tsx ${argv.join(' ')}`,
    isSetup: true,
  }
  return [jobs.includes(NPM_TEST) ? [install, NPM_TEST] : [install], others]
}

/** Runs test files with one more environment variable. */
function testsWith(name: string, variable: string, files: readonly string[]): Job {
  return commandJob(name, 'foreground', [
    'env',
    variable,
    ...NODE_WITH_TSX,
    '--test',
    '--test-reporter=spec',
    ...files,
  ])
}

function benchmarkSmokeTest(name: string, options: string): Job {
  const argv = `test/perf/bench/run.ts --quick --rounds 1 ${options}`.split(' ')
  return commandJob(name, 'exclusive', [...NODE_WITH_TSX, ...argv])
}
