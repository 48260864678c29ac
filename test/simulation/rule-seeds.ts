/*
 * Rule seeds: shows that the seeds of power.ts are sharp. For each rule of disk-rules.ts it searches a seed that passes with the rule
 * and fails without it. A run does not know which rule is off.
 */
import { story } from './data-report.ts'
import type { DISK_RULES } from './disk-rules.ts'
import { THEMES } from './outage-themes.ts'
import { runPower } from './power.ts'

/** Found with 32 slots. What a seed does changes with the code, so the search goes on with the next seeds of the same theme. */
const FIRST_SEEDS: Readonly<Record<keyof typeof DISK_RULES, number>> = {
  'acknowledgements-wait': 27,
  'own-vote': 27,
  'frames-wait': 289,
  'no-early-replies': 27,
  'in-doubt-stays-open': 183,
  'tails-are-stored': 74,
  'terms-are-stored': 29,
  'purge-marks-are-stored': 4,
  'forgetting-is-logged': 137,
  'taken-values-are-logged': 14,
  'members-are-synced-first': 124,
  'all-holders-are-present': 27,
  'all-holders-are-heard': 96,
  'syncs-every-second': 8,
}
const TRIES_MAX = 300
const SHAPE = { size: 3, chaosMs: 5000 }

function search(without: string, first: number): [isFound: boolean, text: string] {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const seed = first + tries * THEMES.length
    const [violation] = runPower({ ...SHAPE, seed, without }).violations
    if (violation === undefined) continue
    const whole = runPower({ ...SHAPE, seed })
    if (whole.violations.length > 0) return [false, `FAILED with all rules on: ${story(whole)}`]
    return [true, `seed ${seed} (try ${tries + 1}): ${violation.split('\n', 1)[0]!.slice(0, 120)}`]
  }
  return [false, `FAILED: none of ${TRIES_MAX} seeds needs this rule. Sharpen outage-rounds.ts.`]
}

export function runRuleSeeds(print: (line: string) => void): void {
  for (const [rule, first] of Object.entries(FIRST_SEEDS)) {
    const [isFound, text] = search(rule, first)
    print(`without ${rule}: ${text}`)
    if (!isFound) process.exitCode = 1
  }
}
