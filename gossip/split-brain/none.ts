/**
 * none [Rule]: no member is ever downed and both sides go on; an operator or another system handles splits.
 */
import type { Outcome } from './decision.ts'
import { stay } from './outcomes.ts'

export function leaveAsItIs(): Outcome {
  return stay('no strategy is set')
}
