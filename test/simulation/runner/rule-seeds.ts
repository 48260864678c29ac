/*
 * Mutation testing for the simulations. For each rule in disk-rules.ts, searches for a seed of power.ts that passes
 * with the rule and fails without it. Does the same for clock-rules.ts with the data simulation.
 * The faults of a run are not tailored to the disabled rule.
 */

import { THEMES } from '../faults/outage-themes.ts'
import { CLOCK_RULES } from '../mutations/clock-rules.ts'
import type { DISK_RULES } from '../mutations/disk-rules.ts'
import { type RunOptions, type RunReport, runData } from '../workloads/data.ts'
import { runPower } from '../workloads/power.ts'
import { formatFailure } from './data-report.ts'

/**
 * Found with 32 slots. Code changes alter what a seed does, so the search continues with later seeds of the same theme.
 * `frames-wait` protects scripts and settings, which no random workload changes.
 */
const FIRST_SEEDS: Readonly<Record<Exclude<keyof typeof DISK_RULES, 'frames-wait'>, number>> = {
  'acknowledgements-wait': 54,
  'own-vote': 81,
  'forgetting-is-logged': 137,
  'taken-values-are-logged': 23,
  'syncs-every-second': 8,
}
const TRIES_MAX = 300
const RUN_OPTIONS = { size: 3, chaosMs: 5000 }

const runClockSteps = (options: RunOptions): RunReport =>
  runData({ ...options, chaosMs: 20_000, kinds: ['clock', 'clock', 'kill'] })

function search(
  run: (options: RunOptions) => RunReport,
  without: string,
  first: number,
): [isFound: boolean, text: string] {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const seed = first + tries * THEMES.length
    const [violation] = run({ ...RUN_OPTIONS, seed, without }).violations
    if (violation === undefined) continue
    // An exception shows that the mutation has broken something else, and not that the rule is needed.
    if (violation.startsWith('the run threw')) return [false, `FAILED: at seed ${seed}, ${violation}`]
    const baseline = run({ ...RUN_OPTIONS, seed })
    if (baseline.violations.length > 0) return [false, `FAILED with all rules on: ${formatFailure(baseline)}`]
    return [true, `seed ${seed} (try ${tries + 1}): ${violation.split('\n', 1)[0]!.slice(0, 120)}`]
  }
  return [false, `FAILED: none of ${TRIES_MAX} seeds needs this rule. Sharpen the faults.`]
}

export function runRuleSeeds(print: (line: string) => void): void {
  const searches = [
    ...Object.keys(CLOCK_RULES).map((rule) => [runClockSteps, rule, 1] as const),
    ...Object.entries(FIRST_SEEDS).map(([rule, first]) => [runPower, rule, first] as const),
  ]
  for (const [run, rule, first] of searches) {
    const [isFound, text] = search(run, rule, first)
    print(`without ${rule}: ${text}`)
    if (!isFound) process.exitCode = 1
  }
}
