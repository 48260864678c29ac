/**
 * Calls the application's `authenticate` callback for credentials that match no user. The node gets exactly one result
 * within the deadline, even if the callback throws or hangs.
 */

import { fromLatin1, toLatin1 } from '../../config/tokens.ts'
import type { AuthenticatorPort } from '../../redis/session/node-state.ts'
import type { Log } from '../../runtime/log/log.ts'
import type { TimerGroup } from '../../runtime/scheduling/timers.ts'
import type { Authenticator } from './options.ts'

const DEADLINE_MS = 5000
/** Any client can trigger the callback, so logins fail immediately once this many calls are pending. */
export const PENDING_LOGINS_MAX = 1024

export function authenticatorOf(
  authenticate: Authenticator,
  timers: TimerGroup,
  log: Log,
): AuthenticatorPort {
  let pendingCount = 0
  return ({ address, password, user }, done) => {
    let isDecided = false
    const decide = (name: unknown, problem?: unknown): void => {
      if (isDecided) return
      isDecided = true
      if (problem !== undefined)
        log.warning('login refused: the authenticator failed', { error: String(problem) })
      timers.soon(() => done(typeof name === 'string' ? toLatin1(name) : undefined))
    }
    if (pendingCount === PENDING_LOGINS_MAX) return decide(undefined, 'too many logins are pending')
    pendingCount++
    timers.after(DEADLINE_MS, () => decide(undefined, `no response within ${DEADLINE_MS} ms`))
    Promise.resolve({ user: fromLatin1(user), password: fromLatin1(password), address })
      .then(authenticate)
      .then(decide, (error) => decide(undefined, error ?? 'rejected'))
      .finally(() => pendingCount--)
  }
}
