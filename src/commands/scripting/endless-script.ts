/** Endless script [Rule]: when a script in a mesh has run for too long, and how it ends if it has written. */
import type { Script } from '../../scripting/script.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { Session } from '../../session/session.ts'
import type { Executor } from '../execute.ts'

export const ROLLED_BACK =
  "ERR Script killed: it ran longer than 'busy-timeout', or wrote more than can be replicated at once. Nothing was written. Correct the script, or split its work."
/** With a shorter `busy-timeout` the peers wait about this long anyway. */
const TIMEOUT_MS_MIN = 1000

/** A node that is alone waits for ever, as Redis does. */
export function timeoutMsOf({ config, router }: NodeState): number {
  if (router === null) return Number.POSITIVE_INFINITY
  return Math.max(config.number('busy-timeout') * 1000, TIMEOUT_MS_MIN)
}

/** Takes back the writes of a script that was stopped, and those of its transaction. */
export function rollBack(executor: Executor, session: Session, script: Script): void {
  const { log, router, scripting, waiters } = executor.call.node
  router!.forgetWritten()
  waiters.forgetReady()
  scripting.peers!.rollback.run(executor.versionBeforeRequest)
  if (session.transaction !== null) session.transaction.isRolledBack = true
  log.warning('a script wrote and did not end: it is rolled back, and the mesh refuses it for five minutes', {
    ...requestFields(session),
    script: script.name,
  })
}
