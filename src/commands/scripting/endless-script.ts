/** Endless script [Rule]: when a script in a mesh has run for too long or exceeded its budget, and how it ends if it has written. */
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
/** With a shorter `busy-timeout` the peers wait about this long anyway. */
const TIMEOUT_MS_MIN = 1000

/** A node that is alone waits for ever, as Redis does. */
export function timeoutMsOf({ config, router }: NodeState): number {
  if (router === null) return Number.POSITIVE_INFINITY
  return Math.max(config.number('busy-timeout') * 1000, TIMEOUT_MS_MIN)
}

/** Takes back the writes of a script that was stopped, and those of its transaction. */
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
 * Call at the end of a transaction or script. If one of its writes was refused for lack of budget, this takes back the earlier ones
 * and returns true. A node that is alone, or whose replicas are behind, has no other copy to go back to: there the earlier writes stay,
 * as after any command that fails in a transaction of Redis.
 */
export function rollBackIfOverBudget(
  { budget, node, versionBeforeRequest }: Call,
  session: Session,
): boolean {
  if (!budget.isExceeded || !budget.hasWritten || !budget.isReversible) return false
  if (node.scripting.peers?.rollback.areOwnersUpToDate(versionBeforeRequest) !== true) return false
  undoWrites(node, versionBeforeRequest)
  node.log.warning(
    'a transaction or script exceeded request-memory-limit and was rolled back',
    requestFields(session),
  )
  return true
}

function undoWrites({ router, scripting, waiters }: NodeState, versionBeforeRequest: number): void {
  router!.forgetWritten()
  waiters.forgetReady()
  scripting.peers!.rollback.run(versionBeforeRequest)
}
