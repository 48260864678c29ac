/**
 * Outcomes [Rule]: the possible outcomes of a strategy, as functions with readable names.
 */
import type { Outcome } from './decision.ts'

export const stay = (reason: string): Outcome => ({ action: 'stay', reason })
export const downUnreachable = (reason: string): Outcome => ({ action: 'down-unreachable', reason })
export const downReachable = (reason: string): Outcome => ({ action: 'down-reachable', reason })
export const downAll = (reason: string): Outcome => ({ action: 'down-all', reason })
export const downSelf = (reason: string): Outcome => ({ action: 'down-self', reason })
export const downIndirectlyConnected = (): Outcome => ({
  action: 'down-indirectly-connected',
  reason: 'some members are unreachable for some and reachable for others',
})
