/*
 * The command line of `npm test`, `npm run test:system`, `npm run test:seeds`, `npm run test:long` and `.ci/run`. The
 * first argument is a tier of table.ts, or `ci`. CONTRIBUTING.md explains the options.
 */
import { execFileSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { Command, Option } from 'commander'
import { childrenOf, killTree } from '../procfs.ts'
import { ROOT } from '../repository.ts'
import { fullRunJobs, gateJobs, SHARE_COUNT, shareOfCommit, stagesOf } from './ci.ts'
import { type Job, jobsOf, selectionError } from './jobs.ts'
import { Journal, journalFileOf } from './journal.ts'
import { runStages } from './runner.ts'
import { TIERS, type TierName } from './table.ts'

interface Options {
  readonly full?: true
  readonly share?: string
  readonly thorough?: true
  readonly resume?: true
  readonly list?: true
}

interface Plan {
  /** The command that repeats the run, without the selection. */
  readonly title: string
  stages(randomSeed: number): Job[][]
}

function fail(message: string): never {
  console.error(message)
  process.exit(2)
}

function parseCommandLine(mode: TierName | 'ci', argv: readonly string[]): Command {
  const command = new Command(mode === 'ci' ? '.ci/run' : `${TIERS[mode].command} --`)
    .argument('[selection...]', 'path prefixes, such as test/system/http, or names of scripts')
    .option('--resume', 'continue the last run with the same arguments, without the jobs that passed')
    .option('--list', 'print the jobs instead of running them')
  if (mode === 'ci') {
    const shares = Array.from({ length: SHARE_COUNT }, (_, index) => String(index + 1))
    command.option('--full', 'run every job instead of the gate')
    command.addOption(
      new Option('--share <number>', "use this share of the rotation instead of the commit's")
        .choices(shares)
        .conflicts('full'),
    )
  } else {
    command.option('--thorough', 'run randomized tests, KPIs and soak tests at full size')
  }
  return command.parse(argv, { from: 'user' })
}

function tierPlan(tier: TierName, selection: readonly string[]): Plan {
  const error = selectionError(tier, selection)
  if (error !== undefined) fail(error)
  const title = `${TIERS[tier].command}${process.env.THOROUGH ? ' -- --thorough' : ''}`
  return { title, stages: (randomSeed) => [jobsOf(tier, selection, randomSeed)] }
}

function ciPlan(selection: readonly string[], { full, share }: Options): Plan {
  const all = fullRunJobs()
  const plan = (title: string, jobs: readonly Job[]): Plan => ({ title, stages: () => stagesOf(jobs) })
  if (selection.length === 0) {
    const number = Number(share ?? shareOfCommit())
    return full ? plan('.ci/run --full', all) : plan(`.ci/run --share ${number}`, gateJobs(number, all))
  }
  if (full || share) fail('--full and --share choose the jobs themselves. Omit them, or the names of jobs.')
  const unknown = selection.find((selector) => !all.some(({ name }) => name.startsWith(selector)))
  if (unknown !== undefined) fail(`No job is named ${unknown}. To see the names, run: .ci/run --full --list`)
  return plan(
    '.ci/run',
    all.filter(({ name }) => selection.some((selector) => name.startsWith(selector))),
  )
}

/** Only a terminal signals the whole process group. Jobs that outlived the runner would disturb a resumed run. */
function forwardSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => {
      for (const child of childrenOf(process.pid)) killTree(child, signal)
      console.error('Interrupted. To continue, repeat the command with --resume.')
      process.kill(process.pid, signal)
    })
}

async function run(plan: Plan, selection: readonly string[], options: Options): Promise<boolean> {
  const { title } = plan
  const cores = Number(process.env.CORES || availableParallelism())
  if (!(cores > 0)) fail('CORES must be a positive number.')
  const file = journalFileOf([title, ...selection.toSorted()])
  const journal = options.resume ? Journal.resume(file) : Journal.create(file)
  if (journal === undefined)
    fail('Cannot resume: no earlier run had these arguments. Repeat them, or omit --resume.')
  // `npm start` rebuilds if any source has changed, so tests never run a stale bundle.
  execFileSync(process.execPath, ['src/packaging/start.mjs', '--version'], { stdio: 'inherit' })
  forwardSignals()
  const stages = plan.stages(journal.seed)
  console.log(`${title}: ${stages.flat().length} jobs`)
  const isVerbose = (job: Job): boolean => !job.isSetup && (job.isScript || selection.length > 0)
  return runStages(stages, { title, journal, cores, isVerbose, print: console.log })
}

process.chdir(ROOT)
const [mode, ...argv] = process.argv.slice(2) as [TierName | 'ci', ...string[]]
const command = parseCommandLine(mode, argv)
const options = command.opts<Options>()
if (options.thorough) process.env.THOROUGH = '1'
const plan = mode === 'ci' ? ciPlan(command.args, options) : tierPlan(mode, command.args)
if (options.list) {
  console.error(`${plan.title}:`)
  for (const { isSetup, name } of plan.stages(0).flat()) if (!isSetup) console.log(name)
} else if (!(await run(plan, command.args, options))) process.exitCode = 1
