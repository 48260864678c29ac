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
  /** True once the sources have been edited. A later pass proves nothing about those that the journal names. */
  readonly wereSourcesEdited: () => boolean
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
  { isVerbose, journal, print, wereSourcesEdited }: RunOptions,
): Promise<Result> {
  if (job.isScript && job.scheduling !== 'background')
    print(`start  ${job.name}: the output goes to ${logFileOf(job)}`)
  const { duration, exitError, output } = await execute(job, isStarved)
  const report = reportOf(job, output, exitError)
  const hasPassed = report.error === undefined
  // A resumed run repeats a job that skipped tests, because their tool may have been installed since.
  if (!wereSourcesEdited() && hasPassed && report.skips.length === 0 && !job.isSetup)
    journal.addPass(job.name, { ...duration, tests: report.tests })
  if (isVerbose(job)) print(output.trimEnd())
  else if (!hasPassed) print(output.replace(/^\s*✔ .*\n/gm, '').trimEnd())
  const times = `${duration.wallSeconds.toFixed(0)} s (CPU ${duration.cpuSeconds.toFixed(0)} s)`
  print(`${hasPassed ? 'ok    ' : 'FAILED'} ${job.name}: ${formatTotals(report)}, ${times}`)
  const result = { ...report, skips: report.skips.map((line) => `skipped ${job.name}: ${line}`) }
  if (hasPassed) return result
  const summary = `FAILED ${job.name}: ${report.error}. See ${logFileOf(job)}. Repeat it: ${job.rerunCommand}`
  return { ...result, failure: [...report.details.slice(0, FAILURE_LINES_MAX), summary].join('\n') }
}

/** Runs the stages in order, without the jobs that have passed before. A failure stops nothing. Returns whether all passed. */
export async function runStages(stages: readonly (readonly Job[])[], options: RunOptions): Promise<boolean> {
  const { cores, journal, print, title } = options
  const passes = stages.flat().flatMap(({ name }) => journal.passOf(name) ?? [])
  if (passes.length > 0)
    print(`Resuming: ${passes.length} of ${stages.flat().length} jobs have already passed.`)
  const results = passes.map(({ tests }): Result => ({ tests, failed: 0, skipped: 0, skips: [] }))
  // The first job must not be charged for earlier children, such as the build.
  takeChildCpuSeconds()
  for (const stage of stages) {
    const pending = stage.filter(({ name }) => journal.passOf(name) === undefined)
    await compile(pending)
    await schedule(pending, cores, async (job, isStarved) => {
      results.push(await runJob(job, isStarved, options))
    })
  }

  const sum = (key: keyof Totals): number => results.reduce((total, result) => total + result[key], 0)
  const totals = { tests: sum('tests'), failed: sum('failed'), skipped: sum('skipped') }
  const failures = results.flatMap(({ failure }) => failure ?? [])
  if (totals.tests === totals.skipped) failures.push('FAILED: no test ran.')
  for (const line of results.flatMap(({ skips }) => skips)) print(line)
  for (const text of failures) print(`\n${text}`)
  print(`\n${title}: ${formatTotals(totals)}, ${process.uptime().toFixed(0)} s`)
  return failures.length === 0
}
