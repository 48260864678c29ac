/**
 * Timeout and rollback for mesh scripts that run too long, or write more than one log entry can hold.
 */
import type { Script } from '../../scripting/script.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { Session } from '../../session/session.ts'
import type { Executor } from '../execute.ts'

export const ROLLED_BACK =
  "ERR Script killed: it ran longer than 'busy-timeout', or wrote more than can be replicated at once. Nothing was written. Fix the script, or split its work."
/** Peers wait about this long even if `busy-timeout` is shorter. */
const TIMEOUT_MS_MIN = 1000

/** A standalone node never times out a script, as in Redis. */
export function timeoutMsOf({ config, router }: NodeState): number {
  if (router === null) return Number.POSITIVE_INFINITY
  return Math.max(config.number('busy-timeout') * 1000, TIMEOUT_MS_MIN)
}

/** Rolls back the writes of a killed script and of its enclosing transaction. */
export function rollBack(executor: Executor, session: Session, script: Script): void {
  const { log, broadcaster, router, scripting, waiters } = executor.call.node
  broadcaster?.discardDeferred()
  router!.forgetWritten()
  waiters.forgetReady()
  scripting.peers!.rollback.run(executor.call.versionBeforeRequest)
  if (session.transaction !== null) session.transaction.isRolledBack = true
  log.warning(
    'a script wrote data and did not finish: it was rolled back, and the mesh refuses it with these arguments for five minutes',
    {
      ...requestFields(session),
      script: script.name,
    },
  )
}
