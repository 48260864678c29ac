/*
 * Checks a history key by key, using the invariants for the key's type and a linearizability search.
 */
import { BOUNDS } from './bounds.ts'
import { byKey, formatOperation, type Operation } from './history.ts'
import { checkLinearizability } from './linearizability.ts'
import { MODELS } from './models.ts'

export interface CheckResult {
  /** One message per violated guarantee. */
  readonly violations: readonly string[]
  /** Keys for which the search hit its step limit. */
  readonly undecided: readonly string[]
}

export function checkHistory(history: readonly Operation[]): CheckResult {
  const violations: string[] = []
  const undecided: string[] = []
  for (const [key, all] of byKey(history)) {
    const model = MODELS[key[0]!]
    // Keys without a model are not checked.
    if (model === undefined) continue
    const broken = BOUNDS[key[0]!]!.map((bound) => bound(all)).filter((message) => message !== undefined)
    for (const violation of broken) violations.push(`${key}: ${violation}`)
    const ordered = all.filter(({ isOrdered }) => isOrdered)
    const { stuckAt, result } = checkLinearizability(model, ordered)
    if (result === 'undecided') undecided.push(key)
    if (result !== 'impossible') continue
    violations.push(
      `${key}: no order explains its history, at the latest at ${stuckAt && formatOperation(stuckAt)}`,
    )
  }
  return { violations, undecided }
}
