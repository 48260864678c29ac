/*
 * Check history: all checks of a history, key by key: the bounds for its type, and the search for an order that explains
 * every reply.
 */
import { BOUNDS } from './bounds.ts'
import { byKey, lineOf, type Operation } from './history.ts'
import { judge } from './linearizability.ts'
import { KINDS } from './models.ts'

export interface CheckResult {
  /** Broken promises, one sentence each. */
  readonly violations: readonly string[]
  /** Keys for which the search was stopped. */
  readonly undecided: readonly string[]
}

export function checkHistory(history: readonly Operation[]): CheckResult {
  const violations: string[] = []
  const undecided: string[] = []
  for (const [key, all] of byKey(history)) {
    const model = KINDS[key[0]!]
    // There is no promise for keys whose commands have no model here.
    if (model === undefined) continue
    const broken = BOUNDS[key[0]!]!.map((bound) => bound(all)).filter((one) => one !== undefined)
    for (const violation of broken) violations.push(`${key}: ${violation}`)
    const ordered = all.filter(({ isOrdered }) => isOrdered)
    const { stuckAt, result } = judge(model, ordered)
    if (result === 'undecided') undecided.push(key)
    if (result !== 'impossible') continue
    violations.push(`${key}: no order explains its history, at the latest at ${stuckAt && lineOf(stuckAt)}`)
  }
  return { violations, undecided }
}
