/*
 * Runs jobs and reports their results. Failures are printed again at the end, because CI may keep only the tail of the
 * log.
 */
import { execute, logFileOf, takeChildCpuSeconds } from './execute.ts'
import { compile, type Job } from './jobs.ts'
import type { Journal } from './journal.ts'
import { reportOf, type Totals } from './report.ts'
import { schedule } from './scheduler.ts'

export interface RunOptions {
  readonly title: string
  readonly journal: Journal
  readonly cores: number
  /** Also print the output of jobs that pass. */
  readonly isVerbose: (job: Job) => boolean
  readonly print: (text: string) => void
}

interface Result extends Totals {
  readonly skips: readonly string[]
  readonly failure?: string
}

const FAILURE_LINES_MAX = 40

const formatTotals = ({ tests, failed, skipped }: Totals): string =>
  `${tests} tests, ${failed} failed, ${skipped} skipped`

async function runJob(
  job: Job,
  isStarved: () => boolean,
  { isVerbose, journal, print }: RunOptions,
): Promise<Result> {
  if (job.isScript && job.scheduling !== 'background')
    print(`start  ${job.name}: the output goes to ${logFileOf(job)}`)
  const { cpuSeconds, exitError, output, wallSeconds } = await execute(job, isStarved)
  const report = reportOf(job, output, exitError)
  const hasPassed = report.error === undefined
  // A resumed run repeats a job that skipped tests, because their tool may have been installed since.
  if (hasPassed && report.skips.length === 0 && !job.isSetup) journal.addPass(job.name)
  if (isVerbose(job)) print(output.trimEnd())
  else if (!hasPassed) print(output.replace(/^\s*✔ .*\n/gm, '').trimEnd())
  const times = `${wallSeconds.toFixed(0)} s${cpuSeconds === undefined ? '' : ` (CPU ${cpuSeconds.toFixed(0)} s)`}`
  print(`${hasPassed ? 'ok    ' : 'FAILED'} ${job.name}: ${formatTotals(report)}, ${times}`)
  const result = { ...report, skips: report.skips.map((line) => `skipped ${job.name}: ${line}`) }
  if (hasPassed) return result
  const summary = `FAILED ${job.name}: ${report.error}. See ${logFileOf(job)}. Repeat it: ${job.rerunCommand}`
  return { ...result, failure: [...report.details.slice(0, FAILURE_LINES_MAX), summary].join('\n') }
}

/** Runs the stages in order, without the jobs that have passed before. A failure stops nothing. Returns whether all passed. */
export async function runStages(stages: readonly (readonly Job[])[], options: RunOptions): Promise<boolean> {
  const { cores, journal, print, title } = options
  const passedBefore = stages.flat().filter(({ name }) => journal.hasPassed(name)).length
  const results: Result[] = []
  // The first job must not be charged for earlier children, such as the build.
  takeChildCpuSeconds()
  for (const stage of stages) {
    const pending = stage.filter(({ name }) => !journal.hasPassed(name))
    await compile(pending)
    await schedule(pending, cores, async (job, isStarved) => {
      results.push(await runJob(job, isStarved, options))
    })
  }

  const sum = (key: keyof Totals): number => results.reduce((total, result) => total + result[key], 0)
  const totals = { tests: sum('tests'), failed: sum('failed'), skipped: sum('skipped') }
  const failures = results.flatMap(({ failure }) => failure ?? [])
  if (totals.tests === totals.skipped && passedBefore === 0) failures.push('FAILED: no test ran.')
  for (const line of results.flatMap(({ skips }) => skips)) print(line)
  for (const text of failures) print(`\n${text}`)
  if (passedBefore > 0) print(`\nNot repeated, because they passed in an earlier run: ${passedBefore} jobs`)
  print(`\n${title}: ${formatTotals(totals)}, ${process.uptime().toFixed(0)} s`)
  return failures.length === 0
}
