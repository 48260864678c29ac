/*
 * Reads the result of a job from its output.
 */
import type { Job } from './jobs.ts'

export interface Totals {
  tests: number
  failed: number
  skipped: number
}

export interface Report extends Totals {
  readonly error: string | undefined
  /** The lines of the output that explain the error. */
  readonly details: readonly string[]
  readonly skips: readonly string[]
}

/** Begins the line of a skipped test. */
export const SKIP_MARK = '﹣'
const LAST_LINES = 20

/**
 * Parses a job's output, which for test files comes from Node's spec reporter. `exitError` is set if the process
 * failed.
 */
export function reportOf(job: Pick<Job, 'isScript'>, output: string, exitError: string | undefined): Report {
  const lines = output.trimEnd().split('\n')
  const count = (name: string): number =>
    Number(lines.findLast((line) => line.startsWith(`ℹ ${name} `))?.split(' ')[2] ?? 0)
  const tests = job.isScript ? 1 : count('tests')
  const failed = count('fail') + count('cancelled')
  const error = failed > 0 ? `${failed} failed` : (exitError ?? (tests === 0 ? 'it ran no test' : undefined))
  const summaryAt = lines.lastIndexOf('✖ failing tests:')
  const details = summaryAt === -1 ? lines.slice(-LAST_LINES) : lines.slice(summaryAt + 1)
  return {
    tests,
    failed: error === undefined ? 0 : Math.max(failed, 1),
    skipped: count('skipped'),
    error,
    details: details.filter((line) => !/^\s*$|^\s+at .*\bnode:/.test(line)),
    skips: lines.filter((line) => line.trimStart().startsWith(SKIP_MARK)).map((line) => line.trim().slice(2)),
  }
}
