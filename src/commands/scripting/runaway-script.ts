/**
 * Timeout and rollback for mesh scripts that run too long or exceed their memory budget.
 */
import type { Script } from '../../scripting/script.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { Session } from '../../session/session.ts'
import type { Call } from '../call.ts'
import type { Executor } from '../execute.ts'

export const ROLLED_BACK =
  "ERR Script killed: it ran longer than 'busy-timeout', or wrote more than can be replicated at once. Nothing was written. Fix the script, or split its work."
export const ROLLED_BACK_OVER_BUDGET =
  'ERR the script needs more memory than request-memory-limit allows. Nothing was written. Split its work.'
/** Peers wait about this long even if `busy-timeout` is shorter. */
const TIMEOUT_MS_MIN = 1000

/** A standalone node never times out a script, as in Redis. */
export function timeoutMsOf({ config, router }: NodeState): number {
  if (router === null) return Number.POSITIVE_INFINITY
  return Math.max(config.number('busy-timeout') * 1000, TIMEOUT_MS_MIN)
}

/** Rolls back the writes of a killed script and of its enclosing transaction. */
export function rollBack(executor: Executor, session: Session, script: Script): void {
  const { log } = executor.call.node
  undoWrites(executor.call.node, executor.call.versionBeforeRequest)
  if (session.transaction !== null) session.transaction.isRolledBack = true
  log.warning(
    'a script wrote data and did not finish: it was rolled back, and the mesh refuses it for five minutes',
    {
      ...requestFields(session),
      script: script.name,
    },
  )
}

/**
 * Call at the end of a transaction or script. If one of its writes exceeded the budget, rolls back the earlier writes
 * and returns true. A standalone node, or one whose replicas lag, has no copy to restore from. It keeps the earlier
 * writes, as Redis does when a command in a transaction fails.
 */
export function rollBackIfOverBudget(
  { budget, node, versionBeforeRequest }: Call,
  session: Session,
): boolean {
  if (!budget.isExceeded || !budget.hasWritten || !budget.isReversible) return false
  if (node.scripting.peers?.rollback.isPossible !== true) return false
  undoWrites(node, versionBeforeRequest)
  node.log.warning(
    'a transaction or script exceeded request-memory-limit and was rolled back',
    requestFields(session),
  )
  return true
}

/** Like `rollBackIfOverBudget`, for the budget of a resent request. That was admitted only if a rollback is possible. */
export function rollBackIfOverResendBudget(
  { budget, node, versionBeforeRequest }: Call,
  session: Session,
): boolean {
  if (!session.isResent || !budget.isExceeded) return false
  undoWrites(node, versionBeforeRequest)
  node.log.warning(
    'a request that was in flight when its primary failed is too expensive to be repeated, and was refused',
    requestFields(session),
  )
  return true
}

function undoWrites({ relay, router, scripting, waiters }: NodeState, versionBeforeRequest: number): void {
  relay?.discardDeferred()
  router!.forgetWritten()
  waiters.forgetReady()
  scripting.peers!.rollback.run(versionBeforeRequest)
}
